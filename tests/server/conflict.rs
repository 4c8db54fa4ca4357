//! CONFLICT: a subcluster rejects pulls and commits until an administrator resolves it.

use std::fs;
use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use serde_json::{Value, json};

use crate::fixture::pack::Pack;
use crate::fixture::post::{fetch_v2, post, push_body, request_type};
use crate::fixture::{Options, Random, Reply, Server, eventually, fails, rounds, succeeds};

const MESSAGE: &str = "subcluster default is in CONFLICT and rejects pulls and commits";
const HINT: &str =
    "hint: to resolve it, run `eccfg subcluster resolve default` as an administrator";

#[test]
fn pulls_and_commits_are_rejected_with_a_message_that_git_shows() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    clone.write("default/a.conf", "a\n");
    clone.commit("Rejected");
    let reply = enter_conflict(&server, "default");
    assert_eq!((reply.status, reply.json()["conflict"].clone()), (200, json!(true)));
    for git in server.gits(&["0", "1", "2"]) {
        let mut clone = clone.copy();
        clone.git = git.clone();
        for stderr in [
            fails(clone.git(&["fetch"])),
            fails(clone.git(&["push"])),
            fails(git.run(&["clone", &git.url("default"), "x"])),
            fails(git.run(&["ls-remote", &git.url("default")])),
        ] {
            assert!(
                stderr.contains(&format!("remote: error: {MESSAGE}\nremote: {HINT}")),
                "{stderr}"
            );
        }
    }
    assert_eq!(server.revision("default"), 1);
    // Other subclusters are unaffected.
    server.git().clone_of("global").push_file("a.conf", "a\n");
    assert!(resolve(&server, "default").status == 200);
    succeeds(clone.git(&["push", "--quiet"]));
    assert_eq!(server.git().clone_of("default").read("default/a.conf"), "a\n");
}

/// These clients read the references before the CONFLICT began.
#[test]
fn pushes_and_fetches_in_progress_are_rejected() {
    let server = Server::start();
    let head = server.git().clone_of("default").rev("HEAD");
    enter_conflict(&server, "default");
    let service = |name: &str| server.curl(&format!("/config/default/git-{name}"));
    let push = push_body("0".repeat(40), &head, "refs/heads/topic", &Pack::new().bytes());
    let reply = post(service("receive-pack"), &request_type("receive-pack"), push);
    assert!(
        reply.text().contains(&format!("ng refs/heads/topic subcluster-in-conflict: {MESSAGE}")),
        "{reply:?}"
    );
    let fetch = fetch_v2([format!("want {head}"), "done".into()]);
    let curl = service("upload-pack").header("Git-Protocol: version=2");
    let reply = post(curl, &request_type("upload-pack"), fetch);
    let hint = HINT.strip_prefix("hint: ").unwrap();
    let line = format!("ERR subcluster-in-conflict: {MESSAGE}; {hint}\n");
    assert!(reply.text().contains(&line), "{reply:?}");
    let log = server.log();
    assert!(log.contains(&format!(
        "rejected push by admin from 127.0.0.1 to refs/heads/topic of default: {MESSAGE}"
    )));
    assert_eq!(
        server.bare("default", &["for-each-ref", "--format=%(refname)"]),
        "refs/heads/boot\n"
    );
    server.fsck("default");
}

#[test]
fn files_can_still_be_read() {
    let server = Server::start();
    enter_conflict(&server, "default");
    for path in ["", "boot/", "boot/default/ecelerity.conf", "boot/default/ecelerity.conf?r=1"] {
        assert_eq!(server.curl(&format!("/config/default/{path}")).send().status, 200, "{path}");
    }
}

#[test]
fn conflict_is_reported_and_survives_restarts() {
    let server = Server::start();
    let etag = status(&server).header("etag").unwrap().to_owned();
    enter_conflict(&server, "default");
    let conflicts = |server: &Server| {
        let all = status(server).json();
        [0, 1].map(|index| all[index]["conflict"] == Value::Bool(true))
    };
    assert_eq!(conflicts(&server), [true, false]);
    let header = format!("If-None-Match: {etag}");
    assert_eq!(server.curl("/subclusters").header(&header).send().status, 200);
    let warning = "subcluster default is in CONFLICT (set by admin) and rejects pulls and commits; \
                   run `eccfg subcluster resolve default`";
    assert!(!server.log().contains(warning));
    let mut server = server.start_again(Options::default());
    assert_eq!(server.log().matches(warning).count(), 1);
    assert_eq!(conflicts(&server), [true, false]);
    fails(server.git().run(&["ls-remote", &server.git().url("default")]));
    // A reload does not log it a second time.
    server.signal(nix::sys::signal::Signal::SIGHUP);
    let message = server.wait_for("READY=1");
    assert!(message.contains("1 IN CONFLICT"), "{message}");
    assert_eq!(server.log().matches(warning).count(), 1);
    resolve(&server, "default");
    assert_eq!(conflicts(&server), [false, false]);
    let server = server.restart();
    assert_eq!(conflicts(&server), [false, false]);
    server.git().clone_of("default").push_file("default/a.conf", "a\n");
    server.assert_no_leftovers("default");
}

#[test]
fn entering_and_resolving_are_idempotent() {
    let server = Server::with(Options { level: Some(5), ..Options::default() });
    assert_eq!(resolve(&server, "default").json()["conflict"], json!(false));
    for _ in 0..2 {
        assert_eq!(enter_conflict(&server, "default").json()["conflict"], json!(true));
    }
    for _ in 0..2 {
        assert_eq!(resolve(&server, "default").json()["conflict"], json!(false));
    }
    let log = server.log();
    for (level, line) in [
        (
            "WARN",
            "admin put subcluster default into CONFLICT (client 127.0.0.1), so pulls and commits",
        ),
        ("INFO", "admin resolved the CONFLICT of subcluster default (client 127.0.0.1) "),
    ] {
        let lines: Vec<&str> = log.lines().filter(|entry| entry.contains(line)).collect();
        assert_eq!(lines.len(), 1, "{log}");
        assert!(lines[0].contains(level), "{log}");
        assert!(
            lines[0].contains("account=\"admin\" client=127.0.0.1 subcluster=default"),
            "{log}"
        );
    }
}

#[test]
fn conflict_cannot_be_resolved_while_the_repository_is_damaged() {
    let mut server = Server::start();
    let clone = server.git().clone_of("default");
    let commit = clone.push_file("default/a.conf", "a\n");
    // The new log lacks the packs, so it cannot repair the damage.
    server.recover(|server| server.unpack("default"));
    enter_conflict(&server, "default");
    let object = server.object("default", &clone.rev("HEAD:default/a.conf"));
    let saved = server.root.join("saved");
    fs::rename(&object, &saved).unwrap();
    let reply = resolve(&server, "default");
    assert_eq!(reply.status, 409, "{reply:?}");
    let text = reply.text();
    assert!(text.starts_with("subcluster default is still in CONFLICT: "), "{text}");
    assert!(text.contains("\"default/a.conf\" is missing from refs/heads/boot"), "{text}");

    fs::rename(saved, object).unwrap();
    eventually("the conflict is resolved", || resolve(&server, "default").status == 200);
    server.fsck("default");
    assert_eq!(server.git().clone_of("default").rev("HEAD"), commit);
}

#[test]
fn no_concurrent_push_is_applied_after_the_conflict_begins() {
    let server = Server::start();
    let pushers = 4;
    for round in 0..5 {
        let ready = Barrier::new(pushers + 1);
        let stop = AtomicBool::new(false);
        let clones: Vec<_> = (0..pushers).map(|_| server.git().clone_of("default")).collect();
        let (refs, acknowledged) = thread::scope(|scope| {
            let pushing: Vec<_> = clones
                .iter()
                .enumerate()
                .map(|(number, clone)| {
                    let ready = &ready;
                    let stop = &stop;
                    scope.spawn(move || {
                        let mut acknowledged = Vec::new();
                        ready.wait();
                        while !stop.load(Ordering::Relaxed) {
                            let commit = clone.commit("Race");
                            let branch = format!("boot:r{round}n{number}");
                            if clone.git(&["push", "origin", &branch]).status.success() {
                                acknowledged.push((branch, commit))
                            } else {
                                break;
                            }
                        }
                        acknowledged.pop()
                    })
                })
                .collect();
            ready.wait();
            eventually("a push has arrived", || {
                refs(&server).contains(&format!("refs/heads/r{round}"))
            });
            assert_eq!(enter_conflict(&server, "default").status, 200);
            let refs = refs(&server);
            stop.store(true, Ordering::Relaxed);
            let last: Vec<_> =
                pushing.into_iter().filter_map(|pusher| pusher.join().unwrap()).collect();
            (refs, last)
        });
        assert_eq!(self::refs(&server), refs);
        for (branch, commit) in acknowledged {
            assert!(refs.contains(&commit), "{branch} was acknowledged but is missing: {refs}");
        }
        assert_eq!(resolve(&server, "default").status, 200);
    }
}

#[test]
fn subcluster_in_conflict_cannot_be_a_copy_source_or_destination() {
    let server = Server::start();
    assert_eq!(server.curl("/subclusters/west").method("PUT").status, 201);
    server.git().clone_of("west").push_file("default/a.conf", "a\n");
    enter_conflict(&server, "default");
    for (from, to, history) in
        [("default", "east", true), ("default", "west", false), ("west", "default", false)]
    {
        let reply = server.copy(from, to, history);
        assert_eq!(
            (reply.status, reply.text()),
            (409, format!("{MESSAGE}\n{HINT}\n")),
            "{from} {to}"
        );
    }
    assert_eq!(server.curl("/subclusters/east").send().status, 404);
}

#[test]
fn only_administrators_may_enter_and_resolve_a_conflict() {
    let server = Server::start();
    succeeds(
        server.ecconfigd(
            &["passwd", "--create", "--force", "--role", "reader", "auditor"],
            "secret\n",
        ),
    );
    let path = "/subclusters/default/conflict";
    for method in ["PUT", "DELETE"] {
        assert_eq!(server.curl_as("ecuser", path).method(method).status, 403);
        let auditor = server.curl_anonymous(path).args(["--user", "auditor:secret"]);
        assert_eq!(auditor.method(method).status, 403);
        assert_eq!(server.curl_anonymous(path).method(method).status, 401);
        assert_eq!(server.curl("/subclusters/west/conflict").method(method).status, 404);
    }
    for method in ["GET", "POST"] {
        let reply = server.curl(path).method(method);
        assert_eq!((reply.status, reply.header("allow")), (405, Some("PUT, DELETE")), "{method}");
    }
    assert_eq!(status(&server).json()[0]["conflict"], json!(false));
}

#[test]
fn conflict_survives_the_loss_of_its_file() {
    let mut server = Server::start();
    enter_conflict(&server, "default");
    server.stop();
    fs::write(server.repository("default").join("ecconfigd-orders.json"), "{\"conflict\":")
        .unwrap();
    let server = server.start_again(Options::default());
    assert_eq!(server.curl("/subclusters/default").send().json()["conflict"], json!(true));
}

#[test]
fn acknowledged_change_survives_a_kill() {
    let mut random = Random::new();
    let mut server = Server::start();
    for _ in 0..rounds(5, 10) {
        let (sent, first) = std::sync::mpsc::channel();
        let url = ["PUT", "DELETE"].map(|method| {
            move |server: &Server| {
                let curl = server.curl("/subclusters/default/conflict");
                curl.args(["--request", method])
            }
        });
        let requests: Vec<_> = (0..200).map(|number| url[number % 2](&server)).collect();
        let last = thread::scope(|scope| {
            let changing = scope.spawn(move || {
                let mut last = None;
                for (request, is_enter) in
                    requests.into_iter().zip([true, false].into_iter().cycle())
                {
                    match request.send().status {
                        200 => last = Some(is_enter),
                        _ => return (last, is_enter),
                    }
                    let _ = sent.send(());
                }
                panic!("all requests succeeded before the kill")
            });
            first.recv().unwrap();
            // The kill must come at a random moment, so there is no event to wait for.
            thread::sleep(std::time::Duration::from_millis(200).mul_f64(random.fraction()));
            server.kill();
            changing.join().unwrap()
        });
        server = server.start_again(Options::default());
        let is_in_conflict = status(&server).json()[0]["conflict"] == json!(true);
        // The last change may have been applied even though its response was lost.
        let (acknowledged, lost) = last;
        assert!(Some(is_in_conflict) == acknowledged || is_in_conflict == lost);
        resolve(&server, "default");
        server.assert_no_leftovers("default");
    }
}

fn refs(server: &Server) -> String {
    server.bare("default", &["for-each-ref"])
}

fn status(server: &Server) -> Reply {
    server.curl("/subclusters").send()
}

fn enter_conflict(server: &Server, name: &str) -> Reply {
    server.curl(&format!("/subclusters/{name}/conflict")).method("PUT")
}

fn resolve(server: &Server, name: &str) -> Reply {
    server.curl(&format!("/subclusters/{name}/conflict")).method("DELETE")
}
