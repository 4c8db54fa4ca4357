//! The newest revisions of subclusters at the server, and the long poll for newer ones.

use std::time::Duration;

use ecconfigd_api::SubclusterHead;
use git2::Oid;
use hyper::header::{CONNECTION, ETAG};
use hyper::{Method, StatusCode};

use crate::http::request::{HttpRequest, percent_encode};
use crate::http::response::HttpResponse;
use crate::limits::QUICK_RESPONSE_TIMEOUT;
use crate::remote::read_json;
use crate::{Error, Remote};

fn name_parameters(names: &[&str]) -> String {
    let names = names.iter().map(|name| format!("name={}", percent_encode(name)));
    names.collect::<Vec<_>>().join("&")
}

/// The number of commits that one request can name: the server takes addresses of 8 KiB.
const MAX_COMMITS: usize = 150;

impl Remote {
    /// The newest revision of a subcluster, and who pushed these commits, where that is known and is not the
    /// author. Sends one request, or more if there are more than 150 commits.
    ///
    /// # Errors
    /// As [`Remote::subclusters`].
    pub fn subcluster(&mut self, name: &str, commits: &[Oid]) -> Result<SubclusterHead, Error> {
        let (first, rest) = commits.split_at(commits.len().min(MAX_COMMITS));
        let parameters: Vec<String> = first.iter().map(|id| format!("commit={id}")).collect();
        let path = format!("/subclusters/{}?{}", percent_encode(name), parameters.join("&"));
        let mut head: SubclusterHead = self.get(&path)?;
        if !rest.is_empty() {
            let others = self.subcluster(name, rest)?;
            head.pushed_by.get_or_insert_default().extend(others.pushed_by.unwrap_or_default());
            head.forced.get_or_insert_default().extend(others.forced.unwrap_or_default());
        }
        Ok(head)
    }

    /// The newest revisions of these subclusters, or of all if none is named. Sends one request.
    ///
    /// # Errors
    /// [`Error::NotFound`] if there is no such subcluster, or the error that the server reports.
    pub fn subclusters(&mut self, names: &[&str]) -> Result<Vec<SubclusterHead>, Error> {
        let query = if names.is_empty() { "" } else { "?" };
        self.get(&format!("/subclusters{query}{}", name_parameters(names)))
    }

    /// The revisions of these subclusters that a node is to run, which has none yet.
    ///
    /// # Errors
    /// As [`Remote::subclusters`].
    pub fn subclusters_for(
        &mut self,
        names: &[&str],
        node: &str,
    ) -> Result<Vec<SubclusterHead>, Error> {
        let (names, node) = (name_parameters(names), percent_encode(node));
        self.get(&format!("/subclusters?{names}&rollouts={node}"))
    }

    /// The newest revisions of these subclusters that the whole cluster has. A server that does not
    /// reach a majority of the others cannot tell them. With a `node`, those that are meant for it.
    ///
    /// # Errors
    /// As [`Remote::subclusters`].
    pub fn confirmed_subclusters(
        &mut self,
        names: &[&str],
        node: Option<&str>,
    ) -> Result<Vec<SubclusterHead>, Error> {
        let node = node.map_or(String::new(), |node| format!("&rollouts={}", percent_encode(node)));
        self.get(&format!("/subclusters?{}{node}&consistent", name_parameters(names)))
    }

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

fn read_answer(response: HttpResponse<'_>) -> Result<HeadsAnswer, Error> {
    if response.status() == StatusCode::NOT_MODIFIED {
        let is_closing = response.header(CONNECTION).is_some_and(|value| value.contains("close"));
        return Ok(HeadsAnswer::Unchanged { is_closing });
    }
    let etag = response.header(ETAG).map(str::to_owned);
    Ok(HeadsAnswer::Heads { heads: read_json(response)?, etag })
}

impl HeadsQuery<'_> {
    fn request(&self, method: Method) -> HttpRequest {
        HttpRequest {
            method,
            if_none_match: self.etag.map(str::to_owned),
            response_timeout: self.wait + QUICK_RESPONSE_TIMEOUT,
            is_idempotent: self.wait.is_zero(),
            ..HttpRequest::get(self.path())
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
