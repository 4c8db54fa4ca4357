//! `eccfg subcluster`.

use crate::fixture::machine::Machine;
use crate::fixture::{Server, text};

#[test]
fn copy_takes_the_options_of_a_commit_and_waits_behind_a_stop() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.ok("subcluster create west");
    server.git().clone_of("global").push_file("ecconfigd.conf", "rollout { freeze = yes }\n");
    server.git().clone_of("west").push_file("default/bad.conf", "# bad\n");
    machine.ok("rollout abort --subcluster west");
    let source = server.git().clone_of("default");
    source.push_file("default/new.conf", "# 1\n");
    assert!(machine.fails(12, "subcluster copy --quiet default west").contains("held back"));

    source.push_file("default/new.conf", "# 2\n");
    assert!(machine.ok("subcluster copy --at +90m default west").contains("Scheduled change"));
    source.push_file("default/other.conf", "# 3\n");
    let retried = machine.run("subcluster copy -m Promote --retry default west");
    assert!(retried.status.success(), "{}", text(&retried));
    assert_eq!(server.bare("west", &["log", "-1", "--format=%s", "boot"]).trim(), "Promote");
    assert!(!machine.ok("rollout --subcluster west").contains("stopped"));
    machine.fails(2, "subcluster copy --with-history --now default east");
}

#[test]
fn subcluster_can_start_without_the_templates() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let line = "subcluster create --no-templates mail";
    assert_eq!(machine.ok(line), "Created subcluster mail without files.\n");
    assert_eq!(server.revision("mail"), 1);
    assert_eq!(server.curl("/config/mail/boot/default/ecelerity.conf").send().status, 404);
    assert!(machine.fails(1, line).contains("already exists"));
}

#[test]
fn copy_prompts_before_overwriting_a_subcluster() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.ok("subcluster create west");
    machine.commit_file("default/new.conf", "1\n");
    let question = "west already exists. Copy the files of default over it? (y/n) ";
    let line = "subcluster copy default west";
    let (code, shown) = machine.interact(line, &[(question, "no")]);
    assert_eq!((code, server.revision("west")), (Some(1), 1), "{shown}");
    let (code, shown) = machine.interact(line, &[(question, "yes")]);
    assert_eq!((code, server.revision("west")), (Some(0), 2), "{shown}");
    machine.commit_file("default/new.conf", "2\n");
    let (code, shown) = machine.interact("subcluster copy --yes default west", &[]);
    assert_eq!((code, server.revision("west")), (Some(0), 3), "{shown}");
}

#[test]
fn copy_creates_a_subcluster_only_with_its_history() {
    let server = Server::start();
    let machine = Machine::of(&server);
    assert!(
        machine.fails(1, "subcluster copy --yes default east").contains("add `--with-history`")
    );
    assert_eq!(machine.ok("subcluster clusters"), "default global\n");
}

#[test]
fn deletion_needs_the_name_typed_and_can_be_undone() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.ok("subcluster copy --with-history default west");
    server.git().clone_of("west").push_file("west.conf", "west\n");
    machine.ok("put running -u admin --running-command 'echo x'");
    let printed = machine.fails(1, "subcluster delete west");
    assert!(printed.contains("cannot ask for confirmation without a terminal"), "{printed}");
    let question = "Type the name of the subcluster to delete it: ";
    let (code, shown) = machine.interact("subcluster delete west", &[(question, "default")]);
    assert!(code == Some(1) && shown.contains("No nodes use this subcluster."), "{shown}");
    assert_eq!(machine.ok("subcluster clusters"), "default global west\n");
    let (code, shown) = machine.interact("subcluster delete west", &[(question, "west")]);
    assert!(code == Some(0) && shown.contains("eccfg subcluster undelete west"), "{shown}");
    let server = server.restart();
    let machine = Machine::of(&server);
    assert_eq!(machine.ok("subcluster clusters"), "default global\n");
    assert_eq!(server.curl("/config/west/boot/").send().status, 404);
    assert_eq!(
        machine.ok("subcluster undelete west"),
        "Restored subcluster west with its history.\n"
    );
    assert_eq!(server.revision("west"), 2);
    assert_eq!(server.curl("/config/west/boot/west.conf").send().text(), "west\n");
    assert!(machine.fails(1, "subcluster undelete west").contains("west"));
    machine.ok("subcluster delete --yes west");
    machine.ok("subcluster create west");
    assert_eq!(server.revision("west"), 1);
    let audit =
        machine.ok("audit --subcluster west --action subcluster --since yesterday --count 3");
    let verbs = audit.lines().map(|line| line.split_whitespace().nth(4).unwrap());
    assert_eq!(Vec::from_iter(verbs), ["undeleted", "deleted", "created"], "{audit}");
    for (name, reason) in [("default", "every cluster requires it"), ("nowhere", "nowhere")] {
        let printed = machine.fails(1, &format!("subcluster delete --yes {name}"));
        assert!(printed.contains(reason), "{printed}");
    }
    assert!(
        machine.fails(1, "subcluster undelete nowhere").contains("was deleted in the last 30 days")
    );
}

#[test]
fn new_subcluster_can_be_bootstrapped() {
    let server = Server::start();
    let one = Machine::of(&server);
    one.ok("subcluster create west");
    let two = Machine::new(&server);
    two.bootstrap("-clustername west");
    two.assert_clean();
    two.commit_file("default/west.conf", "west\n");
    assert!(one.ok("pull").contains("default at revision 1"));
    assert!(two.ok("info").contains("/config/west/boot\n"));
}

#[test]
fn conflict_blocks_pulls_and_commits() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    server.git().clone_of("default").push_file("new.conf", "new\n");
    machine.ok("subcluster conflict default");
    assert_eq!(machine.ok("subcluster clusters"), "!default global\n");
    let printed = machine.fails(1, "pull");
    assert!(printed.contains("CONFLICT"), "{printed}");
    assert!(!machine.has("new.conf"));
    machine.write("default/common.conf", "changed\n");
    let printed = machine.fails(1, "commit -m Why");
    assert!(printed.contains("CONFLICT"), "{printed}");
    machine.ok("subcluster resolve default");
    assert_eq!(machine.ok("subcluster clusters"), "default global\n");
    machine.ok("commit -m Why");
    machine.ok("pull");
    machine.assert_clean();
}

#[test]
fn subcluster_commands_do_not_touch_the_working_copy() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let before = machine.files();
    machine.ok("subcluster create west --quiet");
    assert_eq!(machine.files(), before);
    machine.assert_clean();
}
