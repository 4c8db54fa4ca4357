//! Protocol errors.

use std::io;

/// A request or response that violates the git protocol. The messages are shown to clients.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A pkt-line length is not four hexadecimal digits, or is out of range.
    #[error("protocol error: bad pkt-line length")]
    BadLength,
    /// The input ends in the middle of a pkt-line or a message.
    #[error("protocol error: unexpected end of data")]
    Truncated,
    /// A line that is not allowed at this point, truncated and escaped.
    #[error("protocol error: unexpected line \"{0}\"")]
    UnexpectedLine(String),
    /// The request has more items than its limit allows.
    #[error("too many {what} in one request (limit {limit})")]
    TooMany {
        /// The plural name of the items.
        what: &'static str,
        /// The limit.
        limit: usize,
    },
    /// The server does not support this feature.
    #[error("{0} is not supported by this server")]
    Unsupported(String),
    /// The server sent an `ERR` line with this reason.
    #[error("{0}")]
    Rejected(String),
    /// The input cannot be read.
    #[error("cannot read the git protocol stream")]
    Io(#[from] io::Error),
}

impl Error {
    /// Creates an [`Error::UnexpectedLine`] that quotes the start of the line.
    pub(super) fn unexpected(line: &[u8]) -> Self {
        const MAX_SHOWN: usize = 80;
        Self::UnexpectedLine(line[..line.len().min(MAX_SHOWN)].escape_ascii().to_string())
    }
}
