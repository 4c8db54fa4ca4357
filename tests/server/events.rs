//! Changes as server-sent events: `GET /subclusters` with `Accept: text/event-stream`.

use std::io::{BufRead, BufReader};
use std::process::{Child, ChildStdout, Stdio};

use serde_json::Value;

use crate::fixture::{Curl, Options, Server, shortened, succeeds};

#[test]
fn each_change_is_one_event() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let before = server.revision("default") as u64;
    let mut events = Events::of(listen(&server, "?name=default"));
    assert_eq!(events.next().revision(), before, "the current state comes first");
    for revision in before + 1..before + 4 {
        clone.push_file("a.conf", format!("{revision}\n"));
        assert_eq!(events.next().revision(), revision);
    }
}

#[test]
fn event_id_is_the_etag_and_last_event_id_resumes_the_stream() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let first = Events::of(listen(&server, "?name=default")).next();
    let etag = server.curl("/subclusters?name=default").send();
    assert_eq!(Some(&*first.id), etag.header("etag"));
    let again = |id: &str| {
        Events::of(listen(&server, "?name=default").header(&format!("Last-Event-ID: {id}")))
    };
    let mut known = again(&first.id);
    server.wait_for_log("waiting for a change");
    clone.push_file("a.conf", "a\n");
    assert_eq!(known.next().revision(), 2, "the known event is not repeated");
    assert_eq!(again(&first.id).next().revision(), 2, "a missed event is sent immediately");
    assert_eq!(again("no tag").next().revision(), 2);
}

#[test]
fn content_type_follows_the_accept_header() {
    let server = Server::start();
    let kind = |accept: &str| {
        let curl = server.curl("/subclusters").header(&format!("Accept: {accept}"));
        let mut events = Events::of(curl.args(["--include"]));
        events.line_of("content-type: ")
    };
    assert_eq!(kind("text/event-stream"), "text/event-stream");
    assert_eq!(kind("text/html, Text/Event-Stream;q=0.5"), "text/event-stream");
    assert_eq!(kind("*/*"), "application/json");
    let missing = listen(&server, "?name=west").send();
    assert_eq!((missing.status, &*missing.text()), (404, "subcluster \"west\" does not exist\n"));
    assert_eq!(server.curl_anonymous("/subclusters").header(ACCEPT).send().status, 401);
}

#[test]
fn proxy_buffering_is_disabled() {
    let server = Server::start();
    let mut events = Events::of(listen(&server, "").args(["--include"]));
    assert_eq!(events.line_of("x-accel-buffering: "), "no");
}

#[test]
fn a_stream_ends_when_the_server_stops() {
    let mut server = Server::start();
    let mut events = Events::of(listen(&server, ""));
    events.next();
    server.wait_for_log("waiting for a change");
    assert!(server.stop().success());
    assert!(!server.log().contains("that were still open"), "{}", server.log());
    assert!(events.child.wait().unwrap().success(), "the stream was aborted");
}

#[test]
fn stream_ends_when_its_account_is_deleted() {
    let server = Server::start();
    succeeds(server.ecconfigd(&["passwd", "--create", "--force", "editor"], "secret\n"));
    let editor = server.curl_anonymous("/subclusters?name=default").header(ACCEPT);
    let mut events = Events::of(editor.args(["--user", "editor:secret"]));
    events.next();
    server.wait_for_log("waiting for a change");
    succeeds(server.ecconfigd(&["users", "delete", "editor"], ""));
    server.git().clone_of("default").push_file("a.conf", "secret\n");
    assert!(events.try_next().is_none(), "a deleted account gets no events");
}

#[test]
fn idle_stream_sends_keep_alive_comments() {
    let environment = shortened("KEEP_ALIVE_INTERVAL", std::time::Duration::from_millis(500));
    let server = Server::with(Options { environment, ..Options::default() });
    let mut events = Events::of(listen(&server, ""));
    events.next();
    assert_eq!(events.line_of(":"), "");
}

const ACCEPT: &str = "Accept: text/event-stream";

fn listen(server: &Server, query: &str) -> Curl {
    server.curl(&format!("/subclusters{query}")).header(ACCEPT)
}

/// A stream of events, as curl prints it.
struct Events {
    child: Child,
    lines: std::io::Lines<BufReader<ChildStdout>>,
}

struct Event {
    id: String,
    data: Value,
}

impl Events {
    fn of(curl: Curl) -> Self {
        let mut child =
            curl.args(["--no-buffer"]).command().stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        Self { child, lines }
    }

    #[track_caller]
    fn next(&mut self) -> Event {
        self.try_next().expect("the stream ended")
    }

    fn try_next(&mut self) -> Option<Event> {
        let id = self.try_line_of("id: ")?;
        let data = serde_json::from_str(&self.try_line_of("data: ")?).unwrap();
        assert_eq!(self.lines.next()?.unwrap(), "");
        Some(Event { id, data })
    }

    /// The rest of the next line that begins with this prefix.
    #[track_caller]
    fn line_of(&mut self, prefix: &str) -> String {
        self.try_line_of(prefix).expect("line not found")
    }

    fn try_line_of(&mut self, prefix: &str) -> Option<String> {
        self.lines.by_ref().find_map(|line| Some(line.unwrap().strip_prefix(prefix)?.to_owned()))
    }
}

impl Event {
    fn revision(&self) -> u64 {
        self.data[0]["revision"].as_u64().unwrap()
    }
}

impl Drop for Events {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
