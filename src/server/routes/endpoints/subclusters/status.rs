//! Subcluster status, served from memory, either immediately or as a long poll.

use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::query::{flag, parameters};
use ecconfigd_api::{AgentReport, NumberedCommit, SubclusterHead};
use ecconfigd_control::changes::ChangeListener;
use ecconfigd_control::rollouts::{SubclusterRollout, pull_wait};
use ecconfigd_control::subclusters::accepted;
use ecconfigd_control::{App, Error, unreadable};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::Snapshot;
use hyper::StatusCode;
use tokio::time::{Instant, sleep};

use crate::endpoints::files::conditional::TaggedContent;
use crate::endpoints::{Call, HandlerResult};
use crate::request::json;

/// How long a node that keeps its release waits for its new assignment. The start and the stop of a rollout change the
/// assignments of all nodes, and those that have to load or revert something go first.
const SAME_RELEASE_DELAY: Duration = Duration::from_millis(300);

/// A node that requests its assignment instead of the newest revisions.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct PollingNode {
    /// In lower case.
    pub(super) name: String,
    /// Whether it is new, and wants the stable release whatever is rolling out.
    pub(super) wants_stable: bool,
    /// Whether a person or a script has run `eccfg pull`.
    pub(super) is_manual: bool,
    /// From the report in the request. Boxed to keep long polls small.
    pub(super) report: Option<Box<AgentReport>>,
}

/// The newest revision.
fn head(name: &str, snapshot: &Snapshot) -> SubclusterHead {
    SubclusterHead {
        name: name.to_owned(),
        revision: snapshot.head.map(|head| head.revision),
        commit: snapshot.head.map(|head| head.commit),
        conflict: snapshot.overrides.conflict.is_some(),
        ..SubclusterHead::default()
    }
}

/// Replaces the newest revisions with those assigned to the node. The revisions of its own subcluster and of `global`
/// come from one assignment, so they are always one release. A client that names several other subclusters has no
/// subcluster of its own, and gets only revisions.
fn assign(
    app: &App,
    heads: &mut [SubclusterHead],
    snapshots: &[(&str, Arc<Snapshot>)],
    node: &PollingNode,
) {
    let snapshot = |name: &str| {
        let (_, snapshot) = snapshots.iter().find(|(other, _)| *other == name)?;
        Some(snapshot)
    };
    let assigned = |name: &str| {
        let rollout =
            SubclusterRollout::of_snapshots(app, name, snapshot(name)?, snapshot(GLOBAL)?)?;
        if node.wants_stable {
            Some(rollout.stable_assignment(&node.name))
        } else {
            rollout.assignment(&node.name, node.report.as_deref())
        }
    };

    let non_global_count = heads.iter().filter(|head| head.name != GLOBAL).count();
    let mut own_assignment = None;
    for head in heads.iter_mut().filter(|head| head.name != GLOBAL) {
        let Some(assignment) = assigned(&head.name) else {
            // Without `global` there is no assignment, and the newest revision may be unproven.
            if snapshot(GLOBAL).is_none() {
                *head = SubclusterHead { name: head.name.clone(), ..unreadable_head(GLOBAL) };
            }
            continue;
        };
        set_revision(head, assignment.release.own);
        if non_global_count == 1 {
            let carries_mail = node.report.as_ref().is_none_or(|report| report.has_mail_server);
            if node.is_manual && carries_mail {
                head.pull_wait = pull_wait(app, &head.name, &node.name);
            }
            head.assignment = Some(assignment.clone());
            own_assignment = Some(assignment);
        }
    }

    if let Some(head) = heads.iter_mut().find(|head| head.name == GLOBAL)
        && let Some(assignment) = own_assignment.or_else(|| assigned(GLOBAL))
    {
        set_revision(head, assignment.release.global);
        head.assignment = (non_global_count == 0).then_some(assignment);
    }
}

fn set_revision(head: &mut SubclusterHead, assigned: NumberedCommit) {
    head.revision = Some(assigned.revision);
    head.commit = Some(assigned.commit);
}

/// The status of a subcluster whose repository cannot be read.
fn unreadable_head(name: &str) -> SubclusterHead {
    SubclusterHead { name: name.to_owned(), error: Some(unreadable(name)), ..Default::default() }
}

fn load(app: &App, name: &str) -> Result<SubclusterHead, Error> {
    match app.store.get_if_open(name) {
        Some(subcluster) => Ok(head(name, &subcluster?.snapshot())),
        None => Ok(unreadable_head(name)),
    }
}

/// Responds with a subcluster's current status.
///
/// # Errors
/// If the subcluster does not exist.
pub(super) fn respond(app: &App, status: StatusCode, name: &str) -> HandlerResult {
    Ok(json::respond(status, &load(app, name)?))
}

/// Handles `GET /subclusters/NAME`. For each `commit=ID`, the response includes who pushed it and any reason given for
/// `force-invalid`. With `accepted`, it includes when the changes were accepted.
pub(crate) async fn get(call: Call<'_>) -> HandlerResult {
    let app = call.app;
    let name = &call.subcluster;
    let invalid =
        || Error::BadRequest("invalid commit= parameter: expected a full commit ID".into());
    let commits = parameters(call.query(), "commit");
    let commits = commits.map(|text| Id::from_hex(text?.as_bytes()).ok_or_else(invalid));
    let commits: Vec<Id> = commits.collect::<Result<_, _>>()?;

    let pushers =
        commits.iter().filter_map(|&id| Some((id, app.log.state().pushers.get(name, id)?)));
    let pushed_by = (!commits.is_empty()).then(|| pushers.collect());
    let reasons =
        commits.iter().filter_map(|&id| Some((id, app.log.state().forced.reason(name, id)?)));
    let forced = (!commits.is_empty()).then(|| reasons.collect());
    let approvers =
        commits.iter().filter_map(|&id| Some((id, app.log.state().pushers.approvers(name, id)?)));
    let approved_by = approvers.collect();
    let mut status = SubclusterHead { pushed_by, approved_by, forced, ..load(app, name)? };
    if flag(call.query(), "accepted")? {
        let worker = Arc::clone(app);
        let name = name.clone();
        let list = move || accepted::changes(&worker, &name);
        status.accepted = app.pools.reads.run_for(call.caller, list).await??;
    }
    Ok(json::ok(&status))
}

/// The status of the named subclusters (default: all) as JSON. With `node`, it shows the revisions assigned to that
/// node. Never blocks.
///
/// # Errors
/// If a named subcluster does not exist, or this server knows that it lacks changes.
pub(super) fn status_list(
    app: &Arc<App>,
    names: &[String],
    node: Option<&PollingNode>,
) -> Result<TaggedContent, Error> {
    Ok(TaggedContent::new(json::line(&heads(app, names, node)?)))
}

fn heads(
    app: &App,
    names: &[String],
    node: Option<&PollingNode>,
) -> Result<Vec<SubclusterHead>, Error> {
    if let Some(impairment) = app.log.health().poll_rejection(false) {
        return Err(Error::Impaired(impairment));
    }

    let is_named = !names.is_empty();
    let mut names: Vec<&str> = names.iter().map(String::as_str).collect();
    let all = if is_named { Vec::new() } else { app.store.names() };
    names.extend(all.iter().map(|name| name.as_str()));
    names.sort_unstable();
    names.dedup();

    let mut list = Vec::with_capacity(names.len());
    // One read, so that no node gets half of a change to its subcluster and `global`.
    let adds_global = node.is_some() && !names.contains(&GLOBAL);
    let wanted = names.iter().copied().chain(adds_global.then_some(GLOBAL));
    let mut snapshots = app.store.snapshots_of(wanted);
    let mut readable = Vec::new();
    // An assignment needs `global`, even if the response does not list it.
    if adds_global && let Some(Ok(global)) = snapshots.pop().flatten() {
        readable.push((GLOBAL, global));
    }
    for (name, snapshot) in names.into_iter().zip(snapshots) {
        match snapshot {
            Some(Ok(snapshot)) => {
                list.push(head(name, &snapshot));
                readable.push((name, snapshot));
            }
            Some(Err(error)) if is_named => return Err(error.into()),
            // The subcluster was deleted a moment ago.
            Some(Err(_)) => {}
            None => list.push(unreadable_head(name)),
        }
    }

    if let Some(node) = node {
        assign(app, &mut list, &readable, node);
    }
    Ok(list)
}

/// Rejects a request for an assignment if this server has no leader, because it may have missed a stop. The node then
/// tries another server.
pub(super) fn require_leader(app: &App, node: Option<&PollingNode>) -> Result<(), Error> {
    let health = app.log.health();
    match health.poll_rejection(true) {
        Some(impairment)
            if node.is_some_and(|node| !node.wants_stable) && !health.current().has_leader =>
        {
            Err(Error::Impaired(impairment))
        }
        _ => Ok(()),
    }
}

/// Waits until the status has a tag other than `known`, and returns the new status. Returns the unchanged status on
/// timeout or shutdown.
///
/// # Errors
/// If one of the subclusters is deleted.
pub(super) async fn wait_for_change(
    app: &Arc<App>,
    names: &[String],
    node: Option<&PollingNode>,
    known: &str,
    limit: Duration,
) -> Result<TaggedContent, Error> {
    let mut drain = app.drain.clone();
    let timed_out = sleep(limit);
    let drained = drain.requested();
    tokio::pin!(timed_out, drained);
    // The commits of the known status, once the poll has waited.
    let mut known_commits = None;
    loop {
        // Subscribe before reading, so that no change is missed in between.
        let mut changes = match node {
            Some(_) => ChangeListener::for_assignments(app, names),
            None => ChangeListener::new(app, names),
        };
        let heads = heads(app, names, node)?;
        let status = TaggedContent::new(json::line(&heads));
        let commits = Vec::from_iter(heads.into_iter().map(|head| head.commit));
        if status.tag() != known {
            if node.is_none() || known_commits.as_ref() != Some(&commits) {
                return Ok(status);
            }
            let deadline = timed_out.deadline().min(Instant::now() + SAME_RELEASE_DELAY);
            timed_out.as_mut().reset(deadline);
        }

        // Thousands of nodes wait at once, and the status is cheap to build again.
        drop(status);
        if known_commits.replace(commits).is_some() {
            tracing::trace!("long poll has woken up, and keeps waiting");
        } else {
            tracing::trace!("long poll is waiting for a change");
        }
        tokio::select! {
            () = changes.changed() => {}
            () = &mut timed_out => return status_list(app, names, node),
            () = &mut drained => return status_list(app, names, node),
        }
    }
}
