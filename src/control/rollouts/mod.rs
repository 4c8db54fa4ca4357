//! Proposes changes to the rollout state. [`ecconfigd_fleet::rollout`] defines what that state means.

mod driver;

use ecconfigd_api::{RolloutAction, RolloutRequest, RolloutStatus};
use ecconfigd_fleet::rollout::{
    Plan, PlanRequest, RequestedPlan, RolloutChange, Rollouts, Target, rollout_status,
};
use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_repository::{
    Author, Error, Operation, Snapshot, Subcluster, SubclusterChange, active_settings,
};
use tokio::runtime::Handle;

use crate::Caller;
use crate::app::App;

pub(crate) use self::driver::drive;

/// The rollout status of a snapshot's newest revision.
pub fn status(snapshot: &Snapshot) -> RolloutStatus {
    rollout_status(newest(snapshot), snapshot.overrides.rollouts.as_ref())
}

/// Pins all nodes to their current revision before `boot` moves, if the subcluster uses waves. The leader then decides
/// which nodes get the new revision. Blocks.
///
/// # Errors
/// If the settings cannot be read, the requested plan is invalid, or the state cannot be changed.
pub(crate) fn hold_nodes(
    app: &App,
    subcluster: &Subcluster,
    boot: &RefCommand,
    request: Option<&PlanRequest>,
    author: &Author,
) -> Result<(), Error> {
    let name = subcluster.name().as_str();
    let settings = &active_settings(&app.store)?.settings;
    let request = match request {
        Some(request) => {
            let plan = Plan::requested(settings, name, request)
                .map_err(|error| Error::BadRef(error.to_string()))?;
            Some(RequestedPlan { after: boot.old, commit: boot.new, plan })
        }
        None if Plan::of(settings, name).is_none() => return Ok(()),
        None => None,
    };
    change(app, subcluster, author, |rollouts, newest| {
        rollouts.before_push(newest?, request.clone())
    })
}

/// Assigns this commit to all nodes, unless a newer commit has superseded it. Blocks.
///
/// # Errors
/// If the state cannot be changed.
pub(crate) fn skip_waves(
    app: &App,
    subcluster: &Subcluster,
    commit: Id,
    author: &Author,
) -> Result<(), Error> {
    change(app, subcluster, author, |rollouts, newest| {
        let known =
            rollouts.newest().filter(|_| newest.is_some_and(|target| target.commit == commit))?;
        (Some(known) != newest || rollouts.current().is_some()).then(|| rollouts.all_at(newest))
    })
}

/// Releases a held node in all subclusters. Blocks.
///
/// # Errors
/// If the state cannot be changed.
pub(crate) fn unhold(app: &App, node: &str, author: &Author) -> Result<(), Error> {
    for name in app.store.names() {
        let Some(Ok(subcluster)) = app.store.get_if_open(name.as_str()) else { continue };
        change(app, &subcluster, author, |rollouts, _| {
            rollouts.after(RolloutChange::Unhold(node.to_owned()))
        })?;
    }
    Ok(())
}

/// Proposes the state that `next` returns, if any, and retries if it races with the leader. Blocks.
fn change(
    app: &App,
    subcluster: &Subcluster,
    author: &Author,
    next: impl Fn(&Rollouts, Option<Target>) -> Option<Rollouts>,
) -> Result<(), Error> {
    loop {
        let snapshot = subcluster.snapshot();
        let Some(next) = next(&rollouts_of(&snapshot), newest(&snapshot)) else { return Ok(()) };
        if propose(app, subcluster, next, author.clone())? {
            return Ok(());
        }
    }
}

/// Proposes a new state. Returns false, and changes nothing, if it is based on an outdated state. Blocks.
///
/// # Errors
/// If the change cannot be committed.
pub(crate) fn propose(
    app: &App,
    subcluster: &Subcluster,
    next: Rollouts,
    author: Author,
) -> Result<bool, Error> {
    let entry = SubclusterChange {
        subcluster: subcluster.name().to_string(),
        change: Operation::UpdateRollouts(next),
        author,
    };
    match app.log.propose(&entry, None) {
        Ok(_) => Ok(true),
        Err(Error::Stale { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}

fn rollouts_of(snapshot: &Snapshot) -> Rollouts {
    snapshot.overrides.rollouts.clone().unwrap_or_default()
}

/// The newest revision of the live configuration.
pub(crate) fn newest(snapshot: &Snapshot) -> Option<Target> {
    snapshot.head.map(|head| Target { commit: head.commit, revision: head.revision })
}

/// How many times a command is attempted when it races with the leader.
const MAX_ATTEMPTS: usize = 10;

/// Executes and audits an administrator's command. Must run on the runtime's blocking pool.
///
/// # Errors
/// If the command does not apply to the current state, or cannot be committed.
pub fn execute(
    (app, caller): (&App, &Caller),
    subcluster: &Subcluster,
    RolloutRequest { command, node }: RolloutRequest,
) -> Result<(), crate::Error> {
    let node = || {
        node.ok_or_else(|| crate::Error::BadRequest("hold and unhold require a node name".into()))
    };
    let name = subcluster.name();
    // The audit record, and the error if the change does not apply.
    let texts = |done: &str, problem: &str| {
        let hint = format!("to see its state, run `eccfg rollout status --subcluster {name}`");
        (
            format!("{done} the rollout of {name}"),
            format!("subcluster {name} has {problem}\nhint: {hint}"),
        )
    };
    let ((record, rejection), requested) = match command {
        RolloutAction::Pause => {
            (texts("paused", "no running rollout to pause"), RolloutChange::Pause)
        }
        RolloutAction::Resume => {
            (texts("resumed", "no paused rollout to resume"), RolloutChange::Resume)
        }
        RolloutAction::Abort => (
            texts("aborted", "no running or paused rollout to abort"),
            RolloutChange::Stop(format!("aborted by {}", caller.account.name)),
        ),
        RolloutAction::Promote => {
            (texts("promoted", "no unfinished rollout to promote"), RolloutChange::Promote)
        }
        RolloutAction::Retry => {
            (texts("retried", "no stopped rollout to retry"), RolloutChange::Retry)
        }
        RolloutAction::Hold => {
            let node = node()?;
            let current = current_revision(app, subcluster, &node)?;
            let record = format!("held node {node} at its revision of {name}");
            let rejection = format!("subcluster {name} has too many held nodes");
            ((record, rejection), RolloutChange::Hold(node, current))
        }
        RolloutAction::Unhold => {
            let node = node()?;
            let record = format!("released the hold on node {node} in {name}");
            let rejection = format!("node {node} is not held in subcluster {name}");
            ((record, rejection), RolloutChange::Unhold(node))
        }
    };
    for _ in 0..MAX_ATTEMPTS {
        let rollouts = rollouts_of(&subcluster.snapshot());
        let Some(next) = rollouts.after(requested.clone()) else {
            return Err(crate::Error::BadRequest(rejection));
        };
        if propose(app, subcluster, next, caller.author())? {
            app.log.audit(caller.audit_record(record));
            return Ok(());
        }
    }
    Err(crate::Error::Busy)
}

/// The revision that a node last reported. Blocks.
fn current_revision(
    app: &App,
    subcluster: &Subcluster,
    node: &str,
) -> Result<Target, crate::Error> {
    let all = Handle::current().block_on(app.nodes.collect());
    let mut commits = all.reports.iter().filter_map(|received| {
        let is_node = received.report.node.eq_ignore_ascii_case(node);
        let mut parts = received.report.parts.iter().filter(|_| is_node);
        parts.find(|part| part.subcluster == subcluster.name().as_str())?.commit
    });
    let (commit, node) = (commits.next(), node.escape_debug());
    if commits.any(|other| Some(other) != commit) {
        return Err(crate::Error::BadRequest(format!(
            "several machines report as node {node}, with different revisions\n\
             hint: to see their addresses, run `eccfg nodes {node}`"
        )));
    }
    let revision = |commit| Some(Target { commit, revision: subcluster.revision_of(commit)? });
    commit.and_then(revision).ok_or_else(|| {
        let name = subcluster.name();
        crate::Error::BadRequest(format!("node {node} has not reported a revision of {name}"))
    })
}
