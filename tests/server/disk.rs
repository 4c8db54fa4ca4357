//! Full and read-only disks. These tests mount a file system, so they are skipped unless they run as root.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;

use ecconfigd_base::skip::skip_test;
use nix::sched::{CloneFlags, unshare};
use nix::sys::statvfs::statvfs;

use crate::fixture::machine::Machine;
use crate::fixture::post::{lines, post, request_type};
use crate::fixture::{
    Options, Server, assert_no_server_path, ecconfigd, eventually, fails, scratch_dir, succeeds,
    text,
};

const KB: u64 = 1 << 10;
const SIZE: usize = 16 << 20;

/// Pairs of free space and pushed file size. The disk fills up while spooling the body, while writing the pack and its
/// index, or while writing the reference, or it has just enough space.
const PUSHES: [(u64, usize); 12] = [
    (0, 10),
    (4 * KB, 10),
    (8 * KB, 10),
    (12 * KB, 10),
    (16 * KB, 10),
    (24 * KB, 10),
    (0, 400_000),
    (100 * KB, 400_000),
    (300 * KB, 400_000),
    (450 * KB, 400_000),
    (796 * KB, 400_000),
    (2000 * KB, 400_000),
];

#[test]
fn push_to_a_full_disk_fails_with_a_message_and_succeeds_after_freeing_space() {
    with_small_disk(|server| {
        let server = &server;
        let clone = server.git().clone_of("default");
        let mut rejected = 0;
        for (left, size) in PUSHES {
            let what = format!("{size} bytes with {left} bytes free");
            clone.write("noise", noise(size));
            let commit = clone.commit("Noise");
            let before = head(server);
            let logged = server.log().len();
            fill(server, left);
            let output = clone.git(&["push"]);
            let stderr = text(&output);
            assert_no_server_path(&server.root, stderr.as_bytes());
            let is_readable =
                server.curl("/config/default/boot/default/ecelerity.conf").send().status == 200;
            assert!(is_readable, "{what}");
            if output.status.success() {
                assert_eq!(head(server), commit, "{what}");
                assert_eq!(errors(&server.log()[logged..]), "", "{what}");
            } else {
                rejected += 1;
                assert!(
                    stderr.contains("the server's disk is full (nothing was changed)"),
                    "{what}: {stderr}"
                );
                assert_eq!(head(server), before, "{what}");
                let errors = errors(&server.log()[logged..]);
                assert!(errors.contains("the disk is full"), "{what}: {errors}");
                assert_eq!(errors.lines().count(), 1, "{what}: {errors}");
            }
            free_space(server);
            assert_no_leftovers(server, &what);
            succeeds(clone.git(&["push", "--quiet"]));
            assert_eq!(head(server), commit, "{what}");
        }
        assert!((4..PUSHES.len()).contains(&rejected), "{rejected} pushes were rejected");
        succeeds(server.git().clone_of("default").git(&["fsck", "--full", "--strict"]));
    });
}

#[test]
fn client_without_report_status_gets_507_for_a_full_disk() {
    with_small_disk(|server| {
        let command = format!("{} {} refs/heads/x", "0".repeat(40), "1".repeat(40));
        let without_report = [lines([command], "0000"), noise(400_000)].concat();
        let no_request = noise(400_000);
        // On a shared disk, a checkpoint of the log could free enough space at any moment.
        run("mount", &["-t", "tmpfs", "-o", "size=4k", "none", path(&server.state("tmp"))]);
        for (service, body) in [
            ("receive-pack", &without_report),
            ("receive-pack", &no_request),
            ("upload-pack", &no_request),
        ] {
            let curl = server.curl(&format!("/config/default/git-{service}"));
            let reply = post(curl, &request_type(service), body);
            assert_eq!(reply.status, 507, "{service}: {reply:?}");
            assert!(reply.text().contains("the server's disk is full"), "{reply:?}");
        }
    });
}

#[test]
fn an_atomic_push_to_a_full_disk_changes_all_or_nothing() {
    with_small_disk(|server| {
        let clone = server.git().clone_of("default");
        let mut rejected = 0;
        for pages in (0..30).step_by(6).chain(32..44) {
            clone.commit("Another");
            let before = refs(&server);
            fill(&server, pages * 4 * KB);
            let names = (0..6).map(|n| format!("boot:refs/heads/{pages}/{n}"));
            let names: Vec<String> = names.chain(["boot".into()]).collect();
            let mut command = clone.git.command(&clone.path);
            let output =
                command.args(["push", "--atomic", "origin"]).args(&names).output().unwrap();
            let after = refs(&server);
            if output.status.success() {
                assert_eq!(after.lines().count(), before.lines().count() + 6)
            } else {
                rejected += 1;
                assert_eq!(after, before, "{pages}: {}", text(&output));
                let stderr = text(&output);
                assert!(stderr.contains("the server's disk is full"), "{pages}: {stderr}");
            }
            free_space(&server);
            assert_no_leftovers(&server, &format!("{pages} pages"));
        }
        assert!((1..17).contains(&rejected), "{rejected} pushes were rejected");
        // What clients see matches what is on disk.
        let all = refs(&server);
        assert_eq!(refs(&server.restart()), all);
    });
}

#[test]
fn server_starts_and_serves_requests_on_a_full_disk() {
    with_small_disk(|server| {
        let commit = server.git().clone_of("default").push_file("default/a.conf", "a\n");
        fill(&server, 0);
        let server = server.restart();
        assert_eq!(server.git().clone_of("default").rev("HEAD"), commit);
        free_space(&server);
        server.git().clone_of("default").push_file("default/a.conf", "b\n");
    });
}

#[test]
fn rollout_can_be_aborted_on_a_full_disk() {
    with_small_disk(|server| {
        let clone = server.git().clone_of("default");
        clone.push_file("a.conf", "good\n");
        server.git().clone_of("global").push_file("ecconfigd.conf", "rollout { bake = 600 }\n");
        let node = Machine::of(&server);
        node.ok("pull");
        clone.push_file("a.conf", "bad\n");
        node.ok("pull");
        assert_eq!(node.read("a.conf"), "bad\n");
        fill(&server, 0);
        // It warns about the disk if the server has already noticed.
        succeeds(node.run("rollout abort"));
        node.warns("pull");
        assert_eq!(node.read("a.conf"), "good\n");
    });
}

#[test]
fn large_repository_accepts_only_boot_running_and_deletions() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    succeeds(clone.git(&["push", "origin", "boot:topic"]));
    // A sparse file takes no space.
    let large = File::create(server.repository("default").join("objects/pack/large")).unwrap();
    large.set_len(2 << 30).unwrap();
    clone.push_file("a.conf", "a\n");
    for target in ["boot:topic", "boot:refs/tags/one"] {
        let printed = fails(clone.git(&["push", "origin", target]));
        assert!(printed.contains("the repository exceeds 2 GiB"), "{printed}");
    }
    succeeds(clone.git(&["push", "origin", "boot:running", ":topic"]));
}

#[test]
fn a_server_recovers_from_a_crash_on_a_full_disk() {
    with_small_disk(|mut server| {
        let commit = server.git().clone_of("default").push_file("default/a.conf", "a\n");
        server.kill();
        // Then every write needs a new block, as on a copy-on-write file system.
        run("fallocate", &["--dig-holes", path(&server.state("cluster/log"))]);
        fill(&server, 0);
        let server = server.start_again(Options::default());
        assert_eq!(server.git().clone_of("default").rev("HEAD"), commit);
    });
}

#[test]
fn replay_waits_for_the_space_to_rebuild_a_pack_index() {
    with_small_disk(|mut server| {
        let repository = server.repository("default");
        let clone = server.git().clone_of("default");
        let parent = clone.push_file("large.bin", noise(2 << 20));
        server.stop();
        let environment = vec![("ECCONFIGD_TEST_CHECKPOINT_DELAY_MS".into(), "60000".into())];
        let mut server = server.start_again(Options { environment, ..Options::default() });
        server.git().clone_of("default").push_file("notes.txt", "acknowledged\n");
        server.kill();
        // After a power loss, only the log has the commit.
        fs::write(repository.join("refs/heads/boot"), parent).unwrap();
        for entry in fs::read_dir(repository.join("objects/pack")).unwrap() {
            fs::write(entry.unwrap().path().with_extension("idx"), "").unwrap();
        }
        fill(&server, 1024 * KB);

        let server = server.start_again(Options::default());
        eventually("the replay waits", || server.log().contains("cannot apply a committed change"));
        free_space(&server);
        let read = || server.curl("/config/default/boot/notes.txt").send().text();
        eventually("the commit is served", || read() == "acknowledged\n");
    });
}

/// If the disk filled up during such a replay, the server would keep serving an old revision.
#[test]
fn replay_does_not_rewind_a_new_subcluster() {
    let environment = vec![("ECCONFIGD_TEST_CHECKPOINT_DELAY_MS".into(), "60000".into())];
    let mut server = Server::with(Options { environment, ..Options::default() });
    assert_eq!(server.curl("/subclusters/west").method("PUT").status, 201);
    server.git().clone_of("west").push_file("notes.txt", "a\n");
    server.kill();
    let boot = server.repository("west").join("refs/heads/boot");
    let written = || fs::metadata(&boot).unwrap().modified().unwrap();
    let before = written();
    let _server = server.start_again(Options::default());
    assert_eq!(written(), before);
}

#[test]
fn start_on_a_full_or_read_only_disk_explains_the_fix() {
    const EX_CANTCREAT: i32 = 73;
    with_small_disk(|mut server| {
        let start = |root: &Path| {
            let mut command = ecconfigd();
            command.args(["--listen", "127.0.0.1:0", "--root"]).arg(root);
            let output = command.output().unwrap();
            assert_eq!(output.status.code(), Some(EX_CANTCREAT), "{}", text(&output));
            text(&output)
        };
        for left in [0, 16 * KB, 32 * KB, 64 * KB] {
            fill(&server, left);
            let stderr = start(&server.root.join(left.to_string()));
            assert!(stderr.contains("free some disk space"), "{left}: {stderr}");
            assert_eq!(stderr.lines().count(), 1, "{left}: {stderr}");
            free_space(&server);
        }
        server.stop();
        run("mount", &["-o", "remount,ro", path(&server.root)]);
        let stderr = start(&server.root);
        assert!(
            stderr.contains("remount the file system read-write") && stderr.lines().count() == 1,
            "{stderr}"
        );
    });
}

#[test]
fn read_only_disk_is_reported_and_reads_still_work() {
    with_small_disk(|server| {
        let server = &server;
        let clone = server.git().clone_of("default");
        let other = server.git().clone_of("default");
        let before = head(server);
        let dirs = ["repo", "tmp"].map(|dir| server.state(dir));
        for dir in &dirs {
            run("mount", &["--bind", path(dir), path(dir)]);
            run("mount", &["-o", "remount,bind,ro", path(dir)]);
        }
        for size in [10, 400_000] {
            clone.write("noise", noise(size));
            clone.commit("Noise");
            let logged = server.log().len();
            let stderr = fails(clone.git(&["push"]));
            assert!(stderr.contains("the server's disk is read-only"), "{size}: {stderr}");
            assert_no_server_path(&server.root, stderr.as_bytes());
            let errors = errors(&server.log()[logged..]);
            assert!(errors.contains("file system is mounted read-only"), "{size}: {errors}");
            assert_eq!(errors.lines().count(), 1, "{size}: {errors}");
        }
        let stderr = fails(other.git(&["push", "origin", "boot:topic"]));
        assert!(stderr.contains("the server's disk is read-only"), "{stderr}");
        assert_eq!(head(server), before);
        assert_eq!(server.git().clone_of("default").rev("HEAD"), before);
        for dir in &dirs {
            run("umount", &[path(dir)]);
        }
        succeeds(clone.git(&["push", "--quiet"]));
        assert_eq!(head(server), clone.rev("HEAD"));
        assert_no_leftovers(server, "read-only");
    });
}

#[test]
fn read_only_disk_is_noticed_without_a_commit() {
    with_small_disk(|server| {
        let dir = server.state("cluster");
        let readiness = || server.curl_anonymous("/readyz").send().text();
        run("mount", &["--bind", path(&dir), path(&dir)]);
        run("mount", &["-o", "remount,bind,ro", path(&dir)]);
        eventually("the server is not ready", || readiness().starts_with("stuck: "));
        server.wait_for_log("Read-only file system");
        run("umount", &["--lazy", path(&dir)]);
        eventually("the server is ready", || readiness() == "ok\n");
    });
}

#[test]
fn failed_backup_preserves_the_previous_one_and_a_full_disk_can_be_backed_up() {
    const EX_CANTCREAT: i32 = 73;
    with_small_disk(|mut server| {
        server.git().clone_of("default").push_file("noise", noise(400_000));
        // Otherwise a checkpoint of the log could free enough space at any moment.
        server.stop();
        let file = server.root.join("backup.tar");
        let backup = |file: &Path| server.ecconfigd(&["backup", path(file)], "");
        succeeds(backup(&file));
        let before = fs::read(&file).unwrap();
        for left in [0, 4 * KB, 100 * KB, 400 * KB] {
            fill(&server, left);
            let output = backup(&file);
            let stderr = text(&output);
            assert_eq!(output.status.code(), Some(EX_CANTCREAT), "{left}: {stderr}");
            assert!(
                stderr.contains("\nhint: free some disk space") && stderr.lines().count() == 2,
                "{left}: {stderr}"
            );
            assert!(stderr.contains("backup.tar: ") && !stderr.contains(".new-"), "{stderr}");
            let elsewhere = scratch_dir();
            let saved = elsewhere.path().join("backup.tar");
            succeeds(backup(&saved));
            succeeds(server.ecconfigd(&["verify", path(&saved)], ""));
            free_space(&server);
            assert_eq!(fs::read(&file).unwrap(), before, "{left}");
            let names = fs::read_dir(&server.root).unwrap().map(|e| e.unwrap().file_name());
            assert!(names.into_iter().all(|name| !name.to_str().unwrap().contains(".new-")));
        }
    });
}

#[test]
fn restore_to_a_full_disk_leaves_no_partial_state() {
    const EX_CANTCREAT: i32 = 73;
    with_small_disk(|mut server| {
        let commit = server.git().clone_of("default").push_file("noise", noise(400_000));
        let elsewhere = scratch_dir();
        let file = elsewhere.path().join("backup.tar");
        succeeds(server.ecconfigd(&["backup", path(&file)], ""));
        server.stop();
        fs::rename(server.state(""), server.root.join("old")).unwrap();
        for left in [4 * KB, 16 * KB, 64 * KB, 200 * KB, 420 * KB] {
            fill(&server, left);
            let output = server.ecconfigd(&["restore", path(&file)], "");
            let stderr = text(&output);
            assert_eq!(output.status.code(), Some(EX_CANTCREAT), "{left}: {stderr}");
            assert!(
                stderr.contains("\nhint: free some disk space") && stderr.lines().count() == 2,
                "{left}: {stderr}"
            );
            free_space(&server);
            let left_over = fs::read_dir(server.state("")).unwrap();
            let left_over: Vec<_> = left_over.map(|entry| entry.unwrap().file_name()).collect();
            assert!(left_over.iter().all(|name| name == "lock"), "{left}: {left_over:?}");
        }
        succeeds(server.ecconfigd(&["restore", path(&file)], ""));
        let server = server.start_again(Options::default());
        assert_eq!(head(&server), commit);
    });
}

#[test]
fn mount_point_is_refused_before_anything_changes_and_the_hint_removes_it() {
    with_small_disk(|mut server| {
        let archive = server.root.join("backup.tar");
        succeeds(server.ecconfigd(&["backup", path(&archive)], ""));
        let dir = server.state("cluster");
        run("mount", &["--bind", path(&dir), path(&dir)]);
        let other = Server::start();
        let fingerprint = ecconfigd_tls::fingerprint(&other.state("apache")).unwrap().to_string();
        let mut join = Command::new(env!("CARGO_BIN_EXE_eccfg"));
        join.args(["--root", path(&server.root), "-u", "admin", "-p", &other.password("admin")]);
        join.args(["join", "--fingerprint", &fingerprint, &other.address.to_string()]);
        let joined = fails(join.output().unwrap());
        assert_eq!(other.curl("/members").send().json()["admitted"], serde_json::json!([]));
        server.stop();
        let restored = fails(server.ecconfigd(&["restore", path(&archive)], ""));
        let recovered = fails(server.ecconfigd(&["recover", "--force-new-cluster"], ""));
        for printed in [&joined, &restored, &recovered] {
            assert!(printed.contains("cluster, because it is a mount point"), "{printed}");
        }

        // Unlike the mount point of a disk, that of this bind mount is not empty.
        let hint = recovered.split('`').nth(1).unwrap();
        run("sh", &["-c", &hint.replace("&& mv", &format!("&& rm -r {}/* && mv", path(&dir)))]);
        succeeds(server.ecconfigd(&["recover", "--force-new-cluster"], ""));
    });
}

/// Runs a test with a server whose root is a small tmpfs. The mount is private, so it always vanishes with the test.
fn with_small_disk(test: fn(Server)) {
    if !nix::unistd::geteuid().is_root() {
        skip_test("only root can mount a disk");
        return;
    }
    let name = thread::current().name().unwrap_or_default().to_owned();
    let isolated = thread::Builder::new().name(name).spawn(move || {
        if unshare(CloneFlags::CLONE_NEWNS).is_err() {
            skip_test("private mount namespaces are not available");
            return;
        }
        run("mount", &["--make-rprivate", "/"]);
        let prepare = |root: &Path| {
            fs::create_dir(root).unwrap();
            let size = format!("size={SIZE}");
            run("mount", &["-t", "tmpfs", "-o", &size, "tmpfs", path(root)]);
        };
        test(Server::with(Options { prepare: Some(prepare), ..Options::default() }));
    });
    if let Err(panic) = isolated.unwrap().join() {
        std::panic::resume_unwind(panic);
    }
}

fn run(program: &str, arguments: &[&str]) {
    succeeds(Command::new(program).args(arguments).output().unwrap());
}

fn path(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// Fills the disk except for `left` bytes. Background pack maintenance may change the free space at any time.
fn fill(server: &Server, left: u64) {
    let mut filler = File::create(server.root.join("filler")).unwrap();
    let full = filler.write_all(&vec![1; SIZE]).unwrap_err();
    assert_eq!(full.kind(), ErrorKind::StorageFull, "{full}");
    filler.set_len(filler.metadata().unwrap().len() - left).unwrap();
}

/// Deletes the filler and waits for the space, because another test's forked child may briefly hold the file open.
fn free_space(server: &Server) {
    let filler = server.root.join("filler");
    let half = fs::metadata(&filler).unwrap().len() / 2;
    let before = available_bytes(server);
    fs::remove_file(&filler).unwrap();
    eventually("the space is free", || available_bytes(server) > before + half);
}

fn available_bytes(server: &Server) -> u64 {
    let disk = statvfs(&server.root).unwrap();
    disk.blocks_available() * disk.fragment_size()
}

fn noise(size: usize) -> Vec<u8> {
    let mut noise = vec![0; size];
    getrandom::fill(&mut noise).unwrap();
    noise
}

fn head(server: &Server) -> String {
    let reply = server.curl("/config/default/boot/").send();
    reply.header("x-config-commit").unwrap().to_owned()
}

fn refs(server: &Server) -> String {
    let git = server.git();
    succeeds(git.run(&["ls-remote", &git.url("default")]))
}

fn errors(log: &str) -> String {
    log.lines().filter(|line| line.contains("ERROR")).collect::<Vec<_>>().join("\n")
}

/// Asserts that the repository is intact and has no leftovers. A successful push's directories are removed after its
/// response, so this waits.
#[track_caller]
fn assert_no_leftovers(server: &Server, what: &str) {
    server.fsck("default");
    eventually(&format!("no leftovers remain: {what}"), || {
        count_leftovers(server.repository("default")) + count_leftovers(server.state("tmp")) == 0
    });
}

fn count_leftovers(dir: PathBuf) -> usize {
    let Ok(entries) = fs::read_dir(&dir) else { return 0 };
    let counts = entries.map(|entry| {
        let found = entry.unwrap().path();
        let name = found.file_name().unwrap().to_str().unwrap();
        let is_leftover = name.starts_with("incoming-")
            || name.ends_with(".lock")
            || name.ends_with(".json") && name != "ecconfigd-orders.json"
            || name.starts_with(".tmp");
        usize::from(is_leftover) + count_leftovers(found)
    });
    counts.sum()
}
