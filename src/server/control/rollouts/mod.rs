//! Runs the planner of [`ecconfigd_fleet::rollout`] on the leader, and connects all members to it.
//!
//! | file | contents |
//! |---|---|
//! | `view` | assignments and status from this member's copy of the state |
//! | `submission` | what a new change needs before it is committed |
//! | `forecast` | how a change will reach the nodes |
//! | `notice` | the forecast in words |
//! | `change_log` | the recorded changes, as the planner reads them |
//! | `requests` | the requests to the leader |
//! | `reports` | how changed node reports get into the leader's table |
//! | `driver` | when the leader plans |
//! | `step` | one planning step: its inputs, and storing and logging its result |
//! | `series` | storing and reading the time series of rollouts with gates |

mod change_log;
mod driver;
mod forecast;
mod notice;
mod reports;
mod requests;
mod series;
mod step;
mod submission;
mod view;

use std::time::Duration;

use ecconfigd_api::{
    AuditAction, ErrorCode, NodeFailure, NodeHold, Problem, RolloutAction, RolloutPhase,
    RolloutRequest, RolloutStatus, RolloutStop,
};
use ecconfigd_base::message::Message;
use ecconfigd_base::time::duration;
use ecconfigd_fleet::rollout::{CommandError, PlannerCommand, retried_subclusters};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::access::Action;
use ecconfigd_replication as replication;
use ecconfigd_replication::{LeaderCallError, Submission};
use ecconfigd_repository as repository;
use ecconfigd_state::AuditEvent;
use tokio::time::{sleep, timeout};

use self::requests::{CommandRequest, PlannerRequest, PlannerResponse, RETRY_INTERVAL};
use crate::app::App;
use crate::push::checked_reason;
use crate::{Caller, Error, node_identity};

pub(crate) use self::driver::drive;
pub(crate) use self::forecast::{AssumedChange, AssumedPart, ReleasesBefore};
pub(crate) use self::notice::RolloutNotice;
pub(crate) use self::reports::send_reports;
pub(crate) use self::requests::PlannerLink;
pub(crate) use self::series::store_series;
pub use self::series::traffic;
pub(crate) use self::step::went_back;
pub(crate) use self::submission::prepare_for_change;
pub(crate) use self::view::reached_by;
pub use self::view::{
    SubclusterRollout, await_new_epoch, history, local_status, local_statuses, planned, pull_wait,
    state_of,
};

/// After this time without a response from the leader, the status has no nodes and deadlines.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// The status after all acknowledged commits. If the leader does not respond, this is [`local_status`].
pub async fn status(app: &App, subcluster: &str) -> RolloutStatus {
    let request = async {
        loop {
            let term = app.planner.leader.term()?;
            let request = PlannerRequest::Status(subcluster.to_owned());
            match app.planner.send(term, request, STATUS_TIMEOUT).await.ok()? {
                PlannerResponse::Status(status) => return Some(*status),
                _ => sleep(RETRY_INTERVAL).await,
            }
        }
    };
    if let Ok(Some(status)) = timeout(STATUS_TIMEOUT, request).await {
        return status;
    }
    local_status(app, subcluster)
}

/// Removes the cause of a stop in a subcluster that the caller may not read, because it can quote that one's files.
pub fn restrict_stop(stop: &mut RolloutStop, may_read: &dyn Fn(&str) -> bool) {
    if stop.aborted_by.is_none() && !may_read(&stop.subcluster) {
        let reason = format!("failed in subcluster {}", stop.subcluster);
        for node in &mut stop.nodes {
            node.reason.clone_from(&reason);
            node.failure = None;
        }
        if let Some(verdict) = &mut stop.gates {
            verdict.nodes = Default::default();
            verdict.results.clear();
        }
    }
}

/// Adds the output that the caller may see, but that no stop stores because it may quote secrets. It is known only
/// while the nodes report the same failures.
pub async fn add_secret_output(app: &App, caller: &Caller, stop: &mut RolloutStop) {
    // Collecting the reports waits for every member.
    let mut failures = stop.nodes.iter().filter_map(|failed| failed.failure.as_deref());
    let may_read = caller.may(app, Action::ReadSecrets(&stop.subcluster));
    if !may_read || !failures.any(NodeFailure::has_hidden_output) {
        return;
    }
    let all = app.nodes.collect().await;
    for failed in &mut stop.nodes {
        let same = all.reports.iter().find(|received| {
            let excerpt = || Some(received.report.failure.as_ref()?.excerpt().into());
            received.report.node == failed.node && excerpt() == failed.failure
        });
        if let Some(failure) = same.and_then(|received| received.failure_for(app, caller)) {
            let failure = NodeFailure { may_quote_secrets: false, ..failure.excerpt() };
            failed.reason = failure.reason();
            failed.failure = Some(failure.into());
        }
    }
}

/// Executes and audits an administrator's command. Returns when this member has applied the result.
pub async fn execute(
    app: &App,
    caller: &Caller,
    subcluster: &str,
    request: RolloutRequest,
) -> Result<(), Error> {
    let (record, command) = prepare(app, caller, subcluster, request).await?;
    authorize(app, caller, subcluster, &command).await?;

    // A hold is audited in the node's own subcluster, even if the request names `global`.
    let affected =
        directed_by(app, &command).into_iter().next().unwrap_or_else(|| subcluster.to_owned());
    let event = AuditEvent::in_subcluster(AuditAction::Rollout, &affected, record);
    let submission = caller.submission().with(event);
    send(app, submission, command, subcluster).await
}

/// Adds a node to the current wave of its subcluster, unless it is assigned the candidate already, or the caller may not
/// speak for it. Its name must be lowercase.
pub async fn join(app: &App, caller: &Caller, subcluster: &str, node: &str) -> Result<(), Error> {
    planned(app, subcluster).await;
    let is_waiting = state_of(app, subcluster).is_some_and(|state| {
        state.candidate().is_some_and(|candidate| candidate != state.assignment(node, None).release)
    });
    if !is_waiting || !node_identity::speaks_for(app, caller, subcluster, node) {
        return Ok(());
    }
    let record = format!("added node {node} to the current wave of {subcluster}");
    let event = AuditEvent::in_subcluster(AuditAction::Rollout, subcluster, record);
    let command = PlannerCommand::Join { subcluster: subcluster.to_owned(), node: node.to_owned() };
    send(app, caller.submission().with(event), command, subcluster).await
}

/// Lets a node with a manual pull go first, if the default plan allows that. Its name must be lowercase.
pub async fn offer_first_place(app: &App, caller: &Caller, subcluster: &str, node: &str) {
    let may_go_first = state_of(app, subcluster).is_some_and(|state| state.may_admit_pull(node));
    if !may_go_first || !node_identity::speaks_for(app, caller, subcluster, node) {
        return;
    }
    let record = format!("added node {node} to the first wave of {subcluster}");
    let event = AuditEvent::in_subcluster(AuditAction::Rollout, subcluster, record);
    let command = PlannerCommand::Pull { subcluster: subcluster.to_owned(), node: node.to_owned() };
    // The node then waits for its wave, whatever the reason.
    if let Err(error) = send(app, caller.submission().with(event), command, subcluster).await {
        tracing::debug!("node {node} does not go first: {error}");
    }
}

/// Has the leader execute a command. Returns when this member has applied the result.
async fn send(
    app: &App,
    submission: Submission,
    command: PlannerCommand,
    subcluster: &str,
) -> Result<(), Error> {
    let request = CommandRequest { id: app.log.new_request_id()?, submission, command };
    match app.planner.command(request).await {
        Ok(PlannerResponse::Done) => {}
        Ok(PlannerResponse::Rejected(error)) => return Err(rejection(error, subcluster)),
        Ok(PlannerResponse::Failed(problem)) => return Err(Error::Problem(*problem)),
        Err(error @ (LeaderCallError::NotHandled | LeaderCallError::Unsupported)) => {
            return Err(unavailable(error).into());
        }
        _ => return Err(unknown_outcome(subcluster)),
    }
    // The command is committed even if this member does not catch up in time.
    let _ = app.log.catch_up().await;
    Ok(())
}

/// Validates a request. Returns its text for the audit log, and the command.
async fn prepare(
    app: &App,
    caller: &Caller,
    subcluster: &str,
    request: RolloutRequest,
) -> Result<(String, PlannerCommand), Error> {
    let RolloutRequest {
        command: action,
        release,
        stop_time,
        accept,
        allow_older,
        node,
        reason,
        expires_in,
    } = request;
    let missing =
        |what| Error::BadRequest(format!("{} requires {what}", <&str>::from(action)).into());
    let node = node.map(|node| node.to_ascii_lowercase()).ok_or_else(|| missing("a node name"));
    let by = caller.label();
    if (accept || allow_older) && action != RolloutAction::Retry {
        return Err(Error::BadRequest("accept and allow_older apply only to retry".into()));
    }
    // An older leader would drop the field, and retry with the comparisons.
    if accept && !app.log.state().has_safe_defaults() {
        return Err(Error::Unavailable(
            Message::new("cannot accept a change until all members are upgraded")
                .hint("to see their versions, run `ecconfigd members` on a server"),
        ));
    }
    match action {
        RolloutAction::Pause
        | RolloutAction::Resume
        | RolloutAction::Abort
        | RolloutAction::Promote
        | RolloutAction::Retry => {
            let release = release.ok_or_else(|| missing("the release that the status shows"))?;
            let mut record = describe_action(action, subcluster);
            if accept {
                record += ", accepting its effect on mail";
            }
            if allow_older {
                record += ", discarding the files of nodes that are ahead";
            }
            let subcluster = subcluster.to_owned();
            let command = PlannerCommand::Control {
                subcluster,
                action,
                release,
                stop_time,
                accepts: accept,
                allows_older: allow_older,
                by,
            };
            Ok((record, command))
        }
        RolloutAction::Hold => {
            let node = node?;
            let subcluster = own_subcluster(app, subcluster, &node).await?;
            let reason = checked_reason(&reason.unwrap_or_default()).map_err(Error::BadRequest)?;
            let mut record = format!("held node {node} in {subcluster}");
            if let Some(seconds) = expires_in {
                let limit = NodeHold::MAX_DAYS * 24 * 60 * 60;
                if !(1..=limit).contains(&seconds) {
                    return Err(Error::BadRequest(
                        format!("expires_in must be between 1 and {limit}").into(),
                    ));
                }
                record = format!("{record} for {}", duration(seconds));
            }
            if let Some(reason) = &reason {
                record = format!("{record}: {reason}");
            }
            Ok((record, PlannerCommand::Hold { subcluster, node, by, reason, expires_in }))
        }
        RolloutAction::Unhold => {
            // The name appears in the error if the node is not held.
            let node = node?.escape_debug().to_string();
            let record = format!("released the hold on node {node} in {subcluster}");
            Ok((record, PlannerCommand::Unhold { node }))
        }
    }
}

async fn authorize(
    app: &App,
    caller: &Caller,
    subcluster: &str,
    command: &PlannerCommand,
) -> Result<(), Error> {
    // Any administrator may stop any rollout, but the limits of a token still apply.
    caller.authorize(app, Action::Push(subcluster)).await?;
    let stable = state_of(app, subcluster).map(|state| state.stable);
    if let PlannerCommand::Control { action: RolloutAction::Abort, release, .. } = command
        && stable.is_some_and(|stable| stable.id().global != release.global)
    {
        // This also ends the rollouts of the other subclusters.
        caller.authorize(app, Action::Push(GLOBAL)).await?;
    }
    for name in directed_by(app, command) {
        caller.authorize(app, Action::DirectRollout(&name)).await?;
    }
    Ok(())
}

/// What the audit log records for a command other than `hold` and `unhold`.
pub fn describe_action(action: RolloutAction, subcluster: &str) -> String {
    let done = match action {
        RolloutAction::Pause => "paused",
        RolloutAction::Resume => "resumed",
        RolloutAction::Abort => "aborted",
        RolloutAction::Promote => "promoted",
        RolloutAction::Retry => "retried",
        RolloutAction::Hold | RolloutAction::Unhold => "changed",
    };
    format!("{done} the rollout of {subcluster}")
}

/// Whether to offer a command on a rollout to a caller who has logged in with a password. [`execute`] decides.
pub fn may_execute(app: &App, caller: &Caller, subcluster: &str, action: RolloutAction) -> bool {
    let names = directed_by_action(app, subcluster, action);
    caller.may(app, Action::StopRollout)
        && names.iter().all(|name| caller.may(app, Action::DirectRollout(name)))
}

/// The subclusters that the sender of a command must control.
fn directed_by(app: &App, command: &PlannerCommand) -> Vec<String> {
    match command {
        PlannerCommand::Control { subcluster, action, .. } => {
            directed_by_action(app, subcluster, *action)
        }
        PlannerCommand::Hold { subcluster, .. } => vec![subcluster.clone()],
        PlannerCommand::Join { .. } | PlannerCommand::Pull { .. } | PlannerCommand::Plan => {
            Vec::new()
        }
        PlannerCommand::Unhold { node } => held_in(app, node),
    }
}

fn directed_by_action(app: &App, subcluster: &str, action: RolloutAction) -> Vec<String> {
    match action {
        RolloutAction::Pause | RolloutAction::Abort => Vec::new(),
        RolloutAction::Retry => {
            let mut names = retried_subclusters(&view::states(&view::snapshots(app)), subcluster);
            // The named one comes first, because the command is audited there.
            names.insert(0, subcluster.to_owned());
            names
        }
        _ => vec![subcluster.to_owned()],
    }
}

/// The subclusters in which a node is held. Its name must be in lower case.
pub(crate) fn held_in(app: &App, node: &str) -> Vec<String> {
    let names = app.store.names().into_iter().map(|name| name.to_string());
    names.filter(|name| state_of(app, name).is_some_and(|state| state.is_held(node))).collect()
}

/// Releases a node if it is held. Blocks.
pub(crate) fn unhold(app: &App, submission: Submission, node: &str) -> Result<(), Error> {
    let node = node.to_ascii_lowercase();
    let Some(subcluster) = held_in(app, &node).into_iter().next() else { return Ok(()) };
    let what = format!("released the hold on node {node} in {subcluster}");
    let event = AuditEvent::in_subcluster(AuditAction::Rollout, &subcluster, what);
    run(app, submission.with(event), PlannerCommand::Unhold { node })
}

/// Executes an idempotent command that prepares or follows another change. Blocks.
fn run(app: &App, submission: Submission, command: PlannerCommand) -> Result<(), Error> {
    let request = CommandRequest { id: app.log.new_request_id()?, submission, command };
    let response = async { app.planner.command(request).await.map_err(unavailable) };
    match app.planner.leader.block_on(response)? {
        PlannerResponse::Done | PlannerResponse::Rejected(CommandError::NotHeld(_)) => Ok(()),
        PlannerResponse::Failed(problem) => Err(match problem.code {
            ErrorCode::Unauthenticated | ErrorCode::Stale => Error::Problem(*problem),
            ErrorCode::DiskFull => repository::Error::DiskFull.into(),
            ErrorCode::DiskReadOnly => repository::Error::DiskReadOnly.into(),
            _ => Error::Unavailable(
                Message::new("the leader cannot store the rollout state, so nothing was changed")
                    .hint("to see the cause, run `journalctl -u ecconfigd` on the leader"),
            ),
        }),
        _ => Err(unavailable(LeaderCallError::NotHandled).into()),
    }
}

fn unavailable(error: LeaderCallError) -> replication::Error {
    let problem = match error {
        LeaderCallError::Unsupported => Message::new(
            "the leader does not support this request, and may run another version of ecconfigd",
        )
        .note("nothing was changed"),
        _ => Message::new(
            "no quorum: cannot reach a majority of the cluster's servers, so nothing was changed",
        ),
    };
    let hint = "to see the state of the servers, run `ecconfigd members` on one of them";
    replication::Error::Unreplicated(problem.hint(hint))
}

fn unknown_outcome(subcluster: &str) -> Error {
    Error::OutcomeUnknown(
        Message::new(
            "the leader changed or did not respond, so the command may or may not have been \
             executed",
        )
        .hint(format!("to check, run `eccfg rollout status --subcluster {subcluster}`")),
    )
}

fn rejection(error: CommandError, subcluster: &str) -> Error {
    let are_nodes_ahead = error == CommandError::NodesAhead;
    let hint = match error {
        CommandError::NotHeld(_) | CommandError::TooManyHeld(_) => {
            "to see which nodes are held, run `eccfg nodes`".to_owned()
        }
        CommandError::WrongPhase(
            RolloutAction::Abort,
            RolloutPhase::None | RolloutPhase::Complete,
        ) => format!(
            "to undo the latest change on all nodes, run `eccfg undo --subcluster {subcluster}`"
        ),
        CommandError::NothingToAccept => {
            format!("to retry it as it is, run `eccfg rollout retry --subcluster {subcluster}`")
        }
        CommandError::Global => {
            "to see which subclusters are affected, run `eccfg rollout --subcluster global`"
                .to_owned()
        }
        CommandError::WrongPhase(_, RolloutPhase::Stopped) => format!(
            "to see how to undo, fix or retry it, run `eccfg rollout --subcluster {subcluster}`"
        ),
        _ => format!("to see its state, run `eccfg rollout status --subcluster {subcluster}`"),
    };
    let error = Error::from(error);
    let hints = if are_nodes_ahead {
        RolloutStop::hints_for_nodes_ahead(subcluster).into()
    } else {
        vec![hint]
    };
    Error::Problem(Problem::new(error.problem().code, error.public().hints(hints)))
}

/// The subcluster in which to hold a node. Its key decides, because a report is only a claim.
async fn own_subcluster(app: &App, requested: &str, node: &str) -> Result<String, Error> {
    let state = app.log.state();
    let key = state.node_keys.valid().map(|(_, key)| key).find(|key| key.node == node).cloned();
    let mut known: Vec<String> = key.iter().filter_map(|key| key.subcluster.clone()).collect();
    if known.is_empty() {
        let all = app.nodes.collect().await;
        let mut reports: Vec<_> =
            all.reports.iter().filter(|received| received.report.node == node).collect();
        reports.sort_by_key(|received| std::cmp::Reverse(received.seen));
        known.extend(reports.iter().map(|received| received.report.subcluster.clone()));
        known.extend(key.map(|key| key.own_subcluster().to_owned()));
    }
    match known.first() {
        Some(own) if requested == GLOBAL => Ok(own.clone()),
        Some(_) if known.iter().any(|own| own == requested) => Ok(requested.to_owned()),
        Some(own) => Err(Error::BadRequest(
            Message::new(format!("node {node} is in subcluster {own}, not {requested}"))
                .hint(format!("to hold it, run `eccfg nodes hold {node}`")),
        )),
        None => Err(Error::BadRequest(
            Message::new(format!(
                "node {} has not reported a revision of {requested}",
                node.escape_debug()
            ))
            .hint("to list the nodes, run `eccfg nodes`"),
        )),
    }
}
