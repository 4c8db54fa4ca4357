//! `eccfg nodes`.

use crate::fixture::machine::Machine;
use crate::fixture::{Server, checked_json, text};

#[test]
fn failed_and_behind_options_filter_the_list() {
    let server = Server::start();
    let nodes = ["mta1", "mta2", "mta3"].map(|name| Machine::named(&server, name));
    let [one, two, three] = &nodes;
    nodes.iter().for_each(|node| _ = node.ok("pull"));
    assert_eq!(one.ok("nodes --behind --failed"), "No nodes match.\n");
    one.commit_file("both.conf", "one\n");
    two.write("both.conf", "two\n");
    one.ok("pull");
    two.fails(1, "pull");
    let listed = |options: &str| {
        let printed = one.run(&format!("nodes {options} default"));
        assert_eq!(printed.status.code(), Some(1), "{options}");
        let printed = text(&printed);
        let names =
            printed.lines().filter(|line| line.starts_with("mta") && line.contains(" ago  "));
        names.map(|line| line[..4].to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(listed("--failed"), ["mta2"]);
    assert_eq!(listed("--behind"), ["mta2", "mta3"]);
    three.ok("pull");
    assert_eq!(listed("--behind --failed"), ["mta2"]);
    assert!(one.fails(1, "nodes --failed default").contains("1 of 3 nodes has failed"));
}

#[test]
fn single_node_can_be_shown_and_totals_count_nodes_not_rows() {
    let server = Server::start();
    let one = Machine::named(&server, "mta1");
    let two = Machine::named(&server, "mta2");
    one.ok("pull");
    two.ok("pull");
    one.commit_file("new.conf", "new\n");
    one.commit_file("global/new.conf", "new\n");
    assert!(
        one.fails(1, "nodes").contains("2 of 2 nodes are not running"),
        "counts nodes, not rows"
    );
    one.ok("pull");
    let printed = one.fails(1, "nodes MTA2");
    assert!(printed.starts_with("Node:         mta2\n") && !printed.contains("mta1"), "{printed}");
    assert!(printed.contains("node mta2 is not running the latest revision"), "{printed}");
    assert!(one.ok("nodes mta1").contains("\nState:        ok\n"));
    assert!(one.fails(1, "nodes mta3").contains("unknown node or subcluster \"mta3\""));
}

#[test]
fn resolved_conflict_is_cleared_immediately() {
    let server = Server::start();
    let one = Machine::named(&server, "mta1");
    let two = Machine::named(&server, "mta2");
    one.commit_file("both.conf", "one\n");
    two.write("both.conf", "two\n");
    two.fails(1, "pull --manual");
    assert!(one.fails(1, "nodes mta2").contains("merge conflict in both.conf"));
    two.ok("resolve --mine --all");
    assert!(
        !one.fails(1, "nodes mta2").contains("merge conflict in both.conf"),
        "the conflict is cleared, although a reload is still pending"
    );
    two.ok("revert both.conf");
    two.ok("pull");
    one.write("both.conf", "three\n");
    two.commit_file("both.conf", "four\n");
    one.fails(1, "pull");
    assert!(two.fails(1, "nodes mta1").contains("pull aborted"));
    one.ok("revert both.conf");
    assert!(!two.fails(1, "nodes mta1").contains("pull aborted"), "it is only behind");
}

#[test]
fn list_shows_why_a_node_is_behind() {
    let server = Server::start();
    let one = Machine::named(&server, "mta1");
    let two = Machine::named(&server, "mta2");
    one.write("both.conf", "one\n");
    two.write("both.conf", "two\n");
    one.ok("commit --add-all -m One");
    two.fails(1, "pull");
    let printed = one.fails(1, "nodes default");
    assert!(
        printed.contains("mta2: pull aborted: local edits to both.conf conflict with revision 2\n"),
        "{printed}"
    );
    two.ok("pull --theirs");
    one.ok("pull");
    assert!(!one.ok("nodes default").contains("pull aborted"));
}

#[test]
fn failed_reload_is_shown_until_it_succeeds() {
    let server = Server::start();
    let one = Machine::named(&server, "mta1");
    let two = Machine::named(&server, "mta2");
    one.commit_file("new.conf", "new\n");
    assert_eq!(two.pull_while_down("echo no memory; false").status.code(), Some(7));
    let printed = one.fails(1, "nodes default");
    let row = printed.lines().find(|line| line.starts_with("mta2")).unwrap();
    assert_eq!(row.split_whitespace().nth(2), Some("2"));
    assert!(row.ends_with("  failed") && !row.contains(" of "), "{row}");
    assert!(printed.contains("\nmta2: reload failed\n  no memory\n"), "{printed}");
    let details = one.fails(1, "nodes mta2");
    let failure =
        "Command:      ECCFG_RELOAD\nResult:       exited with status 1\nOutput:\n  no memory\n";
    assert!(details.contains(failure), "{details}");
    let json = String::from_utf8(one.run("nodes --failed --format json").stdout).unwrap();
    let row = &checked_json("eccfg nodes", &json)[0];
    assert_eq!([&row["failure"]["stage"], &row["error"]], ["reload", "reload failed: no memory"]);
    two.ok("pull");
    one.ok("pull");
    one.ok("nodes");
}

#[test]
fn machines_with_the_same_name_are_a_conflict_in_one_row() {
    let server = Server::start();
    let one = Machine::named(&server, "mta");
    let two = Machine::named(&server, "mta");
    // A clone of a machine has its key.
    std::fs::copy(one.etc(".eccfg/key"), two.etc(".eccfg/key")).unwrap();
    two.ok("pull");
    server.git().clone_of("default").push_file("new.conf", "new\n");
    one.ok("pull");
    assert_eq!(one.node_states("nodes"), ["conflict"]);
    let printed = one.fails(1, "nodes default");
    let machines = "mta: 2 machines use this name: 127.0.0.1 (behind), 127.0.0.1 (ok)\n";
    assert!(printed.contains(machines), "{printed}");
    checked_json("eccfg nodes", &server.curl("/nodes").send().text());
}

#[test]
fn node_can_be_removed_under_both_command_names() {
    let server = Server::start();
    server.git().clone_of("default").push_file("a.conf", "a\n");
    let one = Machine::named(&server, "mta1");
    let two = Machine::named(&server, "mta2");
    one.ok("pull");
    two.ok("pull");
    let printed = one.fails(1, "nodes remove MTA2");
    assert!(printed.contains("last reported") && printed.contains("--yes"), "{printed}");
    assert_eq!(one.interact("nodes remove mta2", &[("(y/n) ", "n")]).0, Some(1));
    assert_eq!(one.ok("nodes remove --yes MTA2"), "Removed node MTA2.\n");
    assert!(!one.ok("nodes").contains("mta2"));
    assert!(one.fails(1, "nodes forget mta2").contains("unknown node \"mta2\""));
    assert!(!one.ok("nodes --help").contains("forget"), "the alias is hidden");
    let printed = two
        .fails(3, &format!("nodes remove --yes mta1 -u ecuser -p {}", server.password("ecuser")));
    assert!(printed.contains("only administrators"), "{printed}");
}

#[test]
fn working_copy_elsewhere_does_not_report() {
    let server = Server::start();
    let machine = Machine::named(&server, "mta1");
    machine.ok("pull");
    server.git().clone_of("default").push_file("new.conf", "new\n");
    let other = machine.root.join("other/conf");
    machine.ok(&format!("bootstrap --wc '{}' {}", other.display(), machine.server));
    machine.ok(&format!("pull --wc '{}'", other.display()));
    assert_eq!(machine.node_states("nodes"), ["behind"]);
}

#[test]
fn node_with_an_invalid_name_pulls_without_reporting() {
    let server = Server::start();
    let machine = Machine::named(&server, "a b");
    machine.ok("pull");
    assert_eq!(machine.ok("nodes"), "No nodes have reported yet.\n");
}

#[test]
fn long_names_are_shortened_only_on_a_terminal() {
    let server = Server::start();
    server.git().clone_of("default").push_file("a.conf", "a\n");
    let name = "outbound-transactional-relay-frankfurt-rack-12-slot-07-primary";
    let machine = Machine::named(&server, name);
    machine.ok("pull");
    for line in ["nodes", "nodes keys"] {
        assert!(machine.ok(line).contains(name), "{line}");
    }
    let (_, screen) = machine.interact("nodes", &[]);
    assert!(screen.contains("outbound-") && !screen.contains(name), "{screen}");
}
