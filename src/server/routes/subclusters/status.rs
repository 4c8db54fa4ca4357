//! The state of one subcluster, as clients are told.

use ecconfigd_api::SubclusterHead;
use ecconfigd_api::query::parameters;
use ecconfigd_control::fleet::assignment;
use ecconfigd_control::{App, Error, unreadable};
use ecconfigd_fleet::rollout::RolloutState;
use ecconfigd_git::protocol::Id;
use ecconfigd_http::response::Body;
use ecconfigd_repository::{RUNNING, Snapshot};
use hyper::{Request, Response, StatusCode};

use crate::request::json;

/// The newest revision, or the one that is assigned to `node`.
pub(super) fn head(name: &str, snapshot: &Snapshot, node: Option<&str>) -> SubclusterHead {
    let assigned = node.map(|node| assignment(snapshot, node)).unwrap_or_default();
    let newest = snapshot.head.map(|head| (head.revision, head.commit));
    let (revision, commit) = assigned.target.map(|it| (it.revision, it.commit)).or(newest).unzip();
    let rollout = assigned.target.and_then(|target| assigned.rollout_of(target));
    SubclusterHead {
        name: name.to_owned(),
        revision,
        commit,
        running: snapshot.get(RUNNING).map(|running| running.target),
        conflict: snapshot.overrides.conflict.is_some(),
        in_waves: assigned.in_waves,
        watched: rollout.is_some_and(|rollout| rollout.state == RolloutState::Running),
        withdrawn: assigned.withdrawn.to_vec(),
        attempt: rollout.map_or(0, |rollout| rollout.attempt),
        ..SubclusterHead::default()
    }
}

/// What is known of a subcluster whose repository cannot be read.
pub(super) fn unreadable_head(name: &str) -> SubclusterHead {
    SubclusterHead { name: name.to_owned(), error: Some(unreadable(name)), ..Default::default() }
}

fn load(app: &App, name: &str) -> Result<SubclusterHead, Error> {
    match app.store.get_if_open(name) {
        Some(subcluster) => Ok(head(name, &subcluster?.snapshot(), None)),
        None => Ok(unreadable_head(name)),
    }
}

/// Answers with the present state of a subcluster.
///
/// # Errors
/// If there is no such subcluster.
pub(super) fn respond(app: &App, status: StatusCode, name: &str) -> Result<Response<Body>, Error> {
    Ok(json::respond(status, &load(app, name)?))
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
    let pushers =
        commits.iter().filter_map(|&id| Some((id, app.log.state().pushers.get(name, id)?)));
    let pushed_by = (!commits.is_empty()).then(|| pushers.collect());
    let forced = (!commits.is_empty()).then(|| app.log.state().audit.forced(name, &commits));
    let status = SubclusterHead { pushed_by, forced, ..load(app, name)? };
    Ok(json::respond(StatusCode::OK, &status))
}
