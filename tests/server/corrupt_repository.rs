//! An unreadable repository is reported, does not affect the others, and is served again as soon as it is repaired.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use nix::sys::signal::Signal;
use nix::unistd::geteuid;

use crate::fixture::{Options, Raw, Server, assert_no_server_path, authorization, fails, succeeds};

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
    ("a file", |path| {
        fs::remove_dir_all(path).unwrap();
        fs::write(path, "").unwrap();
    }),
    ("a dangling symlink", |path| {
        fs::remove_dir_all(path).unwrap();
        symlink("/nowhere/at/all", path).unwrap();
    }),
];

#[test]
fn repository_corrupt_at_startup_does_not_affect_the_others() {
    let mut server = Server::start();
    // Startup would recover from this one by resetting the branch.
    let corruptions =
        CORRUPTIONS.iter().filter(|(case, _)| !case.ends_with("commit that is missing"));
    for (case, corrupt) in corruptions {
        server.stop();
        let logged = server.log().len();
        let saved = SavedRepository::create(&server);
        corrupt(&saved.path);
        server = server.start_again(Options::default());
        assert_broken(&server, case);
        // Requests do not log the error again.
        assert_eq!(errors(&server.log()[logged..]), 1, "{case}: {}", &server.log()[logged..]);
        saved.restore();
        assert_recovered(&server, case);
        assert_eq!(server.log()[logged..].matches("is readable again").count(), 1, "{case}");
    }
    assert_works(&server, "default");
}

#[test]
fn corruption_at_runtime_is_reported_on_reload() {
    let mut server = Server::start();
    for (case, corrupt) in CORRUPTIONS {
        let logged = server.log().len();
        let saved = SavedRepository::create(&server);
        corrupt(&saved.path);
        reload(&mut server);
        assert_broken(&server, case);
        assert_eq!(errors(&server.log()[logged..]), 1, "{case}: {}", &server.log()[logged..]);
        reload(&mut server);
        assert_eq!(errors(&server.log()[logged..]), 2, "{case}: {}", &server.log()[logged..]);
        saved.restore();
        assert_recovered(&server, case);
        reload(&mut server);
        assert_recovered(&server, case);
    }
    assert_works(&server, "default");
}

#[test]
fn repaired_repository_is_served_without_a_reload() {
    let server = Server::start();
    for (case, corrupt) in CORRUPTIONS {
        let saved = SavedRepository::create(&server);
        corrupt(&saved.path);
        // The server may respond from memory, but must not send wrong data.
        for path in ["boot/default/ecelerity.conf", "info/refs?service=git-upload-pack"] {
            let reply = server.curl(&format!("/config/default/{path}")).send();
            let is_correct = reply.text().contains("ecelerity.conf: the mail server")
                || reply.text().contains("refs/heads/boot");
            assert!(reply.status == 500 || reply.status == 200 && is_correct, "{case}: {reply:?}");
        }
        assert_eq!(server.curl("/config/global/boot/").send().status, 200, "{case}");
        saved.restore();
        assert_recovered(&server, case);
    }
    assert_works(&server, "default");
}

/// Opening a repository removes crash leftovers, so concurrent opens would remove each other's files.
#[test]
fn repaired_repository_is_opened_only_once() {
    let mut server = Server::start();
    let saved = SavedRepository::create(&server);
    // With this many branches, opening takes a while.
    let heads = saved.intact.join("refs/heads");
    for number in 0..3000 {
        fs::copy(heads.join("boot"), heads.join(number.to_string())).unwrap();
    }
    fs::remove_file(saved.path.join("HEAD")).unwrap();
    reload(&mut server);
    let git = server.git();
    let stderr = fails(git.run(&["clone", &git.url("default"), "x"]));
    assert!(
        stderr
            .contains("remote: error: the server cannot read the repository of subcluster default"),
        "{stderr}"
    );
    assert_no_server_path(&server.root, stderr.as_bytes());
    assert_works(&server, "global");
    saved.restore();
    let mut clients: Vec<Raw> = (0..32).map(|_| Raw::connect(&server)).collect();
    let authorization = authorization(&server, "admin");
    let request = format!("GET /config/default/boot/ HTTP/1.1\r\nHost: x\r\n{authorization}\r\n");
    clients.iter_mut().for_each(|raw| raw.send(&request));
    for raw in &mut clients {
        assert_eq!(raw.reply().unwrap().status, 200);
    }
    assert_eq!(server.log().matches("is readable again").count(), 1, "{}", server.log());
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
    let expected = "contains a Subversion repository from the original ecconfigd (other subclusters are still served); \
         move it away and run `systemctl restart ecconfigd`, which recreates global and default";
    assert!(server.log().contains(expected), "{}", server.log());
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
    let ready = server.curl_anonymous("/readyz").send();
    assert_eq!((ready.status, ready.text().as_str()), (200, ONE_UNREADABLE), "{case}");
    assert_eq!(server.curl("/config/global/boot/").send().status, 200, "{case}");
}

const ONE_UNREADABLE: &str = "ok, but 1 repository cannot be read\n";

#[track_caller]
fn assert_recovered(server: &Server, case: &str) {
    for path in ["boot/default/ecelerity.conf", "info/refs?service=git-upload-pack"] {
        let reply = server.curl(&format!("/config/default/{path}")).send();
        assert_eq!(reply.status, 200, "{case}: {reply:?}");
    }
    assert_eq!(server.curl_anonymous("/readyz").send().text(), "ok\n", "{case}");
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
    server.stop();
    fs::remove_dir_all(server.repository("global").join("objects")).unwrap();
    let server = server.start_again(Options::default());
    assert_eq!(server.curl_as("ecuser", "/subclusters?name=default").send().status, 403);
    assert_eq!(server.curl("/subclusters?name=default").send().status, 200);
}
