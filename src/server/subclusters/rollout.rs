//! `/subclusters/NAME/rollout`: the revision that goes out to the nodes in waves.

use std::sync::Arc;

use ecconfigd_fleet::rollout::{Order, RolloutState, Rollouts, Target};
use ecconfigd_git::protocol::Id;
use ecconfigd_repository as repository;
use hyper::{Method, Request, Response, StatusCode};
use serde::{Deserialize, Serialize};

use super::administrator::Administrator;
use crate::app::App;
use crate::caller::Caller;
use crate::error::Error;
use crate::request_body::RequestBody;
use crate::response::Body;
use crate::{json, rollouts};

/// How often an order is given again because the leader has just decided something.
const MAX_ATTEMPTS: usize = 10;

/// The state, as clients are told.
#[derive(Serialize)]
pub(crate) struct RolloutStatus {
    /// The newest revision; none in an empty repository.
    revision: Option<u64>,
    commit: Option<Id>,
    /// `none` if revisions go to all nodes at once, `finished`, `running`, `paused` or `stopped`.
    pub(crate) state: &'static str,
    /// Why it has stopped.
    pub(crate) reason: Option<String>,
    /// The current wave, from 1, and how many there are.
    pub(crate) wave: Option<usize>,
    pub(crate) waves: Option<usize>,
    /// The newest revision that is for all nodes.
    finished: Option<u64>,
}

/// The body of a request.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct OrderRequest {
    order: RolloutOrder,
    /// The node that is to be held or let go.
    #[serde(default)]
    node: Option<String>,
}

/// What an administrator can order.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum RolloutOrder {
    Pause,
    Resume,
    Abort,
    Promote,
    Retry,
    Hold,
    Unhold,
}

impl RolloutStatus {
    pub(crate) fn of(snapshot: &repository::Snapshot) -> Self {
        let rollouts = snapshot.overrides.rollouts.as_ref();
        let head = snapshot.head.map(|head| head.commit);
        // How the revision before has fared says nothing of one that the leader has not taken up yet.
        let current =
            rollouts.and_then(Rollouts::current).filter(|it| Some(it.target.commit) == head);
        let stable = rollouts.and_then(|rollouts| rollouts.stable);
        let newest = rollouts.and_then(Rollouts::newest);
        let (state, reason) = match current.map(|rollout| &rollout.state) {
            Some(RolloutState::Running) => ("running", None),
            Some(RolloutState::Paused) => ("paused", None),
            Some(RolloutState::Stopped(why)) => ("stopped", Some(why.clone())),
            None if newest.is_none() => ("none", None),
            // The leader has not taken the newest revision up yet.
            None if newest.map(|it| it.commit) != head => ("running", None),
            None => ("finished", None),
        };
        Self {
            revision: snapshot.head.map(|head| head.revision),
            commit: snapshot.head.map(|head| head.commit),
            state,
            reason,
            wave: current.map(|rollout| rollout.wave() + 1),
            waves: current.map(|rollout| rollout.plan.waves.len()),
            finished: stable.map(|it| it.revision).or(snapshot.head.map(|head| head.revision)),
        }
    }
}

/// Answers with the state, after an order if there is one.
///
/// # Errors
/// If there is no such subcluster, [`Error::Forbidden`] if somebody else than an administrator gives an order, and
/// [`Error::BadRequest`] if it makes no sense now.
pub(super) async fn answer(
    app: &Arc<App>,
    name: String,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    let subcluster = app.subcluster(caller, name).await?;
    match *request.method() {
        Method::GET | Method::HEAD => {}
        Method::POST => {
            let administrator = Administrator::new(app, caller)?;
            let (what, order) = order_of(app, &subcluster, caller, request).await?;
            let changed = subcluster.clone();
            administrator
                .run(move |it| give_order((&it.app, &it.caller), &changed, what, &order))
                .await?;
        }
        _ => return Err(Error::BadMethod("GET, HEAD, POST")),
    }
    Ok(json::respond(StatusCode::OK, &RolloutStatus::of(&subcluster.snapshot())))
}

/// The order in a request, and what the record says of it.
async fn order_of(
    app: &Arc<App>,
    subcluster: &repository::Subcluster,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<(&'static str, Order), Error> {
    let OrderRequest { order, node } = json::read(app, caller, request).await?;
    let node = || node.ok_or_else(|| Error::BadRequest("name the node that is meant".into()));
    Ok(match order {
        RolloutOrder::Pause => ("paused", Order::Pause),
        RolloutOrder::Resume => ("resumed", Order::Resume),
        RolloutOrder::Abort => {
            ("stopped", Order::Stop(format!("{} has stopped it", caller.account.name)))
        }
        RolloutOrder::Promote => ("ended", Order::Promote),
        RolloutOrder::Retry => ("began again with", Order::Retry),
        RolloutOrder::Hold => {
            let node = node()?;
            let present = present_revision(app, subcluster, &node).await?;
            ("held a node in", Order::Hold(node, present))
        }
        RolloutOrder::Unhold => ("let a node go in", Order::Unhold(node()?)),
    })
}

/// The revision that a node has, as far as it has told.
async fn present_revision(
    app: &Arc<App>,
    subcluster: &repository::Subcluster,
    node: &str,
) -> Result<Target, Error> {
    let all = app.all_nodes.collect(&app.log, &app.nodes).await;
    let mut commits = all.reports.iter().filter_map(|received| {
        let is_meant = received.report.node.eq_ignore_ascii_case(node);
        let mut parts = received.report.parts.iter().filter(|_| is_meant);
        parts.find(|part| part.subcluster == subcluster.name().as_str())?.commit
    });
    let (commit, node) = (commits.next(), node.escape_debug());
    if commits.any(|other| Some(other) != commit) {
        return Err(Error::BadRequest(format!(
            "several machines say that they are {node}, with different revisions: eccfg nodes tells from where"
        )));
    }
    let revision = |commit| Some(Target { commit, revision: subcluster.revision_of(commit)? });
    commit.and_then(revision).ok_or_else(|| {
        let name = subcluster.name();
        Error::BadRequest(format!("no node {node} has told which revision of {name} it has"))
    })
}

/// Gives the order of an administrator, and records it with the verb `what`. Blocks.
///
/// # Errors
/// If it makes no sense now, or could not be committed.
pub(crate) fn give_order(
    (app, caller): (&App, &Caller),
    subcluster: &repository::Subcluster,
    what: &str,
    order: &Order,
) -> Result<(), Error> {
    let name = subcluster.name();
    for _ in 0..MAX_ATTEMPTS {
        let rollouts = subcluster.snapshot().overrides.rollouts.clone().unwrap_or_default();
        let Some(next) = rollouts.after(order.clone()) else {
            return Err(Error::BadRequest(format!(
                "this makes no sense for {name} now: eccfg rollout tells how its rollout is, and eccfg nodes which nodes are held"
            )));
        };
        if rollouts::propose(app, subcluster, next, caller.author())? {
            app.log.audit(caller.audit_record(format!("{what} the rollout of {name}")));
            return Ok(());
        }
    }
    Err(Error::Busy)
}
