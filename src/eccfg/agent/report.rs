//! Builds this node's report: its name, revisions, mail server status, last failure and drift.

use ecconfigd_api::{NodeReport, ReloadResult, ReportedSubcluster};
use ecconfigd_base::message::Message;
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

/// The report as query parameters. Empty for any working copy other than the node's own.
pub fn status_parameters(session: &Session, working_copy: &WorkingCopy) -> Result<String, Error> {
    let Some(node) = known_name(session)? else { return Ok(String::new()) };
    // During an update it is not yet known which revision the node will end up with.
    if !is_node_working_copy(session, working_copy)? || working_copy.paths.is_updating() {
        return Ok(String::new());
    }
    let paths = &working_copy.paths;
    let (record, commits) = (AgentState::load(&paths.state), checked_out(working_copy)?);
    let rejected = record.rejected.as_ref();
    let part = |(index, head): (usize, Option<git2::Oid>)| ReportedSubcluster {
        commit: head.map(Into::into),
        rejected: rejected.and_then(|release| release.commits.get(index).copied()),
        attempt: rejected.and_then(|release| release.attempts.get(index).copied()).unwrap_or(0),
        ..ReportedSubcluster::default()
    };
    let reloads = reload::is_enabled(session)?;
    let has_failed = reloads && record.reload_pending;
    let edits = local_edits(working_copy).unwrap_or_else(|error| {
        tracing::debug!("cannot scan for local changes: {error}");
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
        failure: record.failure_details,
        confirmed: Some(record.confirmed == commits),
        was_unhealthy: record.unchecked == commits,
        restart: pending_restart(paths).map(line),
        edited: edits.map(line),
        differs: record
            .running_differences
            .filter(|(compared, _)| *compared == commits)
            .map(|(_, options)| line(options)),
        version: Some(ecconfigd_base::version::full().to_owned()),
    };
    Ok(report.to_query())
}

/// Whether this is the node's own working copy, as opposed to one created elsewhere with `--wc`.
pub fn is_node_working_copy(session: &Session, working_copy: &WorkingCopy) -> Result<bool, Error> {
    let node_paths = WorkingCopyPaths::of(&session.layout.working_copy())?;
    Ok(working_copy.paths.tree == node_paths.tree)
}

/// The name that servers know the node by: the name in its key, or else the configured name if valid.
pub fn known_name(session: &Session) -> Result<Option<String>, Error> {
    match NodeIdentity::load(&session.layout) {
        Ok(Some(identity)) => Ok(Some(identity.name)),
        _ => node_name(session),
    }
}

/// The configured node name, if it is valid.
pub fn node_name(session: &Session) -> Result<Option<String>, Error> {
    configured_name(session).map(|name| Some(name).filter(|name| is_node_name(name)))
}

/// The node name in cluster.boot, or else the short host name.
pub fn configured_name(session: &Session) -> Result<String, Error> {
    let host = nix::unistd::gethostname().unwrap_or_default();
    let host = host.to_string_lossy();
    let boot = session.cluster_boot()?;
    let short_host = || host.split('.').next().unwrap_or_default().to_owned();
    Ok(boot.map_or_else(short_host, |boot| boot.node_name(&host).to_owned()))
}

/// Records the result of an update for the next report.
pub fn record_failure(paths: &WorkingCopyPaths, error: Option<&Error>) {
    let details = match error {
        Some(Error::Rejected { rejection, .. }) => Some(rejection.failure.truncated()),
        Some(Error::Reload(error)) => Some(error.failure().truncated()),
        _ => None,
    };
    let line = match &details {
        Some(failure) => Some(format!("{}: {}", failure.summary(), failure.cause())),
        None => error.map(|error| Message { notes: Vec::new(), ..Message::new(error) }.one_line()),
    };
    AgentState::update_if_possible(&paths.state, |record| {
        (record.failure, record.failure_details) = (line, details.map(Box::new));
    });
}

/// Clears the last failure and notifies the server once nothing blocks the newest revision. Otherwise `eccfg nodes`
/// would keep showing a resolved conflict until the next update.
///
/// # Errors
/// [`Error::Worktree`] if the working copy cannot be read.
pub fn report_end_of_conflict(session: &Session) -> Result<(), Error> {
    let working_copy = session.working_copy()?;
    let record = AgentState::load(&working_copy.paths.state);
    if record.failure.is_some() && !is_blocked(&working_copy, &record)? {
        record_failure(&working_copy.paths, None);
        report_status(session, &working_copy)?;
    }
    Ok(())
}

fn is_blocked(working_copy: &WorkingCopy, record: &AgentState) -> Result<bool, Error> {
    if working_copy.ensure_no_conflicts().is_err() {
        return Ok(true);
    }
    let mut newest = Vec::new();
    for checkout in &working_copy.checkouts {
        newest.push(checkout.upstream().map_or_else(|| working_copy.head(checkout), Ok)?);
    }
    if record.rejected.as_ref().is_some_and(|rejected| rejected.blocks(&ids(&newest), &[])) {
        return Ok(true);
    }
    Ok(!working_copy.plan(&newest, MergeStrategy::Abort)?.conflicts.is_empty())
}
