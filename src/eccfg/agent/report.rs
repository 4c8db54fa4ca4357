//! What this node reports to the server: its name, its revisions, whether the mail server reads
//! them or must be started again for that, the error of the last update, and local changes.

use ecconfigd_api::{NodeReport, ReloadResult, ReportedSubcluster};
use ecconfigd_client::sanitize;
use ecconfigd_momentum::is_node_name;
use ecconfigd_worktree::{MergeStrategy, WorkingCopy, WorkingCopyPaths};

use super::drift::local_edits;
use super::reload;
use super::restart::pending_restart;
use super::state::{AgentState, checked_out, ids};
use crate::Error;
use crate::connection::best_effort::report_status;
use crate::login::identity::NodeIdentity;
use crate::session::Session;

/// The report as query parameters. It is empty if this is not the working copy of the node, but one
/// that a person has made elsewhere.
pub fn status_parameters(session: &Session, working_copy: &WorkingCopy) -> Result<String, Error> {
    let Some(node) = known_name(session)? else { return Ok(String::new()) };
    // While new files are on trial, nobody knows yet what this node will have.
    if !is_of_node(session, working_copy)? || working_copy.paths.is_updating() {
        return Ok(String::new());
    }
    let paths = &working_copy.paths;
    let (record, commits) = (AgentState::load(&paths.state), checked_out(working_copy)?);
    let rejected = record.rejected.as_ref();
    let part = |(index, head): (usize, Option<git2::Oid>)| ReportedSubcluster {
        commit: head.map(Into::into),
        refused: rejected.and_then(|it| it.commits.get(index).copied()),
        attempt: rejected.and_then(|it| it.attempts.get(index).copied()).unwrap_or(0),
        ..ReportedSubcluster::default()
    };
    let reloads = reload::is_done_here(session)?;
    let has_failed = reloads && record.reload_pending;
    let edits = local_edits(working_copy).unwrap_or_else(|error| {
        tracing::debug!("local changes are not reported: {error}");
        None
    });
    let line = |text: String| sanitize(text.as_bytes());
    let report = NodeReport {
        node,
        instance: Some(paths.instance()?),
        parts: working_copy.heads()?.into_iter().enumerate().map(part).collect(),
        reload: Some(if has_failed { ReloadResult::Failed } else { ReloadResult::Ok }),
        no_reload: !reloads,
        error: record.failure.map(line),
        confirmed: Some(record.confirmed == commits),
        unjudged: record.unchecked == commits,
        restart: pending_restart(paths).map(line),
        edited: edits.map(line),
        differs: record
            .running_differences
            .filter(|(of, _)| *of == commits)
            .map(|(_, it)| line(it)),
        version: Some(ecconfigd_base::version::full().to_owned()),
    };
    Ok(report.to_query())
}

/// Whether this is the working copy of the node, and not one that a person has made elsewhere.
pub fn is_of_node(session: &Session, working_copy: &WorkingCopy) -> Result<bool, Error> {
    let of_node = WorkingCopyPaths::of(&session.layout.working_copy())?;
    Ok(working_copy.paths.tree == of_node.tree)
}

/// The name by which servers know the node: that of its key, or else the configured one if it is valid.
pub fn known_name(session: &Session) -> Result<Option<String>, Error> {
    match NodeIdentity::load(&session.layout) {
        Ok(Some(identity)) => Ok(Some(identity.name)),
        _ => node_name(session),
    }
}

/// The name of the node, if this machine has a valid one.
pub fn node_name(session: &Session) -> Result<Option<String>, Error> {
    configured_name(session).map(|name| Some(name).filter(|name| is_node_name(name)))
}

/// The name of the node in cluster.boot, or else the short name of the host.
pub fn configured_name(session: &Session) -> Result<String, Error> {
    let host = nix::unistd::gethostname().unwrap_or_default();
    let host = host.to_string_lossy();
    let boot = session.cluster_boot()?;
    let short_host = || host.split('.').next().unwrap_or_default().to_owned();
    Ok(boot.map_or_else(short_host, |boot| boot.node_name(&host).to_owned()))
}

/// Records for the next report why the last update failed, or that it did not.
pub fn record_failure(paths: &WorkingCopyPaths, error: Option<&Error>) {
    AgentState::update_if_possible(&paths.state, |record| {
        record.failure = error.map(Error::to_string)
    });
}

/// Forgets why the last update failed and tells the server so, if nothing here is in the way of the newest
/// revision any more. Otherwise `eccfg nodes` would list the conflict until the next update. If that update
/// fails for another reason, it reports it.
///
/// # Errors
/// [`Error::Worktree`] if the working copy cannot be read.
pub fn report_end_of_conflict(session: &Session) -> Result<(), Error> {
    let working_copy = session.working_copy()?;
    let record = AgentState::load(&working_copy.paths.state);
    if record.failure.is_some() && !is_hindered(&working_copy, &record)? {
        record_failure(&working_copy.paths, None);
        report_status(session, &working_copy)?;
    }
    Ok(())
}

fn is_hindered(working_copy: &WorkingCopy, record: &AgentState) -> Result<bool, Error> {
    if working_copy.refuse_conflicts().is_err() {
        return Ok(true);
    }
    let mut newest = Vec::new();
    for checkout in &working_copy.checkouts {
        newest.push(checkout.upstream().map_or_else(|| working_copy.head(checkout), Ok)?);
    }
    if record.rejected.as_ref().is_some_and(|rejected| rejected.blocks(&ids(&newest), &[])) {
        return Ok(true);
    }
    Ok(!working_copy.plan(&newest, MergeStrategy::Refuse)?.conflicts.is_empty())
}
