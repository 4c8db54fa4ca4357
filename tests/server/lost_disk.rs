//! A standalone server whose disk was moved, emptied or reverted. None of that is an instruction to change anything.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use ecconfigd_base::time::{format_utc, unix_now};
use nix::sys::signal::Signal;

use crate::fixture::backup::backup;
use crate::fixture::machine::Machine;
use crate::fixture::secrets::{create_key, encrypt, read_secret};
use crate::fixture::{Options, Server, ecconfigd, eventually, fails, succeeds, text};

fn copy_state(server: &Server) -> PathBuf {
    let copy = server.root.join("copy");
    succeeds(Command::new("cp").arg("-a").arg(server.state("")).arg(&copy).output().unwrap());
    copy
}

/// Starts the server on a disk that has only this state.
fn start_on(mut server: Server, state: &Path) -> Server {
    server.kill();
    fs::remove_dir_all(server.state("")).unwrap();
    fs::rename(state, server.state("")).unwrap();
    let arguments = vec!["--listen".into(), server.address.to_string()];
    server.start_again(Options { arguments, ..Options::default() })
}

#[test]
fn missing_repositories_are_reported_everywhere_until_they_are_back() {
    let mut server = Server::start();
    let key = create_key(server.curl("/subclusters/default/secret-keys"), None);
    let commit = server.git().clone_of("default").push_file("key.age", encrypt(&key, "secret"));
    let node = Machine::of(&server);
    // The new log lacks the packs, as does one that has been compacted.
    server.recover(|_| ());
    let archive = backup(&server, "backup.tar");
    let saved = fs::read(&archive).unwrap();
    server.stop();
    let away = server.root.join("away");
    fs::rename(server.state("repo"), &away).unwrap();
    let arguments = vec!["--listen".into(), server.address.to_string()];
    let server = server.start_again(Options { arguments, level: Some(4), ..Options::default() });

    let ready = server.curl_anonymous("/readyz").send();
    assert_eq!(ready.status, 503);
    let plan = fails(server.ecconfigd(&["recover"], ""));
    assert!(plan.contains("default: LOST") && plan.contains("nothing was changed"), "{plan}");
    for printed in [
        ready.text(),
        server.log(),
        server.curl("/console/").send().text(),
        succeeds(server.ecconfigd(&["ping"], "")),
        fails(server.ecconfigd(&["verify"], "")),
        fails(server.ecconfigd(&["backup", archive.to_str().unwrap()], "")),
    ] {
        assert!(printed.contains("put the directory back"), "{printed}");
        assert!(printed.contains("ecconfigd recover"), "{printed}");
    }
    assert!(fs::read(&archive).unwrap() == saved);
    assert!(!node.run("pull").status.success());
    assert_eq!(node.read("key"), "secret");

    assert!(!server.state("repo").exists());
    fs::rename(away, server.state("repo")).unwrap();
    eventually("the server is ready", || server.curl_anonymous("/readyz").send().text() == "ok\n");
    assert_eq!(read_secret(server.curl("/subclusters/default/secrets"), &commit, "key"), "secret");
    server.git().clone_of("default").push_file("a.conf", "a\n");
    node.ok("pull");
    assert_eq!(node.read("a.conf"), "a\n");
}

#[test]
fn replay_does_not_wait_for_a_pack_that_is_away_with_the_repositories() {
    let environment = vec![("ECCONFIGD_TEST_CHECKPOINT_DELAY_MS".into(), "60000".into())];
    let mut server = Server::with(Options { environment, ..Options::default() });
    // Too large to be inside its entry.
    let mut noise = vec![0; 100_000];
    getrandom::fill(&mut noise).unwrap();
    let commit = server.git().clone_of("default").push_file("noise", noise);
    server.kill();
    let away = server.root.join("away");
    fs::rename(server.state("repo"), &away).unwrap();
    let server = server.start_again(Options::default());
    let ready = || server.curl_anonymous("/readyz").send().text();
    eventually("the loss is reported", || ready().contains("put the directory back"));

    fs::remove_dir_all(server.state("repo")).unwrap();
    fs::rename(away, server.state("repo")).unwrap();
    eventually("the server is ready", || ready() == "ok\n");
    assert_eq!(server.git().clone_of("default").rev("HEAD"), commit);
}

#[test]
fn scheduled_change_survives_a_move_but_not_a_loss_of_history() {
    let mut server = Server::start();
    let clone = server.git().clone_of("default");
    clone.commit("Later");
    let at = format_utc("at=%FT%TZ", unix_now() + 3600);
    succeeds(clone.git(&["push", "-o", &at, "origin", "HEAD:refs/heads/proposals/later"]));
    let changes = |server: &Server| server.curl("/changes").send().text();
    let before = changes(&server);
    assert!(before.contains("Later"), "{before}");
    server.stop();
    let copy = copy_state(&server);
    let logged = server.log().len();
    let mut server = start_on(server, &copy);
    assert_eq!(changes(&server), before);
    assert!(!server.log()[logged..].contains("WARN"), "{}", server.log());

    server.recover(|_| ());
    eventually("it is cancelled", || changes(&server).contains("may have lost its cancellation"));
}

#[test]
fn server_without_its_log_starts_only_after_a_recovery() {
    let mut server = Server::start();
    let commit = server.git().clone_of("default").push_file("a.conf", "a\n");
    server.stop();
    fs::remove_dir_all(server.state("cluster")).unwrap();
    let mut start = ecconfigd();
    let output = start.args(["--listen", "127.0.0.1:0", "--root"]).arg(&server.root).output();
    let output = output.unwrap();
    assert_eq!(output.status.code(), Some(78), "{output:?}");
    for command in ["ecconfigd restore FILE", "ecconfigd recover"] {
        assert!(text(&output).contains(command), "{output:?}");
    }
    assert!(!server.state("cluster").exists());
    assert!(fails(server.ecconfigd(&["backup", "-"], "")).contains("log is missing"));

    succeeds(server.ecconfigd(&["recover", "--force-new-cluster"], ""));
    let server = server.start_again(Options::default());
    assert_eq!(server.git().clone_of("default").rev("HEAD"), commit);
}

#[test]
fn backup_of_another_site_or_a_newer_one_is_replaced_only_by_force() {
    let mut server = Server::start();
    server.stop();
    let old_disk = copy_state(&server);
    let server = server.start_again(Options::default());
    server.git().clone_of("default").push_file("a.conf", "a\n");
    let archive = backup(&server, "backup.tar");
    let saved = fs::read(&archive).unwrap();
    let new_site = Server::start();
    assert!(new_site.log().contains("creating a new site"), "{}", new_site.log());

    let file = archive.to_str().unwrap();
    for other in [&start_on(server, &old_disk), &new_site] {
        let printed = fails(other.ecconfigd(&["backup", file], ""));
        assert!(printed.contains("is from another site, or newer"), "{printed}");
        assert!(fs::read(&archive).unwrap() == saved);
        succeeds(other.ecconfigd(&["backup", "--force", file], ""));
        succeeds(other.ecconfigd(&["backup", file], ""));
        fs::write(&archive, &saved).unwrap();
    }
}

#[test]
fn reverted_server_does_not_resume_an_aborted_rollout() {
    let server = Server::start();
    let settings = "rollout { waves = ( \"100%\" ) bake = 600 }\n";
    server.git().clone_of("global").push_file("ecconfigd.conf", settings);
    server.git().clone_of("default").push_file("a.conf", "good\n");
    let node = Machine::named(&server, "mta1");
    node.ok("pull");
    server.git().clone_of("default").push_file("a.conf", "aborted\n");
    eventually("the node has the change", || {
        node.ok("pull");
        node.read("a.conf") == "aborted\n"
    });
    server.signal(Signal::SIGSTOP);
    let old_disk = copy_state(&server);
    server.signal(Signal::SIGCONT);
    node.ok("rollout abort");
    node.warns("pull");

    let server = start_on(server, &old_disk);
    server.git().clone_of("default").push_file("b.conf", "before the next poll\n");
    succeeds(node.run("pull --auto"));
    assert_eq!(node.read("a.conf"), "good\n");
    let status = server.curl("/subclusters/default/rollout").send().json();
    assert_eq!(status["state"], "stopped", "{status}");
    server.wait_for_log("mta1 has had a later");
}

#[test]
fn host_that_has_had_a_site_does_not_create_another() {
    let mut server = Server::start();
    server.stop();
    fs::remove_dir_all(server.state("")).unwrap();
    let output = ecconfigd()
        .arg("--root")
        .arg(&server.root)
        .args(["--listen", "127.0.0.1:0"])
        .output()
        .unwrap();
    let printed = text(&output);
    assert_eq!(output.status.code(), Some(75), "{printed}");
    for way in ["mount it", "`ecconfigd restore ", "`eccfg join HOST`", "start anew"] {
        assert!(printed.contains(way), "{printed}");
    }
    assert!(!server.state("repo").exists());

    fs::remove_file(server.root.join("var/lib/ecconfigd-host/has-site")).unwrap();
    assert_eq!(server.start_again(Options::default()).revision("default"), 1);
}
