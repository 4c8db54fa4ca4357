//! Log levels, and secrets that must never be logged.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, SystemTime};

use nix::sys::signal::Signal;

use crate::fixture::{
    BINARY, Options, Server, ecconfigd, fails, on_terminal, run_with_input, scratch_dir, succeeds,
};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

const ERRORS: [&str; 1] = ["repository of subcluster default was changed"];

const WARNINGS: [&str; 2] = ["the certificate in ", "creating a new site"];

const NOTICES: [&str; 9] = [
    "created account admin",
    "created account ecuser",
    "ecconfigd ",
    "admin committed revision 2 of default from 127.0.0.1",
    "failed login for admin from 127.0.0.1",
    "received SIGHUP, reloading",
    "reloaded the certificate and the repositories",
    "received SIGTERM, stopping",
    "stopped",
];

#[test]
fn levels_below_3_log_nothing() {
    assert_eq!(log_of_full_run(0), "");
    assert_eq!(log_of_full_run(2), "");
}

#[test]
fn request_is_logged_with_its_account_and_only_its_harmless_details() {
    let server = Server::start();
    server
        .curl("/subclusters?name=default&pw=hidden1")
        .header("Cookie: hidden2")
        .header("User-Agent: probe")
        .send();
    server.wait_for_log(" µs for admin");
    let log = server.log();
    assert!(log.contains("request: GET /subclusters?name=default&... HTTP/"), "{log}");
    assert!(log.contains(r#"user-agent: "probe""#) && log.contains("authorization: ..."), "{log}");
    assert!(!log.contains("hidden"), "{log}");
}

#[test]
fn level_3_logs_errors() {
    let log = log_of_full_run(3);
    assert_messages(&log, "ERROR", &ERRORS);
    assert_eq!(levels(&log), ["ERROR"]);
}

#[test]
fn level_4_adds_warnings() {
    let log = log_of_full_run(4);
    assert_messages(&log, "ERROR", &ERRORS);
    assert_messages(&log, "WARN", &WARNINGS);
    assert_eq!(levels(&log), ["ERROR", "WARN"]);
}

#[test]
fn level_5_adds_notices() {
    let log = log_of_full_run(5);
    assert_messages(&log, "ERROR", &ERRORS);
    assert_messages(&log, "WARN", &WARNINGS);
    assert_messages(&log, "INFO", &NOTICES);
    assert_eq!(levels(&log), ["ERROR", "INFO", "WARN"]);
}

#[test]
fn level_6_adds_requests() {
    let log = log_of_full_run(6);
    assert_messages(&log, "INFO", &NOTICES);
    assert_eq!(levels(&log), ["DEBUG", "ERROR", "INFO", "WARN"]);
    let request = "GET /config/global/boot/msgc_server.conf from 127.0.0.1: 200 in";
    assert!(messages(&log, "DEBUG").iter().any(|line| line.starts_with(request)), "{log}");
}

#[test]
fn level_7_adds_debug_output_but_none_from_libraries() {
    let log = log_of_full_run(7);
    assert_messages(&log, "ERROR", &ERRORS);
    assert_messages(&log, "WARN", &WARNINGS);
    assert_messages(&log, "INFO", &NOTICES);
    // Logged for the clone.
    assert!(messages(&log, "TRACE").iter().any(|line| line.starts_with("fetch with ")), "{log}");
    for word in ["peer=Server", "frame="] {
        assert!(!log.contains(word), "{word}: {log}");
    }
}

#[test]
fn commit_is_logged_with_account_client_subcluster_and_paths() {
    let server =
        Server::with(Options { level: Some(5), without_validation: true, ..Options::default() });
    let clone = server.git().clone_of("default");
    clone.write("default/new file.conf", "new\n");
    clone.write("default/ecelerity.conf", "changed\n");
    fs::remove_file(clone.path.join("default/common.conf")).unwrap();
    let commit = clone.commit("Change several files");
    succeeds(clone.git(&["push", "--quiet"]));
    let log = server.log();
    let line = log.lines().find(|line| line.contains(" committed ")).unwrap();
    for part in [
        "admin committed revision 2 of default from 127.0.0.1",
        "account=\"admin\"",
        "client=127.0.0.1",
        "subcluster=default",
        "revision=2",
        &format!("commit={commit}"),
        "default/new file.conf",
        "default/ecelerity.conf",
        "default/common.conf",
    ] {
        assert!(line.contains(part), "{part}: {line}");
    }
}

#[test]
fn rejected_push_is_logged_with_its_reason() {
    let server = Server::with(Options { level: Some(5), ..Options::default() });
    let git = server.git().at(server.url_as("ecuser", "/config"));
    let clone = git.clone_of("default");
    clone.commit("Not allowed");
    fails(clone.git(&["push", "--quiet"]));
    let line = "rejected push by ecuser from 127.0.0.1 to refs/heads/boot of default: \
                this account can only push to the running branch";
    assert_eq!(server.log().matches(line).count(), 1, "{}", server.log());
}

#[test]
fn no_password_is_ever_logged() {
    let server = Server::start();
    let secrets = ["wrong-guess", "new-secret", "in-a-query", "in-the-name's-place"];
    assert_eq!(
        server.curl_anonymous("/config/").args(user("admin:wrong-guess")).send().status,
        401
    );
    assert_eq!(
        server.curl_anonymous("/config/").args(user(":in-the-name's-place")).send().status,
        401
    );
    succeeds(server.ecconfigd(
        &["passwd", "--create", "--force", "editor", "--log-level", "7"],
        "new-secret\n",
    ));
    assert_eq!(
        server.curl_anonymous("/config/").args(user("editor:new-secret")).send().status,
        200
    );
    assert_eq!(server.curl("/config/?password=in-a-query").send().status, 200);
    server.git().clone_of("default").push_file("default/a.conf", "a\n");
    let log = server.log();
    let passwords = ["admin", "ecuser"].map(|account| server.password(account));
    for secret in secrets.map(String::from).iter().chain(&passwords) {
        assert!(!log.contains(secret.as_str()), "{secret}: {log}");
    }
    for account in ["admin:wrong-guess", "editor:new-secret"] {
        let encoded = succeeds(run_with_input(&mut Command::new("base64"), account));
        assert!(!log.contains(encoded.trim_end_matches(['=', '\n'])), "{account}: {log}");
    }
}

#[test]
fn clients_cannot_inject_lines_or_escape_sequences() {
    let server = Server::start();
    for name in ["two\nlines", "re\rturn", "\x1b[31mred", "next\u{85}line", "quote\"", "\\n"] {
        let reply = server.curl_anonymous("/config/").args(user(&format!("{name}:x"))).send();
        assert_eq!(reply.status, 401, "{name:?}");
    }
    for path in
        ["/config/a%0Ab/", "/config/default/boot/%0A%1b[31m", "/%0d%0a", "/config/\u{2028}/"]
    {
        assert_ne!(server.curl(path).send().status, 200, "{path:?}");
    }
    let clone = server.git().clone_of("default");
    clone.write("default/two\nlines", "");
    clone.commit("Two\nlines");
    fails(clone.git(&["push", "--quiet"]));
    let log = server.log();
    assert!(log.contains("failed login for two\\nlines from"), "{log}");
    assert!(log.lines().all(is_entry), "{log}");
    assert!(!log.contains(['\x1b', '\r', '\u{85}']), "{log:?}");
}

#[test]
fn color_is_used_only_on_terminals() {
    let dir = scratch_dir();
    let file = dir.path().join("file");
    fs::write(&file, "").unwrap();
    let script = format!("{BINARY} --root {}", file.join("root").display());
    let shown =
        fails(on_terminal(&script).env("TERM", "xterm").env_remove("NO_COLOR").output().unwrap());
    assert!(shown.contains('\x1b') && shown.contains("cannot create directory"), "{shown:?}");
    assert!(!Server::start().log().contains('\x1b'));
}

#[test]
fn fatal_error_is_reported_once() {
    let dir = scratch_dir();
    fs::write(dir.path().join("file"), "").unwrap();
    let root = dir.path().join("file/root");
    let output = ecconfigd().arg("--root").arg(root).output().unwrap();
    assert_eq!(fails(output).matches("cannot create directory").count(), 1);
}

#[test]
fn fatal_error_is_logged_at_every_level() {
    let dir = scratch_dir();
    fs::write(dir.path().join("file"), "").unwrap();
    let root = dir.path().join("file/root");
    for level in "01234567".chars() {
        let printed = fails(
            ecconfigd()
                .args(["--log-level", &level.to_string(), "--root"])
                .arg(&root)
                .output()
                .unwrap(),
        );
        assert_messages(&printed, "ERROR", &["cannot create directory"]);
    }
}

/// Returns the log of a run with an expiring certificate, a commit, a failed login, a request, a manual change and
/// a shutdown.
fn log_of_full_run(level: u8) -> String {
    let prepare: Option<fn(&Path)> = Some(install_expiring_certificate);
    let mut server = Server::with(Options { level: Some(level), prepare, ..Options::default() });
    server.git().clone_of("default").push_file("default/a.txt", "a\n");
    assert_eq!(server.curl_anonymous("/config/").args(user("admin:wrong")).send().status, 401);
    assert_eq!(server.curl("/config/global/boot/msgc_server.conf").send().status, 200);
    server.bare("default", &["update-ref", "refs/heads/boot", "boot~"]);
    server.signal(Signal::SIGHUP);
    server.wait_for("READY=1");
    assert!(server.stop().success());
    server.log()
}

fn install_expiring_certificate(root: &Path) {
    let names = ["localhost".to_owned(), "127.0.0.1".to_owned()];
    let mut params = rcgen::CertificateParams::new(names).unwrap();
    params.not_after = (SystemTime::now() + 10 * DAY + DAY / 2).into();
    let key = rcgen::KeyPair::generate().unwrap();
    let dir = root.join("var/ecconfigd/apache");
    fs::create_dir_all(&dir).unwrap();
    fs::write(dir.join("server.crt"), params.self_signed(&key).unwrap().pem()).unwrap();
    fs::write(dir.join("server.key"), key.serialize_pem()).unwrap();
}

fn user(name_and_password: &str) -> [&str; 2] {
    ["--user", name_and_password]
}

/// Whether a line begins with a time and a level, as every entry does.
fn is_entry(line: &str) -> bool {
    let mut words = line.split_whitespace();
    let time = words.next().is_some_and(|time| time.starts_with("20") && time.ends_with('Z'));
    time && ["ERROR", "WARN", "INFO", "DEBUG", "TRACE"].contains(&words.next().unwrap_or_default())
}

fn levels(log: &str) -> Vec<&str> {
    let mut levels: Vec<&str> =
        log.lines().map(|line| line.split_whitespace().nth(1).unwrap()).collect();
    levels.sort_unstable();
    levels.dedup();
    levels
}

fn messages<'a>(log: &'a str, level: &str) -> Vec<&'a str> {
    let split =
        |line: &'a str| line.split_once('Z').unwrap().1.trim_start().split_once(' ').unwrap();
    log.lines().map(split).filter(|(found, _)| *found == level).map(|(_, text)| text).collect()
}

/// Checks that exactly these messages were logged at a level, in this order.
#[track_caller]
fn assert_messages(log: &str, level: &str, expected: &[&str]) {
    let messages = messages(log, level);
    let agree = messages.iter().zip(expected).all(|(message, start)| message.starts_with(start));
    assert!(agree && messages.len() == expected.len(), "{level}: {messages:#?}");
}
