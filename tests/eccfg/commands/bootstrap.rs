//! `eccfg bootstrap`.

use std::fs;
use std::net::TcpListener;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::process::{Command, Stdio};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use crate::fixture::machine::{ECCFG, Machine};
use crate::fixture::{BINARY, Server, fails, scratch_dir, succeeds};

#[test]
fn second_bootstrap_is_rejected() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let printed = machine.fails(1, &format!("bootstrap {}", machine.server));
    assert!(printed.contains("a working copy already exists in"), "{printed}");
    assert!(printed.contains("to update it, run `eccfg pull`"), "{printed}");
}

#[test]
fn bootstrap_records_the_subcluster_and_preserves_other_keys() {
    let server = Server::start();
    server.git().clone_of("default");
    let machine = Machine::new(&server);
    machine.write_etc("cluster.boot", "# mine\nodd=1\ncluster_name=default\nnode_name=n1\n");
    machine.bootstrap("-clustername global");
    let boot = fs::read_to_string(machine.etc("cluster.boot")).unwrap();
    assert_eq!(boot, "# mine\nodd=1\ncluster_name=global\nnode_name=n1\n");
}

#[test]
fn singlenode_does_not_write_cluster_boot() {
    let server = Server::start();
    let machine = Machine::new(&server);
    machine.bootstrap("--singlenode");
    assert!(!machine.etc("cluster.boot").exists());
    machine.assert_clean();
    machine.ok("pull");
    machine.store_password(&server);
    machine.ok("pull --auto");
    machine.ok("put running --running-command 'echo x'");
    let printed = machine.fails(2, "bootstrap --singlenode --clustername x");
    assert!(printed.contains("cannot be used with"), "{printed}");
}

#[test]
fn bootstrap_creates_the_paths_that_enable_timers_and_cron() {
    let server = Server::start();
    let machine = Machine::new(&server);
    let watched = [
        (include_str!("../../../systemd/eccfg-pull.service"), "ConditionPathExists=/"),
        (include_str!("../../../systemd/eccfg-put-running.service"), "ConditionPathExists=/"),
        (include_str!("../../../compat/cron.d/msys-ecelerity"), "COPY=/"),
    ];
    let paths = watched.map(|(text, key)| {
        let path = text.lines().find_map(|line| line.strip_prefix(key)).unwrap();
        machine.root.join(path)
    });
    assert!(paths.iter().all(|path| !path.exists()));
    machine.bootstrap("--singlenode");
    assert!(paths.iter().all(|path| path.exists()), "{paths:?}");
}

#[test]
fn unknown_subcluster_changes_nothing() {
    let server = Server::start();
    let machine = Machine::new(&server);
    let line = format!(
        "bootstrap --fingerprint {} --clustername nowhere {}",
        machine.fingerprint, machine.server
    );
    let printed = machine.fails(1, &line);
    assert!(printed.contains("note: available subclusters: default\n"), "{printed}");
    assert!(printed.contains("`eccfg subcluster create nowhere`"), "{printed}");
    assert!(!machine.conf.exists() && !machine.etc("cluster.boot").exists());
    machine.bootstrap("");
    machine.assert_clean();
}

const OWN_MAIN_FILE: &str = "include \"common.conf\"\nESMTP_Listener { Listen \":587\" { } }\n";

/// Bootstraps a machine that has files, and returns the commands in the hints.
fn first_contact(machine: &Machine) -> Vec<String> {
    let line = format!("bootstrap --fingerprint {} {}", machine.fingerprint, machine.server);
    let output = machine.run(&line);
    let printed = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success(), "{printed}");
    let hints = printed.lines().filter(|line| line.starts_with("hint: "));
    hints.map(|hint| hint.split('`').nth(1).unwrap().to_owned()).collect()
}

fn run_hint(machine: &Machine, hint: &str) {
    for command in hint.split(" && ") {
        let words = shlex::split(command).unwrap();
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let output = match words[..] {
            ["eccfg", ref arguments @ ..] => machine.eccfg(arguments).output(),
            _ => Command::new("sh").args(["-c", command]).output(),
        };
        succeeds(output.unwrap());
    }
}

#[test]
fn existing_files_are_untouched_and_no_sample_hides_them() {
    let server = Server::start();
    let machine = Machine::new(&server);
    let own = ["default/ecelerity.conf", "global/common.conf", "default/site/limits.conf"];
    for (path, content) in own.into_iter().zip([OWN_MAIN_FILE, "# own\n", "# limits\n"]) {
        machine.write(path, content);
        machine.chmod(path, 0o640);
    }
    let stat = |path: &str| {
        let file = machine.conf.join(path).metadata().unwrap();
        (file.ino(), file.mode(), file.uid(), file.modified().unwrap())
    };
    let before = own.map(stat);

    // Discarding would leave the samples, so it is not offered.
    let [commit] = &first_contact(&machine)[..] else { panic!() };
    assert_eq!(own.map(stat), before);
    assert!(!machine.has("default/common.conf") && machine.has("default/eccluster.conf"));
    assert_eq!(
        machine.ok("status"),
        "D    default/common.conf\nM    default/ecelerity.conf\n?    default/site/limits.conf\n?    global/common.conf\n"
    );

    run_hint(&machine, commit);
    machine.assert_clean();
    let next = Machine::of(&server);
    next.ok("pull");
    assert_eq!(next.files(), machine.files());
    assert_eq!(next.read("default/ecelerity.conf"), OWN_MAIN_FILE);
}

#[test]
fn files_that_only_the_release_has_are_not_deleted_and_own_files_can_be_discarded() {
    let server = Server::start();
    let default = server.git().clone_of("default");
    default.push_file("default/ecelerity.conf", OWN_MAIN_FILE);
    default.push_file("mta1/node.conf", "# mta1\n");
    server.git().clone_of("global").push_file("ecconfigd.conf", "# settings\n");

    let machine = Machine::new(&server);
    machine.write("default/ecelerity.conf", "# older\n");
    machine.write("mta2/node.conf", "# mta2\n");
    machine.write("default/it's new.conf", "# new\n");
    let [_, discard] = &first_contact(&machine)[..] else { panic!() };
    assert_eq!(
        machine.ok("status"),
        "M    default/ecelerity.conf\n?    default/it's new.conf\n?    mta2/node.conf\n"
    );

    run_hint(&machine, discard);
    machine.assert_clean();
    assert_eq!(machine.files(), Machine::of(&server).files());
}

#[test]
fn file_that_only_the_release_has_gets_a_trial_and_is_not_in_the_first_snapshot() {
    let server = Server::start();
    server.git().clone_of("default").push_file("default/fatal.txt", "fatal\n");

    let machine = Machine::new(&server);
    machine.write("default/ecelerity.conf", OWN_MAIN_FILE);
    let reload = format!("test ! -e {}/default/fatal.txt", machine.conf.display());
    let pull = |arguments| machine.eccfg(arguments).env("ECCFG_RELOAD", &reload).output().unwrap();
    machine.bootstrap("");
    assert!(machine.has("default/fatal.txt"));

    let printed = fails(pull(&["pull"]));
    assert!(printed.contains("reverted to its previous files"), "{printed}");
    assert_eq!(machine.files(), ["default/ecelerity.conf"]);
    assert_eq!(machine.ok("status"), "M    default/ecelerity.conf\n");
}

#[test]
fn quiet_prints_nothing() {
    let server = Server::start();
    let machine = Machine::new(&server);
    assert_eq!(machine.bootstrap("--quiet"), "");
}

#[test]
fn login_connection_and_trust_failures_have_distinct_exit_codes() {
    let server = Server::start();
    let machine = Machine::new(&server);
    let bootstrap = |with: &str, at: &str| {
        format!("bootstrap --fingerprint {} {with} {at}", machine.fingerprint)
    };
    let printed = machine.fails(3, &bootstrap("-p wrong", &machine.server));
    assert!(printed.contains("admin"), "{printed}");
    machine.fails(4, &bootstrap("", "127.0.0.1:1"));
    let other = format!("SHA256:{}", "00".repeat(32));
    machine.fails(5, &format!("bootstrap --fingerprint {other} {}", machine.server));
    machine.fails(2, &bootstrap("", "a:b:c"));
    assert!(!machine.conf.exists());
}

#[test]
fn wc_option_selects_another_directory() {
    let server = Server::start();
    let machine = Machine::new(&server);
    let directory = machine.root.join("elsewhere/here");
    machine.bootstrap(&format!("-wc {}", directory.display()));
    assert!(!machine.conf.exists());
    assert!(directory.join("default/ecelerity.conf").exists());
    fs::write(directory.join("default/new.conf"), "new\n").unwrap();
    let status = |option: &str| machine.ok(&format!("{option} {} status", directory.display()));
    for option in ["--wc", "-wc", "--working-copy", "-work", "-w", "--w"] {
        assert_eq!(status(option), "?    default/new.conf\n", "{option}");
    }
    let printed = machine.fails(1, "status");
    assert!(printed.contains("no working copy found in"), "{printed}");
    assert!(
        printed.contains("to make this machine a node, run `eccfg bootstrap HOST`"),
        "{printed}"
    );
}

#[test]
fn symlinked_working_copy_remains_a_symlink() {
    let server = Server::start();
    let machine = Machine::new(&server);
    let directory = machine.root.join("disk/conf");
    fs::create_dir_all(&directory).unwrap();
    fs::create_dir_all(machine.conf.parent().unwrap()).unwrap();
    std::os::unix::fs::symlink(&directory, &machine.conf).unwrap();
    machine.bootstrap("");
    assert!(machine.conf.is_symlink() && directory.join("default").is_dir());
    machine.write("default/new.conf", "new\n");
    let typed = machine.conf.join("default/new.conf");
    assert_eq!(machine.ok(&format!("status {}", typed.display())), "?    default/new.conf\n");
}

#[test]
fn listed_machine_with_a_server_becomes_only_a_node() {
    let server = Server::start();
    let list = "msgc_server {\n  peers = [\n    mta1 = \"192.0.2.1\"\n  ]\n}\n";
    server.git().clone_of("global").push_file("msgc_server.conf", list);
    let local_server = Server::start();
    let machine = Machine::new(&server);
    machine.write_etc("cluster.boot", "cluster_name=default\nnode_name=mta1\n");
    let layout = ecconfigd_base::layout::Layout::new(&machine.root);
    fs::create_dir_all(layout.certificates()).unwrap();
    fs::copy(local_server.certificate(), layout.certificates().join("server.crt")).unwrap();
    let printed = machine.bootstrap("");
    assert!(!printed.contains("ecconfigd was admitted") && !printed.contains("join"), "{printed}");
    assert!(machine.has("default/ecelerity.conf") && !layout.introduction().exists());
}

#[test]
fn local_bootstrap_activates_the_server_and_needs_no_fingerprint() {
    // As with systemd's socket activation, the first connection starts the server.
    let socket = TcpListener::bind("127.0.0.1:0").unwrap();
    let dir = scratch_dir();
    let root = dir.path().join("root");
    fs::write(dir.path().join("admin-password"), "chosen before").unwrap();
    let address = format!("localhost:{}", socket.local_addr().unwrap().port());
    let mut eccfg = Command::new("timeout");
    eccfg.args(["60", ECCFG, "--username", "admin", "--root"]).arg(&root);
    eccfg.args(["bootstrap", &address]).env("ECCFG_PASSWORD", "chosen before");
    let eccfg = eccfg.stdin(Stdio::null()).stdout(Stdio::piped());
    let eccfg = eccfg.stderr(Stdio::piped()).spawn().unwrap();
    poll(&mut [PollFd::new(socket.as_fd(), PollFlags::POLLIN)], PollTimeout::NONE).unwrap();
    let mut server = Command::new("sh");
    server.args(["-c", "LISTEN_PID=$$ exec \"$@\" 3<&0 </dev/null", "sh", BINARY, "--root"]);
    server.arg(&root).env("LISTEN_FDS", "1").env("CREDENTIALS_DIRECTORY", dir.path());
    let mut server = server.stdin(OwnedFd::from(socket)).spawn().unwrap();
    let output = eccfg.wait_with_output();
    server.kill().unwrap();
    server.wait().unwrap();
    assert!(succeeds(output.unwrap()).contains("/default/ecelerity.conf\n"));
}
