//! A request, and the ways in which it can fail to get a response.

use std::time::Duration;

use ecconfigd_momentum::Address;
use hyper::Method;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::Error;
use super::limits::QUICK_RESPONSE_TIMEOUT;
use super::request_body::RequestContent;

/// Names in lower case, and values.
pub(super) type StaticHeaders = &'static [(&'static str, &'static str)];

/// A request to the server.
pub(super) struct HttpRequest {
    pub(super) method: Method,
    /// Path and query, percent-encoded.
    pub(super) path: String,
    pub(super) headers: StaticHeaders,
    /// The ETag of a response that is known already and need not be sent again.
    pub(super) if_none_match: Option<String>,
    pub(super) content: RequestContent,
    /// How long the first byte of the response may take, from the end of the request.
    pub(super) response_timeout: Duration,
    /// Whether the request may be sent again if it is not known what became of it.
    pub(super) is_idempotent: bool,
}

impl HttpRequest {
    /// A question that is answered at once. `path` must be percent-encoded.
    pub(super) fn get(path: String) -> Self {
        Self {
            method: Method::GET,
            path,
            headers: &[],
            if_none_match: None,
            content: RequestContent::empty(),
            response_timeout: QUICK_RESPONSE_TIMEOUT,
            is_idempotent: true,
        }
    }
}

/// Why a request has no usable response.
pub(super) enum RequestError {
    /// The server has done nothing.
    NotExecuted(Error),
    /// The connection has ended, and it is not known what the server has done.
    ConnectionLost(Error),
    /// The server does not answer in time, and may still be working on the request.
    TimedOut(Error),
}

impl From<RequestError> for Error {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::NotExecuted(error)
            | RequestError::ConnectionLost(error)
            | RequestError::TimedOut(error) => error,
        }
    }
}

/// Why sending a request once has brought no response.
pub(super) enum SendError {
    /// Nothing of the request was sent.
    NotSent(hyper::Error),
    /// The connection has ended, and it is not known what became of the request.
    ConnectionLost(hyper::Error),
    /// The server did not answer in time.
    TimedOut,
}

impl SendError {
    /// Puts the error into a sentence about the server at this address.
    pub(super) fn into_request_error(
        self,
        address: &Address,
        response_timeout: Duration,
    ) -> RequestError {
        let error = self.sentence(address, response_timeout);
        match self {
            Self::NotSent(_) => RequestError::NotExecuted(error),
            Self::ConnectionLost(_) => RequestError::ConnectionLost(error),
            Self::TimedOut => RequestError::TimedOut(error),
        }
    }

    fn sentence(&self, address: &Address, response_timeout: Duration) -> Error {
        match self {
            Self::TimedOut => Error::Connection(format!(
                "{address} has not answered within {} seconds: it is overloaded or hangs; try again later, and look at its log",
                response_timeout.as_secs()
            )),
            Self::NotSent(why) | Self::ConnectionLost(why) if why.is_parse() => Error::Connection(
                format!("what answers on {address} is no ecconfigd: it does not speak HTTP"),
            ),
            Self::NotSent(_) | Self::ConnectionLost(_) => Error::Connection(format!(
                "{address} has ended the connection without an answer: it was stopped, or the network failed; try again"
            )),
        }
    }
}

/// Encodes a text as part of a path or query.
pub(crate) fn percent_encode(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}
