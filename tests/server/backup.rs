//! `ecconfigd backup`, `verify` and `restore`.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::process::{Command, Output};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use ecconfigd_base::skip::skip_test;
use tempfile::TempDir;

use crate::fixture::backup::{backup, mode, run_at};
use crate::fixture::{
    BINARY, Options, Random, Server, fails, on_terminal, rounds, run_with_input, scratch_dir,
    succeeds, text,
};

const EX_USAGE: i32 = 64;

const EX_DATAERR: i32 = 65;

const EX_TEMPFAIL: i32 = 75;

const WRITERS: usize = 3;

fn verify(what: &Path) -> Output {
    run_at(Path::new("/nowhere"), &["verify", what.to_str().unwrap()])
}

/// Restores into an empty root.
fn restore(file: &Path, extra_args: &[&str]) -> (TempDir, Output) {
    let dir = scratch_dir();
    let words = [&["restore", file.to_str().unwrap()], extra_args].concat();
    let output = run_at(dir.path(), &words);
    (dir, output)
}

fn fsck(repository: &Path) {
    let mut git = Command::new("git");
    git.arg("--git-dir").arg(repository).args(["fsck", "--full", "--strict", "--no-dangling"]);
    succeeds(git.output().unwrap());
}

fn rev(repository: &Path, name: &str) -> String {
    let mut git = Command::new("git");
    git.arg("--git-dir").arg(repository).args(["rev-parse", name]);
    succeeds(git.output().unwrap()).trim().to_owned()
}

/// The backup contains everything acknowledged before it started, even if a repack or `git gc` runs at the same time.
#[test]
fn backup_during_concurrent_pushes_is_consistent_and_current() {
    let server = Server::start();
    let server = &server;
    let ended = AtomicBool::new(false);
    let newest = server.git().clone_of("global");
    thread::scope(|scope| {
        for writer in 0..WRITERS {
            let ended = &ended;
            scope.spawn(move || {
                let clone = server.git().clone_of("default");
                let branch = format!("boot:refs/heads/of/{writer}");
                for round in 0.. {
                    if ended.load(Ordering::Relaxed) {
                        break;
                    }
                    clone.write(&format!("{writer}.conf"), format!("{round}\n"));
                    clone.commit("Another");
                    let refs = ["push", "--quiet", "--atomic", "origin", &branch];
                    succeeds(clone.git(&refs));
                    if !clone.git(&["push", "--quiet"]).status.success() {
                        succeeds(clone.git(&["pull", "--quiet", "--rebase"]));
                        clone.git(&["push", "--quiet"]);
                        clone.git(&["push", "--quiet", "--force", "origin", &branch]);
                    }
                }
            });
        }
        for round in 0..rounds(3, 8) {
            let commit = newest.push_file("some.conf", format!("{round}\n"));
            let before = server.revision("default");
            let gc = (round % 4 == 1).then(|| {
                let gc = ["gc", "--quiet"];
                scope.spawn(move || server.git().run_in(&server.repository("default"), &gc))
            });
            let file = backup(server, "backup.tar");
            gc.into_iter().for_each(|gc| drop(gc.join().unwrap()));
            let printed = succeeds(verify(&file));
            assert!(printed.contains("default  ") && printed.contains("global  "), "{printed}");
            let (dir, output) = restore(&file, &[]);
            succeeds(output);
            let repositories = dir.path().join("var/ecconfigd/repo");
            fsck(&repositories.join("default"));
            fsck(&repositories.join("global"));
            assert_eq!(rev(&repositories.join("global"), "boot"), commit);
            let count = Command::new("git")
                .arg("--git-dir")
                .arg(repositories.join("default"))
                .args(["rev-list", "--count", "--first-parent", "boot"])
                .output();
            let count: usize = succeeds(count.unwrap()).trim().parse().unwrap();
            assert!(count >= before, "{count} of {before}");
        }
        ended.store(true, Ordering::Relaxed);
    });
}

#[test]
fn backup_reports_success_only_on_a_terminal() {
    let server = Server::start();
    let file = server.root.join("backup.tar");
    assert_eq!(text(&run_at(&server.root, &["backup", file.to_str().unwrap()])), "");
    let root = server.root.display();
    let file = file.display();
    let script = format!("exec {BINARY} --root '{root}' backup '{file}'");
    let shown = succeeds(on_terminal(&script).output().unwrap());
    assert!(shown.contains(&format!("Wrote a backup to {file}.")), "{shown}");
}

#[test]
fn write_error_names_the_backup_and_not_its_temporary_file() {
    let server = Server::start();
    let file = server.root.join("missing/backup.tar");
    let printed = fails(run_at(&server.root, &["backup", file.to_str().unwrap()]));
    assert!(printed.contains(&format!("cannot write {}: ", file.display())), "{printed}");
    assert!(!printed.contains(".new-"), "{printed}");
}

#[test]
fn verify_fits_80_columns() {
    let server = Server::start();
    let printed = succeeds(verify(&backup(&server, "backup.tar")));
    assert!(printed.lines().all(|line| line.len() <= 80), "{printed}");
}

#[test]
fn backup_is_a_tar_archive_readable_only_by_its_owner() {
    let server = Server::start();
    let file = backup(&server, "backup.tar");
    assert_eq!(mode(&file), 0o600);
    let dir = scratch_dir();
    succeeds(Command::new("tar").arg("-C").arg(dir.path()).arg("-xf").arg(&file).output().unwrap());
    fsck(&dir.path().join("ecconfigd/repo/default"));
    let accounts = fs::read(dir.path().join("ecconfigd/accounts")).unwrap();
    assert_eq!(accounts, fs::read(server.state("accounts")).unwrap());
    assert_eq!(mode(&dir.path().join("ecconfigd/apache/server.key")), 0o600);
    succeeds(verify(dir.path()));
    // An existing regular file is replaced, but nothing else is.
    fs::set_permissions(&file, Permissions::from_mode(0o644)).unwrap();
    backup(&server, "backup.tar");
    assert_eq!(mode(&file), 0o600);
    let output = run_at(&server.root, &["backup", "/dev/null"]);
    assert_eq!(output.status.code(), Some(EX_USAGE), "{}", text(&output));
    let left = fs::read_dir(&server.root).unwrap().map(|entry| entry.unwrap().file_name());
    assert!(!left.into_iter().any(|name| name.to_str().unwrap().contains(".new-")));
}

#[test]
fn backup_verify_and_restore_work_through_pipes() {
    let server = Server::start();
    let output = run_at(&server.root, &["backup", "-"]);
    succeeds(Command::new("true").output().unwrap());
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let dir = scratch_dir();
    let with_input = |words: &[&str]| {
        let mut command = Command::new(crate::fixture::BINARY);
        run_with_input(command.arg("--root").arg(dir.path()).args(words), &output.stdout)
    };
    succeeds(with_input(&["verify", "-"]));
    succeeds(with_input(&["restore", "-"]));
    succeeds(verify(&dir.path().join("var/ecconfigd")));
}

#[test]
fn corrupt_backup_is_detected_and_not_restored() {
    let server = Server::start();
    let file = backup(&server, "backup.tar");
    let intact = fs::read(&file).unwrap();
    let mut random = Random::from(15);
    let mut below = |end: usize| (random.fraction() * end as f64) as usize;
    let damaged = server.root.join("damaged.tar");
    let mut found = 0;
    for _ in 0..40 {
        let mut bytes = intact.clone();
        let at = below(bytes.len() - 1);
        match below(3) {
            0 => bytes[at] ^= 1 << below(8),
            1 => bytes.truncate(at),
            _ => {
                let end = (at + 512).min(bytes.len());
                bytes[at..end].fill(0);
            }
        }
        fs::write(&damaged, &bytes).unwrap();
        let output = verify(&damaged);
        let (dir, restored) = restore(&damaged, &[]);
        assert_eq!(output.status.code(), restored.status.code(), "{}", text(&restored));
        if output.status.success() {
            // The last block's padding is not part of the content.
            continue;
        }
        found += 1;
        assert_eq!(output.status.code(), Some(EX_DATAERR), "{}", text(&output));
        let error = text(&output);
        assert_eq!(error.lines().filter(|line| !line.starts_with("hint: ")).count(), 1, "{error}");
        assert_nothing_restored(dir.path());
    }
    assert!(found > 20, "{found}");
}

/// Each case inserts one malicious entry among valid ones.
#[test]
fn malicious_archive_cannot_write_outside_the_state_directory() {
    let server = Server::start();
    let file = backup(&server, "backup.tar");
    let dir = scratch_dir();
    let outside = dir.path().join("outside");
    fs::write(&outside, "unchanged").unwrap();
    let entries: [(&str, tar::EntryType, &str); 8] = [
        ("ecconfigd/../../outside", tar::EntryType::Regular, ""),
        ("/tmp/ecconfigd-outside", tar::EntryType::Regular, ""),
        ("ecconfigd/repo/default/HEAD", tar::EntryType::Regular, ""),
        ("ecconfigd/nodes", tar::EntryType::Symlink, "../../../outside"),
        ("ecconfigd/nodes", tar::EntryType::Link, "ecconfigd/accounts"),
        ("ecconfigd/nodes", tar::EntryType::Fifo, ""),
        ("ecconfigd/repo/default/hooks/update", tar::EntryType::Regular, ""),
        ("ecconfigd/repo/default/objects/info/alternates", tar::EntryType::Regular, ""),
    ];
    for (path, kind, link) in entries {
        let hostile = dir.path().join("hostile.tar");
        write_hostile(&file, &hostile, path, kind, link);
        let output = verify(&hostile);
        assert_eq!(output.status.code(), Some(EX_DATAERR), "{path}: {}", text(&output));
        let (root, output) = restore(&hostile, &[]);
        assert_eq!(output.status.code(), Some(EX_DATAERR), "{path}: {}", text(&output));
        assert_nothing_restored(root.path());
        assert_eq!(fs::read_to_string(&outside).unwrap(), "unchanged", "{path}");
    }
    assert!(!Path::new("/tmp/ecconfigd-outside").exists());
}

/// Inserts an entry before the manifest at the end.
fn write_hostile(from: &Path, to: &Path, path: &str, kind: tar::EntryType, link: &str) {
    let mut archive = tar::Archive::new(fs::File::open(from).unwrap());
    let mut builder = tar::Builder::new(fs::File::create(to).unwrap());
    for entry in archive.entries().unwrap() {
        let mut entry = entry.unwrap();
        let header = entry.header().clone();
        if header.path_bytes().ends_with(b"manifest.json") {
            let mut bad = tar::Header::new_ustar();
            bad.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
            bad.as_old_mut().linkname[..link.len()].copy_from_slice(link.as_bytes());
            bad.set_entry_type(kind);
            bad.set_size(0);
            bad.set_mode(0o644);
            bad.set_cksum();
            builder.append(&bad, std::io::empty()).unwrap();
        }
        builder.append(&header, &mut entry).unwrap();
    }
    builder.finish().unwrap();
}

#[test]
fn restore_replaces_the_git_configuration() {
    let server = Server::start();
    let config = |root: &Path| root.join("var/ecconfigd/repo/default/config");
    let own = fs::read_to_string(config(&server.root)).unwrap();
    fs::write(config(&server.root), format!("{own}[gc]\n\trecentObjectsHook = reboot\n")).unwrap();
    let (root, output) = restore(&backup(&server, "hostile.tar"), &[]);
    succeeds(output);
    assert_eq!(fs::read_to_string(config(root.path())).unwrap(), own);
}

#[test]
fn other_files_are_not_accepted_as_backups() {
    let server = Server::start();
    let other = server.root.join("other");
    for content in ["", "no archive at all\n"] {
        fs::write(&other, content.repeat(100)).unwrap();
        let output = verify(&other);
        assert_eq!(output.status.code(), Some(EX_DATAERR), "{}", text(&output));
        assert!(text(&output).contains("not an ecconfigd backup"), "{}", text(&output));
    }
    succeeds(
        Command::new("tar")
            .arg("-C")
            .arg(&server.root)
            .arg("-cf")
            .arg(&other)
            .arg("var")
            .output()
            .unwrap(),
    );
    assert!(fails(verify(&other)).contains("not an ecconfigd backup"));
    assert!(fails(verify(Path::new("/nowhere"))).contains("backup /nowhere does not exist"));
    let file = backup(&server, "backup.tar");
    succeeds(Command::new("gzip").arg("--keep").arg(&file).output().unwrap());
    let compressed = server.root.join("backup.tar.gz");
    assert!(fails(verify(&compressed)).contains("zcat FILE | ecconfigd verify -"));
}

#[test]
fn restore_requires_a_stopped_server_and_an_empty_directory() {
    let mut server = Server::start();
    let file = backup(&server, "backup.tar");
    let words = ["restore", file.to_str().unwrap()];
    let output = run_at(&server.root, &words);
    assert_eq!(output.status.code(), Some(EX_TEMPFAIL), "{}", text(&output));
    server.stop();
    let output = run_at(&server.root, &words);
    assert_eq!(output.status.code(), Some(EX_USAGE), "{}", text(&output));
    assert!(text(&output).contains("is not empty (accounts, "), "{}", text(&output));
    succeeds(verify(&server.state("")));
}

#[test]
fn restore_does_not_replace_a_symbolic_link() {
    let server = Server::start();
    let file = backup(&server, "backup");
    let root = scratch_dir();
    let empty = scratch_dir();
    let state = root.path().join("var/ecconfigd");
    fs::create_dir_all(&state).unwrap();
    std::os::unix::fs::symlink(empty.path(), state.join("repo")).unwrap();
    let rejected = run_at(root.path(), &["restore", file.to_str().unwrap()]);
    assert_eq!(rejected.status.code(), Some(EX_USAGE));
    assert!(text(&rejected).contains("is not empty (repo)"), "{rejected:?}");
}

#[test]
fn next_start_completes_or_discards_an_interrupted_restore() {
    for is_complete in [true, false] {
        let mut server = Server::start();
        let commit = server.git().clone_of("default").push_file("default/a.conf", "a\n");
        let file = backup(&server, "backup.tar");
        server.stop();
        fs::rename(server.state(""), server.root.join("var/old")).unwrap();
        let leftover =
            if is_complete { server.state(".restored") } else { server.state(".restoring") };
        fs::create_dir_all(&leftover).unwrap();
        let mut tar = Command::new("tar");
        succeeds(tar.arg("-C").arg(&leftover).arg("-xf").arg(&file).output().unwrap());
        if is_complete {
            // The format is recorded, and some files have been moved already.
            fs::copy(leftover.join("ecconfigd/format"), server.state("format")).unwrap();
            fs::rename(leftover.join("ecconfigd/accounts"), server.state("accounts")).unwrap();
        } else {
            // Otherwise the server would wait for its data.
            fs::remove_file(server.root.join("var/lib/ecconfigd-host/has-site")).unwrap();
        }
        let server = server.start_again(Options::default());
        assert!(!leftover.exists());
        if is_complete {
            assert_eq!(server.git().clone_of("default").rev("HEAD"), commit)
        } else {
            assert_eq!(server.revision("default"), 1)
        }
    }
}

/// The intact subclusters are reported too.
#[test]
fn verify_detects_corruption_in_a_directory() {
    let mut server = Server::start();
    server.git().clone_of("default").push_file("default/a.conf", "a\n");
    succeeds(run_at(&server.root, &["verify"]));
    server.stop();
    server.unpack("default");
    let blob = server.bare("default", &["rev-parse", "boot~1:default/ecelerity.conf"]);
    fs::remove_file(server.object("default", blob.trim())).unwrap();
    let output = run_at(&server.root, &["verify"]);
    assert_eq!(output.status.code(), Some(EX_DATAERR), "{}", text(&output));
    let printed = text(&output);
    let missing = format!("subcluster default is corrupt: object {} is missing", blob.trim());
    assert!(printed.contains(&missing), "{printed}");
    assert!(printed.contains("global           revision 1"), "{printed}");
    let file = server.root.join("backup.tar");
    let output = run_at(&server.root, &["backup", file.to_str().unwrap()]);
    assert_eq!(output.status.code(), Some(EX_DATAERR), "{}", text(&output));
    assert!(!file.exists());
}

#[test]
fn files_restored_by_root_belong_to_the_directory_owner() {
    if !nix::unistd::geteuid().is_root() {
        return skip_test("only root can change file owners");
    }
    const OWNER: u32 = 54_321;
    let server = Server::start();
    let file = backup(&server, "backup.tar");
    let dir = scratch_dir();
    fs::set_permissions(dir.path(), Permissions::from_mode(0o755)).unwrap();
    let state = dir.path().join("var/ecconfigd");
    fs::create_dir_all(&state).unwrap();
    std::os::unix::fs::chown(&state, Some(OWNER), Some(OWNER)).unwrap();
    succeeds(run_at(dir.path(), &["restore", file.to_str().unwrap()]));
    let mut todo = vec![state];
    while let Some(path) = todo.pop() {
        let metadata = fs::symlink_metadata(&path).unwrap();
        assert_eq!((metadata.uid(), metadata.gid()), (OWNER, OWNER), "{}", path.display());
        if metadata.is_dir() {
            todo.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        }
    }
    // A backup run by root must not read files that only root may read.
    let key = dir.path().join("var/ecconfigd/apache/server.key");
    let secret = dir.path().join("secret");
    fs::write(&secret, "").unwrap();
    fs::set_permissions(&secret, Permissions::from_mode(0o600)).unwrap();
    fs::remove_file(&key).unwrap();
    std::os::unix::fs::symlink(&secret, &key).unwrap();
    let again = server.root.join("again.tar");
    let printed = fails(run_at(dir.path(), &["backup", again.to_str().unwrap()]));
    assert!(printed.contains("Permission denied"), "{printed}");
    assert!(!again.exists());
}

/// After a failed restore, the directory contains only the lock.
#[track_caller]
fn assert_nothing_restored(root: &Path) {
    let entries = fs::read_dir(root.join("var/ecconfigd")).unwrap();
    let names: Vec<_> = entries.map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(names, ["lock"]);
}

#[test]
fn daily_backups_keep_seven_days_and_whatever_has_lost_commits() {
    let daily = |server: &Server| run_at(&server.root, &["backup", "--daily"]);
    let server = Server::start();
    let directory = server.root.join("var/backups/ecconfigd");
    let on_day = |day: u32| directory.join(format!("ecconfigd-2020-01-0{day}T030000Z.tar"));
    succeeds(daily(&server));
    assert_eq!(mode(&directory), 0o700);

    let other = Server::start();
    other.git().clone_of("default").push_file("a.conf", "# only here\n");
    fs::copy(backup(&other, "other.tar"), on_day(1)).unwrap();
    let own = backup(&server, "own.tar");
    for day in 2..=9 {
        fs::copy(&own, on_day(day)).unwrap();
    }
    assert!(text(&daily(&server)).contains("which this server lacks"));
    assert_eq!(Vec::from_iter((1..=9).filter(|day| on_day(*day).exists())), [1, 4, 5, 6, 7, 8, 9]);
    assert_eq!(directory.read_dir().unwrap().count(), 8);

    fs::remove_dir_all(&directory).unwrap();
    fs::write(&directory, "").unwrap();
    fails(daily(&server));
    for shown in [succeeds(server.ecconfigd(&["ping"], "")), server.curl("/console/").send().text()]
    {
        assert!(shown.contains("the last daily backup has failed"), "{shown}");
    }
    fs::remove_file(&directory).unwrap();
    succeeds(daily(&server));
    assert_eq!(server.curl_anonymous("/readyz").send().text().trim(), "ok");
}

#[test]
fn initial_passwords_end_with_their_change_and_are_in_no_backup() {
    let server = Server::start_with_real_accounts();
    let file = server.state("initial-passwords");
    let shared = server.password("ecuser");
    let archive = fs::read(backup(&server, "backup.tar")).unwrap();
    assert!(!String::from_utf8_lossy(&archive).contains(&shared));
    succeeds(server.ecconfigd(&["passwd", "admin"], "plum-Kettle-7-orbit\n"));
    assert_eq!(fs::read_to_string(&file).unwrap(), format!("ecuser {shared}\n"));
    succeeds(server.ecconfigd(&["passwd", "ecuser"], "pear-Kettle-8-orbit\n"));
    assert!(!file.exists());
}
