//! `eccfg grep`.

use crate::fixture::machine::Machine;
use crate::fixture::{Server, succeeds};

#[test]
fn committed_lines_are_found_and_every_empty_result_is_explained() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("notes/a.txt", "Needle(1)\nneedles\n");
    machine.commit_file("global/b.txt", "NEEDLE\n");
    machine.write("notes/a.txt", "haystack\n");
    let first = "default:notes/a.txt:1:Needle(1)\n";
    assert_eq!(machine.ok("grep -w needle"), format!("{first}global:b.txt:1:NEEDLE\n"));
    assert_eq!(machine.ok("grep -rinF needle("), first);
    assert_eq!(machine.ok("grep -l needle global"), "global:b.txt\n");
    assert_eq!(machine.ok("grep -l --subcluster default needle"), "default:notes/a.txt\n");
    let mut in_directory = machine.eccfg(&["grep", "-l", "needle", "."]);
    in_directory.current_dir(machine.conf.join("notes"));
    assert_eq!(succeeds(in_directory.output().unwrap()).trim(), "default:notes/a.txt");

    for (code, line, expected) in [
        (1, "grep haystack", "no match in default, global"),
        (1, "grep needle(1)", "add `-F`"),
        (1, r"grep 'needle\|pin'", "separate alternatives with |"),
        (2, "grep needle(", "unclosed group"),
        (1, "grep needle notes typo", "\"typo\" matches no committed file"),
        (1, "grep --subcluster east needle", "east"),
        (2, "grep -v needle", "-v"),
    ] {
        let printed = machine.fails(code, line);
        assert!(printed.contains(expected), "{line}: {printed}");
    }
}

#[test]
fn node_searches_its_own_subcluster_and_names_the_others() {
    let server = Server::start();
    let mut machine = Machine::named(&server, "mta1");
    machine.password.clear();
    server.curl("/subclusters/west").method("PUT").json();
    server.git().clone_of("west").push_file("a.txt", "needle\n");
    let printed = machine.fails(1, "grep needle");
    assert!(printed.contains("this node may not search west"), "{printed}");
    machine.fails(3, "grep --subcluster west needle");
    machine.password = server.password("admin");
    assert_eq!(machine.ok("grep --username admin needle"), "west:a.txt:1:needle\n");
}
