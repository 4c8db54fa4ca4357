//! The newest revisions of subclusters at the server.

use std::collections::BTreeMap;
use std::time::Duration;

use ecconfigd_git::protocol::Id;
use git2::Oid;
use hyper::header::{CONNECTION, ETAG};
use hyper::{Method, StatusCode};
use serde::{Deserialize, Deserializer};

use crate::git::to_oid;
use crate::http::problem::not_an_ecconfigd;
use crate::http::request::{HttpRequest, RequestContent, percent_encode};
use crate::http::response::HttpResponse;
use crate::limits::QUICK_RESPONSE_TIMEOUT;
use crate::remote::read_json;
use crate::{Error, Remote};

/// The newest revision of a subcluster, as the server reports it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct SubclusterHead {
    /// The subcluster.
    pub name: String,
    /// The number of the newest revision of the live configuration; none in an empty repository.
    pub revision: Option<u64>,
    /// The commit of that revision.
    #[serde(default, deserialize_with = "commit")]
    pub commit: Option<Oid>,
    /// The newest commit of the saved running configurations, if there are any.
    #[serde(default, deserialize_with = "commit")]
    pub running: Option<Oid>,
    /// Whether the subcluster is in CONFLICT.
    #[serde(default)]
    pub conflict: bool,
    /// By commit, the accounts that pushed revisions of other authors. Only of those that were asked for.
    #[serde(default)]
    pub pushed_by: BTreeMap<String, String>,
    /// By commit, why revisions went live although they were invalid. Only of those that were asked for.
    #[serde(default)]
    pub forced: BTreeMap<String, String>,
    /// Why the server cannot report the rest.
    pub error: Option<String>,
    /// Whether the revision is the one that is meant for this node, and there may be newer ones.
    #[serde(default)]
    pub in_waves: bool,
    /// Whether other nodes wait for what this one makes of the revision.
    #[serde(default)]
    pub watched: bool,
    /// Revisions that this node is to leave, because their rollout has stopped.
    #[serde(default, deserialize_with = "commits")]
    pub withdrawn: Vec<Oid>,
    /// How often the revision has begun to go out again.
    #[serde(default)]
    pub attempt: u32,
}

fn commit<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Oid>, D::Error> {
    Ok(Option::<Id>::deserialize(deserializer)?.map(to_oid))
}

fn commits<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Oid>, D::Error> {
    Ok(Vec::<Id>::deserialize(deserializer)?.into_iter().map(to_oid).collect())
}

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
            head.pushed_by.extend(others.pushed_by);
            head.forced.extend(others.forced);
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
}

// Asks the server for newer revisions than the known ones, and lets it wait with the answer until
// there are any.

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
