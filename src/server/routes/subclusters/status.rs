//! The state of one subcluster, as clients are told.

use std::collections::BTreeMap;

use ecconfigd_control::{App, Error, unreadable};
use ecconfigd_fleet::rollout::RolloutState;
use ecconfigd_git::protocol::Id;
use ecconfigd_http::query::parameters;
use ecconfigd_http::response::Body;
use ecconfigd_repository::{RUNNING, Snapshot};
use hyper::{Request, Response, StatusCode};
use serde::Serialize;

use crate::request::json;

/// One subcluster.
#[derive(Serialize)]
pub(super) struct SubclusterStatus<'a> {
    name: &'a str,
    /// The newest revision of the live configuration; none in an empty repository.
    revision: Option<u64>,
    /// The commit of that revision.
    commit: Option<Id>,
    /// The newest commit of the saved running configurations, if there are any.
    running: Option<Id>,
    conflict: bool,
    /// Whether the revision is the one that is meant for the node that asks, as they go out in waves.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    in_waves: bool,
    /// Whether others wait for what this node makes of the revision.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    watched: bool,
    /// Those that this node is to leave.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    withdrawn: Vec<Id>,
    /// How often the revision has begun to go out again.
    #[serde(skip_serializing_if = "is_zero")]
    attempt: u32,
    /// The accounts that pushed the commits that were asked for, where they are not the authors.
    #[serde(skip_serializing_if = "Option::is_none")]
    pushed_by: Option<BTreeMap<Id, String>>,
    /// Why administrators have had them go live although they were invalid, if they have.
    #[serde(skip_serializing_if = "Option::is_none")]
    forced: Option<BTreeMap<Id, String>>,
    /// Why nothing else can be told.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

impl<'a> SubclusterStatus<'a> {
    pub(super) fn new(name: &'a str, snapshot: &Snapshot) -> Self {
        Self {
            name,
            revision: snapshot.head.map(|head| head.revision),
            commit: snapshot.head.map(|head| head.commit),
            running: snapshot.get(RUNNING).map(|running| running.target),
            conflict: snapshot.overrides.conflict.is_some(),
            in_waves: false,
            watched: false,
            withdrawn: Vec::new(),
            attempt: 0,
            pushed_by: None,
            forced: None,
            error: None,
        }
    }

    /// The state as it is for one node, which may not have its turn for the newest revision yet.
    pub(super) fn for_node(name: &'a str, snapshot: &Snapshot, node: Option<&str>) -> Self {
        let mut status = Self::new(name, snapshot);
        let (Some(node), Some(rollouts)) = (node, &snapshot.overrides.rollouts) else {
            return status;
        };
        if let Some(target) = rollouts.target_for(node) {
            status.in_waves = true;
            status.revision = Some(target.revision);
            status.commit = Some(target.commit);
            let current = rollouts.current().filter(|rollout| rollout.target == target);
            status.attempt = current.map_or(0, |rollout| rollout.attempt);
            status.watched = current.is_some_and(|rollout| rollout.state == RolloutState::Running);
        }
        status.withdrawn.clone_from(&rollouts.withdrawn);
        status
    }

    /// The state of a subcluster whose repository cannot be read.
    pub(super) fn unreadable(name: &'a str) -> Self {
        let error = Some(unreadable(name));
        Self { error, ..Self::new(name, &Snapshot::default()) }
    }

    fn load(app: &App, name: &'a str) -> Result<Self, Error> {
        match app.store.get_if_open(name) {
            Some(Ok(subcluster)) => Ok(Self::new(name, &subcluster.snapshot())),
            Some(Err(error)) => Err(error.into()),
            None => Ok(Self::unreadable(name)),
        }
    }
}

fn is_zero(number: &u32) -> bool {
    *number == 0
}

/// Answers with the present state of a subcluster.
///
/// # Errors
/// If there is no such subcluster.
pub(super) fn respond(app: &App, status: StatusCode, name: &str) -> Result<Response<Body>, Error> {
    Ok(json::respond(status, &SubclusterStatus::load(app, name)?))
}

/// Answers `GET /subclusters/NAME`, to which `commit=ID&commit=…` adds who pushed these revisions,
/// and why they went live although they were invalid.
///
/// # Errors
/// If there is no such subcluster, and [`Error::BadRequest`] if a value is no id of a commit.
pub(super) fn get<B>(app: &App, name: &str, request: &Request<B>) -> Result<Response<Body>, Error> {
    let invalid = || Error::BadRequest("commit= takes the id of a commit in full".into());
    let commits = parameters(request.uri().query(), "commit");
    let commits = commits.map(|text| Id::from_hex(text?.as_bytes()).ok_or_else(invalid));
    let commits: Vec<Id> = commits.collect::<Result<_, _>>()?;
    let pushers = commits.iter().filter_map(|&id| Some((id, app.log.pusher(name, id)?)));
    let pushed_by = (!commits.is_empty()).then(|| pushers.collect());
    let forced = (!commits.is_empty()).then(|| app.log.forced(name, &commits));
    let status = SubclusterStatus { pushed_by, forced, ..SubclusterStatus::load(app, name)? };
    Ok(json::respond(StatusCode::OK, &status))
}
