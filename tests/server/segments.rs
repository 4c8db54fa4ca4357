//! Fetches are served from cached segments. Clients must receive the same objects as from a freshly built pack,
//! regardless of the state of the cache.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::thread;

use nix::sys::stat::Mode;
use nix::unistd::mkfifo;

use crate::fixture::{
    Clone, Options, Random, Server, eventually, run_with_input, scaled_gits, scratch_dir, succeeds,
};

const DIR: &str = "repo/default/ecconfigd-cache";

fn segments(server: &Server, kind: &str) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(server.state(DIR)) else { return Vec::new() };
    let paths = entries.map(|entry| entry.unwrap().path());
    let is_kind = |path: &PathBuf| path.file_name().unwrap().to_str().unwrap().starts_with(kind);
    paths.filter(is_kind).collect()
}

/// All objects of a repository, reachable or not.
fn objects(clone: &Clone) -> BTreeSet<String> {
    let format = "--batch-check=%(objectname)";
    let list = succeeds(clone.git(&["cat-file", "--batch-all-objects", format]));
    list.lines().map(str::to_owned).collect()
}

/// The objects that are reachable from a repository's refs.
fn reachable(clone: &Clone) -> BTreeSet<String> {
    let list = succeeds(clone.git(&["rev-list", "--objects", "--no-object-names", "--all"]));
    list.lines().map(str::to_owned).collect()
}

/// Checks that only wanted objects were sent.
#[track_caller]
fn assert_exact(clone: &Clone) {
    let received = objects(clone);
    let wanted = reachable(clone);
    let extra: Vec<String> = received.difference(&wanted).map(|id| describe(clone, id)).collect();
    assert!(extra.is_empty(), "received unwanted objects: {extra:#?}");
}

fn describe(clone: &Clone, id: &str) -> String {
    format!("{id}: {}", succeeds(clone.git(&["cat-file", "-p", id])))
}

#[track_caller]
fn update(mirror: &Clone, server: &Server) {
    let url = server.git().url("default");
    succeeds(mirror.git(&["fetch", "--quiet", "--prune", &url, "+refs/*:refs/*"]));
}

#[track_caller]
fn check(clone: &Clone, server: &Server) {
    succeeds(clone.git(&["fsck", "--full", "--strict", "--no-dangling"]));
    assert_exact(clone);
    let refs = |text: String| -> BTreeSet<String> { text.lines().map(str::to_owned).collect() };
    let format = "--format=%(objectname) %(refname)";
    let expected = refs(server.bare("default", &["for-each-ref", format]));
    assert_eq!(refs(succeeds(clone.git(&["for-each-ref", format]))), expected);
}

/// A random number in `0..end`.
fn random_below(random: &mut Random, end: usize) -> usize {
    ((random.fraction() * end as f64) as usize).min(end - 1)
}

/// Pushes a random, realistic change.
fn change(random: &mut Random, writer: &Clone, number: usize) {
    let git = |arguments: &[&str]| _ = succeeds(writer.git(arguments));
    let file = format!("default/{}/{}.conf", random_below(random, 3), random_below(random, 4));
    match random_below(random, 9) {
        0 => git(&["push", "--quiet", "origin", &format!("HEAD:refs/heads/b{number}")]),
        1 => git(&["push", "--quiet", "origin", &format!("HEAD~:refs/tags/light{number}")]),
        2 => {
            let name = format!("v{number}");
            git(&["tag", "--annotate", "--message", "A tag", &name]);
            git(&["push", "--quiet", "origin", &name]);
        }
        3 => {
            git(&["checkout", "--quiet", "-B", "side", "HEAD~"]);
            writer.write(&format!("default/side/{number}.conf"), "side");
            writer.commit("A side");
            git(&["push", "--quiet", "--force", "origin", "side"]);
            git(&["checkout", "--quiet", "boot"]);
            git(&["merge", "--quiet", "--no-edit", "side"]);
            git(&["push", "--quiet", "origin", "boot"]);
        }
        4 => {
            git(&["push", "--quiet", "origin", "HEAD:refs/heads/gone"]);
            git(&["push", "--quiet", "origin", ":refs/heads/gone"]);
        }
        5 => {
            writer.write(&file, "again and again");
            writer.commit("Two at once");
            writer.push_file("default/second.conf", number.to_string());
        }
        6 => {
            git(&["push", "--quiet", "origin", "HEAD:refs/heads/running"]);
        }
        // Few different contents, so that many restore -r an earlier state.
        _ => _ = writer.push_file(&file, random_below(random, 3).to_string()),
    }
}

#[test]
#[ignore = "long: run by .ci/extended"]
fn random_histories_are_fetched_exactly() {
    fetch_random_history(&mut Random::new());
}

/// Generates a random history, and updates mirrors of it at random times.
fn fetch_random_history(random: &mut Random) {
    let server = Server::start();
    let writer = server.git().clone_of("default");
    writer.push_file("default/second.conf", "first");
    let mut mirrors = vec![server.git().clone_with("default", &["--mirror"])];
    let has_segments = || segments(&server, "update-").len() > 5;
    // Some seeds generate mostly tags and branches, which need no segments.
    for number in (0..100).take_while(|number| *number < 25 || !has_segments()) {
        change(random, &writer, number);
        if random_below(random, 3) == 0 {
            mirrors.push(server.git().clone_with("default", &["--mirror"]));
        }
        let index = random_below(random, mirrors.len());
        update(&mirrors[index], &server);
    }
    assert!(has_segments(), "no segments were built");
    for program in scaled_gits() {
        for version in ["0", "1", "2"] {
            let git = server.git().program(&program).option(&format!("protocol.version={version}"));
            check(&git.clone_with("default", &["--mirror"]), &server);
            let single = git.clone_with("default", &["--bare", "--single-branch"]);
            assert_exact(&single);
        }
    }
    for mirror in &mirrors {
        update(mirror, &server);
        succeeds(mirror.git(&["fsck", "--full", "--strict", "--no-dangling"]));
        let full = objects(&server.git().clone_with("default", &["--mirror"]));
        assert!(objects(mirror).is_superset(&full));
    }
}

/// Clients that want the same commits but different tags must not share a cached pack.
#[test]
fn clients_with_different_tags_get_different_packs() {
    const SEED: u64 = 1_795_392_920;
    fetch_random_history(&mut Random::from(SEED));
}

/// git auto-follows a tag if it receives the tagged commit.
#[test]
fn clone_of_a_force_pushed_branch_has_none_of_its_old_commits() {
    let server = Server::start();
    let writer = server.git().clone_of("default");
    let git = |arguments: &[&str]| _ = succeeds(writer.git(arguments));
    git(&["checkout", "--quiet", "-b", "side"]);
    writer.commit("An attempt");
    git(&["tag", "attempt"]);
    git(&["push", "--quiet", "origin", "side", "attempt"]);
    git(&["reset", "--quiet", "--hard", "boot"]);
    writer.commit("Another one");
    git(&["push", "--quiet", "--force", "origin", "side"]);
    let clone = server.git().clone_with("default", &["--single-branch", "--branch=side"]);
    assert_exact(&clone);
    assert_eq!(succeeds(clone.git(&["tag"])), "");
}

#[test]
fn corrupt_and_missing_segments_are_rebuilt() {
    let mut server = Server::start();
    let writer = server.git().clone_of("default");
    let old = server.git().clone_with("default", &["--mirror"]);
    for number in 0..4 {
        writer.push_file("default/a.conf", number.to_string());
    }
    eventually("the segments are built", || segments(&server, "update-").len() == 4);
    let base = segments(&server, "base-");
    assert_eq!(base.len(), 1, "{base:?}");
    for corruption in 0..4 {
        server.stop();
        for path in [segments(&server, "base-"), segments(&server, "update-")].concat() {
            let mut bytes = fs::read(&path).unwrap();
            let length = bytes.len();
            match corruption {
                0 => bytes[60] ^= 1,
                1 => bytes[length - 1] ^= 1,
                2 => bytes.truncate(length / 2),
                _ => bytes.clear(),
            }
            fs::write(&path, bytes).unwrap();
        }
        server = server.start_again(Options::default());
        check(&server.git().clone_with("default", &["--mirror"]), &server);
        let updated = old.copy();
        update(&updated, &server);
        check(&updated, &server);
    }
    let server = server.restart();
    fs::remove_dir_all(server.state(DIR)).unwrap();
    check(&server.git().clone_with("default", &["--mirror"]), &server);
    update(&old, &server);
    check(&old, &server);
}

#[test]
fn segments_stay_valid_after_a_manual_history_rewrite() {
    let mut server = Server::start();
    let writer = server.git().clone_of("default");
    let old = server.git().clone_with("default", &["--mirror"]);
    for number in 0..3 {
        writer.push_file("default/a.conf", number.to_string());
    }
    succeeds(writer.git(&["push", "--quiet", "origin", "HEAD:refs/heads/topic"]));
    check(&server.git().clone_with("default", &["--mirror"]), &server);
    succeeds(writer.git(&["push", "--quiet", "origin", ":refs/heads/topic"]));
    server.recover(|server| {
        server.bare("default", &["update-ref", "refs/heads/boot", "boot~2"]);
        server.bare("default", &["reflog", "expire", "--expire=now", "--all"]);
        server.bare("default", &["gc", "--quiet", "--prune=now"]);
    });
    assert_eq!(server.revision("default"), 2);
    check(&server.git().clone_with("default", &["--mirror"]), &server);
    update(&old, &server);
    check(&old, &server);
    let again = server.git().clone_of("default");
    again.push_file("default/a.conf", "another history");
    check(&server.git().clone_with("default", &["--mirror"]), &server);
}

#[test]
fn exact_pushed_pack_is_reused_as_a_segment() {
    let server = Server::start();
    let writer = server.git().clone_of("default");
    let text: String = (0..20_000).map(|number| format!("line {number}\n")).collect();
    writer.push_file("default/large.conf", &text);
    writer.push_file("default/large.conf", format!("{text}one more\n"));
    eventually("the segments are built", || segments(&server, "update-").len() == 2);
    let mut lengths: Vec<u64> =
        segments(&server, "update-").iter().map(|path| fs::metadata(path).unwrap().len()).collect();
    lengths.sort_unstable();
    assert!(lengths[0] < 1500 && lengths[1] > 20_000, "{lengths:?}");
}

#[test]
fn old_bases_are_evicted() {
    let server = Server::start();
    let writer = server.git().clone_of("default");
    for number in 0..6 {
        writer.push_file("default/a.conf", number.to_string());
        succeeds(writer.git(&["push", "--quiet", "--force", "origin", "HEAD:refs/heads/other"]));
        succeeds(writer.git(&["push", "--quiet", "origin", ":refs/heads/other"]));
        let branch = format!("HEAD:refs/heads/branch{number}");
        succeeds(writer.git(&["commit", "--quiet", "--allow-empty", "--message", "x"]));
        succeeds(writer.git(&["push", "--quiet", "origin", &branch]));
        succeeds(writer.git(&["reset", "--quiet", "--hard", "origin/boot"]));
        server.git().clone_with("default", &["--mirror"]);
        succeeds(writer.git(&[
            "push",
            "--quiet",
            "origin",
            &format!(":refs/heads/branch{number}"),
        ]));
    }
    assert!(segments(&server, "base-").len() <= 3);
}

#[test]
fn waiting_for_a_shared_pack_does_not_block_other_clients() {
    let mut server = Server::start();
    server.stop();
    let blob = server.bare("default", &["hash-object", "-w", "HEAD"]);
    let tree = run_with_input(
        server.git().command(&server.repository("default")).arg("mktree"),
        format!("100644 blob {}\theld.conf\n", blob.trim()),
    );
    let tree = succeeds(tree);
    let commit = server.bare("default", &["commit-tree", "-m", "Held", tree.trim()]);
    server.bare("default", &["update-ref", "refs/heads/held", commit.trim()]);
    succeeds(server.ecconfigd(&["recover", "--force-new-cluster"], ""));
    // Reading this object blocks until something is written into the pipe.
    let object = server.object("default", blob.trim());
    let aside = server.state("aside");
    let pipe = server.state("pipe");
    fs::rename(&object, &aside).unwrap();
    mkfifo(&pipe, Mode::S_IRWXU).unwrap();
    fs::hard_link(&pipe, &object).unwrap();
    let server = server.start_again(Options::default());

    let git = server.git();
    let dir = scratch_dir();
    let clone = |branch: &str, name: String| {
        let url = git.url("default");
        let path = dir.path().join(name);
        let path = path.to_str().unwrap();
        git.run(&["clone", "--quiet", "--bare", "--single-branch", "--branch", branch, &url, path])
    };
    thread::scope(|scope| {
        let clone = &clone;
        let held: Vec<_> =
            (0..8).map(|n| scope.spawn(move || clone("held", format!("held{n}")))).collect();
        let others: Vec<_> = (0..5).map(|n| clone("boot", format!("boot{n}"))).collect();
        fs::rename(&aside, &object).unwrap();
        eventually("all clones have finished", || {
            // This unblocks a process that has opened the pipe, and does nothing otherwise.
            let flags = nix::libc::O_NONBLOCK;
            drop(fs::File::options().write(true).custom_flags(flags).open(&pipe));
            held.iter().all(thread::ScopedJoinHandle::is_finished)
        });
        others.into_iter().for_each(|other| _ = succeeds(other));
        let held = held.into_iter().map(|clone| clone.join().unwrap());
        let failed = held.filter(|clone| !clone.status.success()).count();
        assert!(failed <= 1, "only the clone that read the pipe may fail, but {failed} did");
    });
}
