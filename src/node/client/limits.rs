//! Timeouts and size limits.

use std::time::Duration;

pub(crate) const RESOLVE_TIMEOUT: Duration = Duration::from_secs(5);
/// Applies to each IP address of a host.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Time allowed for closing a connection gracefully.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_millis(100);
/// A transfer is aborted after making no progress for this long.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Time to first byte for requests that the server handles from memory.
pub(crate) const QUICK_RESPONSE_TIMEOUT: Duration = IDLE_TIMEOUT;
/// Time to first byte for a poll, after its wait. It is short because a node on a timer polls between its health
/// checks, so a server that goes silent delays a revert.
pub(crate) const POLL_RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Time to first byte for expensive requests. The server may queue one for a minute, and then has to pack objects or
/// write to disk.
pub(crate) const SLOW_RESPONSE_TIMEOUT: Duration = Duration::from_secs(180);

/// Backoff for a restarting server, which briefly refuses connections.
pub(crate) const RESTART_RETRY_DELAYS: [Duration; 4] = [
    Duration::from_millis(200),
    Duration::from_millis(400),
    Duration::from_millis(800),
    Duration::from_millis(1600),
];

/// If a busy server asks for a longer delay, the request fails immediately.
pub(crate) const MAX_RETRY_AFTER: Duration = Duration::from_secs(10);
pub(crate) const MAX_BUSY_RETRIES: u32 = 2;

pub(crate) const MAX_JSON_BYTES: u64 = 16 << 20;
/// Maximum size of a push response or a reference list.
pub(crate) const MAX_REPORT_BYTES: u64 = 16 << 20;
/// Longer messages from a server are shortened.
pub(crate) const MAX_MESSAGE_CHARS: usize = 400;
/// Any further hints from a server are dropped.
pub(crate) const MAX_HINTS: usize = 2;
/// Larger pushes are spooled to a temporary file.
pub(crate) const MAX_IN_MEMORY: usize = 1 << 20;
