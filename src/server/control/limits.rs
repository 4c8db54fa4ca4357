//! Resource limits. Requests that exceed them are rejected with 413, 429 or 503. Connection limits are in
//! [`ecconfigd_http::limits`].
//!
//! An *address* is an IPv4 address, or the /64 of an IPv6 address. docs/limits.md explains the values to operators.

use std::time::Duration;

use ecconfigd_base::tunable::Tunable;
use ecconfigd_http::limits::MAX_CONNECTIONS;

// Timeouts

/// The longest pause allowed while a request body is being received.
pub const BODY_IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The time allowed for receiving an entire request body.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(900);
/// The time after which a search of files returns what it has found.
pub const SEARCH_TIMEOUT: Duration = Duration::from_secs(5);

// Long polls and event streams

/// The maximum duration of a long poll.
pub const MAX_LONG_POLL: Duration = Duration::from_secs(300);
/// Maximum number of subclusters in one poll.
pub const MAX_QUERY_SUBCLUSTERS: usize = 64;
/// Maximum number of concurrent long polls and event streams. Each node has one.
pub const MAX_LONG_POLLS: usize = MAX_CONNECTIONS as usize;
/// The per-address share of [`MAX_LONG_POLLS`].
pub const MAX_LONG_POLLS_PER_ADDRESS: usize = MAX_LONG_POLLS / 4 * 3;
/// The maximum lifetime of an event stream. The client then has to reconnect and authenticate again.
pub const MAX_EVENT_STREAM: Duration = Duration::from_secs(3600);
/// How often a comment is sent on an idle event stream, so that proxies and browsers keep it open.
pub static KEEP_ALIVE_INTERVAL: Tunable =
    Tunable::new("KEEP_ALIVE_INTERVAL", Duration::from_secs(15));

// Node reports

/// How long a poll waits for its report to arrive.
pub const REPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum memory used by one node's report without its failed command and its traffic series, in bytes.
pub const NODE_BYTES: usize = 4 << 10;
/// Maximum number of reports in a list that keep their failed command and its output. The others have only their error.
/// The registry keeps as many with keys, and as many without.
pub const MAX_DETAILED_FAILURES: usize = 500;
/// How many of the latest traffic series the registry keeps. Earlier ones are reduced to their total.
pub const MAX_RECEIVED_SERIES: usize = 1_000;
/// Maximum number of reports in the registry. When it is full, reports without a key are evicted from the address that
/// has the most.
pub const MAX_NODES: usize = 20_000;
/// The per-address share of [`MAX_NODES`] for reports without a key. An address that exceeds it evicts its own.
pub const MAX_NODES_PER_ADDRESS: usize = 5_000;
/// Maximum number of reports with one name, counted separately for those with and without the node's key.
pub const MAX_MACHINES_PER_NAME: usize = 8;
/// Maximum size of the list of nodes, in bytes of JSON. Clients and members reject a response over 16 MiB.
pub const MAX_NODE_LIST: usize = 15 << 20;
/// Maximum number of nodes without a key in the leader's table, which has the reports of all members.
pub const MAX_PLANNED_NODES: usize = 100_000;
/// Maximum number of reports that a member sends to the leader in one request.
pub const MAX_REPORT_BATCH: usize = 500;
/// Maximum number of requests that wait for the planner. Status requests may use half of them.
pub const MAX_PLANNER_REQUESTS: usize = 512;
/// Maximum number of time series that wait to be stored.
pub const MAX_UNSTORED_SERIES: usize = 200;
/// The minimum time between two searches for the reports of replaced keys.
pub const REPLACED_KEYS_INTERVAL: Duration = Duration::from_secs(1);
/// A node's report expires after this long without a poll.
pub const NODE_REPORT_TTL: Duration = Duration::from_secs(7 * 24 * 60 * 60);
/// The delay between the first unsaved report and writing the reports to disk.
pub const NODES_SAVE_DELAY: Duration = Duration::from_secs(30);
/// The least time between two writes of the reports while new nodes keep arriving.
pub const MIN_NODES_SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// How often the last login times are written to disk.
pub const LOGINS_SAVE_INTERVAL: Duration = Duration::from_secs(30);

// Requests

/// Maximum length of a URL's path and query, in bytes.
pub const MAX_URL: usize = 8 << 10;
/// Maximum uncompressed size of a fetch request, in bytes.
pub const MAX_FETCH_BODY: usize = 8 << 20;
/// Maximum number of keys for secrets in one subcluster. Decrypting a secret may try each of them.
pub const MAX_SECRET_KEYS: usize = 16;
/// Maximum uncompressed size of a JSON request, in bytes.
pub const MAX_JSON_BODY: u64 = 4 << 10;
/// Maximum uncompressed size of a commit request, in bytes.
pub const MAX_COMMIT_BODY: u64 = 4 << 20;
/// Maximum number of changes in a commit request.
pub const MAX_FILE_OPERATIONS: usize = 1_000;
/// Maximum length of the message of a commit that the server creates, in bytes.
pub const MAX_COMMIT_MESSAGE: usize = 8 << 10;
/// Maximum uncompressed size of a file that a node saves, in bytes.
pub const MAX_SAVED_FILE: u64 = 8 << 20;
/// Once a batch of saved files reaches this many bytes, further files go into the next commit.
pub const MAX_SAVED_BATCH: usize = 16 << 20;
/// Maximum size of a push as git sends it, in bytes.
pub const MAX_PUSH_BODY: u64 = 2 << 30;
/// Maximum memory for requests that are waiting for a password check or for other members, in bytes.
pub const MAX_REQUESTS_IN_MEMORY: usize = 64 << 20;
/// The per-address share of [`MAX_REQUESTS_IN_MEMORY`].
pub const MAX_REQUESTS_IN_MEMORY_PER_ADDRESS: usize = 48 << 20;
/// Maximum memory for request bodies, in bytes. Large bodies are spooled to disk.
pub const MAX_BODIES_IN_MEMORY: usize = 120 << 20;
/// The per-address share of [`MAX_BODIES_IN_MEMORY`].
pub const MAX_BODIES_IN_MEMORY_PER_ADDRESS: usize = 90 << 20;
/// The part of [`MAX_BODIES_IN_MEMORY`] that is reserved for administrators.
pub const RESERVED_BODIES: usize = 16 << 20;
/// Maximum number of concurrent writes to the spool.
pub const MAX_CONCURRENT_WRITES: usize = 32;

// Blocking work

/// Maximum number of packs that are built concurrently for fetches. This work is CPU-bound.
pub const MAX_CONCURRENT_PACKS: usize = 4;
/// The part of [`MAX_CONCURRENT_PACKS`] that is reserved for administrators.
pub const RESERVED_PACKS: usize = 1;
/// Maximum number of pushes that are indexed and written to disk concurrently.
pub const MAX_CONCURRENT_PUSHES: usize = 8;
/// The part of [`MAX_CONCURRENT_PUSHES`] that is reserved for administrators.
pub const RESERVED_PUSHES: usize = 6;
/// Maximum number of additional small pushes by administrators that are waiting for the log, which batches them.
pub const MAX_PROPOSED_PUSHES: usize = 48;
/// Maximum number of concurrent file and directory reads.
pub const MAX_CONCURRENT_READS: usize = 32;
/// The part of [`MAX_CONCURRENT_READS`] that is reserved for administrators.
pub const RESERVED_READS: usize = 8;
/// Maximum number of console pages, searches and metrics scrapes that are rendered concurrently.
pub const MAX_CONCURRENT_VIEWS: usize = 2;
/// The part of [`MAX_CONCURRENT_VIEWS`] that is reserved for administrators.
pub const RESERVED_VIEWS: usize = 1;
/// Maximum number of large files that are copied concurrently. Each is loaded into memory, along with its base if it is
/// stored as a delta.
pub const MAX_CONCURRENT_LARGE_READS: usize = 2;
/// The part of [`MAX_CONCURRENT_LARGE_READS`] that is reserved for administrators.
pub const RESERVED_LARGE_READS: usize = 1;
/// The value of the `Retry-After` header, in seconds.
pub const RETRY_AFTER: u64 = 5;

// Responses

/// Files larger than this are streamed from a copy on disk instead of being sent from memory.
pub const LARGE_FILE: usize = 1 << 20;
/// Maximum disk space for the copies of large files, in bytes.
pub const MAX_LARGE_FILES: usize = 2 << 30;
/// The per-address share of [`MAX_LARGE_FILES`].
pub const MAX_LARGE_FILES_PER_ADDRESS: usize = 1 << 30;
/// The capacity of the file cache, in bytes.
pub const MAX_CACHED_BYTES: usize = 20 << 20;
/// Maximum size of a cached file, in bytes.
pub const MAX_CACHED_FILE: usize = 64 << 10;

// Passwords

/// Maximum number of password checks that are running or queued.
pub const MAX_LOGINS: usize = 4096;
/// The per-address share of [`MAX_LOGINS`].
pub const MAX_LOGINS_PER_ADDRESS: usize = 128;
/// Memory used by one password check (a name, a password and a task), in bytes.
pub const LOGIN_BYTES: usize = 4 << 10;
/// Maximum number of passwords that are hashed concurrently.
pub const MAX_CONCURRENT_HASHES: usize = 2;
/// Memory used while hashing a password, in bytes.
pub const HASH_BYTES: usize = 19 << 20;

#[cfg(test)]
mod tests {
    use ecconfigd_changes::{
        MAX_ANALYSIS_BYTES, MAX_DIRECTORY_BYTES, MAX_SITE_BYTES, MAX_TREE_SIZE_CACHE_BYTES,
    };
    use ecconfigd_http::limits::*;
    use ecconfigd_replication::{MAX_PUSHERS, PUSHER_BYTES};
    use ecconfigd_repository::InlinePack;

    use super::*;
    use crate::login::REJECTED_BYTES;

    /// The bound that `benches/memory` enforces.
    const CONTENT_BYTES: usize = 512_000_000;
    const UNIT: &str = include_str!("../../../systemd/ecconfigd.service");

    /// The worst-case memory use that the limits allow.
    const MEMORY: &[(&str, usize)] = &[
        ("connections", MAX_CONNECTIONS as usize * CONNECTION_BYTES),
        ("requests", MAX_REQUESTS_IN_MEMORY),
        ("bodies", MAX_BODIES_IN_MEMORY),
        ("chunks being spooled", MAX_CONCURRENT_WRITES * (256 << 10)),
        ("logins", MAX_LOGINS * LOGIN_BYTES),
        ("rejected passwords", REJECTED_BYTES),
        ("hashes", MAX_CONCURRENT_HASHES * HASH_BYTES),
        ("node reports and their serialized copy", 2 * MAX_NODES * NODE_BYTES),
        ("failures in all copies of node reports", 6 * MAX_DETAILED_FAILURES * (10 << 10)),
        ("traffic series in node reports", MAX_RECEIVED_SERIES * (6 << 10)),
        ("merged node reports of all members", 3 * MAX_NODES * NODE_BYTES),
        ("the leader's table of nodes", MAX_PLANNED_NODES * NODE_BYTES / 2),
        ("traffic series in that table", ecconfigd_fleet::rollout::MAX_TABLE_SERIES * (6 << 10)),
        ("pushers", MAX_PUSHERS * PUSHER_BYTES),
        ("cached files", MAX_CACHED_BYTES),
        ("validation cache", MAX_ANALYSIS_BYTES),
        ("most recently validated files", MAX_SITE_BYTES + MAX_DIRECTORY_BYTES),
        ("sizes of trees", MAX_TREE_SIZE_CACHE_BYTES),
        ("responses", MAX_RESPONSE_BYTES),
        ("reports of pushes", MAX_PUSH_REPORT_BYTES),
        ("unpacking, validating and showing files", CONTENT_BYTES),
        ("pushes waiting for the log", MAX_PROPOSED_PUSHES * InlinePack::MAX_BYTES as usize),
    ];

    fn setting(name: &str) -> usize {
        let value = UNIT.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
        let value = value.unwrap_or_else(|| panic!("{name} is not in the unit"));
        let in_units = |letter, bits| {
            let number = value.strip_suffix(letter)?.parse::<usize>().unwrap();
            Some(number << bits)
        };
        in_units('G', 30).or_else(|| in_units('M', 20)).unwrap_or_else(|| value.parse().unwrap())
    }

    #[test]
    fn worst_case_memory_is_below_the_unit_limit() {
        let total: usize = MEMORY.iter().map(|(_, bytes)| bytes).sum();
        let limit = setting("MemoryMax");
        assert!(total < limit, "{} MiB of {}: {MEMORY:?}", total >> 20, limit >> 20);
    }

    #[test]
    fn unauthenticated_connections_stay_well_below_memory_high() {
        let unauthenticated = MAX_UNAUTHENTICATED * CONNECTION_BYTES + MAX_REQUESTS_IN_MEMORY;
        assert!(unauthenticated < setting("MemoryHigh") / 2, "{} MiB", unauthenticated >> 20);
    }

    #[test]
    fn worst_case_descriptors_are_below_the_unit_limit() {
        let files = MAX_CONCURRENT_PACKS
            + MAX_CONCURRENT_PUSHES
            // Each keeps its pack and its index open.
            + 2 * MAX_PROPOSED_PUSHES
            + MAX_CONCURRENT_READS
            + MAX_CONCURRENT_WRITES;
        assert!(files < RESERVED_DESCRIPTORS as usize);
        assert!(MAX_CONNECTIONS + RESERVED_DESCRIPTORS < setting("LimitNOFILE") as u64);
    }
}
