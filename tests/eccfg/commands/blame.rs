//! `eccfg blame`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn commit_behind_the_server_has_the_revision_number_from_the_server() {
    let server = Server::start();
    let one = Machine::of(&server);
    let two = Machine::of(&server);
    one.commit_file("one.conf", "one\n");
    two.commit_file("two.conf", "two\n");
    assert!(two.ok("blame two.conf").starts_with("3  admin "));
}

#[test]
fn file_with_too_many_lines_is_named_and_not_compared() {
    let server = Server::start();
    let author = Machine::of(&server);
    let table = |first: &str, last: &str| format!("{first}{}{last}\n", "\n".repeat(200_000));
    author.commit_file("table", table("a", "z"));
    let node = Machine::of(&server);
    node.ok("pull");
    node.write("table", table("b", "z"));
    assert!(node.warns("diff").contains("the diff is incomplete"));
    assert_eq!(node.run("diff").stdout, b"File table is too large to show\n");
    assert!(node.ok("diff --stat").contains("200003 -> 200003 bytes"));
    assert!(node.fails(1, "blame table").contains("too large to blame"));

    author.commit_file("table", table("a", "y"));
    let pulled = node.run("pull");
    assert!(format!("{pulled:?}").contains("too large to merge"), "{pulled:?}");

    author.commit_file("table", "a\n");
    assert!(author.fails(1, "blame table").contains("too large to blame"));
}
