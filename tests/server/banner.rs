//! The banner shown when the server is started manually.

use std::fs;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tempfile::tempdir;

use crate::fixture::{BINARY, Curl, Options, Server, on_terminal, succeeds};

#[test]
fn banner_shows_how_to_log_in_and_its_commands_work() {
    let dir = tempdir().unwrap();
    let root = dir.path().join("my demo");
    let started = Started::on_terminal(&root);
    let passwords = root.join("var/ecconfigd/initial-passwords");
    assert_eq!(started.field("Account"), "admin");
    assert_eq!(started.field("Password"), format!("see '{}'", passwords.display()));
    assert_eq!(started.field("Fingerprint"), fingerprint(&root));
    let console =
        Curl::new(&root.join("var/ecconfigd/apache/server.crt"), started.field("Console"));
    let page = console.header("Accept: text/html").args(["--location"]).output();
    assert!(page.contains(r#"type="password""#), "{page}");

    let (_, commands) = started.shown.split_once("another terminal:").unwrap();
    let commands = commands.replace('\r', "") + "git -C 'my demo/clone' fetch";
    succeeds(run_displayed_commands(&commands, &passwords, dir.path()));
    assert!(root.join("clone/default/ecelerity.conf").exists());
}

#[test]
fn banner_explains_how_to_set_a_password_without_initial_passwords() {
    let dir = tempdir().unwrap();
    drop(Started::on_terminal(dir.path()));
    fs::remove_file(dir.path().join("var/ecconfigd/initial-passwords")).unwrap();
    let started = Started::on_terminal(dir.path());
    let command = format!("ecconfigd --root {} passwd admin", dir.path().display());
    assert_eq!(started.field("Password"), format!("to set a new one, run `{command}`"));
}

#[test]
fn service_prints_no_banner() {
    let dir = tempdir().unwrap();
    let path = dir.path().join("output");
    let stdout = Some(Stdio::from(fs::File::create(&path).unwrap()));
    let _server = Server::with(Options { stdout, ..Options::default() });
    assert_eq!(fs::read_to_string(path).unwrap(), "");
}

/// A server running on a terminal.
struct Started {
    shown: String,
    lock: PathBuf,
    child: Child,
}

impl Started {
    fn on_terminal(root: &Path) -> Self {
        let script = format!("exec {BINARY} --listen 127.0.0.1:0 --root '{}'", root.display());
        let mut child = on_terminal(&script).stdout(Stdio::piped()).spawn().unwrap();
        let terminal = child.stdout.as_mut().unwrap();
        let mut shown = String::new();
        let mut buffer = [0; 1 << 10];
        // The banner ends with the clone command and a blank line.
        while !(shown.contains("git clone") && shown.ends_with("\r\n\r\n")) {
            let length = terminal.read(&mut buffer).unwrap();
            assert_ne!(length, 0, "{shown}");
            shown.push_str(&String::from_utf8_lossy(&buffer[..length]));
        }
        Self { shown, lock: root.join("var/ecconfigd/lock"), child }
    }

    /// The value in the line that begins with this name.
    #[track_caller]
    fn field(&self, name: &str) -> &str {
        let value = self.shown.lines().find_map(|line| line.trim_start().strip_prefix(name));
        value.unwrap_or_else(|| panic!("{}", self.shown)).trim()
    }
}

impl Drop for Started {
    fn drop(&mut self) {
        let lock = fs::read_to_string(&self.lock).unwrap();
        let id = lock.lines().next().unwrap().parse().unwrap();
        kill(Pid::from_raw(id), Signal::SIGTERM).unwrap();
        self.child.wait().unwrap();
    }
}

/// The fingerprint, as openssl prints it.
fn fingerprint(root: &Path) -> String {
    let certificate = root.join("var/ecconfigd/apache/server.crt");
    let output = Command::new("openssl")
        .args(["x509", "-noout", "-fingerprint", "-sha256", "-in"])
        .arg(certificate)
        .output();
    let text = succeeds(output.unwrap());
    format!("SHA256:{}", text.trim().split_once('=').unwrap().1)
}

/// Runs the displayed command, supplying the administrator's password to git.
fn run_displayed_commands(command: &str, passwords: &Path, dir: &Path) -> Output {
    let home = tempdir().unwrap();
    let askpass = home.path().join("askpass");
    let script = format!("#!/bin/sh\nsed -n 's/^admin //p' '{}'\n", passwords.display());
    fs::write(&askpass, script).unwrap();
    fs::set_permissions(&askpass, fs::Permissions::from_mode(0o700)).unwrap();
    Command::new("sh")
        .args(["-ec", command.trim()])
        .current_dir(dir)
        .env("GIT_SSL_CAINFO", "/dev/null")
        .env("HOME", home.path())
        .env("GIT_ASKPASS", askpass)
        .output()
        .unwrap()
}
