//! A backup is the whole replicated state at one moment.

use std::fs;
use std::io::Read;
use std::process::Stdio;

use ecconfigd_base::layout::Layout;
use ecconfigd_replication::HostClient;
use serde_json::{Value, json};

use crate::fixture::secrets::create_key;
use crate::fixture::{Options, Server, ecconfigd, succeeds};

/// Another test ensures that this state has a row in every table.
const SAMPLE: &str = include_str!("../../src/server/replication/tests/formats/snapshot.json");
/// The tables that describe one log and its members.
const NOT_RESTORED: [&str; 4] = ["admissions", "history", "origin", "outcomes"];

fn is_empty(table: &Value) -> bool {
    table.as_object().is_some_and(|rows| rows.values().all(is_empty))
}

/// The state as the running server has it, with what the API shows of the repositories and the audit log.
fn everything(server: &Server) -> Value {
    server.wait_for_planner();
    let client = HostClient::Server { layout: Layout::new(&server.root), address: server.address };
    let mut all = json!(client.state().unwrap());
    all.as_object_mut().unwrap().retain(|table, _| !NOT_RESTORED.contains(&table.as_str()));
    // A restore starts a new epoch, which the planner stores.
    for overrides in all["overrides"].as_object_mut().unwrap().values_mut() {
        if let Some(rollout) = overrides.get_mut("rollout").and_then(Value::as_object_mut) {
            let counters = ["epoch", "serial", "generation", "earlier_generations"];
            rollout.retain(|field, _| !counters.contains(&field.as_str()));
        }
    }
    for path in ["/audit", "/subclusters/default", "/subclusters/global", "/subclusters/west"] {
        all[path] = server.curl(path).send().json();
    }
    all
}

/// Starts the server again without the audit record of the last command, which would arrive at an unknown moment.
fn start_quietly(server: Server) -> Server {
    fs::remove_file(server.state("audit-notes")).unwrap();
    server.start_again(Options::default())
}

fn restore(server: Server, archive: &[u8]) -> Server {
    let file = server.root.join("backup.tar");
    fs::write(&file, archive).unwrap();
    fs::remove_dir_all(server.state("")).unwrap();
    succeeds(server.ecconfigd(&["restore", file.to_str().unwrap()], ""));
    start_quietly(server)
}

/// The tables that refer to files are filled by requests, and all others from the sample.
fn server_with_every_table() -> Server {
    let mut server = Server::start();
    for path in ["east", "west", "north", "north/conflict"] {
        assert!(server.curl(&format!("/subclusters/{path}")).method("PUT").status < 300);
    }
    server.git().clone_of("east").push_file("notes.txt", "before the deletion\n");
    assert_eq!(server.curl("/subclusters/east").method("DELETE").status, 200);
    create_key(server.curl("/subclusters/west/secret-keys"), None);
    server.stop();
    succeeds(server.ecconfigd(&["recover", "--force-new-cluster"], ""));
    let file = server.state("initial-state");
    let mut state: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    let sample: Value =
        serde_json::from_str(&SAMPLE.replace(r#"is_finished": false"#, r#"is_finished": true"#))
            .unwrap();
    for (name, table) in
        state.as_object_mut().unwrap().iter_mut().filter(|(_, table)| is_empty(table))
    {
        *table = sample["state"][name].clone();
    }
    fs::write(&file, state.to_string()).unwrap();
    start_quietly(server)
}

#[test]
fn restore_has_every_table_as_it_was_when_a_backup_under_load_began() {
    let mut server = server_with_every_table();
    // More than the command buffers, so that it waits for its reader before it gets to the other repositories.
    let mut bulk = vec![0; 2 << 20];
    getrandom::fill(&mut bulk).unwrap();
    server.git().clone_of("default").push_file("bulk.bin", bulk);
    let before = everything(&server);
    for (name, table) in before.as_object().unwrap() {
        assert!(!is_empty(table), "{name} is empty, so its loss would go unnoticed");
    }

    let mut command = ecconfigd();
    command.arg("--root").arg(&server.root).args(["backup", "-"]).stdout(Stdio::piped());
    let mut backup = command.spawn().unwrap();
    let mut output = backup.stdout.take().unwrap();
    let mut archive = vec![0];
    output.read_exact(&mut archive).unwrap();
    for name in ["default", "global", "west"] {
        server.git().clone_of(name).push_file("notes.txt", "too late\n");
    }
    for (method, path) in [
        ("DELETE", "/subclusters/west"),
        ("PUT", "/subclusters/east/undelete"),
        ("DELETE", "/subclusters/north/conflict"),
    ] {
        assert!(server.curl(path).method(method).status < 300, "{path}");
    }
    assert_eq!(server.curl("/tokens").json("POST", json!({ "name": "late" })).status, 201);
    assert!(backup.try_wait().unwrap().is_none());
    output.read_to_end(&mut archive).unwrap();
    assert!(backup.wait().unwrap().success());

    server.stop();
    let server = restore(server, &archive);
    for (name, restored) in everything(&server).as_object().unwrap() {
        assert_eq!(*restored, before[name], "{name}");
    }
    assert_eq!(server.curl("/subclusters/east/undelete").method("PUT").status, 201);
    assert_eq!(server.curl("/config/east/boot/notes.txt").send().text(), "before the deletion\n");
}

#[test]
fn backup_of_a_killed_server_has_the_entries_since_its_last_checkpoint() {
    let environment = vec![("ECCONFIGD_TEST_CHECKPOINT_DELAY_MS".into(), "60000".into())];
    let mut server = Server::with(Options { environment, ..Options::default() });
    assert_eq!(server.curl("/subclusters/west").method("PUT").status, 201);
    assert_eq!(server.curl("/tokens").json("POST", json!({ "name": "ci" })).status, 201);
    server.git().clone_of("west").push_file("notes.txt", "a\n");
    let before = everything(&server);
    server.kill();
    let archive = server.ecconfigd(&["backup", "-"], "").stdout;
    assert_eq!(everything(&restore(server, &archive)), before);
}
