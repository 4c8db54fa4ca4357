//! The memory cost and notification latency of a thousand long polls.

use std::fs;
use std::time::{Duration, Instant};

use nix::sys::resource::{Resource, getrlimit, setrlimit};

use crate::fixture::{Herd, Options, Raw, Server, authorization, eventually, setting};

/// The default number of nodes.
const NODES: u64 = 1000;
/// Ten times the target latency.
const MAX_LATENCY: Duration = Duration::from_secs(1);

#[test]
fn thousand_long_polls_use_little_memory_and_return_promptly() {
    let (_, hard_limit) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    setrlimit(Resource::RLIMIT_NOFILE, hard_limit, hard_limit).unwrap();
    let nodes = setting("NODES").unwrap_or(NODES);
    // The target is 250 MB for 10,000 nodes, including 20 MB for the executable. Its pages are not counted here,
    // because they are reclaimable and larger in a test build.
    let limit = (3_000_000 + nodes * 20_000) / 1024;
    let server = Server::with(Options { level: Some(4), ..Options::default() });
    let mut herd = Herd::connect(&server, nodes as usize);
    let mut toggle = ConflictToggle::new(&server);
    for round in 0..setting("ROUNDS").unwrap_or(2) {
        let known = etag(&server);
        herd.poll(&server, "?name=default&name=global&wait=300", &known);
        settle(&server);
        // Freed memory is returned to the system every few seconds.
        eventually(&format!("{nodes} waiting nodes take less than {limit} kB"), || {
            memory(&server) < limit
        });
        let idle = memory(&server);
        let mut sent = Instant::now();
        let mut acknowledged = Instant::now();
        let notified = herd.response_times("HTTP/1.1 200", || {
            sent = Instant::now();
            acknowledged = toggle.change();
        });
        let latency = p99(&notified, acknowledged);
        println!(
            "round {round}: {nodes} nodes, {idle} kB while waiting, {} kB after; 99 % notified {:?} after \
             the change was sent, {latency:?} after it was acknowledged",
            memory(&server),
            p99(&notified, sent),
        );
        assert!(latency < MAX_LATENCY, "notified after {latency:?}");
    }
}

/// The 99th percentile of the latencies.
fn p99(notified: &[Instant], since: Instant) -> Duration {
    let mut times: Vec<_> = notified.iter().map(|at| at.saturating_duration_since(since)).collect();
    times.sort();
    times[times.len() * 99 / 100]
}

/// Toggles the CONFLICT state of subcluster `default`.
struct ConflictToggle {
    client: Raw,
    authorization: String,
    is_conflict: bool,
}

impl ConflictToggle {
    fn new(server: &Server) -> Self {
        let client = Raw::connect(server);
        let authorization = authorization(server, "admin");
        Self { client, authorization, is_conflict: false }
    }

    /// Returns the time at which the change was acknowledged.
    fn change(&mut self) -> Instant {
        self.is_conflict ^= true;
        let method = if self.is_conflict { "PUT" } else { "DELETE" };
        self.client.send(format!(
            "{method} /subclusters/default/conflict HTTP/1.1\r\nhost: localhost\r\n{}\r\n",
            self.authorization,
        ));
        assert_eq!(self.client.reply().unwrap().status, 200);
        Instant::now()
    }
}

/// Waits until the server is idle.
fn settle(server: &Server) {
    let mut before = cpu_time(server);
    eventually("the server is idle", || {
        std::thread::sleep(Duration::from_millis(100));
        let now = cpu_time(server);
        std::mem::replace(&mut before, now) == now
    });
}

/// The server's CPU time, in ticks.
fn cpu_time(server: &Server) -> u64 {
    let stat = fs::read_to_string(format!("/proc/{}/stat", server.pid())).unwrap();
    let fields: Vec<&str> = stat.rsplit_once(") ").unwrap().1.split(' ').collect();
    fields[11].parse::<u64>().unwrap() + fields[12].parse::<u64>().unwrap()
}

/// In kB.
fn memory(server: &Server) -> u64 {
    let mappings = fs::read_to_string(format!("/proc/{}/smaps", server.pid())).unwrap();
    let mut is_writable = false;
    let mut total = 0;
    for line in mappings.lines() {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            [range, permissions, ..] if !range.ends_with(':') => {
                is_writable = permissions.contains('w')
            }
            // The executable's relocated constants are anonymous too, but read-only.
            ["Anonymous:", kilobytes, _] if is_writable => {
                total += kilobytes.parse::<u64>().unwrap()
            }
            _ => {}
        }
    }
    total
}

fn etag(server: &Server) -> String {
    let reply = server.curl("/subclusters?name=default&name=global").send();
    reply.header("etag").unwrap().to_owned()
}
