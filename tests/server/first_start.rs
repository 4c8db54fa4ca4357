//! The first start creates all missing files, and changes no others.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader, read_to_string};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{LazyLock, Mutex};
use std::thread::sleep;
use std::time::Duration;

use ecconfigd_base::skip::skip_test;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::fixture::first_start::first_start;
use crate::fixture::{
    BINARY, Options, Random, Server, ecconfigd, eventually, fails, private_mounts, rounds,
    scratch_dir,
};

const STATE: [&str; 9] = [
    "accounts",
    "apache",
    "audit",
    "cluster",
    "format",
    "initial-passwords",
    "lock",
    "repo",
    "tmp",
];

#[test]
fn modes_are_the_same_under_any_umask() {
    for umask in ["000", "022", "027", "077"] {
        let server = Server::with(after_script(&format!("umask {umask}")));
        server.git().clone_of("default").push_file("default/a.conf", "a\n");
        for (path, mode) in [
            ("", 0o755),
            ("apache", 0o755),
            ("apache/server.crt", 0o644),
            ("apache/server.key", 0o600),
            ("accounts", 0o600),
            ("initial-passwords", 0o600),
            ("lock", 0o640),
            ("repo", 0o750),
            ("repo/default", 0o750),
            ("repo/default/HEAD", 0o640),
            ("repo/global/refs/heads/boot", 0o640),
            ("repo/default/refs/heads/boot", 0o640),
            ("tmp", 0o700),
        ] {
            assert_eq!(mode_of(&server.state(path)), mode, "umask {umask}: {path}");
        }
        for (path, file) in snapshot(&server.state("repo")) {
            assert_eq!(file.mode & 0o007, 0, "umask {umask}: {}", path.display());
        }
    }
}

#[test]
fn second_start_changes_nothing() {
    let mut server = first_start();
    assert!(server.stop().success());
    let before = snapshot(&server.root);
    let server = server.start_again(Options::default());
    assert_eq!(changed(&before, &snapshot(&server.root)), Vec::<PathBuf>::new());
}

#[test]
fn start_recreates_only_missing_files() {
    let mut server = first_start();
    let passwords = fs::read(server.state("initial-passwords")).unwrap();
    for missing in ["apache/server.crt", "repo/global", "repo/default", "accounts", "tmp"] {
        assert!(server.stop().success());
        let before = snapshot(&server.root);
        let path = server.state(missing);
        fs::remove_dir_all(&path).or_else(|_| fs::remove_file(&path)).unwrap();
        server = server.start_again(Options::default());
        assert!(path.exists(), "{missing}");
        for changed in changed(&before, &snapshot(&server.root)) {
            let is_recreated = changed.starts_with(&path) || path.parent() == Some(&changed);
            let is_audited =
                missing.starts_with("repo/") && changed.starts_with(server.state("audit"));
            assert!(is_recreated || is_audited, "{missing}: {}", changed.display());
        }
        assert_eq!(fs::read(server.state("initial-passwords")).unwrap(), passwords);
        assert_is_complete(&server);
    }
}

#[test]
fn deleted_initial_passwords_file_is_not_recreated() {
    let mut server = first_start();
    fs::remove_file(server.state("initial-passwords")).unwrap();
    assert!(server.stop().success());
    let server = server.start_again(Options::default());
    assert!(!server.state("initial-passwords").exists());
}

#[test]
fn only_one_of_two_concurrent_starts_succeeds() {
    for _ in 0..5 {
        let dir = scratch_dir();
        race(dir.path());
        race(dir.path());
        let accounts = fs::read_to_string(dir.path().join("var/ecconfigd/accounts")).unwrap();
        assert_eq!(accounts.matches("$argon2id$").count(), 2, "{accounts}");
    }
}

#[test]
fn second_server_reports_the_lock_holder_and_changes_nothing() {
    // A first start may still be writing its audit records when it is ready. A later one writes none.
    let mut server = first_start();
    assert!(server.stop().success());
    let server = server.start_again(Options::default());
    server.wait_for_planner();
    let before = snapshot(&server.root);
    let mut second = start(&server.root);
    assert_eq!(second.0.wait().unwrap().code(), Some(75));
    assert!(second.printed().contains(&format!("(process {})", server.pid())));
    assert_eq!(changed(&before, &snapshot(&server.root)), Vec::<PathBuf>::new());
    assert_eq!(server.curl("/config/").send().status, 200);
}

#[test]
fn next_start_completes_a_killed_first_start() {
    for _ in 0..rounds(4, 10) {
        let prepare: Option<fn(&Path)> = Some(start_and_kill);
        let server = Server::with(Options { prepare, ..Options::real_accounts() });
        assert_is_complete(&server);
    }
}

#[test]
fn start_removes_partial_files_of_a_killed_start() {
    fn leave_partial_files(root: &Path) {
        let state = root.join("var/ecconfigd");
        for dir in ["apache", "repo/.new-abc/objects", "tmp"] {
            fs::create_dir_all(state.join(dir)).unwrap();
        }
        for file in [
            "accounts.new",
            "initial-passwords.new",
            "apache/server.key.new",
            "apache/server.crt.new",
            "tmp/upload",
        ] {
            fs::write(state.join(file), "half").unwrap();
        }
    }
    let prepare: Option<fn(&Path)> = Some(leave_partial_files);
    assert_is_complete(&Server::with(Options { prepare, ..Options::real_accounts() }));
}

#[test]
fn systemd_credentials_are_used_and_not_saved() {
    let dir = scratch_dir();
    fs::write(dir.path().join("admin-password"), "from systemd\n").unwrap();
    let server = Server::with(credentials(dir.path()));
    let text = fs::read_to_string(server.state("initial-passwords")).unwrap();
    assert!(text.starts_with("ecuser ") && text.lines().count() == 1, "{text}");
    let reply = server.curl_anonymous("/config/").args(["--user", "admin:from systemd"]).send();
    assert_eq!(reply.status, 200);

    fs::write(dir.path().join("ecuser-password"), "secret").unwrap();
    let server = Server::with(credentials(dir.path()));
    assert!(!server.state("initial-passwords").exists());
    let reply = server.curl_anonymous("/config/").args(["--user", "ecuser:secret"]).send();
    assert_eq!(reply.status, 200);
}

#[test]
fn systemd_credentials_do_not_replace_existing_passwords() {
    let dir = scratch_dir();
    fs::write(dir.path().join("admin-password"), "from systemd").unwrap();
    let mut server = first_start();
    assert!(server.stop().success());
    let server = server.start_again(credentials(dir.path()));
    assert_eq!(server.curl("/config/").send().status, 200);
}

#[test]
fn invalid_credential_is_reported_with_its_path() {
    let dir = scratch_dir();
    let credential = dir.path().join("admin-password");
    for content in [b"".to_vec(), b"two\nlines".to_vec(), vec![0xff; 8], vec![b'x'; 5000]] {
        fs::write(&credential, &content).unwrap();
        let root = dir.path().join("root");
        let mut command = ecconfigd();
        command.args(["--listen", "127.0.0.1:0", "--root"]).arg(root);
        let output = command.env("CREDENTIALS_DIRECTORY", dir.path()).output().unwrap();
        let printed = fails(output);
        assert!(
            printed.contains(credential.to_str().unwrap()),
            "{} bytes: {printed}",
            content.len()
        );
    }
}

#[test]
fn server_leaves_no_files_in_home_tmpdir_or_working_directory() {
    let dir = scratch_dir();
    let path = dir.path().display();
    let server =
        Server::with(after_script(&format!("cd {path}; export HOME={path} TMPDIR={path}")));
    let clone = server.git().clone_of("default");
    clone.push_file("default/large", vec![b'x'; 2 << 20]);
    server.git().clone_of("default");
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
}

#[test]
fn everything_outside_the_root_may_be_read_only() {
    const READ_ONLY: &str = "for word; do [ \"$last\" = --root ] && root=$word; last=$word; done; \
         mkdir -p \"$root\" && mount --bind \"$root\" \"$root\" && \
         mount -o remount,bind,ro \"$(stat -c %m \"$root/..\")\" && \
         mount -o remount,bind,ro / && ! touch \"$root/../probe\" && ! touch /var/probe";
    if !nix::unistd::geteuid().is_root() {
        return skip_test("only root can remount /");
    }
    let Some(mut wrapper) = private_mounts() else { return };
    wrapper.extend(after_script(READ_ONLY).wrapper);
    let server = Server::with(Options { wrapper, ..Options::real_accounts() });
    server.git().clone_of("default").push_file("default/large", vec![b'x'; 2 << 20]);
    assert_is_complete(&server);
}

/// Starts the server from a shell that runs `script` first.
fn after_script(script: &str) -> Options {
    let script = format!("{script} && exec \"$@\"");
    Options {
        wrapper: ["sh", "-c", &script, "sh"].map(String::from).to_vec(),
        ..Options::real_accounts()
    }
}

fn credentials(dir: &Path) -> Options {
    let environment = vec![("CREDENTIALS_DIRECTORY".into(), dir.to_str().unwrap().into())];
    Options { environment, ..Options::real_accounts() }
}

/// Checks that all expected files exist and work, and that there are no others.
#[track_caller]
fn assert_is_complete(server: &Server) {
    let mut found = names(&server.state(""));
    // This file appears shortly after the first login.
    found.retain(|name| name != "logins");
    assert_eq!(found, STATE);
    assert_eq!(names(&server.state("apache")), ["server.crt", "server.key"]);
    assert_eq!(names(&server.state("repo")), ["default", "global"]);
    assert_eq!(names(&server.state("tmp")), Vec::<String>::new());
    for path in ["", "apache"] {
        assert_eq!(mode_of(&server.state(path)), 0o755, "{path}");
    }
    for (account, subcluster) in [("admin", "default"), ("ecuser", "global")] {
        let path = format!("/config/{subcluster}/boot/");
        let reply = server.curl_as(account, &path).send();
        assert_eq!(reply.status, 200, "{account}: {reply:?}");
        server.fsck(subcluster);
    }
}

fn names(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name());
    let mut names: Vec<String> = entries.map(|name| name.into_string().unwrap()).collect();
    names.sort();
    names
}

/// Starts two servers concurrently, and checks that exactly one survives.
#[track_caller]
fn race(root: &Path) {
    let mut both = [start(root), start(root)];
    eventually("one of the two servers exits", || both.iter_mut().any(Start::has_exited));
    if both[0].has_exited() {
        both.reverse();
    }
    let [winner, loser] = &mut both;
    winner.wait_until_ready();
    let printed = loser.printed();
    assert_eq!(loser.0.wait().unwrap().code(), Some(75), "{printed}");
    let holder = winner.0.id();
    let expected =
        format!("another ecconfigd (process {holder}) is already using {}", root.display());
    assert!(printed.contains(&expected), "{printed}");
    kill(Pid::from_raw(holder as i32), Signal::SIGTERM).unwrap();
    assert!(winner.0.wait().unwrap().success());
}

/// A server that was started without waiting for readiness.
struct Start(Child);

fn start(root: &Path) -> Start {
    let mut command = Command::new(BINARY);
    command.args(["--listen", "127.0.0.1:0", "--log-level", "5", "--root"]).arg(root);
    Start(command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap())
}

impl Start {
    fn has_exited(&mut self) -> bool {
        self.0.try_wait().unwrap().is_some()
    }

    fn printed(&mut self) -> String {
        read_to_string(self.0.stderr.take().unwrap()).unwrap()
    }

    fn wait_until_ready(&mut self) {
        let mut lines = BufReader::new(self.0.stderr.as_mut().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap().contains(" started: ")));
    }
}

impl Drop for Start {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Twice, starts a server and kills it at a random moment.
fn start_and_kill(root: &Path) {
    // Shared, so that each round uses different moments.
    static RANDOM: LazyLock<Mutex<Random>> = LazyLock::new(|| Random::new().into());
    let mut random = RANDOM.lock().unwrap();
    for _ in 0..2 {
        let _killed_when_dropped = start(root);
        sleep(Duration::from_millis(160).mul_f64(random.fraction()));
    }
}

fn mode_of(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o7777
}

/// The metadata that changes when a file or directory is modified.
#[derive(PartialEq, Eq)]
struct FileState {
    mode: u32,
    inode: u64,
    modified: (i64, i64),
    content: Vec<u8>,
}

/// Everything below a directory except the lock file.
fn snapshot(dir: &Path) -> BTreeMap<PathBuf, FileState> {
    let mut found = BTreeMap::new();
    let mut dirs = vec![dir.to_owned()];
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(dir).unwrap().map(Result::unwrap) {
            let path = entry.path();
            let metadata = entry.metadata().unwrap();
            if metadata.is_dir() {
                dirs.push(path.clone());
            }
            let content = fs::read(&path).unwrap_or_default();
            let modified = (metadata.mtime(), metadata.mtime_nsec());
            let state =
                FileState { mode: metadata.mode(), inode: metadata.ino(), modified, content };
            found.insert(path, state);
        }
    }
    // The lock contains the PID, and the log records each election.
    let is_own = |path: &Path| path.iter().any(|name| name == "cluster" || name == ".inbox");
    found.retain(|path, _| !path.ends_with("ecconfigd/lock") && !is_own(path));
    found
}

/// The paths that differ between two snapshots.
fn changed(
    before: &BTreeMap<PathBuf, FileState>,
    after: &BTreeMap<PathBuf, FileState>,
) -> Vec<PathBuf> {
    let paths = before.keys().chain(after.keys());
    let mut changed: Vec<PathBuf> =
        paths.filter(|path| before.get(*path) != after.get(*path)).cloned().collect();
    changed.sort();
    changed.dedup();
    changed
}

#[test]
fn gitconfig_in_home_is_ignored() {
    let home = scratch_dir();
    fs::write(home.path().join(".gitconfig"), "not a valid configuration").unwrap();
    let environment = vec![("HOME".into(), home.path().to_str().unwrap().into())];
    let server = Server::with(Options { environment, ..Options::real_accounts() });
    server.git().clone_of("default").push_file("default/a.conf", "a\n");
}
