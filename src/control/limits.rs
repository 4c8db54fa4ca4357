//! How much the server takes on. Clients that ask for more are refused with 413, 429 or 503.
//! The limits of connections are in [`ecconfigd_http::limits`].
//!
//! An *address* is an IPv4 address, or the /64 of an IPv6 address. docs/limits.md explains the
//! values to operators.

use std::time::Duration;

use ecconfigd_base::tunable::Tunable;
use ecconfigd_http::limits::MAX_CONNECTIONS;

// Time limits

/// A client that sends nothing of a request's body for this long is refused.
pub const BODY_IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The whole body of a request must have come within this time.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(900);

// Waiting for changes

/// A question that waits for a change is answered within this time.
pub const MAX_LONG_POLL: Duration = Duration::from_secs(300);
/// Maximum number of subclusters that one question may name.
pub const MAX_QUERY_SUBCLUSTERS: usize = 64;
/// Maximum number of questions and streams of events that wait at once: each node has one.
pub const MAX_LONG_POLLS: usize = MAX_CONNECTIONS as usize;
/// The same for one address.
pub const MAX_LONG_POLLS_PER_ADDRESS: usize = MAX_LONG_POLLS / 4 * 3;
/// A stream of events ends after this time, and the client asks for another one with its password.
pub const MAX_EVENT_STREAM: Duration = Duration::from_secs(3600);
/// How often a comment is sent on a stream without events, as proxies and browsers close silent
/// ones.
pub static KEEP_ALIVE_INTERVAL: Tunable =
    Tunable::new("KEEP_ALIVE_INTERVAL", Duration::from_secs(15));

// Reports of nodes

/// Maximum number of bytes that a node's report takes in memory.
pub const NODE_BYTES: usize = 4 << 10;
/// Maximum number of nodes whose last report is kept. For another one, some nodes of the address
/// that reports for most are forgotten.
pub const MAX_NODES: usize = 20_000;
/// The same for one address. For another one, some of its own nodes are forgotten.
pub const MAX_NODES_PER_ADDRESS: usize = 5_000;
/// Maximum number of revisions of which the server remembers how they reached the nodes.
pub const MAX_DELIVERIES: usize = 10;
/// Bytes that it remembers of each node that runs such a revision.
pub const ARRIVAL_BYTES: usize = 128;
/// A node that has not asked for this long is forgotten.
pub const NODE_FORGOTTEN_AFTER: Duration = Duration::from_secs(7 * 24 * 60 * 60);
/// Reports are written to the disk this long after the first one that is not there yet.
pub const NODES_SAVE_DELAY: Duration = Duration::from_secs(30);
/// When accounts were last used is written to the disk so often.
pub const LOGINS_SAVE_INTERVAL: Duration = Duration::from_secs(30);

// Requests

/// Maximum number of bytes in the path and the query of a URL.
pub const MAX_URL: usize = 8 << 10;
/// Maximum number of bytes in the request of a fetch, unpacked.
pub const MAX_FETCH_BODY: usize = 8 << 20;
/// Maximum number of bytes in a request in JSON, unpacked.
pub const MAX_JSON_BODY: u64 = 4 << 10;
/// Maximum number of bytes in a file that a node saves, unpacked.
pub const MAX_SAVED_FILE: u64 = 8 << 20;
/// After so many bytes of files that nodes save, the others go into the next commit.
pub const MAX_SAVED_TOGETHER: usize = 16 << 20;
/// Maximum number of bytes in a push, as git sends it.
pub const MAX_PUSH_BODY: u64 = 2 << 30;
/// Maximum number of bytes of requests that wait for a password to be checked, or for other
/// members.
pub const MAX_REQUESTS_IN_MEMORY: usize = 64 << 20;
/// The same for one address.
pub const MAX_REQUESTS_IN_MEMORY_PER_ADDRESS: usize = 48 << 20;
/// Maximum number of bytes of bodies in memory; the rest of each body is on disk.
pub const MAX_BODIES_IN_MEMORY: usize = 120 << 20;
/// The same for one address.
pub const MAX_BODIES_IN_MEMORY_PER_ADDRESS: usize = 90 << 20;
/// The part of [`MAX_BODIES_IN_MEMORY`] that is reserved for administrators.
pub const RESERVED_BODIES: usize = 16 << 20;
/// Maximum number of pieces of bodies that are written to the disk at once.
pub const MAX_CONCURRENT_WRITES: usize = 32;

// Blocking work

/// Maximum number of packs that are made for fetches at once. The processor limits each.
pub const MAX_CONCURRENT_PACKS: usize = 4;
/// The part of them that is reserved for administrators.
pub const RESERVED_PACKS: usize = 1;
/// Maximum number of pushes that are indexed and written to the disk at once.
pub const MAX_CONCURRENT_PUSHES: usize = 8;
/// The part of them that is reserved for administrators.
pub const RESERVED_PUSHES: usize = 6;
/// Maximum number of small pushes of administrators that wait for the log beside those. They share its writes.
pub const MAX_PROPOSED_PUSHES: usize = 48;
/// Maximum number of files and directories that are read at once.
pub const MAX_CONCURRENT_READS: usize = 32;
/// The part of them that is reserved for administrators.
pub const RESERVED_READS: usize = 8;
/// Maximum number of pages of the console and of scrapes of the metrics that are made at once.
pub const MAX_CONCURRENT_VIEWS: usize = 2;
/// How many of these places are for administrators.
pub const RESERVED_VIEWS: usize = 1;
/// Maximum number of large files that are copied at once. Each takes its own length in memory, and
/// if it is stored as a difference from another file, that one's too.
pub const MAX_CONCURRENT_LARGE_READS: usize = 2;
/// The part of them that is reserved for administrators.
pub const RESERVED_LARGE_READS: usize = 1;
/// After how many seconds clients that were refused should try again.
pub const RETRY_AFTER: u64 = 5;

// Answers

/// A file with more bytes than this is sent from a copy on disk, piece by piece; smaller ones from
/// memory.
pub const LARGE_FILE: usize = 1 << 20;
/// Maximum number of bytes of the copies of large files on disk.
pub const MAX_LARGE_FILES: usize = 2 << 30;
/// The same for one address.
pub const MAX_LARGE_FILES_PER_ADDRESS: usize = 1 << 30;
/// Maximum number of bytes of small files in the cache.
pub const MAX_CACHED_BYTES: usize = 20 << 20;
/// Maximum number of bytes in one of them.
pub const MAX_CACHED_FILE: usize = 64 << 10;

// Passwords

/// Maximum number of passwords that are being checked, or wait for that.
pub const MAX_LOGINS: usize = 4096;
/// The same for one address.
pub const MAX_LOGINS_PER_ADDRESS: usize = 128;
/// Bytes that one of them takes: a name, a password and a task.
pub const LOGIN_BYTES: usize = 4 << 10;
/// Maximum number of passwords that are hashed at once.
pub const MAX_CONCURRENT_HASHES: usize = 2;
/// Bytes that hashing a password takes.
pub const HASH_BYTES: usize = 19 << 20;

#[cfg(test)]
mod tests {
    use ecconfigd_git::libgit2::MAX_OBJECT;
    use ecconfigd_http::limits::*;
    use ecconfigd_replication::{MAX_PUSHERS, PUSHER_BYTES};
    use ecconfigd_repository::{MAX_EXAMINED_BYTES, MAX_SITE_BYTES, PackLimits};

    use super::*;
    use crate::login::REFUSED_BYTES;

    /// The base and the result of a delta, as large as nodes may push them.
    const DELTA_BYTES: usize = 2 * PackLimits::NODE.object as usize;
    const PROPOSED_BYTES: usize = (PackLimits::IN_MEMORY.packed
        + PackLimits::IN_MEMORY.unpacked
        + PackLimits::IN_MEMORY.held) as usize;
    const UNIT: &str = include_str!("../../systemd/ecconfigd.service");

    /// What the limits allow to be in memory at once.
    const MEMORY: &[(&str, usize)] = &[
        ("connections", MAX_CONNECTIONS as usize * CONNECTION_BYTES),
        ("unauthenticated connections", MAX_UNAUTHENTICATED * UNAUTHENTICATED_BYTES),
        ("requests", MAX_REQUESTS_IN_MEMORY),
        ("bodies", MAX_BODIES_IN_MEMORY),
        ("pieces being written", MAX_CONCURRENT_WRITES * (256 << 10)),
        ("logins", MAX_LOGINS * LOGIN_BYTES),
        ("refused passwords", REFUSED_BYTES),
        ("hashes", MAX_CONCURRENT_HASHES * HASH_BYTES),
        ("nodes, and the file made of them", 2 * MAX_NODES * NODE_BYTES),
        ("how revisions reached the nodes", MAX_DELIVERIES * MAX_NODES * ARRIVAL_BYTES),
        ("the list of what nodes have told all members", 3 * MAX_NODES * NODE_BYTES),
        ("accounts that pushed revisions of others", MAX_PUSHERS * PUSHER_BYTES),
        ("cached files", MAX_CACHED_BYTES),
        ("what checks have found in files", MAX_EXAMINED_BYTES),
        ("the files that were checked last", MAX_SITE_BYTES),
        ("answers", MAX_ANSWERS),
        ("small answers", MAX_SMALL_ANSWERS),
        ("large files that are copied", MAX_CONCURRENT_LARGE_READS * MAX_OBJECT),
        ("pushes that wait for the log", MAX_PROPOSED_PUSHES * PROPOSED_BYTES),
        ("deltas in pushes of nodes", (MAX_CONCURRENT_PUSHES - RESERVED_PUSHES) * DELTA_BYTES),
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
    fn what_may_be_in_memory_fits_into_that_of_the_unit() {
        let all: usize = MEMORY.iter().map(|(_, bytes)| bytes).sum();
        let most = setting("MemoryMax");
        assert!(all < most, "{} MiB of {}: {MEMORY:?}", all >> 20, most >> 20);
    }

    #[test]
    fn unauthenticated_connections_do_not_even_slow_the_server_down() {
        let unauthenticated = MAX_UNAUTHENTICATED * (CONNECTION_BYTES + UNAUTHENTICATED_BYTES);
        assert!(unauthenticated < setting("MemoryHigh") / 2, "{} MiB", unauthenticated >> 20);
    }

    #[test]
    fn connections_and_files_fit_into_the_descriptors_of_the_unit() {
        let files = MAX_CONCURRENT_PACKS
            + MAX_CONCURRENT_PUSHES
            + MAX_CONCURRENT_READS
            + MAX_CONCURRENT_WRITES;
        assert!(files < RESERVED_DESCRIPTORS as usize);
        assert!(MAX_CONNECTIONS + RESERVED_DESCRIPTORS < setting("LimitNOFILE") as u64);
    }
}
