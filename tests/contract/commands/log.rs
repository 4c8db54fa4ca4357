//! `eccfg log`.

use std::process::Command;

use crate::fixture::log::revisions;
use crate::fixture::machine::Machine;
use crate::fixture::{Server, succeeds};

#[test]
fn log_shows_author_date_paths_and_message() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    machine.commit_file("default/new.conf", "1\n");
    machine.write("default/new.conf", "2\n");
    machine.remove("default/common.conf");
    machine.ok("commit --delete-all -m 'First line\n\nMore details'");
    let log = machine.ok("log");
    let entries: Vec<&str> = log.split(LINE).collect();
    assert_eq!(entries.len(), 5, "{log}");
    let (head, rest) = entries[1].trim_start().split_once('\n').unwrap();
    let fields: Vec<&str> = head.split(" | ").collect();
    assert_eq!((fields[0], fields[1], fields[3].len()), ("r3", "admin", 7), "{head}");
    // The server may accept a commit in a later second than it was written.
    let subcluster = server.curl("/subclusters/default?accepted=true").send().json();
    let accepted = subcluster["accepted"].as_array().unwrap().last().unwrap();
    let time = format!("--date=@{}", accepted["time"]);
    let date = succeeds(Command::new("date").args([&time, "+%F %T %z"]).output().unwrap());
    assert_eq!(fields[2], date.trim());
    assert_eq!(
        rest,
        "Changed paths:\n   D default/common.conf\n   M default/new.conf\n\nFirst line\n\nMore details\n"
    );
    assert!(entries[2].contains("r2 | admin") && entries[3].contains("r1 | "), "{log}");
}

#[test]
fn log_can_be_limited_by_count_and_path() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("default/new.conf", "1\n");
    machine.commit_file("n1/x.conf", "x\n");
    machine.commit_file("default/new.conf", "2\n");
    machine.commit_file("global/all.conf", "all\n");
    let revisions = |line: &str| revisions(&machine, line);
    assert_eq!(revisions("log"), ["r4", "r3", "r2", "r1"]);
    for line in ["log -n 2", "log -n2", "log --count 2", "log -cou 2"] {
        assert_eq!(revisions(line), ["r4", "r3"], "{line}");
    }
    assert_eq!(revisions("log default/new.conf"), ["r4", "r2"]);
    assert_eq!(revisions("log -n 1 default/new.conf"), ["r4"]);
    assert_eq!(revisions("log n1"), ["r3"]);
    assert_eq!(revisions("log -n 0"), [""; 0]);
    assert!(machine.ok("log global").contains("   A global/all.conf\n"));
    machine.remove("n1/x.conf");
    machine.ok("commit --delete-all -m Gone");
    assert_eq!(revisions("log n1/x.conf"), ["r5", "r3"], "a deleted file still has a history");
    let printed = machine.fails(1, "log default/nwe.conf");
    assert!(printed.contains("no revision contains default/nwe.conf"), "{printed}");
}

const LINE: &str = "------------------------------------------------------------------------\n";
