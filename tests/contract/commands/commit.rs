//! `eccfg commit`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

/// Removes the last line, which says when this node loads the commit.
#[track_caller]
fn without_reload_hint(printed: &str) -> String {
    let rest = printed
        .strip_suffix("This node will reload its mail server on its next pull.\n")
        .expect(printed);
    rest.to_owned()
}

#[test]
fn clean_working_copy_has_nothing_to_commit() {
    let server = Server::start();
    let machine = Machine::of(&server);
    assert_eq!(machine.ok("commit"), "Nothing to commit\n");
    assert_eq!(machine.ok("commit --quiet"), "");
    assert_eq!(server.revision("default"), 1);
}

#[test]
fn commit_lists_the_changed_files() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    machine.write("default/ecelerity.conf", "changed\n");
    machine.write("default/new.conf", "new\n");
    machine.remove("default/common.conf");
    assert_eq!(
        without_reload_hint(&machine.ok("commit --add-all --delete-all -m Why")),
        "Deleting       default/common.conf\n\
         Sending        default/ecelerity.conf\n\
         Adding         default/new.conf\n\
         Transmitting file data.\n\
         Committed revision 2.\n\
         Other nodes will apply the change on their next pull (see `eccfg nodes`).\n"
    );
    machine.assert_clean();
    assert_eq!(machine.git(".", &["log", "-1", "--format=%an %s"]), "admin Why\n");
    assert_eq!(server.bare("default", &["log", "-1", "--format=%an %s", "boot"]), "admin Why\n");
    assert_eq!(server.curl("/config/default/boot/default/new.conf").send().text(), "new\n");
    assert_eq!(machine.reloads(), 0, "a commit does not reload");
}

#[test]
fn only_named_files_are_committed() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    machine.write("default/ecelerity.conf", "changed\n");
    machine.write("default/common.conf", "changed\n");
    machine.write("default/new.conf", "new\n");
    machine.write("default/other.conf", "new\n");
    machine.write("global/all.conf", "new\n");
    machine.remove("default/eccluster.conf");
    let stdout = machine.ok("commit default/common.conf default/new.conf default/eccluster.conf");
    assert_eq!(
        without_reload_hint(&stdout),
        "Sending        default/common.conf\n\
         Deleting       default/eccluster.conf\n\
         Adding         default/new.conf\n\
         Transmitting file data.\n\
         Committed revision 2.\n\
         Other nodes will apply the change on their next pull (see `eccfg nodes`).\n"
    );
    let remaining = "M    default/ecelerity.conf\n?    default/other.conf\n?    global/all.conf\n";
    assert_eq!(machine.ok("status"), remaining);
    machine.ok("commit -m Rest --add-all default");
    assert_eq!(machine.ok("status"), "?    global/all.conf\n");
    assert_eq!(machine.ok("commit default/common.conf"), "Nothing to commit\n");
    let printed = machine.fails(1, "commit -m fix the bug");
    assert!(printed.contains("error: the not found in the working copy"), "{printed}");
}

#[test]
fn subcluster_and_global_get_separate_revisions() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    machine.write("default/ecelerity.conf", "changed\n");
    machine.write("global/all.conf", "all\n");
    assert_eq!(
        without_reload_hint(&machine.ok("commit --add-all -m Both")),
        "Sending        default/ecelerity.conf\n\
         Adding         global/all.conf\n\
         Transmitting file data.\n\
         Committed revision 2.\n\
         Committed revision 2 of global.\n\
         Other nodes will apply the change on their next pull (see `eccfg nodes`).\n"
    );
    machine.assert_clean();
    assert_eq!(server.curl("/config/global/boot/all.conf").send().text(), "all\n");
    assert_eq!(machine.git("global", &["log", "-1", "--format=%s"]), "Both\n");
}

#[test]
fn concurrent_changes_to_other_files_do_not_block_a_commit() {
    let server = Server::start();
    let one = Machine::of(&server);
    let two = Machine::of(&server);
    one.commit_file("default/one.conf", "one\n");
    two.write("default/two.conf", "two\n");
    let stdout = two.ok("commit --add-all -m Two");
    assert!(
        stdout.contains("Committed revision 3.\nThe server also has changes from others"),
        "{stdout}"
    );
    assert!(two.ok("info").contains("\nRevision: 1\n"));
    two.assert_clean();
    assert!(!two.has("default/one.conf"), "the other change arrives with the next pull");
    assert_eq!(two.ok("commit -m Again"), "Nothing to commit\n");
    two.commit_file("default/two.conf", "two again\n");
    two.assert_clean();
    assert_eq!(server.revision("default"), 4);
    let stdout = two.ok("pull");
    assert!(stdout.contains("A    default/one.conf\n"), "{stdout}");
    assert!(!stdout.contains("two.conf"), "{stdout}");
    two.assert_clean();
    one.ok("pull");
    assert_eq!(one.read("default/two.conf"), "two again\n");
    one.assert_clean();
    server.fsck("default");
}

#[test]
fn concurrent_changes_to_the_same_files_abort_the_commit() {
    let server = Server::start_without_validation();
    let one = Machine::of(&server);
    let two = Machine::of(&server);
    one.write("default/common.conf", "one\n");
    one.write("default/ecelerity.conf", "one\n");
    one.ok("commit -m One");
    two.write("default/common.conf", "two\n");
    two.remove("default/ecelerity.conf");
    two.write("default/eccluster.conf", "no conflict\n");
    let printed = two.fails(1, "commit --delete-all -m Two");
    let (_, printed) = printed.split_once("error: commit aborted").unwrap();
    assert!(printed.contains("default/common.conf, default/ecelerity.conf"), "{printed}");
    assert!(!printed.contains("eccluster.conf") && printed.contains("eccfg pull"), "{printed}");
    assert_eq!(server.revision("default"), 2);
    assert_eq!(
        two.ok("status"),
        "M    default/common.conf\nM    default/eccluster.conf\n!    default/ecelerity.conf\n"
    );
}
