//! `GET /subclusters`: the polling endpoint. Every node polls continuously, so the response comes from memory and is
//! usually 304. A poll that includes a node report uses POST, because any web page can make a browser send a GET.

use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::query::{parameter, parameters};
use ecconfigd_base::message::Message;
use ecconfigd_control::limits::{MAX_LONG_POLL, MAX_QUERY_SUBCLUSTERS};
use ecconfigd_control::{App, Caller, Error, node_identity, rollouts};
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::{Body, JSON};
use ecconfigd_momentum::{GLOBAL, is_node_name};
use ecconfigd_policy::access::Action;
use headers::HeaderMapExt;
use hyper::{Method, Request, Response};

use super::event_stream;
use super::status::{PollingNode, require_leader, status_list, wait_for_change};
use crate::endpoints::dispatch::CONSISTENT;
use crate::endpoints::members;
use crate::endpoints::url::has_word;
use crate::request::report;

/// The header with the sender's machine ID.
const MACHINE: &str = "ecconfigd-machine";

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct StatusQuery {
    /// The subclusters to report on; empty for all.
    pub(crate) names: Vec<String>,
    /// How long to wait for a change.
    wait: Duration,
    /// If set, the revisions assigned to this node are returned instead of the newest ones.
    node: Option<PollingNode>,
    /// Whether the node first joins the current wave.
    joins_wave: bool,
    /// Whether the client takes the response as proof that there is nothing newer.
    is_consistent: bool,
}

impl StatusQuery {
    /// Parses `name=`, `wait=`, `rollouts=`, `stable`, `manual` and `join`.
    ///
    /// # Errors
    /// [`Error::BadRequest`] if a value is malformed or there are too many subclusters.
    pub(crate) fn parse(query: Option<&str>) -> Result<Self, Error> {
        let names: Vec<String> = parameters(query, "name").collect::<Result<_, _>>()?;
        let wait = match parameter(query, "wait")? {
            Some(text) => seconds(&text)?,
            None => Duration::ZERO,
        };
        let node = parameter(query, "rollouts")?.map(|name| PollingNode {
            name: name.to_ascii_lowercase(),
            wants_stable: has_word(query, "stable"),
            is_manual: has_word(query, "manual"),
            report: None,
        });
        let joins_wave = has_word(query, "join");
        let is_consistent = has_word(query, CONSISTENT);
        Ok(Self { names: distinct(names)?, wait, node, joins_wave, is_consistent })
    }

    /// Responds immediately, as a long poll, or with an event stream.
    ///
    /// # Errors
    /// If a subcluster does not exist, and [`Error::Busy`] if there are too many long polls.
    pub(crate) async fn handle(
        self,
        app: &Arc<App>,
        caller: &Caller,
        mut request: Box<Request<RequestBody>>,
    ) -> Result<Response<Body>, Error> {
        let mut report = None;
        if report::is_attached(&request) {
            // Boxed to keep the future of every connection small.
            report = Box::pin(report::read(app, caller, request.body_mut())).await;
            // The client decides how long its body takes, and its credential may have ended meanwhile.
            caller.check_revocation(app)?;
        }

        let mut names = self.names;
        // Only the named subclusters have been authorized.
        let report = report.filter(|report| names.contains(&report.subcluster));
        let headers = request.headers();
        if names.is_empty() && caller.actor().is_confined() {
            names = visible_names(app, caller);
        }
        let agent = report.as_ref().map(|report| Box::new(report.agent));
        let node = self.node.map(|node| PollingNode { report: agent, ..node });
        // Any web page can make a browser send a GET.
        if let Some(node) = &node
            && (self.joins_wave || node.is_manual)
            && is_node_name(&node.name)
            && let Some(own) = names.iter().find(|name| *name != GLOBAL)
            && *request.method() == Method::POST
            && caller.may(app, Action::Report)
        {
            if self.joins_wave {
                Box::pin(rollouts::join(app, caller, own, &node.name)).await?;
            } else {
                Box::pin(rollouts::offer_first_place(app, caller, own, &node.name)).await;
            }
        }
        // Without a leader there is no planner to wait for, and the node gets no assignment.
        if let Some(report) = &report
            && (self.is_consistent || require_leader(app, node.as_ref()).is_ok())
        {
            Box::pin(rollouts::await_new_epoch(app, caller, report)).await?;
        }
        if self.is_consistent && node.is_some() {
            Box::pin(require_planned(app, &names)).await?;
        }

        let status = status_list(app, &names, node.as_ref())?;
        let is_known = status.is_known(headers.typed_get().as_ref());
        let is_head = *request.method() == Method::HEAD;
        if let Some(report) = report.filter(|_| caller.may(app, Action::Report)) {
            let machine = headers.get(MACHINE).and_then(|value| value.to_str().ok());
            node_identity::receive_report(app, caller, *report, machine)?;
        }
        require_leader(app, node.as_ref())?;

        if *request.method() == Method::GET && event_stream::is_wanted(headers) {
            let share = app.quotas.long_polls.take(caller.client, 1)?;
            return Ok(event_stream::respond(app, names, caller, share, headers, &status));
        }
        // A client that does not have the current status gets it immediately.
        if is_head || self.wait.is_zero() || !is_known {
            return Ok(status.respond(is_known, JSON));
        }

        let _share = app.quotas.long_polls.take(caller.client, 1)?;
        // The request may list several tags, but only the one that matched is needed.
        let known = status.tag().to_owned();
        let known_members = members::known_list(headers);
        let can_fail_over = members::can_fail_over(headers);
        request.body().mark_long_poll();
        // Free the request's buffer and any unread body before waiting.
        drop((request, status));
        // Boxed to keep the future of every connection small.
        let long_poll = Box::pin(async {
            tokio::select! {
                status = wait_for_change(app, &names, node.as_ref(), &known, self.wait) => status,
                () = app.member_list.outdated(known_members) => status_list(app, &names, node.as_ref()),
                impairment = app.log.health().poll_rejected(can_fail_over) => Err(Error::Impaired(impairment)),
                revoked = node_identity::revoked(app, caller) => Err(revoked),
            }
        });
        let status = long_poll.await?;
        require_leader(app, node.as_ref())?;
        let is_known = status.tag() == known;
        Ok(status.respond(is_known, JSON))
    }
}

/// A node that has just committed would otherwise take its previous assignment for a restore, and go back.
async fn require_planned(app: &App, names: &[String]) -> Result<(), Error> {
    for name in names {
        if !rollouts::planned(app, name).await {
            return Err(Error::Unavailable(
                Message::new(format!(
                    "the leader has not assigned the latest revision of {name} to the nodes yet"
                ))
                .hint("try again"),
            ));
        }
    }
    Ok(())
}

fn visible_names(app: &App, caller: &Caller) -> Vec<String> {
    let visible = app.store.names().into_iter().filter(|name| caller.sees(name.as_str()));
    // Naming `global` keeps the list from being empty, which would mean all.
    visible.map(|name| name.to_string()).chain([GLOBAL.to_owned()]).collect()
}

/// Sorts and deduplicates the names, and enforces the limit.
fn distinct(mut names: Vec<String>) -> Result<Vec<String>, Error> {
    names.sort_unstable();
    names.dedup();
    if names.len() > MAX_QUERY_SUBCLUSTERS {
        Err(Error::BadRequest(
            format!(
                "too many subclusters in one request (the limit is {MAX_QUERY_SUBCLUSTERS}); omit \
                 name= to request all of them"
            )
            .into(),
        ))
    } else {
        Ok(names)
    }
}

fn seconds(text: &str) -> Result<Duration, Error> {
    let seconds: Option<u32> = text.parse().ok();
    let seconds = seconds.ok_or_else(|| {
        Error::BadRequest(
            "invalid wait= parameter: expected a number of seconds, such as wait=60".into(),
        )
    })?;
    Ok(Duration::from_secs(seconds.into()).min(MAX_LONG_POLL))
}
