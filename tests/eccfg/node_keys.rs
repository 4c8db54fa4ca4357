//! Nodes that authenticate with their own key.

use std::fs;
use std::process::{Command, Stdio};

use ecconfigd_base::skip::skip_test;

use crate::fixture::machine::{ECCFG, Machine};
use crate::fixture::{Options, Report, Server, eventually, run_with_input, succeeds};

/// A machine with this node name, and without a working copy.
fn machine(server: &Server, name: &str) -> Machine {
    let machine = Machine::new(server);
    machine.write_etc("cluster.boot", &format!("cluster_name=default\nnode_name={name}\n"));
    machine
}

/// A node with a key and no password.
fn node(server: &Server, name: &str) -> Machine {
    let mut machine = machine(server, name);
    let printed = machine.bootstrap("");
    assert!(printed.contains(&format!("This node is registered as {name}.\n")), "{printed}");
    machine.password = String::new();
    machine
}

fn key(machine: &Machine) -> std::path::PathBuf {
    machine.etc(".eccfg/key")
}

fn token(server: &Server, node: &str, time: &str) -> String {
    let listen = server.address.to_string();
    let new_token =
        server.ecconfigd(&["--listen", &listen, "token", "--node", node, "--ttl", time], "");
    succeeds(new_token).trim().to_owned()
}

#[test]
fn bootstrapped_node_needs_no_password() {
    use std::os::unix::fs::PermissionsExt;
    let server = Server::start();
    let machine = node(&server, "mta7");
    assert_eq!(fs::metadata(key(&machine)).unwrap().permissions().mode() & 0o7777, 0o600);
    server.git().clone_of("default").push_file("default/new.conf", "new\n");
    machine.ok("pull --auto");
    assert_eq!(machine.read("default/new.conf"), "new\n");
    machine.ok("put running --running-command 'echo x'");
    assert_eq!(server.bare("default", &["show", "running:mta7/running.conf"]), "x\n");
    let author = server.bare("default", &["log", "-1", "--format=%an %ae", "running"]);
    assert_eq!(author, "ecuser ecuser@mta7\n");
    assert!(machine.ok("nodes").contains("mta7 "));
}

#[test]
fn existing_node_gets_a_key_without_a_new_checkout() {
    let server = Server::start();
    let mut machine = machine(&server, "mta7");
    machine.bootstrap("");
    fs::remove_file(key(&machine)).unwrap();
    assert!(machine.fails(3, "pull --auto").contains("store-password"));
    let denied = machine.fails(3, &format!("register -u ecuser -p {}", server.password("ecuser")));
    assert!(denied.contains("only administrators"), "{denied}");
    // The key is still registered although its file is lost.
    let printed = machine.fails(1, "register");
    assert!(printed.contains("node mta7 is already registered"), "{printed}");
    assert!(printed.contains("eccfg register --replace"), "{printed}");
    assert_eq!(machine.ok("register --replace"), "This node is registered as mta7.\n");
    assert_eq!(machine.node_states("nodes"), ["pending"], "the new key has reported");
    machine.password = String::new();
    machine.ok("pull --auto");
}

#[test]
fn revoked_key_is_rejected_and_a_new_one_works() {
    let server = Server::start();
    let mut one = node(&server, "mta1");
    let admin = Machine::of(&server);
    one.ok("pull --auto");
    admin.ok("nodes revoke MTA1");
    assert!(admin.fails(1, "nodes revoke mta1").contains("node mta1 has no key"));
    let denied = one.fails(3, "pull --auto");
    assert!(denied.contains("the key of node mta1 was revoked"), "{denied}");
    one.password = server.password("admin");
    one.ok("register");
    one.password = String::new();
    one.ok("pull --auto");
    let old = fs::read(key(&one)).unwrap();
    one.password = server.password("admin");
    one.ok("register");
    one.password = String::new();
    one.ok("pull --auto");
    fs::write(key(&one), old).unwrap();
    assert!(one.fails(3, "pull --auto").contains("was revoked"));
    admin.ok("nodes remove --yes mta1");
}

#[test]
fn node_whose_report_is_lost_can_be_held() {
    let mut server = Server::start();
    let _offline = node(&server, "mta1");
    assert!(server.stop().success());
    fs::remove_file(server.state("nodes")).unwrap();
    let server = server.start_again(Options::default());
    let admin = Machine::of(&server);
    assert!(admin.ok("nodes hold MTA1").contains("is held"));
    assert!(admin.ok("nodes unhold mta1").contains("is no longer held"));
}

#[test]
fn revoking_a_key_ends_its_long_poll() {
    let server = Server::start();
    let one = node(&server, "mta1");
    let admin = Machine::of(&server);
    let watch = one.eccfg(&["watch"]).stderr(Stdio::piped()).spawn().unwrap();
    eventually("the long poll starts", || server.log().contains("waiting for a change"));
    admin.ok("nodes remove --yes mta1");
    let ended = watch.wait_with_output().unwrap();
    assert_eq!(ended.status.code(), Some(3));
    assert!(String::from_utf8_lossy(&ended.stderr).contains("was revoked"));
}

#[test]
fn a_token_registers_its_node_once() {
    let server = Server::start();
    let mut one = machine(&server, "mta1");
    one.password = String::new();
    let new_token = token(&server, "mta1", "1h");
    let printed = one.bootstrap(&format!("--token {new_token}"));
    assert!(!printed.contains("password"), "{printed}");
    one.ok("pull --auto");
    assert!(one.fails(3, &format!("register --token {new_token}")).contains("already used"));

    let mut two = Machine::new(&server);
    two.password = String::new();
    let new_token = token(&server, "mta2", "1h");
    let denied = two.fails(
        1,
        &format!(
            "bootstrap --fingerprint {} --node-name mta3 --token {new_token} {}",
            two.fingerprint, two.server
        ),
    );
    assert!(denied.contains("the node token is for node mta2, not mta3"), "{denied}");
    let arguments =
        ["bootstrap", "--fingerprint", &two.fingerprint, "--node-name", "mta2", "--token", "-"];
    let mut command = two.eccfg(&arguments);
    succeeds(run_with_input(command.arg(&two.server), format!("{new_token}\n")));
    two.ok("pull --auto");
    assert!(fs::read_to_string(two.etc("cluster.boot")).unwrap().contains("node_name=mta2\n"));

    let new_token = token(&server, "mta2", "1s");
    eventually("the token expires", || {
        let mut command = two.eccfg(&["register"]);
        let printed = command.env("ECCFG_TOKEN", &new_token).output().unwrap();
        String::from_utf8_lossy(&printed.stderr).contains("the token is invalid, expired")
    });
}

#[test]
fn printed_command_sets_up_a_node_in_the_subcluster_of_its_token() {
    let server = Server::start();
    Machine::of(&server).ok("subcluster create west");
    let listen = server.address.to_string();
    let create = ["--listen", &listen, "token", "--node", "mta1", "--subcluster", "west"];
    let created = server.ecconfigd(&create, "");
    let printed = String::from_utf8_lossy(&created.stderr).into_owned();
    let token = String::from_utf8_lossy(&created.stdout).trim().to_owned();
    let command = printed.split(&format!("ECCFG_TOKEN={token} eccfg ")).nth(1).unwrap().trim();
    let mut new = Machine::new(&server);
    new.password = String::new();
    let denied = new.fails(3, &format!("{} --token {token}", command.replace("west", "default")));
    assert!(denied.contains("the node token is for subcluster west, not default"), "{denied}");
    new.ok(&format!("{command} --token {token}"));
    new.ok("pull --auto");

    // A replacement stays in the node's subcluster, and revoking its token does not affect the node.
    let run = |words: &[&str]| succeeds(server.ecconfigd(&[&create[..3], words].concat(), ""));
    let token = self::token(&server, "mta1", "1h");
    assert!(run(&["list"]).contains("\nmta1  west  "));
    run(&["revoke", "mta1"]);
    new.ok("pull --auto");
    assert!(new.fails(3, &format!("register --token {token}")).contains("revoked"));
}

#[test]
fn tokens_end_with_a_node_that_never_registered() {
    let server = Server::start();
    let admin = Machine::of(&server);
    let thief = Machine::new(&server);
    for command in ["revoke", "remove"] {
        let token = token(&server, "mta7", "1h");
        admin.ok(&format!("nodes {command} mta7"));
        let fingerprint = &thief.fingerprint;
        let host = &thief.server;
        thief.fails(
            3,
            &format!(
                "bootstrap --node-name mta7 --fingerprint {fingerprint} --token {token} {host}"
            ),
        );
    }
}

#[test]
fn node_can_report_only_for_itself() {
    let server = Server::start();
    let one = node(&server, "mta1");
    let two = node(&server, "mta2");
    one.ok("pull --auto");
    two.ok("pull --auto");
    // One node's key with the other's name.
    let stolen = fs::read_to_string(key(&one)).unwrap().replace("node mta1", "node mta2");
    fs::write(key(&one), stolen).unwrap();
    let denied = one.fails(3, "pull --auto");
    assert!(
        denied.contains("the key of node mta1 cannot be used to report for node mta2"),
        "{denied}"
    );
    // No password can report for a node that has a key.
    let report = Report::of("mta2").with("error", "forged");
    let instance =
        std::os::unix::fs::MetadataExt::ino(&fs::metadata(two.etc(".eccfg/conf")).unwrap());
    let report = report.with("instance", instance);
    for account in ["ecuser", "admin"] {
        assert_eq!(server.curl_as(account, Report::POLL).json("POST", &report).status, 200);
    }
    assert!(!server.curl("/nodes").send().text().contains(r#":"failed""#));
}

#[test]
fn key_cannot_read_the_errors_of_another_subcluster() {
    let server = Server::start();
    let reader = node(&server, "mta1");
    Machine::named(&server, "desk").ok("subcluster create west");
    for (name, error) in [("default", "visible"), ("west", "secret")] {
        let report = Report::of(&format!("{name}1")).with("subcluster", name);
        report.with("error", error).with("failure.output", vec![error]).send(&server);
    }
    assert!(server.curl("/nodes").send().text().contains("secret"));
    let listed = String::from_utf8(reader.run("nodes --format json").stdout).unwrap();
    assert!(listed.contains("visible") && listed.contains("access to subcluster west"), "{listed}");
    assert!(!listed.contains("secret"), "{listed}");
}

#[test]
fn second_machine_cannot_silently_take_a_registered_name() {
    let server = Server::start();
    let one = node(&server, "mta1");
    let two = machine(&server, "mta1");
    let printed = two.bootstrap("");
    assert!(printed.contains("node mta1 is already registered (by admin)"), "{printed}");
    server.git().clone_of("default").push_file("default/new.txt", "new\n");
    one.ok("pull --auto");
    assert!(one.fails(1, "nodes").contains("127.0.0.1 (ok), 127.0.0.1 (behind)"));
}

#[test]
fn the_shared_password_can_be_switched_off() {
    let server = Server::start();
    let one = node(&server, "mta1");
    let two = machine(&server, "mta2");
    two.bootstrap("");
    let two = two.without_key();
    two.store_password(&server);
    two.ok("pull --auto");
    assert!(!one.ok("nodes keys").contains("no key"));
    Report::of("old").send(&server);
    let listed = one.fails(1, "nodes keys");
    assert!(listed.contains("old  ") && listed.contains("  no key\n"), "{listed}");
    assert!(listed.contains("1 of 3 nodes has no key"), "{listed}");
    let clone = server.git().clone_of("global");
    clone.push_file("ecconfigd.conf", "shared_node_password = off\n");
    eventually("the password is rejected", || {
        server.curl_as("ecuser", "/subclusters").send().status == 403
    });
    let denied = two.fails(3, "pull --auto");
    assert!(denied.contains("the shared node password is disabled"), "{denied}");
    one.ok("pull --auto");
    clone.push_file("ecconfigd.conf", "shared_node_password = on\n");
    eventually("the password is accepted again", || {
        server.curl_as("ecuser", "/subclusters").send().status == 200
    });
}

#[test]
fn clone_can_be_renamed_without_affecting_the_original() {
    let server = Server::start();
    let mut one = node(&server, "mta1");
    one.password = machine(&server, "mta2").password;
    let original_key = fs::read(key(&one)).unwrap();
    let printed = one.ok("register --node-name mta2");
    assert!(
        printed.contains("If no other machine uses it, run `eccfg nodes remove mta1`"),
        "{printed}"
    );
    let clone_key = fs::read(key(&one)).unwrap();
    for content in [&original_key, &clone_key] {
        fs::write(key(&one), content).unwrap();
        one.ok("pull --auto");
    }
    assert_eq!(one.ok("register --node-name mta2"), "This node is registered as mta2.\n");
}

#[test]
fn two_machines_with_one_key_are_detected() {
    let unshare = if nix::unistd::geteuid().is_root() {
        "unshare --uts"
    } else {
        "unshare --user --map-root-user --uts"
    };
    let as_clone = |line: &str| Command::new("sh").args(["-c", line]).output().unwrap();
    if !as_clone(&format!("{unshare} hostname clone")).status.success() {
        return skip_test("cannot create a UTS namespace here");
    }
    let server = Server::start();
    let one = node(&server, "mta1");
    let pull_as_clone = || {
        let root = one.root.display();
        let eccfg =
            format!("hostname clone; ECCFG_RELOAD=true exec {ECCFG} --root '{root}' pull --auto");
        succeeds(as_clone(&format!("{unshare} sh -c \"{eccfg}\"")));
    };
    one.ok("pull --auto");
    pull_as_clone();
    assert!(!server.log().contains("two machines are using the key"));
    one.ok("pull --auto");
    assert!(server.log().contains("two machines are using the key of node mta1"));
}

#[test]
fn node_can_write_only_its_own_files() {
    let server = Server::start();
    let one = node(&server, "mta1");
    let two = node(&server, "mta2");
    two.ok("put running --running-command 'echo two'");
    let stolen = fs::read_to_string(key(&one)).unwrap().replace("node mta1", "node mta2");
    fs::write(key(&one), stolen).unwrap();
    let denied = one.fails(3, "put running --running-command 'echo false'");
    assert!(denied.contains("node mta1 can only write to mta1/"), "{denied}");
    assert_eq!(server.bare("default", &["show", "running:mta2/running.conf"]), "two\n");
}

#[test]
fn keys_survive_the_loss_of_the_raft_log() {
    let mut server = Server::start();
    let one = node(&server, "mta1");
    let copy = server.root.join("var/ecconfigd/node-keys");
    eventually("the keys are copied to a file", || copy.exists());
    server.recover(|server| fs::remove_dir_all(server.state("cluster")).unwrap());
    one.ok("pull --auto");
}

#[test]
fn key_grants_access_only_to_its_nodes_subcluster() {
    let server = Server::start();
    let machine = Machine::named(&server, "mta1");
    let move_to = |name: &str| {
        machine.ok(&format!("subcluster create {name}"));
        server.git().clone_of(name).push_file(name, "secret\n");
        machine.write_etc("cluster.boot", &format!("cluster_name={name}\nnode_name=mta1\n"));
    };
    move_to("west");
    assert!(machine.fails(3, "pull --auto").contains("run `eccfg register` on it"));
    assert!(!machine.has("west"));
    assert_eq!(server.curl("/nodes?subcluster=west").send().text().trim(), "[]");
    machine.ok("register");
    machine.ok("pull --auto");
    assert!(machine.has("west"));

    let global = server.git().clone_of("global");
    move_to("east");
    global.push_file("ecconfigd.conf", "node_access = all\n");
    crate::fixture::eventually("the node may switch subclusters", || {
        machine.run("pull --auto").status.success()
    });
    global.push_file("ecconfigd.conf", "node_access = own\n");
    move_to("north");
    machine.store_password(&server);
    machine.ok("pull --auto");
    assert!(machine.has("north"), "the shared password still grants access to everything");
}

#[test]
fn nodes_files_cannot_send_a_persons_command_to_another_subcluster() {
    let server = Server::start_without_validation();
    let machine = Machine::named(&server, "mta1");
    machine.ok("subcluster copy --with-history default west");
    server.git().clone_of("west").push_file("west.conf", "west\n");
    machine.ok(&format!("relocate {}", machine.server));
    let refuses = |line: &str| {
        let printed = machine.fails(1, line);
        assert!(printed.contains("set up for subcluster default, not west"), "{line}: {printed}");
    };
    let redirect = |repository: &str| {
        let generations = machine.etc(&format!(".eccfg/conf/{repository}/worktrees"));
        for generation in fs::read_dir(generations).unwrap() {
            fs::write(generation.unwrap().path().join("subcluster"), "west\n").unwrap();
        }
    };

    redirect("global.git");
    machine.commit_file("global/shared.conf", "shared\n");
    assert_eq!(server.revision("global"), 2);

    machine.write_etc("cluster.boot", "cluster_name=west\nnode_name=mta1\n");
    refuses("pull");
    refuses("pull --dry-run");
    redirect("subcluster.git");
    machine.write("mine.conf", "mine\n");
    for line in ["commit --add-all -m Mine", "rollback --yes 1", "rollout abort", "diff --server"] {
        refuses(line);
    }
    assert_eq!(server.revision("west"), 2);
    assert!(
        !machine.git(".", &["cat-file", "--batch-all-objects", "--batch"]).contains("west.conf")
    );

    machine.write_etc("cluster.boot", "cluster_name=default\nnode_name=mta1\n");
    machine.ok("pull");
    machine.ok("commit --add-all -m Mine");
    assert_eq!(server.revision("default"), 2);
}
