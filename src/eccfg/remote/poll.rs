//! Asks the server for newer revisions than the known ones, and lets it wait with the answer until
//! there are any.

use std::time::Duration;

use hyper::header::{CONNECTION, ETAG};
use hyper::{Method, StatusCode};

use super::json::read_json;
use super::limits::QUICK_RESPONSE_TIMEOUT;
use super::request::{HttpRequest, percent_encode};
use super::request_body::RequestContent;
use super::response::HttpResponse;
use super::status_error::not_an_ecconfigd;
use super::{Error, Remote, SubclusterHead};

/// A request for the newest revisions.
pub struct HeadsQuery<'a> {
    /// The subclusters.
    pub names: &'a [&'a str],
    /// The ETag of the answer that is known already, if there is one.
    pub etag: Option<&'a str>,
    /// How long the server may wait for a new revision before it answers. With zero it answers at
    /// once.
    pub wait: Duration,
    /// What the node reports about itself, as further query parameters. May be empty.
    pub node_status: &'a str,
}

/// The answer to a [`HeadsQuery`].
#[derive(Debug)]
pub enum HeadsAnswer {
    /// There is nothing newer than the answer that is known.
    Unchanged {
        /// Whether the server closes the connection, because it stops.
        is_closing: bool,
    },
    /// The newest revisions.
    Heads {
        /// One for each subcluster.
        heads: Vec<SubclusterHead>,
        /// The ETag of this answer, if the server sends one.
        etag: Option<String>,
    },
}

impl Remote {
    /// Sends the query. One that waits is not sent again on another connection, because another
    /// server may answer there: the caller has to start anew.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is no such subcluster, or the error that the server reports.
    pub fn poll_heads(&mut self, query: &HeadsQuery<'_>) -> Result<HeadsAnswer, Error> {
        if !query.node_status.is_empty() && !self.is_get_only {
            let response = self.client.execute(&query.request(Method::POST), &mut |_| {})?;
            if response.status() != StatusCode::METHOD_NOT_ALLOWED {
                return read_answer(response);
            }
            self.is_get_only = true;
        }
        read_answer(self.client.execute(&query.request(Method::GET), &mut |_| {})?)
    }
}

fn read_answer(response: HttpResponse<'_>) -> Result<HeadsAnswer, Error> {
    if response.status() == StatusCode::NOT_MODIFIED {
        let is_closing = response.header(CONNECTION).is_some_and(|value| value.contains("close"));
        return Ok(HeadsAnswer::Unchanged { is_closing });
    }
    let (address, etag) = (response.address(), response.header(ETAG).map(str::to_owned));
    let body = read_json(response)?;
    let heads = serde_json::from_slice(&body).map_err(|_| not_an_ecconfigd(address))?;
    Ok(HeadsAnswer::Heads { heads, etag })
}

impl HeadsQuery<'_> {
    fn request(&self, method: Method) -> HttpRequest {
        HttpRequest {
            method,
            path: self.path(),
            headers: &[],
            if_none_match: self.etag.map(str::to_owned),
            content: RequestContent::empty(),
            response_timeout: self.wait + QUICK_RESPONSE_TIMEOUT,
            is_idempotent: self.wait.is_zero(),
        }
    }

    fn path(&self) -> String {
        let mut parameters: Vec<String> =
            self.names.iter().map(|name| format!("name={}", percent_encode(name))).collect();
        if !self.wait.is_zero() {
            parameters.push(format!("wait={}", self.wait.as_secs()));
        }
        if !self.node_status.is_empty() {
            parameters.push(self.node_status.to_owned());
        }
        format!("/subclusters?{}", parameters.join("&"))
    }
}
