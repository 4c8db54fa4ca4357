//! `--wc DIRECTORY` limits a command to a directory inside the working copy.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn only_changes_in_the_directory_are_shown_and_committed() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    machine.write("default/common.conf", "changed\n");
    machine.write("default/deep/new.conf", "new\n");
    machine.write("global/all.conf", "all\n");
    machine.write("other.conf", "other\n");
    let conf = machine.conf.display();
    let within =
        |directory: &str, line: &str| machine.ok(&format!("--wc '{conf}/{directory}' {line}"));
    assert_eq!(
        within("default", "status"),
        "M    default/common.conf\n?    default/deep/new.conf\n"
    );
    assert_eq!(within("default/deep", "status"), "?    default/deep/new.conf\n");
    assert_eq!(within("default", "status common.conf"), "M    default/common.conf\n");
    assert!(within("default", "diff").contains("+changed"));
    within("default", "commit --add-all -m Why");
    assert_eq!(machine.ok("status"), "?    other.conf\n?    global/all.conf\n");
    within("global", "commit --add-all -m Why");
    assert_eq!(machine.ok("status"), "?    other.conf\n");
    assert!(within("default", "log").contains("r2 | "));
    let all = within("default", "pull");
    assert!(
        all.contains("default at revision 2, global at revision 2"),
        "a pull always updates the entire working copy: {all}"
    );
}

#[test]
fn undoing_within_global_uses_the_revision_numbers_of_global() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("default/a.conf", "# subcluster\n");
    machine.commit_file("global/a.conf", "# global\n");
    machine.ok(&format!("--wc '{}/global' undo --yes 2", machine.conf.display()));
    assert_eq!((server.revision("default"), server.revision("global")), (2, 3));
}
