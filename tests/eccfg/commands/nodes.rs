//! `eccfg nodes`.

use crate::fixture::{Server, text};
use crate::machine::Machine;

const HEADING: [&str; 9] =
    ["NODE", "SUBCLUSTER", "REVISION", "BEHIND", "SINCE", "AUTHOR", "VERSION", "SEEN", "STATE"];

#[test]
fn nodes_that_are_up_to_date_are_listed_with_success() {
    let server = Server::start();
    let (one, two) = (Machine::named(&server, "mta1"), Machine::named(&server, "mta2"));
    assert_eq!(one.ok("nodes"), "No node has asked yet.\n");
    one.ok("pull");
    two.ok("pull");
    let told = one.ok("nodes default");
    let lines: Vec<Vec<&str>> =
        told.lines().map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(lines[0], HEADING);
    assert_eq!(lines[1][..4], ["mta1", "default", "1", "0"]);
    assert_eq!(lines[2][..4], ["mta2", "default", "1", "0"]);
    assert!(told.lines().skip(1).all(|line| line.ends_with(" ok")), "{told}");
    assert_eq!(one.ok("nodes").lines().count(), 5, "global, too");
}

#[test]
fn only_those_that_are_behind_or_have_failed_can_be_listed() {
    let server = Server::start();
    let nodes = ["mta1", "mta2", "mta3"].map(|name| Machine::named(&server, name));
    let [one, two, three] = &nodes;
    nodes.iter().for_each(|node| _ = node.ok("pull"));
    assert_eq!(one.ok("nodes --behind --failed"), "There is no such node.\n");
    one.commit_file("both.conf", "one\n");
    two.write("both.conf", "two\n");
    one.ok("pull");
    two.fails(1, "pull");
    let listed = |options: &str| {
        let told = one.run(&format!("nodes {options} default"));
        assert_eq!(told.status.code(), Some(1), "{options}");
        let told = text(&told);
        let names = told.lines().filter(|line| line.starts_with("mta"));
        names.map(|line| line[..4].to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(listed("--failed"), ["mta2"]);
    assert_eq!(listed("--behind"), ["mta2", "mta3"]);
    three.ok("pull");
    assert_eq!(listed("--behind --failed"), ["mta2"]);
    assert!(one.fails(1, "nodes --failed default").contains("1 of 3 nodes has failed"));
}

#[test]
fn one_that_is_behind_makes_it_fail_until_it_has_pulled() {
    let server = Server::start();
    let (one, two) = (Machine::named(&server, "mta1"), Machine::named(&server, "mta2"));
    one.ok("pull");
    two.ok("pull");
    one.commit_file("new.conf", "new\n");
    one.ok("pull");
    let told = one.fails(1, "nodes default");
    assert!(told.contains("1 of 2 nodes does not run the newest revision"), "{told}");
    let late = told.lines().find(|line| line.starts_with("mta2")).unwrap();
    assert_eq!(late.split_whitespace().collect::<Vec<_>>()[2..4], ["1", "1"]);
    assert!(late.ends_with("behind"), "{late}");
    two.ok("pull");
    // The pull itself reports its result to the server.
    one.ok("nodes");
}

#[test]
fn one_node_can_be_looked_at_and_nodes_are_counted() {
    let server = Server::start();
    let (one, two) = (Machine::named(&server, "mta1"), Machine::named(&server, "mta2"));
    one.ok("pull");
    two.ok("pull");
    one.commit_file("new.conf", "new\n");
    one.commit_file("global/new.conf", "new\n");
    assert!(one.fails(1, "nodes").contains("2 of 2 nodes do not run"), "not rows");
    one.ok("pull");
    let told = one.fails(1, "nodes MTA2");
    assert!(told.contains("mta2 ") && !told.contains("mta1 "), "{told}");
    assert!(told.contains("1 of 1 nodes"), "{told}");
    assert_eq!(one.ok("nodes mta1").lines().count(), 3);
    assert!(one.fails(1, "nodes mta3").contains("no node mta3 has asked yet"));
}

#[test]
fn a_conflict_that_has_ended_is_gone_at_once() {
    let server = Server::start();
    let (one, two) = (Machine::named(&server, "mta1"), Machine::named(&server, "mta2"));
    one.commit_file("both.conf", "one\n");
    two.write("both.conf", "two\n");
    two.fails(1, "pull --manual");
    assert!(one.fails(1, "nodes mta2").contains("in conflict"));
    two.ok("resolve --mine --all");
    assert!(!one.fails(1, "nodes mta2").contains("in conflict"), "it has yet to reload");
    two.ok("revert both.conf");
    two.ok("pull");
    one.write("both.conf", "three\n");
    two.commit_file("both.conf", "four\n");
    one.fails(1, "pull");
    assert!(two.fails(1, "nodes mta1").contains("overlap"));
    one.ok("revert both.conf");
    assert!(!two.fails(1, "nodes mta1").contains("overlap"), "it is only behind");
}

#[test]
fn why_a_node_is_behind_is_told() {
    let server = Server::start();
    let (one, two) = (Machine::named(&server, "mta1"), Machine::named(&server, "mta2"));
    one.write("both.conf", "one\n");
    two.write("both.conf", "two\n");
    one.ok("commit --add-all -m One");
    two.fails(1, "pull");
    let told = one.fails(1, "nodes default");
    assert!(told.contains("failed: the working copy is as it was"), "{told}");
    two.ok("pull --theirs");
    assert!(!one.ok("nodes default").contains("as it was"));
}

#[test]
fn a_reload_that_failed_is_told_until_it_works() {
    let server = Server::start();
    let (one, two) = (Machine::named(&server, "mta1"), Machine::named(&server, "mta2"));
    one.commit_file("new.conf", "new\n");
    assert_eq!(two.pull_while_down("echo no memory; false").status.code(), Some(7));
    let told = one.fails(1, "nodes default");
    let late = told.lines().find(|line| line.starts_with("mta2")).unwrap();
    assert_eq!(late.split_whitespace().collect::<Vec<_>>()[2..4], ["2", "0"]);
    assert!(late.contains("failed: ") && late.contains("no memory"), "{late}");
    two.ok("pull");
    one.ok("pull");
    one.ok("nodes");
}

#[test]
fn two_nodes_of_one_name_are_told_apart() {
    let server = Server::start();
    let (one, two) = (Machine::named(&server, "mta"), Machine::named(&server, "mta"));
    two.ok("pull");
    one.commit_file("new.conf", "new\n");
    one.ok("pull");
    let told = one.fails(1, "nodes default");
    let lines: Vec<&str> = told.lines().filter(|line| line.starts_with("mta ")).collect();
    assert_eq!(lines.len(), 2, "{told}");
    assert!(lines.iter().all(|line| line.ends_with("one of 2 with this name, from 127.0.0.1")));
    assert_eq!(lines.iter().filter(|line| line.contains(" behind, ")).count(), 1, "{told}");
}

#[test]
fn one_that_was_taken_away_can_be_forgotten() {
    let server = Server::start();
    let (one, two) = (Machine::named(&server, "mta1"), Machine::named(&server, "mta2"));
    one.ok("pull");
    two.ok("pull");
    assert_eq!(one.ok("nodes forget MTA2"), "MTA2 is forgotten.\n");
    assert!(!one.ok("nodes").contains("mta2"));
    assert!(one.ok("nodes forget mta2").contains("has not heard of mta2"));
    let printed =
        two.fails(3, &format!("nodes forget mta1 -u ecuser -p {}", server.password("ecuser")));
    assert!(printed.contains("only administrators"), "{printed}");
}

#[test]
fn another_working_copy_is_not_the_nodes() {
    let server = Server::start();
    let machine = Machine::named(&server, "mta1");
    let other = machine.root.join("other/conf");
    machine.ok(&format!("bootstrap --wc '{}' {}", other.display(), machine.server));
    machine.ok(&format!("pull --wc '{}'", other.display()));
    assert_eq!(machine.ok("nodes"), "No node has asked yet.\n");
}

#[test]
fn a_name_that_is_none_is_not_sent_and_hinders_nothing() {
    let server = Server::start();
    let machine = Machine::named(&server, "a b");
    machine.ok("pull");
    assert_eq!(machine.ok("nodes"), "No node has asked yet.\n");
}
