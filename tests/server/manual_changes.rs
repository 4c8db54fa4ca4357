//! Administrators can run git directly on the repositories, but that changes no branch.

use std::fs;
use std::process::{Command, Output};

use nix::sys::signal::Signal;

use crate::fixture::{Options, Server, eventually, succeeds};

fn run_git(server: &Server, arguments: &[&str]) -> Output {
    let path = server.state("repo/default");
    Command::new("git").arg("--git-dir").arg(path).args(arguments).output().unwrap()
}

#[test]
fn repositories_with_invalid_names_are_logged() {
    let server = Server::start();
    for name in ["UPPER", "dot.git"] {
        let copy = Command::new("cp")
            .arg("-r")
            .args([server.repository("default"), server.repository(name)])
            .status();
        assert!(copy.unwrap().success());
    }
    let server = server.restart();
    for name in ["UPPER", "dot.git"] {
        server.wait_for_log(&format!("\"{name}\" is not a valid subcluster name"));
    }
}

#[test]
fn manual_gc_does_not_disturb_readers_or_writers() {
    let server = Server::start();
    let writer = server.git().clone_of("default");
    for round in 0..12 {
        let commit = writer.push_file("default/a.conf", format!("{round}\n"));
        succeeds(run_git(&server, &["gc", "--quiet", "--prune=now"]));
        assert_eq!(server.git().clone_of("default").rev("HEAD"), commit);
        let file = server.curl("/config/default/boot/default/a.conf").send();
        assert_eq!(file.text(), format!("{round}\n"), "{file:?}");
        let first = server.curl("/config/default/boot/default/ecelerity.conf?r=1").send();
        assert_eq!(first.status, 200, "{first:?}");
    }
    server.fsck("default");
}

#[test]
fn log_shows_the_author_and_reflog_shows_the_pusher() {
    let server = Server::start();
    server.git().clone_of("default").push_file("default/a.conf", "a\n");
    let log = succeeds(run_git(&server, &["log", "--format=%an %s", "boot"]));
    assert!(log.starts_with("Postmaster Change default/a.conf\n"), "{log}");
    let reflog = succeeds(run_git(&server, &["reflog", "--format=%gn %ge", "boot"]));
    assert!(reflog.starts_with("admin admin@127.0.0.1\n"), "{reflog}");
}

#[test]
fn every_branch_has_a_reflog_and_head_follows_boot() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let old = clone.rev("boot");
    clone.push_file("default/a.conf", "a\n");
    let new = clone.rev("boot");
    succeeds(clone.git(&["push", "--quiet", "origin", "boot:topic/one"]));
    let log = |name: &str| fs::read_to_string(server.repository("default").join("logs").join(name));
    let last = |name: &str| log(name).unwrap().lines().last().unwrap().to_owned();
    for name in ["refs/heads/boot", "HEAD"] {
        assert!(last(name).starts_with(&format!("{old} {new} admin <admin@127.0.0.1> ")), "{name}");
    }
    let zero = "0".repeat(40);
    assert!(last("refs/heads/topic/one").starts_with(&format!("{zero} {new} admin ")));
    // A leftover reflog must not block a branch with its directory's name.
    succeeds(clone.git(&["push", "--quiet", "origin", ":topic/one"]));
    succeeds(clone.git(&["push", "--quiet", "origin", "boot:topic"]));
    assert!(last("refs/heads/topic").starts_with(&format!("{zero} {new} admin ")));
    let output = succeeds(run_git(&server, &["reflog", "--format=%gs", "topic"]));
    assert_eq!(output, "push\n");
}

#[test]
fn no_reflog_is_created_when_reflogs_are_disabled() {
    let server = Server::start();
    succeeds(run_git(&server, &["config", "core.logAllRefUpdates", "false"]));
    let clone = server.git().clone_of("default");
    clone.push_file("default/a.conf", "a\n");
    succeeds(clone.git(&["push", "--quiet", "origin", "boot:topic"]));
    assert!(!server.repository("default").join("logs/refs/heads/topic").exists());
    // Existing reflogs are still appended to.
    let reflog = succeeds(run_git(&server, &["reflog", "--format=%gs", "boot"]));
    assert_eq!(reflog.lines().next(), Some("push"));
    assert_eq!(reflog.lines().count(), 2, "{reflog}");
}

/// Commits to `boot` in the bare repository without notifying the server.
fn commit_manually(server: &Server) -> String {
    let tree = succeeds(run_git(server, &["rev-parse", "boot^{tree}"]));
    let who = ["-c", "user.name=Editor", "-c", "user.email=editor@example.com"];
    let commit = ["commit-tree", tree.trim(), "-p", "boot", "-m", "Manual commit"];
    let commit = succeeds(run_git(server, &[&who[..], &commit].concat()));
    succeeds(run_git(server, &["update-ref", "refs/heads/boot", commit.trim()]));
    commit.trim().to_owned()
}

#[test]
fn manual_commit_is_set_aside_with_an_alert() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let manual = commit_manually(&server);
    let pushed = clone.push_file("default/a.conf", "a\n");
    assert_eq!(server.bare("default", &["rev-parse", "boot"]).trim(), pushed);

    let bundle = server.state(&format!("set-aside/default-{manual:.7}.bundle"));
    server.wait_for_log(&format!("git clone --branch boot {}", bundle.display()));
    succeeds(clone.git(&["fetch", bundle.to_str().unwrap(), "boot"]));
    assert_eq!(clone.rev("FETCH_HEAD"), manual);
    let ready = || server.curl_anonymous("/readyz").send().text();
    eventually("there is an alert", || ready().contains("were set aside"));
    fs::remove_file(bundle).unwrap();
    eventually("the alert ends", || ready() == "ok\n");
}

#[test]
fn branch_with_a_missing_target_is_removed_and_logged() {
    let mut server = Server::start();
    let broken = server.state("repo/default/refs/heads/broken");
    std::fs::write(broken, "0123456789abcdef0123456789abcdef01234567\n").unwrap();
    server.signal(Signal::SIGHUP);
    server.wait_for("READY=1");
    let refs = succeeds(server.git().run(&["ls-remote", &server.git().url("default")]));
    assert!(refs.contains("refs/heads/boot") && !refs.contains("broken"), "{refs}");
    assert!(server.log().contains("was damaged (refs/heads/broken)"));
}

#[test]
fn stale_intent_record_is_discarded() {
    let mut server = Server::start();
    let record = server.state("repo/default/ecconfigd-entry.json");
    server.stop();
    let one = "1".repeat(40);
    let two = "2".repeat(40);
    let update = format!(r#"{{"name":"refs/heads/boot","old":"{one}","new":"{two}"}}"#);
    let entry = format!(
        r#"{{"subcluster":"default","updates":[{update}],"pack":null,"who":"editor","from":"::1","when":0}}"#
    );
    std::fs::write(&record, entry).unwrap();
    let server = server.start_again(Options::default());
    assert!(server.log().contains("because refs/heads/boot has changed since"));
    assert!(!record.exists());
    server.git().clone_of("default").push_file("default/a.conf", "a\n");
}
