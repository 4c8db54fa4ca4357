//! What scripts rely on: one JSON document with `changed` or `error`, `--if-missing`, and no prompts.

use std::io::Read;
use std::process::{Command, Output, Stdio};

use serde_json::{Value, json};

use crate::fixture::machine::Machine;
use crate::fixture::{Server, checked_json, on_terminal, text};

/// Parses all of standard output as one document, and checks a success or a proposal against its schema.
#[track_caller]
fn document(command_line: &str, output: &Output, status: i32) -> Value {
    assert_eq!(output.status.code(), Some(status), "{}", text(output));
    let document = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|error| panic!("{error}: {}", text(output)));
    // `verify` also prints `"changed": false`, which its schema does not describe.
    if matches!(status, 0 | 11) && command_line != "ecconfigd verify" {
        checked_json(schema_name(command_line), &String::from_utf8_lossy(&output.stdout));
    }
    document
}

/// The longest prefix of a command line that has a schema.
fn schema_name(command_line: &str) -> &str {
    let schemas = include_str!("../../docs/json-schema.json");
    let mut name = command_line;
    while !schemas.contains(&format!("{name:?}:")) {
        name = name.rsplit_once(' ').expect("every command has a schema").0;
    }
    name
}

#[track_caller]
fn eccfg(machine: &Machine, status: i32, line: &str) -> Value {
    document(&format!("eccfg {line}"), &machine.run(&format!("{line} --format json")), status)
}

#[track_caller]
fn ecconfigd(server: &Server, status: i32, line: &str, input: &str) -> Value {
    let listen = server.address.to_string();
    let words = line.split(' ').chain(["--format", "json", "--listen", &listen]);
    let output = server.ecconfigd(&words.collect::<Vec<_>>(), input);
    document(&format!("ecconfigd {line}"), &output, status)
}

#[test]
fn commands_report_what_they_changed() {
    let server = Server::start();
    let mut machine = Machine::new(&server);
    let password = std::mem::take(&mut machine.password);
    let token = ecconfigd(&server, 0, "token --node mta1", "");
    let bootstrap = format!(
        "bootstrap --if-missing --node-name mta1 --fingerprint {}",
        token["fingerprint"].as_str().unwrap()
    );
    let with_token = |token: &Value| {
        format!("{bootstrap} --token {} {}", token["token"].as_str().unwrap(), machine.server)
    };
    assert_eq!(eccfg(&machine, 0, &with_token(&token))["changed"], true);
    let unchanged =
        json!({ "changed": false, "node": "mta1", "registered": true, "subcluster": "default" });
    assert_eq!(eccfg(&machine, 0, &format!("{bootstrap} {}", machine.server)), unchanged);
    let spare = ecconfigd(&server, 0, "token --node mta1", "");
    assert_eq!(eccfg(&machine, 0, &with_token(&spare)), unchanged);
    assert_eq!(ecconfigd(&server, 0, "token list --nodes", "")[0]["node"], "mta1");
    for (other, difference) in [
        (format!("--clustername west {}", machine.server), "subcluster default, not west"),
        (format!("--node-name mta2 {}", machine.server), "node mta1, not mta2"),
        ("192.0.2.1".to_owned(), "not 192.0.2.1"),
    ] {
        let failed = eccfg(&machine, 1, &format!("bootstrap --if-missing {other}"));
        assert!(failed["error"]["detail"].as_str().unwrap().contains(difference), "{failed}");
    }
    assert_eq!(eccfg(&machine, 0, "register --if-missing")["changed"], false);

    machine.password = password;
    machine.write("default/notes.txt", "one\n");
    // The second run of each has nothing left to do.
    for (line, field, value) in [
        ("add", "files", json!([{ "path": "default/notes.txt", "status": "added" }])),
        ("commit -m Notes", "revision", json!(2)),
        ("undo --yes 2", "revisions", json!([{ "subcluster": "default", "revision": 3 }])),
        ("subcluster create --if-missing west", "error", Value::Null),
        ("subcluster conflict west", "error", Value::Null),
        ("subcluster resolve west", "error", Value::Null),
        ("nodes hold mta1", "error", Value::Null),
    ] {
        let first = eccfg(&machine, 0, line);
        assert_eq!((&first["changed"], &first[field]), (&json!(true), &value), "{line}: {first}");
        assert_eq!(eccfg(&machine, 0, line)["changed"], false, "{line}");
    }
    assert_eq!(eccfg(&machine, 0, "nodes unhold mta1")["changed"], true);
    server.git().clone_of("default").push_file("default/notes.txt", "two\n");
    for (line, changed) in [("pull --dry-run", false), ("pull", true)] {
        let pulled = eccfg(&machine, 0, line);
        assert_eq!(pulled["changed"], changed);
        assert_eq!(pulled["files"][0]["path"], "default/notes.txt");
    }
    assert_eq!(eccfg(&machine, 0, "pull")["changed"], false);

    machine.write("default/notes.txt", "two\nthree\n");
    for (line, pointer, value) in [
        ("info", "/revision", json!(4)),
        ("diff", "/files/0/status", json!("modified")),
        ("blame default/notes.txt", "/0/revision", json!(4)),
        ("grep . default/notes.txt", "/matches/0/line", json!(1)),
        ("ls", "/0", json!("default/")),
        ("nodes keys", "/0/node", json!("mta1")),
        ("subcluster clusters", "/2/name", json!("west")),
        ("rollout", "/revision", json!(4)),
    ] {
        let report = eccfg(&machine, 0, line);
        assert_eq!(report.pointer(pointer), Some(&value), "{line}: {report}");
    }
    let proposed = eccfg(&machine, 11, "commit --propose -m More");
    assert!(proposed["proposals"][0]["name"].is_string() && proposed["error"].is_null());
    for (line, status, code) in [
        ("subcluster create west", 1, "already-exists"),
        ("subcluster delete west", 1, "confirmation-required"),
        ("subcluster create east --password wrong", 3, "unauthenticated"),
        ("status --nonsense", 2, "usage"),
    ] {
        let error = &eccfg(&machine, status, line)["error"];
        assert_eq!((&error["code"], &error["exit_status"]), (&json!(code), &json!(status)));
    }

    let add = "users add --if-missing --role reader monitoring";
    assert_eq!(ecconfigd(&server, 0, add, "correct horse battery\n")["changed"], true);
    assert_eq!(ecconfigd(&server, 0, add, ""), json!({ "changed": false }));
    let other_role = add.replace("reader", "administrator");
    assert_eq!(ecconfigd(&server, 64, &other_role, "")["error"]["code"], "usage");
    assert_eq!(ecconfigd(&server, 64, "backup -", "")["error"]["code"], "usage");
    assert_eq!(ecconfigd(&server, 0, "ping", "")["ready"], true);
    assert_eq!(ecconfigd(&server, 0, "verify", "")["subclusters"]["default"]["revision"], 4);
    for (line, field) in [("users", "role"), ("audit", "what")] {
        assert!(ecconfigd(&server, 0, line, "")[0][field].is_string(), "{line}");
    }
}

/// Runs eccfg with an open, silent pipe as standard input: in a session without a terminal, or else in one whose
/// `/dev/tty` nobody types on. A prompt makes it time out.
fn with_silent_input(machine: &Machine, line: &str, has_tty: bool) -> (Option<i32>, String) {
    let eccfg = machine.eccfg(&line.split(' ').collect::<Vec<_>>());
    let words = [eccfg.get_program()].into_iter().chain(eccfg.get_args());
    let words = shlex::try_join(words.map(|word| word.to_str().unwrap())).unwrap();
    let mut command = Command::new("setsid");
    command.args(["--wait", "sh", "-c", &format!("{words} 2>&1")]);
    if has_tty {
        // A FIFO that is open for reading and writing never ends.
        let fifo = machine.root.with_file_name("silent");
        command = on_terminal(&format!("mkfifo {0} 2>/dev/null; {words} 0<>{0}", fifo.display()));
    }
    for (name, value) in eccfg.get_envs() {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    command.env("EDITOR", "echo unwanted editor; false").env("PAGER", "echo unwanted pager");
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut shown = String::new();
    child.stdout.take().unwrap().read_to_string(&mut shown).unwrap();
    (child.wait().unwrap().code(), shown)
}

#[test]
fn nothing_prompts_without_a_terminal() {
    let server = Server::start();
    let machine = Machine::named(&server, "mta1");
    let mut anonymous = Machine::of(&server);
    anonymous.password.clear();
    let fresh = Machine::new(&server);
    machine.commit_file("default/first.txt", "\n");
    machine.write("default/untracked.txt", "\n");
    let twin = Machine::of(&server);
    for has_tty in [false, true] {
        let new = format!("default/{has_tty}.txt");
        machine.write(&new, "\n");
        for (machine, line, status, expected) in [
            (&fresh, &*format!("bootstrap {}", fresh.server), 5, "--fingerprint"),
            (&anonymous, "subcluster create west --username admin", 3, "--password-file"),
            (&twin, "register --node-name mta1", 1, "--replace"),
            (&machine, "commit", 8, "--add-all"),
            (&machine, "rollback 1", 1, "--yes"),
            (&machine, "subcluster delete default", 1, "--yes"),
            (&machine, "secret edit default/key", 1, "--from"),
            (&machine, &format!("commit --add-all {new}"), 0, "Committed revision"),
            (&machine, "log", 0, "first.txt"),
        ] {
            let (code, shown) = with_silent_input(machine, line, has_tty);
            assert_eq!(code, Some(status), "{line}: {shown}");
            assert!(shown.contains(expected) && !shown.contains("unwanted"), "{line}: {shown}");
        }
    }
}
