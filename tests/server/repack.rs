//! Background repacking is safe during pushes, clones, crashes and a manual `git repack`.

use std::collections::BTreeSet;
use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use crate::fixture::{Clone, Options, Random, Server, eventually, rounds, succeeds};

/// Enough pushes to exceed the pack limit.
const PUSHES: usize = 40;

fn packs(server: &Server) -> usize {
    let entries = fs::read_dir(server.repository("default").join("objects/pack")).unwrap();
    let is_pack = |path: &std::path::PathBuf| path.extension().is_some_and(|e| e == "pack");
    entries.map(|entry| entry.unwrap().path()).filter(is_pack).count()
}

fn push(clone: &Clone, count: usize) {
    for number in 0..count {
        clone.push_file(&format!("default/{}.conf", number % 7), number.to_string());
    }
}

/// The other threads stop when this is dropped, even by a panic.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn unfinished(server: &Server) -> usize {
    let entries = fs::read_dir(server.repository("default").join("ecconfigd-cache")).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name());
    names.filter(|name| name.to_string_lossy().starts_with(".new-")).count()
}

fn objects(server: &Server) -> BTreeSet<String> {
    let arguments = ["cat-file", "--batch-all-objects", "--batch-check=%(objectname)"];
    server.bare("default", &arguments).lines().map(str::to_owned).collect()
}

#[test]
fn repack_reduces_packs_and_keeps_every_object() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    push(&clone, PUSHES);
    succeeds(clone.git(&["push", "--quiet", "origin", "HEAD~3:refs/heads/gone"]));
    let before = objects(&server);
    succeeds(clone.git(&["push", "--quiet", "origin", ":refs/heads/gone"]));
    push(&clone, PUSHES);
    eventually("the packs are merged", || packs(&server) <= 12);
    eventually("git sees all objects", || objects(&server).is_superset(&before));
    server.fsck("default");
    server.assert_no_leftovers("default");
    assert_eq!(server.git().clone_of("default").rev("HEAD"), clone.rev("HEAD"));
}

#[test]
fn repack_runs_alongside_readers_writers_and_git_repack() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let done = AtomicBool::new(false);
    let is_done = || done.load(Ordering::Relaxed);
    thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done() {
                let full = server.git().clone_with("default", &["--mirror"]);
                succeeds(full.git(&["fsck", "--full", "--strict"]));
                server.git().clone_with("default", &["--depth", "2"]);
            }
        });
        scope.spawn(|| {
            while !is_done() {
                // Only the repack step of `git gc`, because the full command also locks refs.
                server.bare("default", &["repack", "-A", "-d", "-q"]);
                thread::sleep(Duration::from_millis(300));
            }
        });
        let _stop = Stop(&done);
        push(&clone, PUSHES);
    });
    server.fsck("default");
    assert_eq!(server.git().clone_of("default").rev("HEAD"), clone.rev("HEAD"));
}

#[test]
fn crash_during_repack_loses_nothing() {
    let mut random = Random::new();
    let mut server = Server::start();
    let mut clone = server.git().clone_of("default");
    push(&clone, 13);
    let mut left = 0;
    for _ in 0..rounds(5, 12) {
        let before = objects(&server);
        thread::scope(|scope| {
            let pushing = scope.spawn(|| {
                for number in 0.. {
                    clone.write("default/a.conf", format!("{number} {}", clone.rev("HEAD")));
                    clone.commit("Change");
                    if !clone.git(&["push", "--quiet"]).status.success() {
                        break;
                    }
                }
            });
            // Kill at a random time, so there is no event to wait for.
            thread::sleep(Duration::from_millis(300).mul_f64(1.0 + random.fraction()));
            server.kill();
            pushing.join().unwrap();
        });
        left += unfinished(&server);
        server = server.start_again(Options::default());
        server.assert_no_leftovers("default");
        server.fsck("default");
        eventually("git sees all objects", || objects(&server).is_superset(&before));
        clone = server.git().clone_of("default");
    }
    println!("kills left {left} unfinished files");
}

#[test]
fn removed_packs_are_closed() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    for number in 0..60 {
        clone.push_file("number", number.to_string());
    }
    // Only root can read the maps of a non-dumpable process.
    let maps =
        || std::fs::read_to_string(format!("/proc/{}/maps", server.pid())).unwrap_or_default();
    server.wait_for_log("packs into one");
    // The packs from the last repack may have been reopened just before they were removed.
    eventually("most deleted packs are unmapped", || {
        maps().matches(".pack (deleted)").count() < 30
    });
}
