//! Password sources, and keeping passwords hidden.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::process::{Command, Stdio};
use std::sync::mpsc::channel;

use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::ToMessage;
use ecconfigd_eccfg::password::{load_service_credentials, store_service_password};
use headers::authorization::Credentials;
use tempfile::TempDir;

use crate::fake_server::{FakeServer, json};
use crate::fixture::{fails, respond_to_prompts, scratch_dir, succeeds};

const ECCFG: &str = env!("CARGO_BIN_EXE_eccfg");

/// An installation that trusts and uses this server.
pub fn installation(fake: &FakeServer) -> TempDir {
    let dir = scratch_dir();
    let layout = Layout::new(dir.path());
    fs::create_dir_all(layout.etc()).unwrap();
    let address = fake.address.to_string();
    let fingerprint = fake.certificate.to_string();
    succeeds(eccfg(&dir, &["trust", "--fingerprint", &fingerprint, &address]).output().unwrap());
    let boot = format!("cluster_name=default\nrepo={}\n", fake.address);
    fs::write(layout.cluster_boot(), boot).unwrap();
    dir
}

fn eccfg(dir: &TempDir, arguments: &[&str]) -> Command {
    let mut command = Command::new(ECCFG);
    command
        .env_remove("ECCFG_PASSWORD")
        .env("USER", "editor")
        .stdin(Stdio::null())
        .arg("--root")
        .arg(dir.path())
        .args(arguments);
    command
}

const LIST: [&str; 2] = ["subcluster", "clusters"];

/// The name and password in the last request.
#[track_caller]
pub fn last_login(fake: &FakeServer) -> (String, String) {
    let requests = fake.requests();
    let head = requests.last().expect("no request was received");
    let value = head.lines().find_map(|line| line.strip_prefix("authorization: ")).unwrap();
    let basic = headers::authorization::Basic::decode(&value.parse().unwrap()).unwrap();
    (basic.username().to_owned(), basic.password().to_owned())
}

fn editor_login(password: &str) -> (String, String) {
    ("editor".to_owned(), password.to_owned())
}

#[test]
fn option_overrides_environment_which_overrides_file() {
    let fake = FakeServer::responding_with(json("[]"));
    let dir = installation(&fake);
    let file = dir.path().join("password");
    fs::write(&file, "from file\nmore\n").unwrap();
    fs::set_permissions(&file, Permissions::from_mode(0o600)).unwrap();
    let with_file = ["--password-file", file.to_str().unwrap()];
    succeeds(eccfg(&dir, &[&LIST[..], &with_file].concat()).output().unwrap());
    assert_eq!(last_login(&fake), editor_login("from file"));
    let mut command = eccfg(&dir, &[&LIST[..], &with_file].concat());
    succeeds(command.env("ECCFG_PASSWORD", "from environment").output().unwrap());
    assert_eq!(last_login(&fake), editor_login("from environment"));
    let mut command = eccfg(&dir, &[&LIST[..], &["-p", "from option", "-u", "auditor"]].concat());
    succeeds(command.env("ECCFG_PASSWORD", "from environment").output().unwrap());
    assert_eq!(last_login(&fake), ("auditor".to_owned(), "from option".to_owned()));
}

#[test]
fn command_line_password_is_hidden_from_the_process_list() {
    for arguments in [&["-p", "s3cret"][..], &["-ps3cret"], &["--password=s3cret"]] {
        let (notify_request, request_received) = channel();
        let (resume, resumed) = channel();
        let fake = FakeServer::new(move |_, connection| {
            if connection.request().is_some() {
                notify_request.send(()).unwrap();
                resumed.recv().unwrap();
                connection.send(&json("[]"));
            }
        });
        let dir = installation(&fake);
        let child =
            eccfg(&dir, &[arguments, &LIST].concat()).stdout(Stdio::piped()).spawn().unwrap();
        request_received.recv().unwrap();
        let read_proc = |file: &str| {
            let bytes = fs::read(format!("/proc/{}/{file}", child.id())).unwrap();
            String::from_utf8_lossy(&bytes).replace('\0', " ")
        };
        let command_line = read_proc("cmdline");
        let name = read_proc("comm");
        resume.send(()).unwrap();
        succeeds(child.wait_with_output().unwrap());
        assert!(command_line.contains("subcluster clusters"), "{command_line}");
        assert!(!command_line.contains("s3cret"), "{command_line}");
        assert_eq!(name, "eccfg\n");
        assert_eq!(last_login(&fake), editor_login("s3cret"));
    }
}

#[test]
fn terminal_prompt_does_not_echo_the_password() {
    let fake = FakeServer::responding_with(json("[]"));
    let dir = installation(&fake);
    let root = dir.path().display();
    let command =
        format!("env --unset ECCFG_PASSWORD USER=editor {ECCFG} --root {root} subcluster clusters");
    let (status, screen) = respond_to_prompts(&command, &[("Password for editor: ", "s3cret\n")]);
    assert!(status.success(), "{screen}");
    assert!(!screen.contains("s3cret"), "{screen}");
    assert_eq!(last_login(&fake), editor_login("s3cret"));
}

#[test]
fn without_a_terminal_the_hint_names_other_sources() {
    let fake = FakeServer::responding_with(json("[]"));
    let dir = installation(&fake);
    let mut command = Command::new("setsid");
    command.args(["--wait", ECCFG, "--root"]).arg(dir.path()).args(LIST);
    let output = command
        .env("USER", "editor")
        .env_remove("ECCFG_PASSWORD")
        .stdin(Stdio::null())
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(3), "{output:?}");
    let printed = fails(output);
    assert!(printed.contains("--password-file FILE, or set ECCFG_PASSWORD"), "{printed}");
}

#[test]
fn invalid_usernames_and_password_files_are_reported() {
    let fake = FakeServer::responding_with(json("[]"));
    let dir = installation(&fake);
    let empty = dir.path().join("empty");
    fs::write(&empty, "\nsecond line\n").unwrap();
    let empty = empty.to_str().unwrap();
    for (arguments, part, code) in [
        (&["-u", "a:b"][..], "invalid username", 2),
        (&["--password-file", empty], "the first line is empty", 2),
        (&["--password-file", "/no/such/file"], "/no/such/file", 6),
    ] {
        let output = eccfg(&dir, &[&LIST[..], arguments].concat()).output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        let printed = fails(output);
        assert!(printed.contains(part), "{printed}");
    }
    assert_eq!(fake.requests(), [""; 0]);
}

#[test]
fn stored_service_password_is_private() {
    let dir = scratch_dir();
    let layout = Layout::new(dir.path());
    fs::create_dir_all(layout.etc()).unwrap();
    let error = load_service_credentials(&layout).unwrap_err().to_message().text();
    assert!(error.contains("run `eccfg store-password`"), "{error}");
    for password in ["first", " second "] {
        store_service_password(&layout, password).unwrap();
        let login = load_service_credentials(&layout).unwrap();
        assert_eq!((login.name.as_str(), login.password()), ("ecuser", password));
    }
    let path = layout.eccfg().join("password");
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(fs::read_dir(layout.eccfg()).unwrap().count(), 1);
}

#[test]
fn symlinked_service_password_is_not_followed() {
    let dir = scratch_dir();
    let layout = Layout::new(dir.path());
    fs::create_dir_all(layout.eccfg()).unwrap();
    symlink("/etc/passwd", layout.eccfg().join("password")).unwrap();
    let error = load_service_credentials(&layout).unwrap_err().to_message().text();
    assert!(error.contains(".eccfg/password"), "{error}");
    // Storing a password replaces the link, not its target.
    store_service_password(&layout, "s3cret").unwrap();
    assert_eq!(load_service_credentials(&layout).unwrap().password(), "s3cret");
}
