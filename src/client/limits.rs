//! How long eccfg waits for a server, and how much it accepts.

use std::time::Duration;

/// A host name must be resolved within this time.
pub(crate) const RESOLVE_TIMEOUT: Duration = Duration::from_secs(5);
/// Each IP address of a host must accept a connection within this time.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The TLS handshake must be done within this time.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// When a connection is closed, telling the server may take this time.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_millis(100);
/// A transfer is given up if the server neither accepts nor sends anything for this time.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the first byte of a response may take if the server answers from memory.
pub(crate) const QUICK_RESPONSE_TIMEOUT: Duration = IDLE_TIMEOUT;
/// How long the first byte of a response may take if the server has work to do. It may queue the
/// request for a minute, and then packs objects or writes to its disk.
pub(crate) const SLOW_RESPONSE_TIMEOUT: Duration = Duration::from_secs(180);

/// A restarting server refuses connections for a moment: the delays before further attempts.
pub(crate) const RESTART_RETRY_DELAYS: [Duration; 4] = [
    Duration::from_millis(200),
    Duration::from_millis(400),
    Duration::from_millis(800),
    Duration::from_millis(1600),
];

/// If a busy server asks for a longer delay than this, its refusal is reported at once.
pub(crate) const MAX_RETRY_AFTER: Duration = Duration::from_secs(10);
/// How many times a request is sent again to a busy server.
pub(crate) const MAX_BUSY_RETRIES: u32 = 2;

/// Maximum number of bytes of a response in JSON.
pub(crate) const MAX_JSON_BYTES: u64 = 16 << 20;
/// Maximum number of bytes of the response to a push, or of a list of references.
pub(crate) const MAX_REPORT_BYTES: u64 = 16 << 20;
/// Maximum number of characters that are printed of a server's message.
pub(crate) const MAX_MESSAGE_CHARS: usize = 400;
/// A push of more bytes than this is written to a temporary file.
pub(crate) const MAX_IN_MEMORY: usize = 1 << 20;
