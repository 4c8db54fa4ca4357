//! `eccfg nodes` shows the local changes of a node.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn local_edits_are_shown_until_they_are_reverted() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write_etc("cluster.boot", "cluster_name=default\nnode_name=mta1\n");
    machine.commit_file("a.conf", "a\n");
    machine.ok("pull");
    assert!(!machine.ok("nodes default").contains("drift"));
    machine.write("a.conf", "b\n");
    machine.write("new.conf", "new\n");
    age_last_scan(&machine);
    machine.ok("pull");
    let printed = machine.ok("nodes default");
    assert!(
        printed.contains("  drift\n\n") && printed.contains(": uncommitted changes: a.conf\n"),
        "{printed}"
    );
    machine.ok("revert a.conf");
    machine.ok("pull");
    assert!(!machine.ok("nodes default").contains("drift"));
}

/// Simulates five minutes passing since the last scan for local changes.
fn age_last_scan(machine: &Machine) {
    let file = machine.etc(".eccfg/conf/state.json");
    let Ok(text) = std::fs::read(&file) else { return };
    let mut record: serde_json::Value = serde_json::from_slice(&text).unwrap();
    if let Some(time) = record["clean_scan"][1].as_i64() {
        record["clean_scan"][1] = (time - 300).into();
    }
    std::fs::write(file, record.to_string()).unwrap();
}

/// Forces a scan for local changes, and returns how many nodes are then listed with some.
fn edited_nodes_after_scan(machine: &Machine) -> usize {
    age_last_scan(machine);
    machine.ok("pull");
    machine.ok("nodes default").matches(": uncommitted changes").count()
}

#[test]
fn scan_passes_a_clean_tree_and_detects_every_kind_of_change() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    for path in ["d.txt", "d/e/a.txt", "d/e0", "d0"] {
        clone.write(path, "a\n");
    }
    clone.push_file("empty", "");
    let changes: [fn(&Machine); 7] = [
        |machine| machine.write("d/e/a.txt", "b\n"),
        |machine| machine.write("empty", "b\n"),
        |machine| machine.chmod("d/e0", 0o755),
        |machine| machine.remove("d0"),
        |machine| drop(machine.ok("delete d.txt")),
        |machine| drop(machine.ok("add new.txt")),
        |machine| {
            std::fs::rename(machine.etc("conf/d"), machine.etc("conf/moved")).unwrap();
            std::os::unix::fs::symlink("moved", machine.etc("conf/d")).unwrap();
        },
    ];
    for (number, change) in changes.iter().enumerate() {
        let machine = Machine::named(&server, &format!("mta{number}"));
        machine.write("new.txt", "new\n");
        assert_eq!(edited_nodes_after_scan(&machine), number, "before change {number}");
        change(&machine);
        assert_eq!(edited_nodes_after_scan(&machine), number + 1, "change {number}");
    }
}

#[test]
fn index_of_a_large_checkout_records_mtimes_to_avoid_rereading_files() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    (0..200).for_each(|number| clone.write(&format!("{number}.txt"), "a\n"));
    clone.push_file("a.txt", "a\n");
    let index = Machine::of(&server).git(".", &["ls-files", "--debug"]);
    assert!(index.matches("mtime: 0:0").count() <= 64, "{index}");
}

#[test]
fn untracked_file_is_drift_if_it_overrides_a_committed_one() {
    let server = Server::start();
    server.git().clone_of("default").push_file("default/policy.lua", "return 1\n");
    let machine = Machine::named(&server, "mta1");
    for path in ["mta1/policy.lua", "mta1/other.lua", "mta2/policy.lua"] {
        machine.write(path, "return 2\n");
    }
    machine.write("mta1/.gitignore", "*\n");
    age_last_scan(&machine);
    machine.ok("pull");
    let printed = machine.fails(1, "drift");
    assert!(printed.contains("changes: mta1/policy.lua (untracked)\n"), "{printed}");
    machine.remove("mta1/policy.lua");
    machine.ok("pull");
    machine.ok("drift");
}
