//! Builds this node's report: its name, revisions, mail server status, last failure and drift.

use std::fs::{File, TryLockError};

use ecconfigd_api::{AgentReport, NodeFailure, NodeHealth, NodeReport, UpdateMethod};
use ecconfigd_base::message::ToMessage;
use ecconfigd_client::{HeadsQuery, RedactedReport, Remote, WaveEntry};
use ecconfigd_fleet::node::NodeMemory;
use ecconfigd_momentum::{AutoUpdate, is_node_name};
use ecconfigd_worktree::{MergeStrategy, SavedEdits, WorkingCopy, WorkingCopyPaths};

use super::assignment::{checked_out, commits_of};
use super::drift::{installed_edits, local_edits};
use super::probe;
use super::redaction::redactor;
use super::state::{AgentState, ids};
use crate::mail_server::console::is_manager;
use crate::mail_server::health::health_age;
use crate::mail_server::reload::reload_command;
use crate::mail_server::restart::PendingRestart;
use crate::mail_server::services::installed_names;
use crate::mail_server::{duravip, traffic};
use crate::node::identity::NodeIdentity;
use crate::node::moment;
use crate::node::profile::{custom_profile, own_profile};
use crate::{Context, Error};

/// Like [`node_report`], but also `None` for any working copy other than the node's own.
fn own_report(
    context: Context<'_>,
    working_copy: &WorkingCopy,
) -> Result<Option<RedactedReport>, Error> {
    let Some(node) = own_name(context, working_copy)? else { return Ok(None) };
    node_report(context, working_copy, &node)
}

/// The report of the node's own working copy. `None` during an update, when it is not yet known which release the
/// node will end up with.
pub fn node_report(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    node: &str,
) -> Result<Option<RedactedReport>, Error> {
    let report = build(context, working_copy, node)?;
    Ok(report.map(|report| RedactedReport::new(report, || redactor(context))))
}

/// Reports a trial whose health check is failing. That may last for the `confirm` time, during which the servers would
/// show the node as healthy on its previous release.
pub(crate) fn report_failing_trial(context: Context<'_>) -> Result<(), Error> {
    let working_copy = context.host.open_working_copy()?;
    let Some(node) = own_name(context, &working_copy)? else { return Ok(()) };
    // A trial counts as failed until it passes, in case the node crashes. That must not stop the rollout yet.
    if let Some(mut report) =
        build(context, &working_copy, &node)?.filter(|report| report.error.is_none())
        && report.agent.health == NodeHealth::Healthy
    {
        report.agent.health = NodeHealth::Unknown;
        context.host.try_report(&working_copy, RedactedReport::new(report, || redactor(context)));
    }
    Ok(())
}

fn build(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    node: &str,
) -> Result<Option<NodeReport>, Error> {
    let paths = &working_copy.paths;
    let record = AgentState::load(&paths.state);
    let current = checked_out(working_copy)?;

    // A node that cannot write its state may never finish the update, and would otherwise stay silent.
    if paths.is_updating() && record.write_error.is_none() {
        return Ok(None);
    }

    let boot = context.cluster_boot()?;
    // An invalid `environment` file is reported as the node's failure.
    let reloads = boot.as_ref().is_none_or(|boot| boot.reload_config_on_update)
        && !matches!(reload_command(context), Ok(None));
    let updates = match boot {
        Some(boot) if boot.autoupdate == AutoUpdate::Never => UpdateMethod::Manual,
        _ if is_watch_running(context) => UpdateMethod::Watch,
        _ => UpdateMethod::Timer,
    };
    let mut agent = match &record.memory {
        Some(memory) => memory.report(current, reloads, record.failure.is_some(), updates),
        None if reloads => AgentReport { checked_out: current, updates, ..AgentReport::default() },
        None => AgentReport { has_mail_server: false, updates, ..AgentReport::running(current) },
    };
    // That assignment was for another subcluster, so the servers would take this node to be ahead of them.
    if working_copy.is_moving() {
        agent.handled = None;
    }
    // The checks from before a boot say nothing about the mail server now.
    if reloads && record.boot != moment::boot() {
        agent.health = NodeHealth::Unknown;
        agent.healthy_for = 0;
    }
    // Each load overwrites the edits of installed files, so these are newer.
    agent.is_edited |= reloads && agent.loaded.is_some() && installed_edits(working_copy).is_some();
    if is_manager(context) {
        agent = agent.of_manager();
    }

    let commits = ids(&commits_of(working_copy, current));
    let edits = local_edits(context, working_copy, &record).unwrap_or_else(|error| {
        tracing::debug!("cannot scan for local changes: {error}");
        None
    });
    let is_touched = reloads && record.memory.as_ref().is_some_and(NodeMemory::is_touched);
    let may_run_edits = is_touched && agent.loaded == Some(current);
    let edits =
        edits.or_else(|| may_run_edits.then(|| "(discarded, but not yet reloaded)".to_owned()));
    let rejecting = record.memory.as_ref().filter(|memory| memory.has_rejected_assignment(reloads));
    let cause = rejecting.map(|memory| record.cause(memory));
    // An error of the last update takes precedence over the cause of a release that has failed. After a stop, that
    // cause is no longer an error, but the list of nodes still shows it for those that have stopped the rollout.
    let (error, failure) = match (record.failure.as_ref().or(record.write_error.as_ref()), cause) {
        (Some(error), _) => (Some(error.clone()), record.failure_details.clone()),
        (None, Some(cause)) => (Some(cause.one_line()), Some(Box::new(cause))),
        (None, None) => (None, record.causes.last().map(|(_, cause)| Box::new(cause.clone()))),
    };
    // An unreadable `environment` file is reported as the node's failure.
    let (search_path, main_file) =
        own_profile(context).map(|own| custom_profile(&own, node)).unwrap_or_default();

    let traffic = traffic::report(context, record.traffic_demand()).map(Box::new);

    Ok(Some(NodeReport {
        node: node.to_owned(),
        subcluster: working_copy.own_checkout().subcluster.clone(),
        instance: paths.instance()?,
        health_age: health_age(context).and_then(|age| age.as_secs().try_into().ok()),
        error,
        failure,
        restart: record.restart.as_ref().and_then(PendingRestart::describe),
        restart_for: record.restart.as_ref().and_then(|pending| pending.needed_by),
        edited: edits,
        differs: record
            .running_differences
            .filter(|(compared, _)| *compared == commits)
            .map(|(_, options)| options),
        probe: probe::status::failures(&paths.state),
        warning: duravip::warning(context),
        set_aside: SavedEdits::newest_directory(paths)
            .map(|directory| directory.display().to_string()),
        version: ecconfigd_base::version::full().to_owned(),
        agent,
        search_path,
        main_file,
        installed_names: installed_names(context),
        traffic,
    }))
}

/// Reports this node's status, if a server responds quickly.
pub fn report_status(context: Context<'_>, working_copy: &WorkingCopy) -> Result<(), Error> {
    if let Some(report) = own_report(context, working_copy)? {
        context.host.try_report(working_copy, report);
    }
    Ok(())
}

/// Reports a disk error that has kept an update or a revert from starting or ending. Other errors are ignored.
pub fn report_disk_error(context: Context<'_>, error: &Error) {
    if !error.is_from_disk() {
        return;
    }
    let reported = context.host.open_working_copy().and_then(|working_copy| {
        AgentState::update_if_possible(&working_copy.paths.state, |record| {
            record_failure(record, Some(error))
        });
        report_status(context, &working_copy)
    });
    if let Err(error) = reported {
        tracing::debug!("cannot report the failure: {error}");
    }
}

/// Sends the report to the server of `remote`. Servers ignore a report that is sent with a password for a node that
/// has a key, so unless `has_node_login` is set, such a node opens another connection. A failure is only logged.
pub fn send_report(
    context: Context<'_>,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
    has_node_login: bool,
) {
    send_report_with(context, remote, working_copy, has_node_login, WaveEntry::Planned);
}

/// Like [`send_report`], and asks for a place in the rollout.
pub(crate) fn send_report_with(
    context: Context<'_>,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
    has_node_login: bool,
    entry: WaveEntry,
) {
    let mut send = || -> Result<(), Error> {
        let Some(report) = own_report(context, working_copy)? else { return Ok(()) };
        let names = &working_copy.subclusters();
        let node = known_name(context)?.filter(|_| entry != WaveEntry::Planned);
        let node = node.as_deref();
        let query =
            HeadsQuery { names, report: Some(&report), node, entry, ..HeadsQuery::default() };
        match NodeIdentity::load(context.layout)? {
            Some(identity) if !has_node_login => {
                identity.connect(context, remote.address())?.poll_heads(&query)?
            }
            _ => remote.poll_heads(&query)?,
        };
        Ok(())
    };
    if let Err(error) = send() {
        tracing::debug!("cannot send the node's report: {error}");
    }
}

/// Lets other commands see that `eccfg watch` is running, until the result is dropped. `None` before the bootstrap.
pub fn announce_watch(context: Context<'_>) -> Option<File> {
    // The shared lock makes the exclusive one in `is_watch_running` fail.
    File::open(context.layout.eccfg()).ok().filter(|directory| directory.lock_shared().is_ok())
}

/// Whether `eccfg watch` is running on this node, in this process or another.
pub fn is_watch_running(context: Context<'_>) -> bool {
    File::open(context.layout.eccfg())
        .is_ok_and(|directory| matches!(directory.try_lock(), Err(TryLockError::WouldBlock)))
}

/// The node's name, if this is its own working copy. Any other one gets the newest release and sends no report.
pub fn own_name(context: Context<'_>, working_copy: &WorkingCopy) -> Result<Option<String>, Error> {
    if is_node_working_copy(context, working_copy)? { known_name(context) } else { Ok(None) }
}

/// Whether this is the node's own working copy, as opposed to a checkout or one created elsewhere with `--wc`.
pub fn is_node_working_copy(
    context: Context<'_>,
    working_copy: &WorkingCopy,
) -> Result<bool, Error> {
    if !context.is_node() {
        return Ok(false);
    }
    if !working_copy.paths.is_explicit {
        return Ok(true);
    }
    let node_paths = WorkingCopyPaths::of(&context.layout.working_copy())?;
    Ok(working_copy.paths.tree == node_paths.tree)
}

/// The name that servers know the node by: the name in its key, or else the configured name if valid.
pub fn known_name(context: Context<'_>) -> Result<Option<String>, Error> {
    match NodeIdentity::load(context.layout) {
        Ok(Some(identity)) => Ok(Some(identity.name)),
        _ => node_name(context),
    }
}

/// The configured node name, if it is valid.
pub fn node_name(context: Context<'_>) -> Result<Option<String>, Error> {
    configured_name(context).map(|name| Some(name).filter(|name| is_node_name(name)))
}

/// The node name in cluster.boot, or else the short host name.
pub fn configured_name(context: Context<'_>) -> Result<String, Error> {
    let host = nix::unistd::gethostname().unwrap_or_default();
    let host = host.to_string_lossy();
    let boot = context.cluster_boot()?;
    let short_host = || host.split('.').next().unwrap_or_default().to_owned();
    Ok(boot.map_or_else(short_host, |boot| boot.node_name(&host).to_owned()))
}

/// Records the error of an update for the next report. A failed release is reported from [`AgentState::causes`].
pub fn record_failure(record: &mut AgentState, error: Option<&Error>) {
    let details = match error {
        Some(Error::Reload(error)) => Some(error.failure().truncated()),
        _ => None,
    };
    record.failure = match (&details, error) {
        (Some(failure), _) => Some(failure.one_line()),
        (None, None | Some(Error::Rejected { .. })) => None,
        (None, Some(error @ Error::FailingEdits(failure))) => {
            // Every account can read this line, and the output may quote the edits.
            let failure = NodeFailure { may_quote_secrets: true, ..NodeFailure::clone(failure) };
            Some(format!("{}: {}", error.to_message().summary(), failure.cause()))
        }
        (None, Some(error)) => Some(error.to_message().without_notes().one_line()),
    };
    record.failure_details = details.map(Box::new);
}

/// Clears the last failure and notifies the server once nothing blocks the newest revision. Otherwise `eccfg nodes`
/// would keep showing a resolved conflict until the next update.
pub fn report_end_of_conflict(context: Context<'_>) -> Result<(), Error> {
    let working_copy = context.host.open_working_copy()?;
    let record = AgentState::load(&working_copy.paths.state);
    if record.failure.is_some()
        && record.failure_details.is_none()
        && !has_conflicts(&working_copy)?
    {
        AgentState::update_if_possible(&working_copy.paths.state, |record| {
            record_failure(record, None)
        });
        report_status(context, &working_copy)?;
    }
    Ok(())
}

/// Whether the working copy has unresolved conflicts, or local edits that conflict with the last fetched revisions.
fn has_conflicts(working_copy: &WorkingCopy) -> Result<bool, Error> {
    if working_copy.ensure_no_conflicts().is_err() {
        return Ok(true);
    }
    let mut newest = Vec::new();
    for checkout in &working_copy.checkouts {
        newest.push(match checkout.upstream() {
            Some(upstream) => upstream,
            None => working_copy.head(checkout)?,
        });
    }
    Ok(!working_copy.plan(&newest, MergeStrategy::Abort)?.conflicts.is_empty())
}
