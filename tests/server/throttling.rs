//! Login throttling slows down clients that guess passwords, without affecting other clients.

use std::process::{Child, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use headers::Authorization;
use headers::authorization::Credentials;

use crate::fixture::{Raw, Reply, Server, eventually};

/// The number of failed logins that are not delayed.
const FREE: usize = 5;
/// Maximum number of concurrently delayed logins per address.
const MAX_DELAYED: usize = 16;
const MAX_DELAY: Duration = Duration::from_secs(8);

#[test]
fn delay_doubles_after_the_first_few_failures() {
    let server = Server::start_with_real_accounts();
    for _ in 0..=FREE {
        assert_eq!(guess(&server).status, 401);
    }
    for least in [250, 500, 1000, 2000] {
        let started = Instant::now();
        assert_eq!(guess(&server).status, 401);
        assert!(started.elapsed() >= Duration::from_millis(least), "{:?}", started.elapsed());
    }
}

#[test]
fn correct_but_uncached_password_is_delayed_too() {
    let server = Server::start_with_real_accounts();
    trigger_throttling(&server);
    let started = Instant::now();
    assert_eq!(server.curl("/config/").send().status, 200);
    assert!(started.elapsed() >= MAX_DELAY, "{:?}", started.elapsed());
}

#[test]
fn other_addresses_are_not_delayed() {
    let server = Server::start_with_real_accounts();
    trigger_throttling(&server);
    for user in ["admin:wrong", &format!("admin:{}", server.password("admin"))] {
        let curl = server.curl_anonymous("/config/").args(["--user", user]);
        let reply = curl.args(["--interface", "127.0.0.2", "--max-time", "4"]).send();
        assert_ne!(reply.status, 0, "{user}: {reply:?}");
    }
}

#[test]
fn parallel_guesses_do_not_delay_other_addresses() {
    let server = Server::start_with_real_accounts();
    let guesses: Vec<Child> = (0..100).map(|_| guess_in_background(&server)).collect();
    server.wait_for_log("unknown user or wrong password");
    let user = format!("admin:{}", server.password("admin"));
    let curl = server.curl_anonymous("/config/").args(["--user", &user]);
    let reply = curl.args(["--interface", "127.0.0.2", "--max-time", "10"]).send();
    assert_eq!(reply.status, 200, "{reply:?}");
    let mut statuses = Vec::new();
    for mut guess in guesses {
        let _ = guess.kill();
        statuses.push(guess.wait().unwrap());
    }
    let unthrottled = server.log().matches("unknown user or wrong password").count();
    assert!(unthrottled <= 5, "{unthrottled} of {} guesses were not throttled", statuses.len());
}

#[test]
fn account_that_logged_in_from_the_address_before_is_not_delayed() {
    let server = Server::start_with_real_accounts();
    assert_eq!(server.curl("/config/").send().status, 200);
    trigger_throttling(&server);
    let reply = server.curl("/config/").args(["--max-time", "4"]).send();
    assert_eq!(reply.status, 200, "{reply:?}");
    // Other accounts at that address are still delayed, and the success did not reset the failure count.
    let reply = server.curl_as("ecuser", "/config/").args(["--max-time", "4"]).send();
    assert_eq!(reply.status, 0, "{reply:?}");
}

#[test]
fn excess_delayed_logins_get_429_with_retry_after() {
    let server = Server::start_with_real_accounts();
    trigger_throttling(&server);
    let mut clients: Vec<Child> =
        (0..MAX_DELAYED + 8).map(|_| guess_in_background(&server)).collect();
    let mut first = None;
    eventually("a client gets a response", || {
        first = clients.iter_mut().position(|client| client.try_wait().unwrap().is_some());
        first.is_some()
    });
    let output = clients.remove(first.unwrap()).wait_with_output().unwrap();
    let rejected = Reply::parse(&output.stdout);
    assert_eq!(rejected.status, 429, "{rejected:?}");
    let seconds: u64 = rejected.header("retry-after").unwrap().parse().unwrap();
    assert!(seconds > 0 && rejected.text().contains("try again later"), "{rejected:?}");
    for mut client in clients {
        client.kill().unwrap();
        client.wait().unwrap();
    }
}

#[test]
fn full_throttle_rejects_the_right_password_except_on_a_connection_that_has_used_it() {
    let server = Server::start_with_real_accounts();
    let request = |password: &str| {
        let header = authorization(password);
        format!("GET /config/ HTTP/1.1\r\nHost: x\r\nAuthorization: {header}\r\n\r\n")
    };
    let status = |raw: &mut Raw, password: &str| {
        raw.send(request(password));
        raw.reply().unwrap().status
    };
    let password = &server.password("admin");
    let mut known = Raw::connect(&server);
    assert_eq!(status(&mut known, password), 200);
    trigger_throttling(&server);
    let mut guesses: Vec<Raw> = (0..=MAX_DELAYED).map(|_| Raw::connect(&server)).collect();
    for (number, raw) in guesses.iter_mut().enumerate() {
        raw.send(request(&format!("guess{number}")));
    }
    eventually("one guess finds no slot", || guesses.iter_mut().any(Raw::has_unread_data));
    assert_eq!(status(&mut Raw::connect(&server), password), 429);
    assert_eq!(status(&mut known, password), 200);
    assert_eq!(status(&mut known, "another guess"), 429);
    assert_eq!(status(&mut known, password), 429);
}

/// The number of guesses that [`trigger_throttling`] makes.
const GUESSES: u32 = 14;

#[test]
fn guesses_on_closed_connections_are_counted() {
    let server = Server::start_with_real_accounts();
    let mut connections: Vec<Raw> = (0..GUESSES).map(|_| Raw::connect(&server)).collect();
    for (number, raw) in connections.iter_mut().enumerate() {
        let password = authorization(&format!("cancelled{number}"));
        raw.send(format!("GET /config/ HTTP/1.1\r\nHost: x\r\nAuthorization: {password}\r\n\r\n"));
    }
    server.wait_for_log("unknown user or wrong password");
    drop(connections);
    server.wait_for_log("throttling logins from 127.0.0.1 after 13 failed logins");
    let started = Instant::now();
    assert_eq!(server.curl("/config/").send().status, 200);
    assert!(started.elapsed() >= MAX_DELAY, "{:?}", started.elapsed());
}

#[test]
fn concurrent_logins_with_the_same_wrong_password_count_once() {
    let server = Server::start_with_real_accounts();
    trigger_throttling(&server);
    let old: Vec<Child> = (0..MAX_DELAYED + 8).map(|_| in_background(&server, "old")).collect();
    // The right password is still accepted.
    let reply = server.curl("/config/").send();
    assert_eq!(reply.status, 200, "{reply:?}");
    for client in old {
        let output = client.wait_with_output().unwrap();
        assert_eq!(Reply::parse(&output.stdout).status, 401);
    }
}

#[test]
fn nodes_with_an_outdated_password_do_not_lock_out_their_address() {
    let server = Server::start_with_real_accounts();
    for _ in 0..40 {
        let reply = server.curl_anonymous("/config/").args(["--user", "ecuser:old"]).send();
        assert_eq!(reply.status, 401);
    }
    assert_eq!(server.curl_as("ecuser", "/config/").send().status, 200);
    // Throttling would have started after six counted failures.
    assert_eq!(server.log().matches("unknown user or wrong password").count(), 1);
}

#[test]
fn health_checks_are_not_throttled() {
    let server = Server::start_with_real_accounts();
    trigger_throttling(&server);
    let reply = server.curl_anonymous("/readyz").args(["--max-time", "4"]).send();
    assert_eq!(reply.status, 200, "{reply:?}");
}

/// Sends a different wrong password each time.
fn guess(server: &Server) -> Reply {
    Reply::parse(&guess_in_background(server).wait_with_output().unwrap().stdout)
}

fn guess_in_background(server: &Server) -> Child {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    let password = format!("wrong{}", NEXT.fetch_add(1, Ordering::Relaxed));
    in_background(server, &password)
}

fn in_background(server: &Server, password: &str) -> Child {
    let user = format!("admin:{password}");
    let curl = server.curl_anonymous("/config/").args(["--user", &user]);
    curl.command().stdout(Stdio::piped()).spawn().unwrap()
}

fn authorization(password: &str) -> String {
    let Authorization(basic) = Authorization::basic("admin", password);
    basic.encode().to_str().unwrap().to_owned()
}

/// Makes enough parallel guesses to reach the maximum delay.
fn trigger_throttling(server: &Server) {
    let clients: Vec<Child> = (0..14).map(|_| guess_in_background(server)).collect();
    for mut client in clients {
        client.wait().unwrap();
    }
    assert!(server.log().contains("throttling logins from 127.0.0.1 after 13 failed logins"));
}
