//! Queries and long-polls the latest revisions of subclusters.

use std::time::Duration;

use ecconfigd_api::SubclusterHead;
use git2::Oid;
use hyper::header::{CONNECTION, ETAG};
use hyper::{Method, StatusCode};

use crate::http::request::{HttpRequest, RequestContent, percent_encode};
use crate::http::response::HttpResponse;
use crate::limits::POLL_RESPONSE_TIMEOUT;
use crate::remote::read_json;
use crate::{Error, RedactedReport, Remote};

fn name_parameters(names: &[&str]) -> String {
    let names = names.iter().map(|name| format!("name={}", percent_encode(name)));
    names.collect::<Vec<_>>().join("&")
}

/// Maximum number of commits per request, which keeps the URL within the server's 8 KiB limit.
const MAX_COMMITS: usize = 150;

impl Remote {
    /// The latest revision of a subcluster, and who pushed each of `commits` if that is known and differs from the
    /// author. Sends one request per 150 commits.
    ///
    /// # Errors
    /// Same as [`Remote::subclusters`].
    pub fn subcluster(&mut self, name: &str, commits: &[Oid]) -> Result<SubclusterHead, Error> {
        let (first, rest) = commits.split_at(commits.len().min(MAX_COMMITS));
        let parameters: Vec<String> = first.iter().map(|id| format!("commit={id}")).collect();
        let path = format!("/subclusters/{}?{}", percent_encode(name), parameters.join("&"));
        let mut head: SubclusterHead = self.get(&path)?;
        if !rest.is_empty() {
            let others = self.subcluster(name, rest)?;
            head.pushed_by.get_or_insert_default().extend(others.pushed_by.unwrap_or_default());
            head.approved_by.extend(others.approved_by);
            head.forced.get_or_insert_default().extend(others.forced.unwrap_or_default());
        }
        Ok(head)
    }

    /// The latest revisions of the named subclusters, or of all if `names` is empty. Sends one request.
    ///
    /// # Errors
    /// [`Error::NotFound`] if a subcluster does not exist, or any other request error.
    pub fn subclusters(&mut self, names: &[&str]) -> Result<Vec<SubclusterHead>, Error> {
        let query = if names.is_empty() { "" } else { "?" };
        self.get(&format!("/subclusters{query}{}", name_parameters(names)))
    }

    /// The stable revisions of these subclusters, with which a new node starts. Even a server without a leader responds.
    ///
    /// # Errors
    /// Same as [`Remote::subclusters`].
    pub fn subclusters_for(
        &mut self,
        names: &[&str],
        node: &str,
    ) -> Result<Vec<SubclusterHead>, Error> {
        let names = name_parameters(names);
        let node = percent_encode(node);
        self.get(&format!("/subclusters?{names}&rollouts={node}&stable"))
    }

    /// The latest revisions of these subclusters, confirmed by the cluster. Fails on a server that cannot reach a
    /// majority.
    ///
    /// # Errors
    /// Same as [`Remote::subclusters`].
    pub fn confirmed_subclusters(&mut self, names: &[&str]) -> Result<Vec<SubclusterHead>, Error> {
        self.get(&format!("/subclusters?{}&consistent", name_parameters(names)))
    }

    /// Like [`Remote::confirmed_subclusters`] for a node.
    ///
    /// # Errors
    /// Same as [`Remote::subclusters`].
    pub fn confirmed_assignment(
        &mut self,
        names: &[&str],
        node: &str,
        entry: WaveEntry,
    ) -> Result<Vec<SubclusterHead>, Error> {
        let names = name_parameters(names);
        let node = percent_encode(node);
        let entry = entry.parameter();
        let path = format!("/subclusters?{names}&rollouts={node}{entry}&consistent");
        let request = HttpRequest { method: Method::POST, ..HttpRequest::get(path) };
        read_json(self.client.execute(&request, &mut |_| {})?)
    }

    /// Sends the query. A long poll is not retried on a new connection, because a different server might respond. The
    /// caller must start over.
    ///
    /// # Errors
    /// [`Error::NotFound`] if a subcluster does not exist, or any other request error. A server without a leader
    /// rejects a query for an assignment.
    pub fn poll_heads(&mut self, query: &HeadsQuery<'_>) -> Result<HeadsResponse, Error> {
        let method =
            if query.report.is_none() && query.node.is_none() { Method::GET } else { Method::POST };
        self.client.requires_health |= self.options.avoids_impaired && !query.wait.is_zero();
        read_heads_response(self.client.execute(&query.request(method), &mut |_| {})?)
    }
}

/// A request for the latest revisions.
#[derive(Default)]
pub struct HeadsQuery<'a> {
    /// The subclusters to query.
    pub names: &'a [&'a str],
    /// The ETag of the previous response, if any.
    pub etag: Option<&'a str>,
    /// How long the server may wait for a new revision. Zero requests an immediate response.
    pub wait: Duration,
    /// The node's status.
    pub report: Option<&'a RedactedReport>,
    /// The node whose assignment is requested.
    pub node: Option<&'a str>,
    /// Whether the node asks for the candidate before its wave.
    pub entry: WaveEntry,
}

/// How a node gets into a rollout.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WaveEntry {
    /// With its wave.
    #[default]
    Planned,
    /// As the first node, if the place is free. The response says what the pull has to wait for.
    Manual,
    /// It joins the current wave.
    Now,
}

impl WaveEntry {
    fn parameter(self) -> &'static str {
        match self {
            Self::Planned => "",
            Self::Manual => "&manual",
            Self::Now => "&join",
        }
    }
}

/// The response to a [`HeadsQuery`].
#[derive(Debug)]
pub enum HeadsResponse {
    /// Nothing has changed since the previous response.
    Unchanged {
        /// Whether the server is closing the connection because it is shutting down.
        is_closing: bool,
    },
    /// The latest revisions.
    Heads {
        /// One head per subcluster.
        heads: Vec<SubclusterHead>,
        /// The ETag of this response, if the server sent one.
        etag: Option<String>,
    },
}

fn read_heads_response(response: HttpResponse<'_>) -> Result<HeadsResponse, Error> {
    if response.status() == StatusCode::NOT_MODIFIED {
        let is_closing = response.header(CONNECTION).is_some_and(|value| value.contains("close"));
        return Ok(HeadsResponse::Unchanged { is_closing });
    }
    let etag = response.header(ETAG).map(str::to_owned);
    Ok(HeadsResponse::Heads { heads: read_json(response)?, etag })
}

impl HeadsQuery<'_> {
    fn request(&self, method: Method) -> HttpRequest {
        let body = self.report.map(RedactedReport::to_json).unwrap_or_default();
        HttpRequest {
            method,
            headers: if body.is_empty() { &[] } else { &[("content-type", "application/json")] },
            content: RequestContent::Memory(body.into()),
            if_none_match: self.etag.map(str::to_owned),
            response_timeout: self.wait + POLL_RESPONSE_TIMEOUT,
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
        if let Some(node) = self.node {
            parameters.push(format!("rollouts={}{}", percent_encode(node), self.entry.parameter()));
        }
        format!("/subclusters?{}", parameters.join("&"))
    }
}
