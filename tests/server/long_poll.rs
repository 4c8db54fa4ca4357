//! Long polls: `GET /subclusters?wait=SECONDS`.

use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use ecconfigd_http::limits::{DRAIN_TIMEOUT, HEAD_TIMEOUT};
use nix::sys::signal::Signal;

use crate::fixture::{Raw, Reply, Report, Server, TIMEOUT, authorization, eventually, succeeds};

const GET_LIVEZ: &str = "GET /livez HTTP/1.1\r\nhost: localhost\r\n\r\n";

#[test]
fn long_poll_returns_when_a_commit_arrives() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let mut waiting = LongPoll::start(&server, "?name=default");
    assert!(!waiting.has_response(), "nothing has changed yet");
    let commit = clone.push_file("a.conf", "a\n");
    let status = waiting.response().json();
    assert_eq!((&status[0]["revision"], &status[0]["commit"]), (&2.into(), &commit.into()));
}

#[test]
fn long_poll_for_an_assignment_returns_when_the_node_settings_change() {
    let server = Server::start();
    let global = server.git().clone_of("global");
    global.push_file("ecconfigd.conf", "rollout { freeze = yes }\n");
    global.push_file("a.conf", "a\n");
    let mut waiting = LongPoll::start(&server, "?name=default&name=global&rollouts=mta1");
    server.git().clone_of("default").push_file("a.conf", "a\n");
    assert!(!waiting.has_response(), "the commit is frozen");
    global.push_file("ecconfigd.conf", "rollout { freeze = yes }\nnodes { confirm = 7 }\n");
    assert_eq!(waiting.response().json()[0]["assignment"]["settings"]["confirm"], 7);
}

#[test]
fn long_poll_ignores_unrelated_changes() {
    let server = Server::start();
    let global = server.git().clone_of("global");
    let default = server.git().clone_of("default");
    let mut waiting = LongPoll::start(&server, "?name=default");
    succeeds(global.git(&["push", "--quiet", "origin", "boot:topic"]));
    succeeds(default.git(&["push", "--quiet", "origin", "boot:topic"]));
    // The poll wakes up for the other branch, but not for the other subcluster.
    server.wait_for_log("keeps waiting");
    assert_eq!(server.log().matches("keeps waiting").count(), 1);
    assert!(!waiting.has_response());
    default.push_file("a.conf", "a\n");
    assert_eq!(waiting.response().json()[0]["revision"], 2);
}

#[test]
fn long_poll_watches_the_named_subclusters_or_all_by_default() {
    let server = Server::start();
    for (query, subcluster) in [
        ("?name=default&name=global", "default"),
        ("?name=default&name=global", "global"),
        ("", "global"),
    ] {
        let clone = server.git().clone_of(subcluster);
        let mut waiting = LongPoll::start(&server, query);
        clone.push_file("a.conf", format!("{query}{subcluster}\n"));
        assert_eq!(waiting.response().status, 200, "{query} {subcluster}");
    }
}

#[test]
fn long_poll_for_all_subclusters_returns_when_one_is_created() {
    let server = Server::start();
    let mut waiting = LongPoll::start(&server, "");
    assert_eq!(server.curl("/subclusters/west").method("PUT").status, 201);
    assert_eq!(waiting.response().json()[2]["name"], "west");
}

#[test]
fn long_poll_fails_when_its_subcluster_is_removed() {
    let server = Server::start();
    assert_eq!(server.curl("/subclusters/west").method("PUT").status, 201);
    let mut waiting = LongPoll::start(&server, "?name=west");
    assert!(server.curl("/subclusters/west").method("DELETE").status < 300);
    let reply = waiting.response();
    assert_eq!((reply.status, &*reply.text()), (404, "subcluster \"west\" does not exist\n"));
}

#[test]
fn long_poll_returns_when_a_conflict_begins() {
    let server = Server::start();
    let mut waiting = LongPoll::start(&server, "?name=default");
    assert_eq!(server.curl("/subclusters/default/conflict").method("PUT").status, 200);
    assert_eq!(waiting.response().json()[0]["conflict"], true);
}

/// A poll may list several tags, but the server waits only on the one that matched.
#[test]
fn long_poll_waits_only_on_the_matching_tag() {
    let server = Server::start();
    let conflict = |method| {
        assert_eq!(server.curl("/subclusters/default/conflict").method(method).status, 200);
        etag(&server, "")
    };
    let other = conflict("PUT");
    let current = conflict("DELETE");
    let client = Raw::connect(&server);
    let query = String::new();
    let mut waiting = LongPoll { report: None, server: &server, client, query };
    waiting.poll_again(&format!("{other}, {current}"));
    assert_eq!(conflict("PUT"), other);
    assert_eq!(waiting.response().header("etag"), Some(&*other));
}

#[test]
fn long_poll_returns_304_on_timeout() {
    let server = Server::start();
    let known = etag(&server, "");
    let started = Instant::now();
    let reply = poll(&server, "?wait=1", &known);
    assert_eq!((reply.status, reply.header("etag")), (304, Some(&*known)));
    assert!(started.elapsed() >= Duration::from_secs(1), "{:?}", started.elapsed());
}

#[test]
fn poll_returns_immediately_without_wait_or_with_a_stale_tag() {
    let server = Server::start();
    let known = etag(&server, "");
    let started = Instant::now();
    assert_eq!(poll(&server, "", &known).status, 304);
    assert_eq!(poll(&server, "?wait=0", &known).status, 304);
    assert_eq!(poll(&server, "?wait=300", "\"old\"").status, 200);
    assert_eq!(server.curl("/subclusters?wait=300").send().status, 200);
    let head = server.curl("/subclusters?wait=300").args(["--head"]);
    assert_eq!(head.header(&format!("If-None-Match: {known}")).send().status, 304);
    assert!(started.elapsed() < TIMEOUT);
}

#[test]
fn invalid_wait_is_rejected() {
    let server = Server::start();
    for wait in ["", "x", "-1", "1.5", "99999999999", "1s"] {
        let reply = poll(&server, &format!("?wait={wait}"), "\"old\"");
        assert_eq!(reply.status, 400, "{wait}");
        assert!(reply.text().contains("invalid wait= parameter"), "{}", reply.text());
    }
}

#[test]
fn long_polls_return_at_shutdown() {
    let mut server = Server::start();
    let known = etag(&server, "");
    let mut curl = server.curl("/subclusters?wait=300");
    curl = curl.header(&format!("If-None-Match: {known}"));
    let child = curl.command().stdout(Stdio::piped()).spawn().unwrap();
    server.wait_for_log_times("waiting for a change", 1);
    let stopping_at = Instant::now();
    assert!(server.stop().success());
    assert!(stopping_at.elapsed() < DRAIN_TIMEOUT / 2, "{:?}", stopping_at.elapsed());
    assert_eq!(reply_of(child).status, 304);
    assert!(!server.log().contains("that were still open"), "{}", server.log());
}

#[test]
fn response_at_shutdown_has_connection_close() {
    let server = Server::start();
    let mut waiting = LongPoll::start(&server, "");
    server.signal(Signal::SIGTERM);
    let reply = waiting.response();
    assert_eq!((reply.status, reply.header("connection")), (304, Some("close")));
}

#[test]
fn connection_can_long_poll_repeatedly() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let mut waiting = LongPoll::start(&server, "?name=default");
    for revision in 2..5 {
        clone.push_file("a.conf", format!("{revision}\n"));
        let reply = waiting.response();
        assert_eq!(reply.json()[0]["revision"], revision);
        waiting.poll_again(reply.header("etag").unwrap());
    }
}

#[test]
fn request_sent_during_a_long_poll_is_served_afterwards() {
    let server = Server::start();
    let mut waiting = LongPoll::start(&server, "?name=default");
    waiting.client.send(GET_LIVEZ);
    server.git().clone_of("default").push_file("a.conf", "\n");
    assert_eq!(waiting.response().json()[0]["revision"], 2);
    assert_eq!(waiting.response().text(), "ok\n");
}

#[test]
fn request_pipelined_with_a_long_poll_closes_the_connection() {
    let server = Server::start();
    let report = Report::of("mta1").to_string();
    let headers = format!("content-type: application/json\r\ncontent-length: {}\r\n", report.len());
    let with_report =
        short_poll(&server, "HTTP/1.1", &headers).replacen("GET", "POST", 1) + &report;
    // Only a parked connection is closed, so this also shows that a report does not prevent parking.
    let clients = [short_poll(&server, "HTTP/1.1", ""), with_report].map(|poll| {
        let mut client = Raw::connect(&server);
        client.send(poll + GET_LIVEZ);
        client
    });
    for mut client in clients {
        let reply = client.reply().unwrap();
        assert_eq!((reply.status, reply.header("connection")), (304, Some("close")));
        assert_eq!(client.rest(), b"");
    }
}

#[test]
fn single_request_connection_closes_after_the_long_poll() {
    let server = Server::start();
    for (version, header) in [("HTTP/1.0", ""), ("HTTP/1.1", "connection: te, close\r\n")] {
        let mut client = Raw::connect(&server);
        let started = Instant::now();
        client.send(short_poll(&server, version, header));
        assert!(client.rest().starts_with(format!("{version} 304").as_bytes()));
        assert!(started.elapsed() < HEAD_TIMEOUT / 2);
    }
}

#[test]
fn long_poll_body_is_not_parsed_as_the_next_request() {
    let server = Server::start();
    let mut client = Raw::connect(&server);
    let length = format!("content-length: {}\r\n", GET_LIVEZ.len());
    client.send(short_poll(&server, "HTTP/1.1", &length));
    assert_eq!(client.reply().unwrap().status, 304);
    let _ = client.try_send(GET_LIVEZ);
    server.signal(Signal::SIGTERM);
    assert_eq!(client.rest(), b"");
}

#[test]
fn idle_parked_connection_does_not_delay_shutdown() {
    let mut server = Server::start();
    let mut client = Raw::connect(&server);
    client.send(short_poll(&server, "HTTP/1.1", ""));
    assert_eq!(client.reply().unwrap().header("connection"), None);
    let stopping_at = Instant::now();
    assert!(server.stop().success());
    assert!(stopping_at.elapsed() < DRAIN_TIMEOUT / 2, "{:?}", stopping_at.elapsed());
}

#[test]
fn long_poll_is_canceled_when_the_client_disconnects() {
    let server = Server::start();
    let waiting = LongPoll::start(&server, "");
    let is_counted = |count: usize| {
        let line = format!("ecconfigd_waiting {count}");
        server.curl("/metrics").send().text().lines().any(|other| other == line)
    };
    assert!(is_counted(1));
    drop(waiting);
    eventually("no long poll is open", || is_counted(0));
}

/// A long poll with a timeout of one second.
fn short_poll(server: &Server, version: &str, headers: &str) -> String {
    format!(
        "GET /subclusters?wait=1 {version}\r\nhost: localhost\r\n{}{headers}if-none-match: {}\r\n\r\n",
        authorization(server, "ecuser"),
        etag(server, ""),
    )
}

pub struct LongPoll<'a> {
    server: &'a Server,
    client: Raw,
    query: String,
    report: Option<Report>,
}

impl<'a> LongPoll<'a> {
    #[track_caller]
    pub fn start(server: &'a Server, query: &str) -> Self {
        Self::with_report(server, query, None)
    }

    #[track_caller]
    pub fn with_report(server: &'a Server, query: &str, report: Option<Report>) -> Self {
        let known = etag(server, query);
        let client = Raw::connect(server);
        let mut waiting = Self { server, client, query: query.to_owned(), report };
        waiting.poll_again(&known);
        waiting
    }

    /// Sends a long poll, and returns once the server is waiting on it.
    #[track_caller]
    fn poll_again(&mut self, known: &str) {
        let before = self.server.log().matches("waiting for a change").count();
        let sign = if self.query.is_empty() { "?" } else { "&" };
        let method = if self.report.is_some() { "POST" } else { "GET" };
        let body = self.report.as_ref().map(Report::to_string).unwrap_or_default();
        let length = body.len();
        self.client.send(format!(
            "{method} /subclusters{}{sign}wait=300 HTTP/1.1\r\nhost: localhost\r\n{}\
             content-type: application/json\r\ncontent-length: {length}\r\n\
             if-none-match: {known}\r\n\r\n{body}",
            self.query,
            authorization(self.server, "ecuser"),
        ));
        self.server.wait_for_log_times("waiting for a change", before + 1);
    }

    fn has_response(&mut self) -> bool {
        self.client.has_unread_data()
    }

    #[track_caller]
    pub fn response(&mut self) -> Reply {
        self.client.reply().expect("connection closed")
    }
}

#[track_caller]
fn etag(server: &Server, query: &str) -> String {
    let reply = server.curl(&format!("/subclusters{query}")).send();
    reply.header("etag").unwrap().to_owned()
}

fn poll(server: &Server, query: &str, known: &str) -> Reply {
    let curl = server.curl(&format!("/subclusters{query}"));
    curl.header(&format!("If-None-Match: {known}")).send()
}

fn reply_of(child: Child) -> Reply {
    Reply::parse(&child.wait_with_output().unwrap().stdout)
}

#[test]
fn repeated_names_count_once_and_too_many_are_rejected() {
    let server = Server::start();
    let repeated = server.curl(&format!("/subclusters?{}", "name=default&".repeat(600))).send();
    assert_eq!(repeated.json().as_array().unwrap().len(), 1);
    let many: Vec<String> = (0..65).map(|number| format!("name=west{number}")).collect();
    let many = format!("/subclusters?{}", many.join("&"));
    for accepted in ["application/json", "text/event-stream"] {
        let reply = server.curl(&many).header(&format!("Accept: {accepted}")).send();
        assert_eq!(reply.status, 400, "{reply:?}");
        assert!(
            reply.text().contains("too many subclusters in one request (the limit is 64)"),
            "{reply:?}"
        );
    }
}
