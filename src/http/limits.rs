//! Limits of connections, responses in memory and queues for blocking work.
//!
//! An *address* is an IPv4 address, or the /64 of an IPv6 address. docs/limits.md explains the
//! values to operators.

use std::time::Duration;

use ecconfigd_base::tunable::Tunable;

// Time limits

/// A TLS handshake must be done within this time.
pub(crate) static HANDSHAKE_TIMEOUT: Tunable =
    Tunable::new("HANDSHAKE_TIMEOUT", Duration::from_secs(10));
/// The head of a request must have come within this time after the answer before it. After a
/// question that has waited, it must begin within this time, and has as long again to end.
pub const HEAD_TIMEOUT: Duration = Duration::from_secs(60);
/// A client that takes nothing of an answer for this long gets no more of it.
pub(crate) static WRITE_TIMEOUT: Tunable = Tunable::new("WRITE_TIMEOUT", Duration::from_secs(60));
/// Maximum number of bytes of a body that are read and discarded after the request was answered.
pub const MAX_DISCARDED_BODY: usize = 16 << 20;
/// Those bytes must come within this time.
pub const DISCARD_TIMEOUT: Duration = Duration::from_secs(10);
/// Requests that are in flight when the server stops may go on for this long.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);
/// When the server stops, a connection that has not authenticated is closed after this time.
pub(crate) static ANONYMOUS_DRAIN_TIMEOUT: Tunable =
    Tunable::new("ANONYMOUS_DRAIN_TIMEOUT", Duration::from_millis(1500));
/// A connection that is idle when the server stops is closed after this time: a request may have
/// been sent before the client could know.
pub const LAST_REQUEST_TIMEOUT: Duration = Duration::from_millis(500);

// Requests

/// Maximum number of bytes in the head of a request.
pub const MAX_HEAD: usize = 32 << 10;
/// Maximum number of requests at once on one HTTP/2 connection.
pub const MAX_STREAMS: u32 = 64;
/// Bytes of bodies that an HTTP/2 client may send before the server reads them. With a small window, one
/// of 25 pushes of 4 MB hung for ever: libcurl 7.84 to 8.1, and so the git of many hosts, asks git for more
/// after the end if the window was closed just before it (<https://github.com/curl/curl/pull/12363>).
pub const HTTP2_WINDOW: u32 = 1_048_576;

// Connections

/// Descriptors that connections may not use: repositories, packs and uploads need some, too.
pub const RESERVED_DESCRIPTORS: u64 = 256;
/// Maximum number of connections, if the process may have descriptors for them.
pub const MAX_CONNECTIONS: u64 = 16_384;
/// One in so many connections is reserved for addresses that have few.
pub const RESERVED_CONNECTIONS: usize = 8;
/// An address with fewer connections than this has few.
pub const FEW_CONNECTIONS: usize = 8;
/// Maximum number of connections that are served without an accepted password.
pub const MAX_UNAUTHENTICATED: usize = 2048;
/// Maximum number of further connections of one address that wait until they are served, for
/// `HANDSHAKE_TIMEOUT`.
pub const MAX_WAITING_UNAUTHENTICATED: usize = 1024;
/// An unauthenticated connection that has been idle for this long makes room for another one of its
/// address.
pub const EVICTION_IDLE_TIME: Duration = Duration::from_millis(500);
/// Bytes that a connection takes: its TLS and a request that waits, measured with 10,000 of them,
/// and the head of a request that does not end.
pub const CONNECTION_BYTES: usize = (33 << 10) + MAX_HEAD;
/// Bytes that an unauthenticated connection may take beside: heads that wait, and bodies that nobody
/// reads yet.
pub const UNAUTHENTICATED_BYTES: usize = MAX_UNAUTHENTICATED_HEADS + MAX_UNAUTHENTICATED_READ_AHEAD;
/// Maximum number of bytes that wait on one connection for its first password to be accepted, as they
/// came.
pub const MAX_UNAUTHENTICATED_READ_AHEAD: usize = 88 << 10;
/// Maximum number of bytes of heads on one connection that wait for its first password to be
/// accepted.
pub const MAX_UNAUTHENTICATED_HEADS: usize = 32 << 10;

// Blocking work

/// Maximum number of requests that wait for one kind of work.
pub const MAX_QUEUED: usize = 1024;
/// The same for one address.
pub const MAX_QUEUED_PER_ADDRESS: usize = MAX_QUEUED / 4 * 3;
/// How long a request waits for its work to begin.
pub const QUEUE_TIMEOUT: Duration = Duration::from_secs(60);

// Answers

/// Bytes in a piece of such a file.
pub const FILE_PIECE: usize = 64 << 10;
/// Maximum number of bytes in a piece of any answer. A client must take each within
/// `WRITE_TIMEOUT`.
pub const ANSWER_PIECE: usize = 256 << 10;
/// Maximum number of bytes of answers in memory that their clients have not taken yet.
pub const MAX_ANSWERS: usize = 56 << 20;
/// The same for one address.
pub const MAX_ANSWERS_PER_ADDRESS: usize = 42 << 20;
/// The part of [`MAX_ANSWERS`] that is reserved for administrators.
pub const RESERVED_ANSWERS: usize = 8 << 20;
/// What an answer counts that is read piece by piece: the pieces that hyper holds, and one being read.
pub const ANSWER_IN_PIECES: usize = 3 * FILE_PIECE;
/// Answers with no more bytes than this count among the small ones, which can be had when large
/// ones have taken all of [`MAX_ANSWERS`].
pub const SMALL_ANSWER: usize = 4 << 10;
/// Maximum number of bytes of small answers in memory that their clients have not taken yet.
pub const MAX_SMALL_ANSWERS: usize = 12 << 20;
/// The same for one address.
pub const MAX_SMALL_ANSWERS_PER_ADDRESS: usize = 9 << 20;
/// The part of [`MAX_SMALL_ANSWERS`] that is reserved for administrators.
pub const RESERVED_SMALL_ANSWERS: usize = 2 << 20;
/// Bytes that an HTTP/2 stream takes while its answer is sent, beside the answer.
/// [`CONNECTION_BYTES`] has those of the first stream of a connection.
pub const STREAM_BYTES: usize = 16 << 10;
/// Maximum number of bytes that hyper buffers of an answer over HTTP/1. They take the place of a
/// head that does not end, which [`CONNECTION_BYTES`] has.
pub const HTTP1_BUFFER: usize = MAX_HEAD;
