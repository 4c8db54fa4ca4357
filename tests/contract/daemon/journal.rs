//! Structured journal entries. Each test replaces the journal's socket with its own, in a private mount namespace.

use std::os::unix::net::UnixDatagram;
use std::process::Command;
use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Instant;

use nix::sys::signal::Signal;
use tempfile::{TempDir, tempdir};

use crate::fixture::BINARY;
use crate::fixture::pack::Pack;
use crate::fixture::post::{post, push_body, request_type};
use crate::fixture::{Options, Server, TIMEOUT, private_mounts};

#[test]
fn journal_entries_have_searchable_fields() {
    let Some((server, journal)) = with_journal() else { return };
    let commit = server.git().clone_of("default").push_file("default/a.conf", "a\n");
    let entry = journal.wait_for("admin committed revision 2 of default");
    for (field, value) in [
        ("PRIORITY", "5"),
        ("SYSLOG_IDENTIFIER", "ecconfigd"),
        ("ACCOUNT", "admin"),
        ("CLIENT", "127.0.0.1"),
        ("SUBCLUSTER", "default"),
        ("REVISION", "2"),
        ("COMMIT", &commit),
        ("PATHS", "default/a.conf"),
    ] {
        assert_eq!(get(&entry, field), Some(value), "{field}: {entry:?}");
    }
    server.bare("default", &["update-ref", "refs/heads/boot", "boot~"]);
    server.signal(Signal::SIGHUP);
    let entry = journal.wait_for("repository of subcluster default was changed");
    assert_eq!(get(&entry, "PRIORITY"), Some("3"));
    assert_eq!(get(&entry, "SUBCLUSTER"), Some("default"));
    let request = server.curl("/config/").send();
    assert_eq!(request.status, 200);
    let entry = journal.wait_for("GET /config/ from 127.0.0.1: 200");
    assert_eq!(get(&entry, "PRIORITY"), Some("6"));
    assert_eq!(get(&entry, "STATUS"), Some("200"));
    assert_eq!(server.log(), "", "entries must not also go to stderr");
}

/// Pushes a new branch without git, which hides response headers. Returns the request ID.
fn push_branch(server: &Server, name: &str) -> String {
    let boot = server.bare("default", &["rev-parse", "boot"]);
    let body =
        push_body("0".repeat(40), boot.trim(), &format!("refs/heads/{name}"), &Pack::new().bytes());
    let curl = server.curl("/config/default/git-receive-pack");
    let reply = post(curl, &request_type("receive-pack"), body);
    reply.header("x-request-id").unwrap().to_owned()
}

#[test]
fn request_id_identifies_exactly_the_entries_of_a_push() {
    let Some((server, journal)) = with_journal() else { return };
    let ids = ["one", "two"].map(|name| {
        let id = push_branch(&server, name);
        // The first comes from the thread that did the push, the second from the connection's task.
        for start in
            [&format!("admin updated refs/heads/{name}"), "POST /config/default/git-receive"]
        {
            let entry = journal.wait_for(start);
            let found = entry.iter().filter(|(field, _)| field == "REQUEST_ID");
            assert_eq!(found.map(|(_, value)| value).collect::<Vec<_>>(), [&id], "{entry:?}");
        }
        id
    });
    assert_ne!(ids[0], ids[1]);
    server.signal(Signal::SIGHUP);
    assert_eq!(get(&journal.wait_for("received SIGHUP"), "REQUEST_ID"), None);
}

#[test]
fn stderr_lines_end_with_a_request_id_that_is_unique_across_restarts() {
    let mut server = Server::with(Options { level: Some(5), ..Options::default() });
    let id = push_branch(&server, "one");
    let log = server.log();
    let line = log.lines().find(|line| line.contains(" INFO admin updated refs/heads/one"));
    assert!(line.is_some_and(|line| line.ends_with(&format!(" request_id={id}"))), "{log}");
    assert_eq!(server.curl("/config/").send().header("x-request-id"), None);
    server = server.restart();
    assert_ne!(push_branch(&server, "two"), id);
}

#[test]
fn stalled_journal_blocks_neither_requests_nor_exit() {
    let Some(mut wrapper) = private_mounts() else { return };
    wrapper.extend(["sh", "-c", JOURNAL, "sh"].map(String::from));
    let dir = tempdir().unwrap();
    let path = dir.path().join("socket");
    let _journal = UnixDatagram::bind(&path).unwrap();
    let filler = UnixDatagram::unbound().unwrap();
    filler.set_nonblocking(true).unwrap();
    while filler.send_to(b"", &path).is_ok() {}
    let environment = vec![("JOURNAL".into(), dir.path().to_str().unwrap().to_owned())];
    let mut server = Server::with(Options { wrapper, environment, ..Options::default() });
    server.git().clone_of("default").push_file("default/a.conf", "a\n");
    assert!(server.stop().success());
}

#[test]
fn fatal_error_is_one_journal_line_with_priority_and_hint() {
    let script =
        "export JOURNAL_STREAM=$(stat -L -c %d:%i /dev/fd/2) && exec \"$0\" --no-such-option";
    let output = Command::new("sh").args(["-c", script, BINARY]).output().unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(stderr.starts_with("<3>") && stderr.lines().count() == 1, "{stderr}");
    assert!(stderr.ends_with("; for usage, run `ecconfigd --help`\n"), "{stderr}");
}

#[test]
fn log_goes_to_stderr_if_the_journal_is_unreachable() {
    let Some(mut wrapper) = private_mounts() else { return };
    wrapper.extend(["sh", "-c", NO_JOURNAL, "sh"].map(String::from));
    let server = Server::with(Options { wrapper, ..Options::default() });
    server.wait_for_log("started");
}

#[test]
fn log_goes_to_stderr_if_that_is_not_the_journal_stream() {
    let environment = vec![("JOURNAL_STREAM".into(), "8:1".into())];
    let server = Server::with(Options { environment, ..Options::default() });
    server.wait_for_log("started");
}

const NO_JOURNAL: &str = "mount -t tmpfs none /run && \
     export JOURNAL_STREAM=$(stat -L -c %d:%i /dev/fd/2) && exec \"$@\"";

const JOURNAL: &str = "mount -t tmpfs none /run && mkdir -p /run/systemd/journal && \
     mount --bind \"$JOURNAL\" /run/systemd/journal && \
     export JOURNAL_STREAM=$(stat -L -c %d:%i /dev/fd/2) && exec \"$@\"";

type JournalEntry = Vec<(String, String)>;

/// A stand-in for the journal's socket.
struct Journal {
    entries: Receiver<JournalEntry>,
    _dir: TempDir,
}

/// A server that sees the test's socket as the journal's.
fn with_journal() -> Option<(Server, Journal)> {
    let mut wrapper = private_mounts()?;
    wrapper.extend(["sh", "-c", JOURNAL, "sh"].map(String::from));
    let dir = tempdir().unwrap();
    let socket = UnixDatagram::bind(dir.path().join("socket")).unwrap();
    let (sender, entries) = channel();
    thread::spawn(move || {
        let mut buffer = vec![0; 1 << 20];
        while let Ok(length) = socket.recv(&mut buffer) {
            if sender.send(entry(&buffer[..length])).is_err() {
                break;
            }
        }
    });
    let environment = vec![("JOURNAL".into(), dir.path().to_str().unwrap().to_owned())];
    let server = Server::with(Options { wrapper, environment, ..Options::default() });
    Some((server, Journal { entries, _dir: dir }))
}

/// Parses the native journal protocol: `NAME=value`, or a name followed by a length and the value.
fn entry(mut bytes: &[u8]) -> JournalEntry {
    let mut fields = Vec::new();
    while let Some(end) = bytes.iter().position(|&byte| byte == b'\n') {
        let line = String::from_utf8_lossy(&bytes[..end]).into_owned();
        bytes = &bytes[end + 1..];
        if let Some((name, value)) = line.split_once('=') {
            fields.push((name.to_owned(), value.to_owned()));
            continue;
        }
        let (length, rest) = bytes.split_first_chunk().unwrap();
        let (value, rest) = rest.split_at(u64::from_le_bytes(*length) as usize);
        fields.push((line, String::from_utf8_lossy(value).into_owned()));
        bytes = &rest[1..];
    }
    fields
}

fn get<'a>(entry: &'a JournalEntry, field: &str) -> Option<&'a str> {
    entry.iter().find(|(name, _)| name == field).map(|(_, value)| value.as_str())
}

impl Journal {
    /// Waits for the entry whose message begins with this text.
    #[track_caller]
    fn wait_for(&self, start: &str) -> JournalEntry {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let entry = self.entries.recv_timeout(left).expect(start);
            if get(&entry, "MESSAGE").is_some_and(|message| message.starts_with(start)) {
                return entry;
            }
        }
    }
}
