//! Limits on connections, buffered responses and queues for blocking work.
//!
//! An *address* is an IPv4 address, or the /64 of an IPv6 address. docs/limits.md explains the values to operators.

use std::time::Duration;

use ecconfigd_base::tunable::Tunable;

// Timeouts

pub(crate) static HANDSHAKE_TIMEOUT: Tunable =
    Tunable::new("HANDSHAKE_TIMEOUT", Duration::from_secs(10));
/// The time allowed for receiving a request head, measured from the previous response. After a long poll, the head must
/// start within this time, and then has the same time again to complete.
pub const HEAD_TIMEOUT: Duration = Duration::from_secs(60);
/// A response is aborted if the client reads none of it for this long.
pub(crate) static WRITE_TIMEOUT: Tunable = Tunable::new("WRITE_TIMEOUT", Duration::from_secs(60));
/// How long in-flight requests may continue after shutdown starts.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);
/// How long unauthenticated connections stay open after shutdown starts.
pub(crate) static ANONYMOUS_DRAIN_TIMEOUT: Tunable =
    Tunable::new("ANONYMOUS_DRAIN_TIMEOUT", Duration::from_millis(1500));
/// How long idle connections stay open after shutdown starts, because a request may already be in transit.
pub const LAST_REQUEST_TIMEOUT: Duration = Duration::from_millis(500);

// Requests

/// Maximum size of a request head, in bytes.
pub const MAX_HEAD: usize = 32 << 10;

// Connections

/// File descriptors that are reserved for repositories, packs and uploads.
pub const RESERVED_DESCRIPTORS: u64 = 256;
/// Maximum number of connections, if the file descriptor limit allows that many.
pub const MAX_CONNECTIONS: u64 = 16_384;
/// One in this many connection slots is reserved for addresses with few connections.
pub const RESERVED_CONNECTIONS: usize = 8;
/// An address may use the reserved slots while it has fewer connections than this.
pub const FEW_CONNECTIONS: usize = 8;
/// Maximum number of unauthenticated connections that are served concurrently.
pub const MAX_UNAUTHENTICATED: usize = 2048;
/// Maximum number of further connections per address that wait to be served, for up to `HANDSHAKE_TIMEOUT`.
pub const MAX_WAITING_UNAUTHENTICATED: usize = 1024;
/// An unauthenticated connection that has been idle this long can be evicted for another from the same address.
pub const EVICTION_IDLE_TIME: Duration = Duration::from_millis(500);
/// Estimated memory per connection: TLS state and a long poll, plus a maximum-size head.
pub const CONNECTION_BYTES: usize = (33 << 10) + MAX_HEAD;

// Blocking work

/// Maximum number of requests queued for one work pool.
pub const MAX_QUEUED: usize = 1024;
/// The per-address share of [`MAX_QUEUED`].
pub const MAX_QUEUED_PER_ADDRESS: usize = MAX_QUEUED / 4 * 3;
/// How long a request waits for a worker.
pub const QUEUE_TIMEOUT: Duration = Duration::from_secs(60);

// Responses

/// The chunk size for streaming a file from disk.
pub const FILE_CHUNK: usize = 64 << 10;
/// Maximum memory for responses that clients have not read yet, in bytes.
pub const MAX_RESPONSE_BYTES: usize = 56 << 20;
/// The per-address share of [`MAX_RESPONSE_BYTES`].
pub const MAX_RESPONSE_BYTES_PER_ADDRESS: usize = 42 << 20;
/// The part of [`MAX_RESPONSE_BYTES`] that is reserved for administrators.
pub const RESERVED_RESPONSE_BYTES: usize = 8 << 20;
/// The memory charged for a streamed response: the chunks that hyper holds, plus one being read.
pub const STREAMED_RESPONSE_BYTES: usize = 3 * FILE_CHUNK;
/// Responses up to this size count against no quota, so they can be sent when large ones exhaust [`MAX_RESPONSE_BYTES`].
pub const SMALL_RESPONSE: usize = 4 << 10;
/// Maximum memory for the reports of pushes that clients have not read yet, in bytes.
pub const MAX_PUSH_REPORT_BYTES: usize = 12 << 20;
/// The per-address share of [`MAX_PUSH_REPORT_BYTES`].
pub const MAX_PUSH_REPORT_BYTES_PER_ADDRESS: usize = 9 << 20;
/// The part of [`MAX_PUSH_REPORT_BYTES`] that is reserved for administrators.
pub const RESERVED_PUSH_REPORT_BYTES: usize = 2 << 20;
/// The size of hyper's write buffer. It is never in use at the same time as a maximum-size head, so
/// [`CONNECTION_BYTES`] covers it.
pub const HTTP1_BUFFER: usize = MAX_HEAD;
