//! `GET /subclusters`: is there anything new? Every node asks all the time, so the answer comes
//! from memory, and is mostly 304. A node that reports something of itself asks with POST: whatever
//! GET does, any web page can have a browser do.

use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::NodeReport;
use ecconfigd_api::query::{parameter, parameters};
use ecconfigd_control::limits::{MAX_LONG_POLL, MAX_QUERY_SUBCLUSTERS};
use ecconfigd_control::{App, Caller, Error, node_identity};
use ecconfigd_http::response::{Body, JSON};
use ecconfigd_http::{CountedStream, RequestBody};
use headers::HeaderMapExt;
use hyper::{Method, Request, Response};

use super::event_stream;
use super::status::{status_list, wait_for_change};
use crate::auth::cross_site::is_no_browser;
use crate::routes::members;

/// The header in which a machine names itself.
const MACHINE: &str = "ecconfigd-machine";

/// A question for the state of subclusters.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct StatusQuery {
    /// The subclusters that are meant; all if none is named.
    pub(super) names: Vec<String>,
    /// How long the answer may take if there is nothing new.
    wait: Duration,
    /// What the node that asks reports of itself. Boxed, so that its memory is free while the node waits.
    report: Option<Box<NodeReport>>,
    /// The node whose turn counts where revisions go out in waves. Without it, the newest revision is told.
    node: Option<String>,
}

impl StatusQuery {
    /// Reads `name=`, `wait=`, `rollouts=` and what [`NodeReport::parse`] reads.
    ///
    /// # Errors
    /// [`Error::BadRequest`] if a value is malformed, or if there are too
    /// many.
    pub(super) fn parse(query: Option<&str>) -> Result<Self, Error> {
        let names: Vec<String> = parameters(query, "name").collect::<Result<_, _>>()?;
        let wait = parameter(query, "wait")?.map_or(Ok(Duration::ZERO), |text| seconds(&text))?;
        let report = NodeReport::parse(query, &names)?.map(Box::new);
        let node = parameter(query, "rollouts")?;
        Ok(Self { names: distinct(names)?, wait, report, node })
    }

    /// Refuses other methods, and the report of a node where a page that a browser shows could have
    /// sent it. An eccfg that is older than the question by POST asks with GET.
    ///
    /// # Errors
    /// [`Error::BadMethod`] and [`Error::Forbidden`].
    pub(super) fn check<B>(&self, request: &Request<B>) -> Result<(), Error> {
        match *request.method() {
            Method::GET if self.report.is_some() && !is_no_browser(request.headers()) => {
                Err(Error::Forbidden(
                    "what a node says of itself comes by POST, and from no browser".into(),
                ))
            }
            Method::GET | Method::HEAD | Method::POST => Ok(()),
            _ => Err(Error::BadMethod("GET, HEAD, POST")),
        }
    }

    /// Answers at once, when there is something new, or with a stream of events.
    ///
    /// # Errors
    /// If one of the subclusters does not exist, and [`Error::Busy`] if too many requests wait.
    pub(super) async fn answer(
        self,
        app: &Arc<App>,
        caller: &Caller,
        request: Box<Request<RequestBody>>,
    ) -> Result<Response<Body>, Error> {
        let (names, headers) = (self.names, request.headers());
        let node = self.node;
        let status = status_list(app, &names, node.as_deref())?;
        let is_known = status.is_known(headers.typed_get().as_ref());
        let is_head = *request.method() == Method::HEAD;
        let machine = || headers.get(MACHINE)?.to_str().ok();
        if let Some(report) = self.report.filter(|_| !is_head && caller.role().is_node_role())
            && node_identity::may_report(app, caller, &report.node, machine())?
        {
            app.nodes.local.receive(*report, caller.client);
        }
        if *request.method() == Method::GET && event_stream::is_wanted(headers) {
            let share = app.quotas.long_polls.take(caller.client, 1)?;
            return Ok(event_stream::respond(app, names, caller, share, (headers, &status)));
        }
        // Whoever does not know the present state has nothing to wait for.
        if is_head || self.wait.is_zero() || !is_known {
            return Ok(status.respond(is_known, JSON));
        }
        let share = app.quotas.long_polls.take(caller.client, 1)?;
        // Of all tags that the request may have named, the one that matched is enough.
        let known = status.tag().to_owned();
        let known_members = members::known_list(headers);
        request.body().in_flight().mark_waiting();
        // This frees the buffer that the request came in, and what there is of a body that nobody
        // reads.
        drop((request, status));
        // Boxed, as every connection would have room for this future otherwise.
        let answered = Box::pin(async {
            tokio::select! {
                status = wait_for_change(app, (&names, node.as_deref()), &known, self.wait) => status,
                () = app.member_list.outdated(known_members) => status_list(app, &names, node.as_deref()),
                revoked = node_identity::revoked(app, caller) => Err(revoked),
            }
        });
        let status = answered.await?;
        let is_known = status.tag() == known;
        let mut response = status.respond(is_known, JSON);
        response.extensions_mut().insert(CountedStream(Arc::new(share)));
        Ok(response)
    }
}

/// Each name once.
fn distinct(mut names: Vec<String>) -> Result<Vec<String>, Error> {
    names.sort_unstable();
    names.dedup();
    match names.len() > MAX_QUERY_SUBCLUSTERS {
        true => Err(Error::BadRequest(format!(
            "a question may name {MAX_QUERY_SUBCLUSTERS} subclusters at the most; without name= it is about all of them"
        ))),
        false => Ok(names),
    }
}

fn seconds(text: &str) -> Result<Duration, Error> {
    let seconds: Option<u32> = text.parse().ok();
    let seconds = seconds.ok_or_else(|| {
        Error::BadRequest("wait= takes a number of seconds, such as wait=60".into())
    })?;
    Ok(Duration::from_secs(seconds.into()).min(MAX_LONG_POLL))
}
