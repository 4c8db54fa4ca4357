//! Subcluster status, served from memory, either immediately or as a long poll.

use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::SubclusterHead;
use ecconfigd_api::query::parameters;
use ecconfigd_control::changes::ChangeListener;
use ecconfigd_control::fleet::assignment;
use ecconfigd_control::{App, Error, unreadable};
use ecconfigd_fleet::rollout::RolloutState;
use ecconfigd_git::protocol::Id;
use ecconfigd_http::response::Body;
use ecconfigd_repository::{RUNNING, Snapshot};
use hyper::{Request, Response, StatusCode};
use tokio::time::sleep;

use crate::request::json;
use crate::routes::files::conditional::TaggedContent;

/// The newest revision, or the one that is assigned to `node`.
pub(super) fn head(name: &str, snapshot: &Snapshot, node: Option<&str>) -> SubclusterHead {
    let assigned = node.map(|node| assignment(snapshot, node)).unwrap_or_default();
    let newest = snapshot.head.map(|head| (head.revision, head.commit));
    let (revision, commit) =
        assigned.target.map(|target| (target.revision, target.commit)).or(newest).unzip();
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

/// The status of a subcluster whose repository cannot be read.
fn unreadable_head(name: &str) -> SubclusterHead {
    SubclusterHead { name: name.to_owned(), error: Some(unreadable(name)), ..Default::default() }
}

fn load(app: &App, name: &str) -> Result<SubclusterHead, Error> {
    match app.store.get_if_open(name) {
        Some(subcluster) => Ok(head(name, &subcluster?.snapshot(), None)),
        None => Ok(unreadable_head(name)),
    }
}

/// Responds with a subcluster's current status.
///
/// # Errors
/// If the subcluster does not exist.
pub(super) fn respond(app: &App, status: StatusCode, name: &str) -> Result<Response<Body>, Error> {
    Ok(json::respond(status, &load(app, name)?))
}

/// Handles `GET /subclusters/NAME`. For each `commit=ID`, the response includes who pushed it and any reason given for
/// `force-invalid`.
///
/// # Errors
/// If the subcluster does not exist, and [`Error::BadRequest`] if a commit ID is malformed.
pub(super) fn get<B>(app: &App, name: &str, request: &Request<B>) -> Result<Response<Body>, Error> {
    let invalid =
        || Error::BadRequest("invalid commit= parameter: expected a full commit ID".into());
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

/// The status of the named subclusters (default: all) as JSON. With `node`, it shows the revisions assigned to that
/// node. Never blocks.
///
/// # Errors
/// If a named subcluster does not exist.
pub(super) fn status_list(
    app: &Arc<App>,
    names: &[String],
    node: Option<&str>,
) -> Result<TaggedContent, Error> {
    let is_named = !names.is_empty();
    let mut names: Vec<&str> = names.iter().map(String::as_str).collect();
    let all = if is_named { Vec::new() } else { app.store.names() };
    names.extend(all.iter().map(|name| name.as_str()));
    names.sort_unstable();
    names.dedup();
    let mut list = Vec::with_capacity(names.len());
    let mut unreadable = Vec::new();
    for name in names {
        match app.store.get_if_open(name) {
            Some(Ok(subcluster)) => list.push(head(name, &subcluster.snapshot(), node)),
            Some(Err(error)) if is_named => return Err(error.into()),
            // The subcluster was deleted a moment ago.
            Some(Err(_)) => {}
            None => {
                list.push(unreadable_head(name));
                unreadable.push(name.to_owned());
            }
        }
    }
    if !unreadable.is_empty() {
        app.reopen(unreadable);
    }
    Ok(TaggedContent::new(json::line(&list)))
}

/// Waits until the status has a tag other than `known`, and returns the new status. Returns the unchanged status on
/// timeout or shutdown.
///
/// # Errors
/// If one of the subclusters is deleted.
pub(super) async fn wait_for_change(
    app: &Arc<App>,
    (names, node): (&[String], Option<&str>),
    known: &str,
    limit: Duration,
) -> Result<TaggedContent, Error> {
    let mut drain = app.drain.clone();
    let timed_out = async {
        tokio::select! {
            () = drain.requested() => {}
            () = sleep(limit) => {}
        }
    };
    tokio::pin!(timed_out);
    loop {
        // Subscribe before reading, so that no change is missed in between.
        let mut changes = ChangeListener::new(app, names);
        let status = status_list(app, names, node)?;
        if status.tag() != known {
            return Ok(status);
        }
        tracing::trace!("long poll is waiting for a change");
        tokio::select! {
            () = changes.changed() => {}
            () = &mut timed_out => return Ok(status),
        }
    }
}
