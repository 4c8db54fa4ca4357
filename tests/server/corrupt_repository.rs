//! An unreadable repository is reported, does not affect the others, and is served again as soon as it is repaired.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use nix::sys::signal::Signal;
use nix::unistd::geteuid;

use crate::fixture::{Options, Server, assert_no_server_path, eventually, fails, succeeds};

type Corruption = fn(&Path);

const CORRUPTIONS: &[(&str, Corruption)] = &[
    ("without HEAD", |path| fs::remove_file(path.join("HEAD")).unwrap()),
    ("a directory as HEAD", |path| {
        fs::remove_file(path.join("HEAD")).unwrap();
        fs::create_dir(path.join("HEAD")).unwrap();
    }),
    ("without objects", |path| fs::remove_dir_all(path.join("objects")).unwrap()),
    ("without refs", |path| fs::remove_dir_all(path.join("refs")).unwrap()),
    ("a broken configuration", |path| fs::write(path.join("config"), "[[[").unwrap()),
    ("an empty branch", |path| fs::write(path.join("refs/heads/boot"), "").unwrap()),
    ("a branch with invalid content", |path| {
        fs::write(path.join("refs/heads/boot"), "nonsense\n").unwrap()
    }),
    ("a branch at a commit that is missing", |path| {
        fs::write(path.join("refs/heads/boot"), "1".repeat(40)).unwrap();
    }),
    ("an empty directory", |path| {
        fs::remove_dir_all(path).unwrap();
        fs::create_dir(path).unwrap();
    }),
    ("no directory", |path| fs::remove_dir_all(path).unwrap()),
    ("corrupt packs", |path| corrupt_files(path, "pack")),
    ("corrupt indexes", |path| corrupt_files(path, "idx")),
];

/// Overwrites all packs or indexes, except for their checksums.
fn corrupt_files(repository: &Path, extension: &str) {
    for entry in fs::read_dir(repository.join("objects/pack")).unwrap() {
        let file = entry.unwrap().path();
        if file.extension().unwrap() == extension {
            let mut content = fs::read(&file).unwrap();
            let checksums = content.len() - 40;
            content[12..checksums].fill(0);
            fs::remove_file(&file).unwrap();
            fs::write(&file, content).unwrap();
        }
    }
}

#[test]
fn repository_is_repaired_from_the_log() {
    let mut server = Server::start();
    let commit = server.git().clone_of("default").push_file("default/a.conf", "a\n");
    for (case, corrupt) in CORRUPTIONS {
        server.stop();
        corrupt(&server.repository("default"));
        server = server.start_again(Options::default());
        assert_recovered(&server, case);
        assert_eq!(server.git().clone_of("default").rev("HEAD"), commit, "{case}");
        server.fsck("default");
    }
    assert_works(&server, "default");
}

#[test]
fn repository_that_cannot_be_repaired_does_not_affect_the_others() {
    let mut server = Server::start();
    // The new log lacks the packs, as does one that has been compacted.
    server.recover(|_| ());
    let cases: [(&str, Corruption); 4] = [
        ("a file", |path| {
            fs::remove_dir_all(path).unwrap();
            fs::write(path, "").unwrap();
        }),
        ("without objects", |path| fs::remove_dir_all(path.join("objects")).unwrap()),
        ("corrupt packs", |path| corrupt_files(path, "pack")),
        ("a dangling symlink", |path| {
            fs::remove_dir_all(path).unwrap();
            symlink("/nowhere/at/all", path).unwrap();
        }),
    ];
    for (case, corrupt) in cases {
        server.stop();
        let logged = server.log().len();
        let saved = SavedRepository::create(&server);
        corrupt(&saved.path);
        server = server.start_again(Options::default());
        assert_broken(&server, case);
        // Requests do not log the error again.
        assert_eq!(errors(&server.log()[logged..]), 1, "{case}: {}", &server.log()[logged..]);
        saved.restore();
        reload(&mut server);
        assert_recovered(&server, case);
    }
    assert_works(&server, "default");
}

#[test]
fn running_server_sends_no_wrong_data_from_a_corrupt_repository() {
    let mut server = Server::start();
    for (case, corrupt) in CORRUPTIONS {
        corrupt(&server.repository("default"));
        // The server may respond from memory.
        for path in ["boot/default/ecelerity.conf", "info/refs?service=git-upload-pack"] {
            let reply = server.curl(&format!("/config/default/{path}")).send();
            let is_correct = reply.text().contains("ecelerity.conf: the mail server")
                || reply.text().contains("refs/heads/boot");
            assert!(reply.status >= 500 || reply.status == 200 && is_correct, "{case}: {reply:?}");
        }
        assert_eq!(server.curl("/config/global/boot/").send().status, 200, "{case}");
        reload(&mut server);
        assert_recovered(&server, case);
        server.fsck("default");
    }
    assert_works(&server, "default");
}

#[test]
fn subversion_repository_is_reported_and_left_untouched() {
    let mut server = Server::start();
    server.stop();
    let repository = server.repository("default");
    fs::remove_dir_all(&repository).unwrap();
    for dir in ["conf", "db", "hooks", "locks"] {
        fs::create_dir_all(repository.join(dir)).unwrap();
    }
    fs::write(repository.join("format"), "5\n").unwrap();
    let mut server = server.start_again(Options::default());
    assert_broken(&server, "Subversion");
    assert!(server.log().contains("contains a Subversion repository"), "{}", server.log());
    assert!(repository.join("format").exists() && !repository.join("objects").exists());
    fs::rename(&repository, server.root.join("away")).unwrap();
    server = server.restart();
    assert_works(&server, "default");
}

#[test]
fn repository_without_read_permission_is_reported() {
    // Without these capabilities, file permissions apply to root too.
    let unprivileged =
        ["setpriv", "--bounding-set=-dac_override,-dac_read_search"].map(String::from);
    let wrapper = if geteuid().is_root() { unprivileged.to_vec() } else { Vec::new() };
    let mut server = Server::start();
    server.stop();
    let refs = server.repository("default").join("refs");
    let allow = |mode| fs::set_permissions(&refs, fs::Permissions::from_mode(mode)).unwrap();
    allow(0);
    let server = server.start_again(Options { wrapper, ..Options::default() });
    assert_broken(&server, "without permission");
    assert!(server.log().contains("Permission denied"), "{}", server.log());
    allow(0o755);
    server.signal(Signal::SIGHUP);
    assert_recovered(&server, "without permission");
}

/// A repository that is about to be corrupted, and an intact copy to restore it from.
struct SavedRepository {
    path: std::path::PathBuf,
    intact: std::path::PathBuf,
}

impl SavedRepository {
    fn create(server: &Server) -> Self {
        let path = server.repository("default");
        let intact = server.root.join("intact");
        let copied = std::process::Command::new("cp").arg("-a").arg(&path).arg(&intact).output();
        succeeds(copied.unwrap());
        Self { path, intact }
    }

    fn restore(self) {
        if self.path.symlink_metadata().unwrap().is_dir() {
            fs::remove_dir_all(&self.path).unwrap()
        } else {
            fs::remove_file(&self.path).unwrap()
        }
        fs::rename(self.intact, self.path).unwrap();
    }
}

fn reload(server: &mut Server) {
    server.signal(Signal::SIGHUP);
    server.wait_for("READY=1");
}

fn errors(log: &str) -> usize {
    log.lines().filter(|line| line.contains("ERROR")).count()
}

#[track_caller]
fn assert_broken(server: &Server, case: &str) {
    for path in ["", "boot/default/ecelerity.conf", "info/refs?service=git-upload-pack"] {
        let reply = server.curl(&format!("/config/default/{path}")).send();
        let expected = "the server cannot read the repository of subcluster default";
        assert!(reply.status == 503 && reply.text().contains(expected), "{case} {path}: {reply:?}");
    }
    let git = server.git();
    assert_no_server_path(&server.root, fails(git.run(&["clone", &git.url("default")])).as_bytes());
    let ready = server.curl_anonymous("/readyz").send().text();
    assert!(ready.contains("1 repository cannot be read"), "{case}: {ready}");
    assert_eq!(server.curl("/config/global/boot/").send().status, 200, "{case}");
}

#[track_caller]
fn assert_recovered(server: &Server, case: &str) {
    eventually(case, || server.curl_anonymous("/readyz").send().text() == "ok\n");
    for path in ["boot/default/ecelerity.conf", "info/refs?service=git-upload-pack"] {
        let reply = server.curl(&format!("/config/default/{path}")).send();
        assert_eq!(reply.status, 200, "{case}: {reply:?}");
    }
}

#[track_caller]
fn assert_works(server: &Server, subcluster: &str) {
    let clone = server.git().clone_of(subcluster);
    let commit = clone.push_file("served", clone.rev("HEAD"));
    assert_eq!(server.git().clone_of(subcluster).rev("HEAD"), commit);
}

#[test]
fn unreadable_settings_at_startup_disable_the_shared_password() {
    let mut server = Server::start();
    server.git().clone_of("global").push_file("ecconfigd.conf", "shared_node_password = off\n");
    server.recover(|_| ());
    server.stop();
    fs::remove_dir_all(server.repository("global").join("objects")).unwrap();
    let server = server.start_again(Options::default());
    assert_eq!(server.curl_as("ecuser", "/subclusters?name=default").send().status, 403);
    assert_eq!(server.curl("/subclusters?name=default").send().status, 200);
}
