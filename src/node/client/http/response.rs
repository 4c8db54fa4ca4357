//! Turns a response into a body reader or an error, depending on its status.

use std::io::{self, ErrorKind, Read};

use bytes::{Buf, Bytes};
use ecconfigd_api::{PROBLEM_JSON, Problem};
use ecconfigd_git::protocol;
use ecconfigd_momentum::Address;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderName};
use hyper::{Response, StatusCode};
use tokio::runtime::Runtime;
use tokio::time::timeout;

use super::problem;
use crate::limits::IDLE_TIMEOUT;
use crate::{ConnectionError, Credentials, Error};

/// A response whose body has not been read yet.
pub(crate) struct HttpResponse<'a> {
    runtime: &'a Runtime,
    address: &'a Address,
    /// The credentials that were sent, for use in error messages.
    credentials: Option<&'a Credentials>,
    status: StatusCode,
    headers: HeaderMap,
    body: Incoming,
}

/// Reads the body of a response. Fails if the server sends nothing for [`IDLE_TIMEOUT`].
pub(crate) struct ResponseReader<'a> {
    runtime: &'a Runtime,
    body: Incoming,
    chunk: Bytes,
}

impl<'a> HttpResponse<'a> {
    pub(crate) fn new(
        runtime: &'a Runtime,
        address: &'a Address,
        credentials: Option<&'a Credentials>,
        response: Response<Incoming>,
    ) -> Self {
        let (head, body) = response.into_parts();
        Self { runtime, address, credentials, status: head.status, headers: head.headers, body }
    }

    /// The body of a successful response with this content type. Anything else is an error.
    pub(crate) fn body_of_type(self, expected: &str) -> Result<ResponseReader<'a>, Error> {
        if !self.status.is_success() {
            return Err(self.into_error());
        }
        if self.content_type() != expected {
            return Err(problem::not_an_ecconfigd(self.address));
        }
        Ok(self.reader())
    }

    /// The body of a successful response, whatever its type.
    pub(crate) fn any_body(self) -> Result<ResponseReader<'a>, Error> {
        if self.status.is_success() { Ok(self.reader()) } else { Err(self.into_error()) }
    }

    /// The latest revision of the subcluster that the request referred to.
    pub(crate) fn revision(&self) -> Option<u64> {
        self.headers.get("x-config-revision")?.to_str().ok()?.parse().ok()
    }

    pub(crate) fn header(&self, name: HeaderName) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    pub(crate) fn status(&self) -> StatusCode {
        self.status
    }

    pub(crate) fn address(&self) -> &'a Address {
        self.address
    }

    fn content_type(&self) -> &str {
        let value = self.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
        value.and_then(|value| value.split(';').next()).unwrap_or_default().trim()
    }

    /// The body, whatever the status.
    pub(crate) fn reader(self) -> ResponseReader<'a> {
        ResponseReader { runtime: self.runtime, body: self.body, chunk: Bytes::new() }
    }

    fn into_error(self) -> Error {
        /// Generous, to allow for fields added in later versions.
        const MAX_PROBLEM_BYTES: u64 = 64 << 10;
        let address = self.address;
        let credentials = self.credentials;
        let status = self.status;
        let media_type = self.content_type().to_owned();
        let mut body = Vec::new();
        if [PROBLEM_JSON, "text/plain"].contains(&&*media_type) {
            // If the body is truncated or missing, the status is enough to classify the error.
            let _ = self.reader().take(MAX_PROBLEM_BYTES).read_to_end(&mut body);
        }
        let problem = Problem::from_response(status.as_u16(), &media_type, &body);
        problem::status_error(address, credentials, &problem)
    }
}

impl ResponseReader<'_> {
    fn next_chunk(&mut self) -> io::Result<Option<Bytes>> {
        loop {
            let frame =
                self.runtime.block_on(async { timeout(IDLE_TIMEOUT, self.body.frame()).await });
            match frame {
                Err(_) => return Err(ErrorKind::TimedOut.into()),
                Ok(None) => return Ok(None),
                Ok(Some(Err(error))) => {
                    tracing::debug!("the response was truncated: {error}");
                    return Err(ErrorKind::UnexpectedEof.into());
                }
                Ok(Some(Ok(frame))) => match frame.into_data() {
                    Ok(data) if !data.is_empty() => return Ok(Some(data)),
                    _ => {}
                },
            }
        }
    }
}

impl Read for ResponseReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.chunk.is_empty() {
            match self.next_chunk()? {
                Some(chunk) => self.chunk = chunk,
                None => return Ok(0),
            }
        }
        let length = buffer.len().min(self.chunk.len());
        self.chunk.copy_to_slice(&mut buffer[..length]);
        Ok(length)
    }
}

/// The error for a git protocol response that cannot be read completely.
pub(crate) fn protocol_error(address: &Address, error: protocol::Error) -> Error {
    match error {
        protocol::Error::Truncated => interrupted(address, ErrorKind::UnexpectedEof),
        protocol::Error::Rejected(reason) => problem::git_error(address, &reason),
        protocol::Error::Io(error) => interrupted(address, error.kind()),
        _ => problem::not_an_ecconfigd(address),
    }
}

/// The error for a stalled or truncated response body.
pub(crate) fn interrupted(address: &Address, kind: ErrorKind) -> Error {
    Error::from(match kind {
        ErrorKind::TimedOut => ConnectionError::Stalled(address.clone()),
        _ => ConnectionError::Truncated(address.clone()),
    })
}
