//! Errors in data from the network.

use std::io;

/// A request or an answer that git's protocol does not allow. The texts are for clients.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The length of a packet line is not a number of four hexadecimal digits, or out of range.
    #[error("malformed request: a packet line has a bad length")]
    BadLength,
    /// The input ends within a packet line, or before the request is complete.
    #[error("malformed request: it ends too early")]
    Truncated,
    /// A line that the protocol does not allow at this place, shortened and escaped.
    #[error("malformed request: unexpected line \"{0}\"")]
    UnexpectedLine(String),
    /// The request has more items than its limit allows.
    #[error("too many {what} in one request: the limit is {limit}")]
    TooMany {
        /// The items, in the plural.
        what: &'static str,
        /// The limit.
        limit: usize,
    },
    /// A filter that the server cannot apply, in git's words.
    #[error(
        "{0}; this server supports blob:none, blob:limit=SIZE, tree:DEPTH, object:type=TYPE, and combine:FILTER+FILTER"
    )]
    Filter(String),
    /// The server does not support this feature.
    #[error("{0} is not supported by this server")]
    Unsupported(String),
    /// The server has refused to answer, with this reason.
    #[error("{0}")]
    Refused(String),
    /// The input cannot be read.
    #[error("the request could not be read")]
    Io(#[from] io::Error),
}

impl Error {
    /// An [`Error::UnexpectedLine`] with the beginning of the line.
    pub(super) fn unexpected(line: &[u8]) -> Self {
        const SHOWN: usize = 80;
        Self::UnexpectedLine(line[..line.len().min(SHOWN)].escape_ascii().to_string())
    }
}
