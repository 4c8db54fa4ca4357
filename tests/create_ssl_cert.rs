//! Tests the documented behavior of the `create_ssl_cert` binary.

use std::collections::HashSet;
use std::fs;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::thread;

use ecconfigd_base::skip::skip_test;
use ecconfigd_tls::{Pair, ServerTls};
use nix::unistd::{User, geteuid};
use rustls::ServerConnection;
use tempfile::TempDir;

const BINARY: &str = env!("CARGO_BIN_EXE_create_ssl_cert");
const HOST: &str = "mgr.example.com";
const UNUSED_USER: u32 = 64872;

/// A PREFIX that is deleted after the test.
struct Prefix(TempDir);

impl Prefix {
    fn new() -> Prefix {
        Prefix(tempfile::tempdir().unwrap())
    }

    fn path(&self) -> &Path {
        self.0.path()
    }

    fn key(&self) -> PathBuf {
        self.path().join("server.key")
    }

    fn certificate(&self) -> PathBuf {
        self.path().join("server.crt")
    }

    /// Runs the command for ecconfigd and the current user.
    fn run(&self, options: &[&str]) -> Output {
        let account = User::from_uid(geteuid()).unwrap().unwrap().name;
        run(self.path(), &account, options)
    }

    fn created(options: &[&str]) -> Prefix {
        let prefix = Prefix::new();
        succeeded(&prefix.run(options));
        prefix
    }

    /// An operator's pair with an RSA key.
    fn with_operator_pair() -> Prefix {
        let prefix = Prefix::new();
        let params = rcgen::CertificateParams::new([HOST.to_owned()]).unwrap();
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_RSA_SHA256).unwrap();
        let certificate = params.self_signed(&key).unwrap().pem();
        fs::write(prefix.certificate(), certificate).unwrap();
        fs::write(prefix.key(), key.serialize_pem()).unwrap();
        prefix
    }

    fn pair(&self) -> Pair {
        Pair::load(self.path()).unwrap()
    }

    fn texts(&self) -> [String; 2] {
        [self.key(), self.certificate()].map(|path| fs::read_to_string(path).unwrap())
    }
}

fn run(prefix: &Path, user: &str, options: &[&str]) -> Output {
    Command::new(BINARY)
        .args(["ecconfigd", HOST])
        .args([prefix.as_os_str(), user.as_ref()])
        .args(options)
        .output()
        .unwrap()
}

/// Like [`run`], but root runs the program as [`UNUSED_USER`].
fn run_unprivileged(prefix: &Path, user: &str) -> Output {
    // Run it through a descriptor, because that user may not have access to the build directory.
    let mut command = Command::new("/proc/self/fd/0");
    command.stdin(fs::File::open(BINARY).unwrap());
    if geteuid().is_root() {
        command.uid(UNUSED_USER).gid(UNUSED_USER);
    }
    command.args(["ecconfigd", HOST]).arg(prefix).arg(user).output().unwrap()
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().mode() & 0o7777
}

#[track_caller]
fn succeeded(output: &Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout.clone()).unwrap()
}

/// Checks the exit code and that stderr is one error line with optional notes and hints. Returns stderr.
#[track_caller]
fn failed(output: &Output, code: i32) -> String {
    assert_eq!(output.status.code(), Some(code), "{output:?}");
    let stderr = String::from_utf8(output.stderr.clone()).unwrap();
    assert!(stderr.starts_with("error: "), "{stderr}");
    let is_advice = |line: &str| line.starts_with("note: ") || line.starts_with("hint: ");
    assert!(stderr.lines().skip(1).all(is_advice), "{stderr}");
    stderr
}

#[test]
fn writes_a_pair_and_prints_a_summary() {
    let prefix = Prefix::new();
    let stdout = succeeded(&prefix.run(&[]));
    let pair = prefix.pair();
    assert!(pair.is_ours());
    for fact in [
        prefix.key().display().to_string(),
        prefix.certificate().display().to_string(),
        pair.fingerprint().to_string(),
        pair.expiry_date(),
        "systemctl reload ecconfigd".to_owned(),
    ] {
        assert!(stdout.contains(&fact), "{fact} is not in {stdout}");
    }
    assert_eq!(fs::read_dir(prefix.path()).unwrap().count(), 2);
}

#[test]
fn accepts_only_the_documented_services() {
    for (service, code) in [("ecwebui", 0), ("msyspg", 0), ("postfix", 64)] {
        let prefix = Prefix::new();
        let account = User::from_uid(geteuid()).unwrap().unwrap().name;
        let status = Command::new(BINARY)
            .args([service, HOST, prefix.path().to_str().unwrap(), &account])
            .output()
            .unwrap()
            .status;
        assert_eq!(status.code(), Some(code), "{service}");
        assert_eq!(prefix.key().exists(), code == 0, "{service}");
    }
}

#[test]
fn invalid_arguments_are_a_usage_error_but_help_is_not() {
    for (words, code) in [(&[][..], 64), (&["ecconfigd", HOST], 64), (&["--help"], 0)] {
        let output = Command::new(BINARY).args(words).output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{words:?}");
        assert_eq!(output.stdout.is_empty(), code != 0, "{words:?}");
    }
}

#[test]
fn invalid_host_name_is_a_usage_error() {
    let prefix = Prefix::new();
    let output = Command::new(BINARY)
        .args(["ecconfigd", "*.example.com"])
        .arg(prefix.path())
        .output()
        .unwrap();
    assert!(failed(&output, 64).contains("*.example.com"));
}

#[test]
fn modes_do_not_depend_on_the_umask() {
    for umask in ["0000", "0027", "0077", "0177"] {
        let parent = Prefix::new();
        let prefix = parent.path().join("var/apache");
        let account = User::from_uid(geteuid()).unwrap().unwrap().name;
        let script = format!("umask {umask}; exec \"$@\"");
        let output = Command::new("sh")
            .args(["-c", &script, "sh", BINARY, "ecconfigd", HOST])
            .args([prefix.as_os_str(), account.as_ref()])
            .output()
            .unwrap();
        succeeded(&output);
        let paths = ["server.key", "server.crt", "", ".."].map(|name| prefix.join(name));
        let modes = paths.map(|path| mode(&path));
        assert_eq!(modes, [0o600, 0o644, 0o755, 0o755], "umask {umask}");
    }
}

#[test]
fn renewal_keeps_the_key() {
    let prefix = Prefix::created(&[]);
    let [old_key, old_certificate] = prefix.texts();
    succeeded(&prefix.run(&[]));
    let [key, certificate] = prefix.texts();
    assert_eq!(key, old_key);
    assert_ne!(certificate, old_certificate);
    prefix.pair();
}

#[test]
fn key_is_kept_after_removing_the_old_certificate() {
    let prefix = Prefix::created(&[]);
    let [old_key, _] = prefix.texts();
    fs::remove_file(prefix.certificate()).unwrap();
    succeeded(&prefix.run(&[]));
    assert_eq!(prefix.texts()[0], old_key);
    prefix.pair();
}

#[test]
fn reused_key_gets_a_safe_mode() {
    let prefix = Prefix::created(&[]);
    let [old_key, _] = prefix.texts();
    fs::set_permissions(prefix.key(), fs::Permissions::from_mode(0o644)).unwrap();
    succeeded(&prefix.run(&[]));
    assert_eq!(mode(&prefix.key()), 0o600);
    assert_eq!(prefix.texts()[0], old_key);
}

#[test]
fn new_key_option_replaces_the_key() {
    let prefix = Prefix::created(&[]);
    let [old_key, _] = prefix.texts();
    succeeded(&prefix.run(&["--new-key"]));
    let [key, _] = prefix.texts();
    assert_ne!(key, old_key);
    assert_eq!(key.matches("BEGIN").count(), 1);
    prefix.pair();
}

#[test]
fn operator_certificate_needs_force_and_its_key_is_kept() {
    let prefix = Prefix::with_operator_pair();
    let before = prefix.texts();
    let line = failed(&prefix.run(&["--new-key"]), 73);
    assert!(line.contains("server.crt") && line.contains("--force"), "{line}");
    assert_eq!(prefix.texts(), before);

    succeeded(&prefix.run(&["--force"]));
    assert_eq!(prefix.texts()[0], before[0]);
    assert!(prefix.pair().is_ours());
}

#[test]
fn unparsable_certificate_needs_force() {
    let prefix = Prefix::created(&[]);
    fs::write(prefix.certificate(), "not a certificate\n").unwrap();
    failed(&prefix.run(&[]), 73);
    succeeded(&prefix.run(&["--force"]));
    prefix.pair();
}

#[test]
fn corrupt_key_needs_new_key() {
    let prefix = Prefix::created(&[]);
    fs::write(prefix.key(), "damaged\n").unwrap();
    assert!(failed(&prefix.run(&[]), 78).contains("--new-key"));
    assert_eq!(prefix.texts()[0], "damaged\n");
    succeeded(&prefix.run(&["--new-key"]));
    prefix.pair();
}

#[test]
fn error_names_a_prefix_that_cannot_be_created() {
    let parent = Prefix::new();
    fs::write(parent.path().join("file"), "").unwrap();
    let account = User::from_uid(geteuid()).unwrap().unwrap().name;
    let line = failed(&run(&parent.path().join("file/apache"), &account, &[]), 73);
    assert!(line.contains("file/apache"), "{line}");
}

#[test]
fn only_root_can_create_files_for_another_user() {
    let parent = Prefix::new();
    fs::set_permissions(parent.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let prefix = parent.path().join("apache");
    let account = User::from_name("nobody").unwrap().unwrap();
    failed(&run_unprivileged(&prefix, &account.name), 77);
    assert!(!prefix.exists());

    if !geteuid().is_root() {
        return skip_test("the second half needs root");
    }
    succeeded(&run(&prefix, &account.name, &[]));
    for name in ["", "server.key", "server.crt"] {
        let metadata = fs::metadata(prefix.join(name)).unwrap();
        let owner = (metadata.uid(), metadata.gid());
        assert_eq!(owner, (account.uid.as_raw(), account.gid.as_raw()), "{name}");
    }
}

#[test]
fn missing_user_is_an_error_only_for_root() {
    let prefix = Prefix::new();
    if geteuid().is_root() {
        let output = run(prefix.path(), "no-such-account", &[]);
        assert!(failed(&output, 67).contains("no-such-account"));
        assert!(!prefix.key().exists());
        chown(prefix.path(), Some(UNUSED_USER), Some(UNUSED_USER)).unwrap();
    } else {
        skip_test("the first half needs root");
    }
    let output = run_unprivileged(prefix.path(), "no-such-account");
    assert!(succeeded(&output).contains("no-such-account"));
    prefix.pair();
}

#[test]
fn symlinked_key_is_not_followed_for_another_user() {
    let prefix = Prefix::created(&[]);
    let elsewhere = prefix.path().join("elsewhere");
    fs::rename(prefix.key(), &elsewhere).unwrap();
    std::os::unix::fs::symlink(&elsewhere, prefix.key()).unwrap();
    let before = prefix.texts();
    assert!(failed(&prefix.run(&["--new-key"]), 73).contains("symbolic link"));
    assert_eq!(prefix.texts(), before);
}

#[test]
fn reader_never_sees_a_broken_pair_during_key_replacement() {
    let prefix = Prefix::created(&[]);
    let done = AtomicBool::new(false);
    let (started, reader_started) = mpsc::channel();
    let seen = thread::scope(|scope| {
        let reader = scope.spawn(|| {
            let mut seen = HashSet::new();
            let mut is_last = false;
            while !is_last {
                is_last = done.load(Ordering::SeqCst);
                seen.insert(prefix.pair().fingerprint());
                started.send(()).unwrap();
            }
            seen
        });
        reader_started.recv().unwrap();
        let outputs = [(); 25].map(|()| prefix.run(&["--new-key"]));
        done.store(true, Ordering::SeqCst);
        outputs.iter().for_each(|output| _ = succeeded(output));
        reader.join().unwrap()
    });
    assert!(seen.len() > 1, "the reader saw {} pairs", seen.len());
}

#[test]
fn concurrent_runs_are_serialized() {
    let prefix = Prefix::created(&[]);
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| succeeded(&prefix.run(&["--new-key"])));
        }
    });
    prefix.pair();
    assert_eq!(prefix.texts()[0].matches("BEGIN").count(), 1);
}

#[test]
fn curl_and_git_trust_the_certificate_by_name_and_by_address() {
    let prefix = Prefix::created(&[]);
    let port = serve(&ServerTls::new(prefix.pair()).unwrap());
    let trusted = prefix.certificate();
    for host in ["localhost", "127.0.0.1"] {
        let url = format!("https://{host}:{port}/");
        let curl = ["curl", "--silent", "--show-error", "--cacert"];
        succeeded(&client(&curl, &trusted, &[&url]));
        let git = ["git", "-c"];
        let mut option = std::ffi::OsString::from("http.sslCAInfo=");
        option.push(&trusted);
        let refs = succeeded(&client(&git, option.as_ref(), &["ls-remote", &url]));
        assert!(refs.contains("refs/heads/boot"), "{refs}");
    }
}

/// tests/platforms checks this with the old OpenSSL versions themselves.
#[test]
fn certificate_is_not_a_ca_and_has_no_key_usage_extension() {
    let dir = TempDir::new().unwrap();
    let names = ["ecconfigd", "localhost"];
    let mut create = Command::new(env!("CARGO_BIN_EXE_create_ssl_cert"));
    let user = User::from_uid(geteuid()).unwrap().unwrap().name;
    succeeded(&create.args(names).arg(dir.path()).arg(user).output().unwrap());
    let mut show = Command::new("openssl");
    show.args(["x509", "-noout", "-text", "-in"]).arg(dir.path().join("server.crt"));
    let text = succeeded(&show.output().unwrap());
    assert!(!text.contains("X509v3 Key Usage"), "{text}");
    assert!(
        text.contains("X509v3 Basic Constraints: critical") && !text.contains("CA:TRUE"),
        "{text}"
    );
}

#[test]
fn curl_does_not_trust_another_certificate_of_the_same_name() {
    const CANNOT_AUTHENTICATE_PEER: i32 = 60;
    let served = Prefix::created(&[]);
    let other = Prefix::created(&[]);
    let port = serve(&ServerTls::new(served.pair()).unwrap());
    let url = format!("https://localhost:{port}/");
    let output = client(&["curl", "--silent", "--cacert"], &other.certificate(), &[&url]);
    assert_eq!(output.status.code(), Some(CANNOT_AUTHENTICATE_PEER));
}

/// Runs a client with only PATH in its environment, because other variables could add trusted certificates.
fn client(words: &[&str], trusted: &Path, more: &[&str]) -> Output {
    Command::new(words[0])
        .env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap())
        .env("GIT_CONFIG_NOSYSTEM", "1")
        .args(&words[1..])
        .arg(trusted)
        .args(more)
        .output()
        .unwrap()
}

/// Responds to every request with one ref, as git's dumb protocol expects. Returns the port.
fn serve(tls: &ServerTls) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let config = tls.config();
    thread::spawn(move || {
        for socket in listener.incoming() {
            let connection = ServerConnection::new(config.clone()).unwrap();
            let mut stream = rustls::StreamOwned::new(connection, socket.unwrap());
            // A client that does not trust the server aborts the handshake.
            _ = respond(&mut stream);
        }
    });
    port
}

fn respond(stream: &mut (impl Read + Write)) -> std::io::Result<()> {
    let mut request = Vec::new();
    let mut buffer = [0; 1024];
    while !request.ends_with(b"\r\n\r\n") {
        let length = stream.read(&mut buffer)?;
        if length == 0 {
            return Ok(());
        }
        request.extend_from_slice(&buffer[..length]);
    }
    let body = format!("{}\trefs/heads/boot\n", "1".repeat(40));
    write!(
        stream,
        "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    )
}
