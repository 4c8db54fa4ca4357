//! Revisions that go out to the nodes in waves: how the state of that changes, and who changes it. What it means is in
//! [`ecconfigd_fleet::rollout`].

mod driver;

use ecconfigd_api::{RolloutAction, RolloutRequest, RolloutStatus};
use ecconfigd_fleet::rollout::{
    Order, Plan, PlanRequest, RequestedPlan, Rollouts, Target, rollout_status,
};
use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_repository::{
    Author, Error, Operation, Snapshot, Subcluster, SubclusterChange, active_settings,
};
use tokio::runtime::Handle;

use crate::Caller;
use crate::app::App;

pub(crate) use self::driver::drive;

/// How far the newest revision of a snapshot is on its way to the nodes.
pub fn status(snapshot: &Snapshot) -> RolloutStatus {
    rollout_status(newest(snapshot), snapshot.overrides.rollouts.as_ref())
}

/// Has all nodes keep what they have when the live configuration is about to move, if revisions go out in waves. The
/// leader then decides who gets the new one. Blocks.
///
/// # Errors
/// If the settings cannot be read, the request does not fit them, or the state could not be changed.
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

/// Has all nodes run this commit, whatever was planned, unless somebody has committed upon it meanwhile. Blocks.
///
/// # Errors
/// If the state could not be changed.
pub(crate) fn skip_waves(
    app: &App,
    subcluster: &Subcluster,
    commit: Id,
    author: &Author,
) -> Result<(), Error> {
    change(app, subcluster, author, |rollouts, newest| {
        let known = rollouts.newest().filter(|_| newest.is_some_and(|it| it.commit == commit))?;
        (Some(known) != newest || rollouts.current().is_some()).then(|| rollouts.all_at(newest))
    })
}

/// Ends that administrators hold a node, in all subclusters. Blocks.
///
/// # Errors
/// If the state could not be changed.
pub(crate) fn unhold(app: &App, node: &str, author: &Author) -> Result<(), Error> {
    for name in app.store.names() {
        let Some(Ok(subcluster)) = app.store.get_if_open(name.as_str()) else { continue };
        change(app, &subcluster, author, |rollouts, _| {
            rollouts.after(Order::Unhold(node.to_owned()))
        })?;
    }
    Ok(())
}

/// Proposes what `next` makes of the state and the newest revision, if anything. If the leader has just decided
/// something, that counts first. Blocks.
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

/// Proposes a new state. Returns false, with nothing changed, if it was made of an older one than there is. Blocks.
///
/// # Errors
/// If it could not be committed.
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

/// The state that a snapshot has.
fn rollouts_of(snapshot: &Snapshot) -> Rollouts {
    snapshot.overrides.rollouts.clone().unwrap_or_default()
}

/// The newest revision of the live configuration.
pub(crate) fn newest(snapshot: &Snapshot) -> Option<Target> {
    snapshot.head.map(|head| Target { commit: head.commit, revision: head.revision })
}

/// How often an order is given again because the leader has just decided something.
const MAX_ATTEMPTS: usize = 10;

/// Carries out the command of an administrator, and records it. Blocks, on a thread of the runtime's blocking pool.
///
/// # Errors
/// If it makes no sense now, or could not be committed.
pub fn give_order(
    (app, caller): (&App, &Caller),
    subcluster: &Subcluster,
    RolloutRequest { command, node }: RolloutRequest,
) -> Result<(), crate::Error> {
    let node =
        || node.ok_or_else(|| crate::Error::BadRequest("name the node that is meant".into()));
    let (what, order) = match command {
        RolloutAction::Pause => ("paused", Order::Pause),
        RolloutAction::Resume => ("resumed", Order::Resume),
        RolloutAction::Abort => {
            ("stopped", Order::Stop(format!("{} has stopped it", caller.account.name)))
        }
        RolloutAction::Promote => ("ended", Order::Promote),
        RolloutAction::Retry => ("began again with", Order::Retry),
        RolloutAction::Hold => {
            let node = node()?;
            let present = present_revision(app, subcluster, &node)?;
            ("held a node in", Order::Hold(node, present))
        }
        RolloutAction::Unhold => ("let a node go in", Order::Unhold(node()?)),
    };
    let name = subcluster.name();
    for _ in 0..MAX_ATTEMPTS {
        let rollouts = rollouts_of(&subcluster.snapshot());
        let Some(next) = rollouts.after(order.clone()) else {
            return Err(crate::Error::BadRequest(format!(
                "this makes no sense for {name} now: eccfg rollout tells how its rollout is, and eccfg nodes which nodes are held"
            )));
        };
        if propose(app, subcluster, next, caller.author())? {
            app.log.audit(caller.audit_record(format!("{what} the rollout of {name}")));
            return Ok(());
        }
    }
    Err(crate::Error::Busy)
}

/// The revision that a node has, as far as it has told. Blocks.
fn present_revision(
    app: &App,
    subcluster: &Subcluster,
    node: &str,
) -> Result<Target, crate::Error> {
    let all = Handle::current().block_on(app.nodes.collect());
    let mut commits = all.reports.iter().filter_map(|received| {
        let is_meant = received.report.node.eq_ignore_ascii_case(node);
        let mut parts = received.report.parts.iter().filter(|_| is_meant);
        parts.find(|part| part.subcluster == subcluster.name().as_str())?.commit
    });
    let (commit, node) = (commits.next(), node.escape_debug());
    if commits.any(|other| Some(other) != commit) {
        return Err(crate::Error::BadRequest(format!(
            "several machines say that they are {node}, with different revisions: eccfg nodes tells from where"
        )));
    }
    let revision = |commit| Some(Target { commit, revision: subcluster.revision_of(commit)? });
    commit.and_then(revision).ok_or_else(|| {
        let name = subcluster.name();
        crate::Error::BadRequest(format!("no node {node} has told which revision of {name} it has"))
    })
}
