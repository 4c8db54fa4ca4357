//! A node switches to an older revision only if that is intended.

use std::fs;
use std::process::Command;

use crate::fixture::machine::Machine;
use crate::fixture::{Options, Server, eventually, succeeds, text};

/// A machine with the newest revision, and its server after an old backup was restored.
fn restored() -> (Machine, Server) {
    let server = Server::start();
    server.git().clone_of("default").push_file("a.conf", "old\n");
    change_and_restore(server)
}

/// Gives a new machine one more revision, and then returns the server to its present state.
fn change_and_restore(mut server: Server) -> (Machine, Server) {
    let machine = Machine::of(&server);
    machine.store_password(&server);
    assert!(server.stop().success());
    let state = server.state("");
    let backup = server.root.join("backup");
    let copy = |from, to| succeeds(Command::new("cp").arg("-a").args([from, to]).output().unwrap());
    copy(&state, &backup);
    let mut server = server.start_again(Options::default());
    let clone = server.git().clone_of("default");
    clone.push_file("a.conf", "between\n");
    clone.push_file("a.conf", "new\n");
    set_servers(&machine, &[&server]);
    machine.ok("pull");
    machine.write("b.key", "lost secret\n");
    for command in ["secret add b.key", "commit -m Secret", "pull"] {
        succeeds(machine.run(command));
    }
    assert!(server.stop().success());
    fs::remove_dir_all(&state).unwrap();
    copy(&backup, &state);
    let server = server.start_again(Options::default());
    set_servers(&machine, &[&server]);
    (machine, server)
}

/// Writes the addresses of these servers into cluster.boot.
fn set_servers(machine: &Machine, servers: &[&Server]) {
    let addresses: Vec<String> = servers.iter().map(|server| server.address.to_string()).collect();
    let boot = format!("cluster_name=default\nrepo={}\n", addresses.join(","));
    machine.write_etc("cluster.boot", &boot);
}

#[test]
fn node_keeps_its_files_until_root_allows_the_older_ones() {
    let (machine, server) = restored();
    succeeds(machine.run("pull --auto"));
    let printed = machine.warns("pull");
    assert!(printed.contains("the servers have lost its release"), "{printed}");
    assert_eq!(machine.read("a.conf"), "new\n");
    machine.assert_clean();
    let printed = machine.warns("pull --allow-older");
    assert!(printed.contains("switching to an older or unrelated revision"), "{printed}");
    assert_eq!(machine.read("a.conf"), "old\n");
    machine.ok("rollout retry --allow-older");
    server.git().clone_of("default").push_file("a.conf", "newer\n");
    machine.ok("pull");
    assert_eq!(machine.read("a.conf"), "newer\n");
}

#[test]
fn only_a_retry_that_allows_older_files_discards_those_of_a_node() {
    let (machine, _server) = restored();
    succeeds(machine.run("pull --auto"));
    let status = machine.ok("rollout");
    for part in
        ["keeps a release that the servers have lost", "`eccfg commit --retry`", "--allow-older"]
    {
        assert!(status.contains(part), "{status}");
    }
    for command in ["rollout retry", "undo --yes"] {
        assert!(text(&machine.run(command)).contains("rollout retry --allow-older"), "{command}");
    }
    succeeds(machine.run("pull --auto"));
    assert_eq!(machine.read("a.conf"), "new\n");

    machine.ok("rollout retry --allow-older");
    let printed = machine.warns("pull --auto");
    assert!(printed.contains("switching to an older or unrelated revision"), "{printed}");
    assert_eq!(machine.read("a.conf"), "old\n");
    let copy = printed
        .lines()
        .find_map(|line| line.strip_prefix("note: the previous files are kept in "))
        .unwrap();
    assert_eq!(std::fs::read_to_string(format!("{copy}/a.conf")).unwrap(), "new\n");
    assert!(
        fs::exists(format!("{copy}/b.key.age")).unwrap()
            && !fs::exists(format!("{copy}/b.key")).unwrap()
    );
    std::fs::write(format!("{copy}/default/ecelerity.conf"), "shredded").unwrap();
    machine.assert_clean();
    assert_eq!(machine.ok("pull --auto"), "");
}

#[test]
fn commit_brings_the_lost_files_and_secrets_back_and_keeps_later_commits() {
    let (machine, server) = restored();
    machine.while_watching(|| {
        eventually("the node is ahead", || machine.ok("rollout").contains("ahead"));
        server.git().clone_of("default").push_file("c.conf", "# after the restore\n");
        let other = Machine::named(&server, "mta2");
        other.write("d.conf", "# unrelated\n");
        let printed = other.fails(1, "commit --add-all --retry");
        assert!(printed.contains("has lost changes that this working copy lacks"), "{printed}");
        let clone = server.git().clone_of("default");
        clone.write("a.conf", "between\n");
        clone.commit("Bring back what a lagging node has");
        succeeds(clone.git(&["push", "-o", "retry"]));
        assert!(machine.ok("rollout").contains("ahead"));

        let printed = succeeds(machine.run("commit --retry"));
        assert!(printed.contains("Sending        a.conf"), "{printed}");
        eventually("the node has the later commit", || machine.has("c.conf"));
    });
    assert_eq!(server.bare("default", &["show", "boot:a.conf"]).trim(), "new");
    assert_eq!(machine.ok("secret show b.key"), "lost secret\n");
    assert_eq!([machine.read("a.conf"), machine.read("b.key")], ["new\n", "lost secret\n"]);
    machine.assert_clean();
}

#[test]
fn server_with_an_unrelated_history_is_skipped() {
    let right = Server::start();
    // Two servers have the same first commit if they start in the same second.
    let first = |server: &Server| server.bare("default", &["rev-parse", "boot"]);
    let mut others = std::iter::repeat_with(Server::start);
    let other = others.find(|other| first(other) != first(&right)).unwrap();
    let machine = Machine::of(&right);
    machine.store_password(&right);
    machine.ok(&format!(
        "trust --fingerprint {} {}",
        Machine::new(&other).fingerprint,
        other.address
    ));
    for account in ["admin", "ecuser"] {
        let password = format!("{}\n", right.password(account));
        succeeds(other.ecconfigd(&["passwd", "--create", "--force", account], &password));
    }
    set_servers(&machine, &[&other, &right]);
    right.git().clone_of("default").push_file("a.conf", "right\n");
    for pull in ["pull", "pull --auto"] {
        machine.ok(pull);
        assert_eq!(machine.read("a.conf"), "right\n");
    }
    set_servers(&machine, &[&other]);
    for pull in ["pull", "pull --auto"] {
        assert!(machine.fails(1, pull).contains("or a different history"));
        assert_eq!(machine.read("a.conf"), "right\n");
    }
    // This makes the other history the upstream of both checkouts.
    machine.write("b.conf", "# own\n");
    machine.write("global/b.conf", "# shared\n");
    machine.ok("commit --add-all -m elsewhere");
    machine.fails(1, "pull --auto");
    assert_eq!(machine.read("a.conf"), "right\n");
    machine.warns("pull --allow-older");
}

#[test]
fn server_with_only_the_templates_in_common_is_not_followed_automatically() {
    let (machine, _server) = change_and_restore(Server::start());
    succeeds(machine.run("pull --auto"));
    assert_eq!(machine.read("a.conf"), "new\n");
    assert!(machine.warns("pull --allow-older").contains("only the sample configuration"));
    assert_eq!(machine.read("a.conf"), "new\n");
}
