//! Tries the node's servers in order until one can serve the pull.

use std::thread::sleep;
use std::time::{Duration, Instant};

use ecconfigd_api::PullWait;
use ecconfigd_client::{Remote, WaveEntry};
use ecconfigd_fleet::node::NodeMemory;
use ecconfigd_worktree::WorkingCopy;

use super::heads::newest_heads;
use super::monitor;
use super::probe::status;
use super::report::{is_watch_running, report_disk_error, send_report, send_report_with};
use super::state::AgentState;
use super::update::{OlderRevision, Update, UpdateMode, UpdateResult, working_copy_to_update};
use crate::mail_server::traffic::MailCounters;
use crate::node::identity::NodeIdentity;
use crate::{AgentEvent, Context, Error, Login};

/// The time between updates while the health checks are failing.
pub const WAITING_INTERVAL: Duration = Duration::from_secs(1);

/// How a pull has ended that may wait for a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PullEnd {
    /// The node has what it can get without a person.
    Done,
    /// The rollout that it waited for has stopped.
    Stopped,
    /// That rollout has not got far enough in time.
    TimedOut,
}

/// Repeats a [`pull`] while one mail server tries a change first: until the verdict if that is this node, and otherwise
/// until this node has the change. Later commits do not extend the wait.
///
/// # Errors
/// As for [`pull`].
pub fn pull_through_rollout(
    context: Context<'_>,
    mode: UpdateMode,
    timeout: Duration,
) -> Result<PullEnd, Error> {
    let start = Instant::now();
    let Some(first) = pull_once(context, mode)? else { return Ok(PullEnd::Done) };
    let mode = UpdateMode { retries_rejected: false, ..mode };
    let state_directory = context.host.open_working_copy()?.paths.state;
    let mut wait = Some(first);
    let mut shown = None;
    loop {
        let memory = AgentState::load(&state_directory).memory;
        let Some(assignment) = memory.as_ref().map(NodeMemory::assignment) else {
            return Ok(PullEnd::Done);
        };
        let is_first = wait.is_some_and(|wait| wait.is_first);
        let reached = if is_first { assignment.stable } else { assignment.release };
        if reached.contains(first.release) {
            return Ok(PullEnd::Done);
        } else if assignment.is_stopped() {
            return Ok(PullEnd::Stopped);
        } else if wait.is_none() {
            context.emit(AgentEvent::RolloutWaits);
            return Ok(PullEnd::Done);
        } else if start.elapsed() >= timeout + Duration::from_secs(assignment.bake.into()) {
            return Ok(PullEnd::TimedOut);
        }
        if shown.replace(is_first) != Some(is_first) {
            context.emit(AgentEvent::AwaitingVerdict { is_first, bake: assignment.bake });
        }
        sleep(WAITING_INTERVAL);
        wait = pull_once(context, mode)?;
    }
}

/// Updates the working copy from the first server that can serve it. The node moves to an older revision only if no
/// server has its current one, and a person has allowed that, here or on the servers. It accepts an assignment that is
/// older than one that it has seen if a majority of the cluster has nothing newer.
///
/// # Errors
/// [`Error::Refused`] if the user has to act first, as on a conflict; [`Error::Rejected`] if the new files fail on
/// this node, or failed earlier and the pull is manual; [`Error::Reload`] if the mail server does not reload.
pub fn pull(context: Context<'_>, mode: UpdateMode) -> Result<(), Error> {
    pull_once(context, mode).map(drop)
}

fn pull_once(context: Context<'_>, mode: UpdateMode) -> Result<Option<PullWait>, Error> {
    let Some(update) = Update::prepare(context, mode)? else { return Ok(None) };
    let result =
        pull_from_any_server(&update).inspect_err(|error| report_disk_error(context, error));
    let Err(error) = result else { return Ok(update.pull_wait.get()) };

    // A bad release must not stay live because it has cut the node off, or has made the update fail.
    if may_have_prevented_checks(&error)
        && let Err(rejection) = check_until_decided(context, mode)
        && rejection.to_string() != error.to_string()
    {
        context.emit(AgentEvent::Failed(&error));
        return Err(rejection);
    }
    Err(error)
}

/// Checks the mail server without a server, until it is healthy or has been reverted.
pub fn check_until_decided(context: Context<'_>, mode: UpdateMode) -> Result<UpdateResult, Error> {
    until_decided(context, || monitor::check_without_server(context, mode))
}

/// Whether a pull with this error may have ended before it checked the mail server's health.
fn may_have_prevented_checks(error: &Error) -> bool {
    matches!(
        error,
        Error::Remote(_)
            | Error::Older { .. }
            | Error::Host { .. }
            | Error::File { .. }
            | Error::Worktree(_)
    )
}

/// Repeats `update` while the mail server is neither healthy nor unhealthy, which takes at most the `confirm` time.
fn until_decided(
    context: Context<'_>,
    mut update: impl FnMut() -> Result<UpdateResult, Error>,
) -> Result<UpdateResult, Error> {
    let mut result = update()?;
    if result == UpdateResult::Waiting {
        context.emit(AgentEvent::HealthUndecided);
    }
    while result == UpdateResult::Waiting {
        sleep(WAITING_INTERVAL);
        result = update()?;
    }
    Ok(result)
}

/// Tries each server in turn. If that ends with a revision older than the node's, tries them again, and accepts
/// such a revision if the user allows it or a majority confirms it.
fn pull_from_any_server(update: &Update<'_>) -> Result<(), Error> {
    let Update { context, mode, .. } = *update;
    let login = if mode.is_automatic { Login::Service } else { Login::Reader };
    let mut working_copy = working_copy_to_update(context)?;
    if mode.is_automatic
        && !is_watch_running(context)
        && let Some(counters) = MailCounters::of(context)
    {
        counters.read_once();
    }

    let servers = context.host.servers(&working_copy)?;
    let mut pull_with_failover = |older| {
        let pull_from =
            &mut |remote: &mut Remote| pull_from(update, remote, &mut working_copy, older);
        context.host.with_failover(&servers, login, pull_from).map(drop)
    };
    let older = if mode.allows_older {
        OlderRevision::Accepted
    } else {
        OlderRevision::AcceptedIfConfirmed
    };
    // The first round rejects older revisions, or a lagging server would win over one that is up to date.
    let result = match pull_with_failover(OlderRevision::Rejected) {
        Err(older_error @ Error::Older { .. }) => match pull_with_failover(older) {
            // No server can serve the second round either, so the older revision remains the reason.
            Err(error) if error.is_server_specific() => Err(older_error),
            second_result => second_result,
        },
        result => result,
    };

    // Refreshes the SMTP probe's results for the report, unless `eccfg watch` does that in the background.
    if !result.as_ref().is_err_and(Error::is_server_specific) && !is_watch_running(context) {
        status::refresh(context);
    }
    match result {
        // Already reported. Otherwise the timer would repeat the error every minute.
        Err(Error::Rejected { is_repeat: true, .. }) if mode.is_automatic => Ok(()),
        result => result,
    }
}

/// Updates the working copy from one server, and reports the result if anything happened.
fn pull_from(
    update: &Update<'_>,
    remote: &mut Remote,
    working_copy: &mut WorkingCopy,
    older: OlderRevision,
) -> Result<(), Error> {
    let context = update.context;
    // The server ignores what a password says about a node that has a key.
    let has_node_login = context.host.has_node_login();
    let is_ignored = !has_node_login && matches!(NodeIdentity::load(context.layout), Ok(Some(_)));
    if is_ignored && update.mode.entry != WaveEntry::Planned {
        send_report_with(context, remote, working_copy, has_node_login, update.mode.entry);
    }
    let mut heads = match older {
        // The update requests confirmed heads itself.
        OlderRevision::AcceptedIfConfirmed => None,
        _ => Some(newest_heads(context, remote, working_copy, update.mode.entry)?),
    };
    update.pull_wait.set(heads.iter().flatten().find_map(|head| head.pull_wait));
    // Loaded after the poll, because building the report may change the state.
    let state_before = AgentState::load(&working_copy.paths.state);
    let result = until_decided(context, || update.run(remote, working_copy, heads.take(), older));
    let has_state_changed = AgentState::load(&working_copy.paths.state) != state_before;
    let has_done_nothing = matches!(
        result,
        Ok(UpdateResult::UpToDate | UpdateResult::Postponed)
            | Err(Error::Rejected { is_repeat: true, .. } | Error::Older { .. })
    );

    if has_state_changed || !has_done_nothing || is_ignored {
        send_report(context, remote, working_copy, has_node_login);
    }
    result.map(drop)
}
