//! Checks what the author of a commit asks of its rollout, before the commit is accepted.
//!
//! The planner makes the same decisions again from the recorded options, so a change that arrives in between is never
//! covered. These checks are there to refuse a commit while its author can still decide otherwise.

use ecconfigd_api::{ErrorCode, Problem, RolloutStop};
use ecconfigd_base::message::Message;
use ecconfigd_changes::active_settings;
use ecconfigd_fleet::rollout::{
    ChangeOptions, CommandError, CommittedChange, PlannerCommand, RolloutStates, StopId,
    retried_subclusters, stop_ids, waiting_changes,
};
use ecconfigd_git::protocol::{INCLUDE, Id, RETRY};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::access::Action;
use ecconfigd_replication::Submission;

use super::change_log::RecordedChanges;
use super::view::{self, SubclusterRollout};
use crate::push::PushOptions;
use crate::{App, Caller, Error, included};

/// Maximum number of waiting changes that an error lists.
const MAX_LISTED: usize = 5;

/// The options to record with a change to these subclusters: one, or a subcluster followed by `global`. Precedes every
/// move of `boot`. Blocks.
///
/// # Errors
/// If the plan is invalid, the options name another stop or waiting change than the current one, or the caller may
/// not retry the stop or include the change.
pub(crate) fn change_options(
    app: &App,
    caller: &Caller,
    subclusters: &[&str],
    options: &PushOptions,
) -> Result<ChangeOptions, Error> {
    let mut requested = options.requested();
    let Some(subcluster) = subclusters.first() else { return Ok(requested) };
    if let Some(id) = &options.retry {
        requested.retries = Some(stop_to_retry(app, caller, subcluster, id, options.stop_time)?);
    }
    let mut recorded = options.inherited.amended_by(requested);
    // The stop that the author has named may have ended, and the audit log must not claim a retry then.
    recorded.retries.take_if(|stop| retried_subclusters(&view::states(app), stop).is_empty());
    for name in subclusters {
        check_plan(app, name, &recorded)?;
        ensure_planned(app, name)?;
    }
    if let Some(id) = &options.include {
        recorded.includes =
            included_change(app, subcluster, &recorded.reverts, |change| has_id(change, id))?;
        // Deciding how other changes roll out is a promotion, whichever files the commit itself touches.
        if recorded.includes.is_some() {
            for name in subclusters {
                app.authorize(caller.actor(), Action::DirectRollout(name))?;
            }
        }
    }
    Ok(recorded)
}

/// Ensures that the requested waves fit the subcluster.
fn check_plan(app: &App, subcluster: &str, options: &ChangeOptions) -> Result<(), Error> {
    let Some(plan) = &options.plan else { return Ok(()) };
    let checked = plan.validate(&active_settings(&app.store)?.settings, subcluster);
    checked.map_err(|error| Error::Rejected(error.to_string().into()))
}

/// The first release that the planner sees is stable without a rollout, so it has to see the one before this commit.
fn ensure_planned(app: &App, subcluster: &str) -> Result<(), Error> {
    if SubclusterRollout::of(app, subcluster).is_some_and(|rollout| !rollout.is_stored) {
        super::run(app, Submission::by_server(), PlannerCommand::Plan)?;
    }
    Ok(())
}

/// A fix may belong in `global` although the stop is another subcluster's, so the ID alone selects the stop.
fn stop_to_retry(
    app: &App,
    caller: &Caller,
    subcluster: &str,
    id: &str,
    time: Option<u64>,
) -> Result<StopId, Error> {
    let states = view::states(app);
    let others = states.keys().map(String::as_str).filter(|name| caller.sees(name));
    let named_stop = |name: &str| stop_ids(&states, name).find(|stop| has_id(stop.change, id));
    let Some(stop) = [subcluster, GLOBAL].into_iter().chain(others).find_map(named_stop) else {
        let hint = match stop_of(&states, subcluster) {
            Some(RolloutStop { change, .. }) => format!(
                "to see the stop of change {change:.7}, run `eccfg rollout --subcluster \
                 {subcluster}`"
            ),
            None => format!("no rollout of {subcluster} is stopped, so commit without {RETRY}"),
        };
        let message = Message::new(format!("cannot retry change {id}: it is not what has stopped"))
            .note("nothing was committed")
            .hint(hint);
        return Err(Problem::new(ErrorCode::Rejected, message).into());
    };
    let mut stops = states[&stop.subcluster].own_stops();
    if time.is_some_and(|time| !stops.any(|stop| stop.time == time)) {
        return Err(super::rejection(CommandError::StoppedAgain, &stop.subcluster));
    }
    for name in retried_subclusters(&states, &stop) {
        app.authorize(caller.actor(), Action::DirectRollout(&name))?;
    }
    Ok(stop)
}

/// Those of the subclusters in which a stop would hold back a commit.
pub(crate) fn stopped_among<'a>(app: &App, subclusters: &[&'a str]) -> Vec<&'a str> {
    let states = view::states(app);
    subclusters.iter().copied().filter(|name| stop_of(&states, name).is_some()).collect()
}

fn stop_of<'a>(states: &'a RolloutStates, subcluster: &str) -> Option<&'a RolloutStop> {
    states.get(subcluster)?.stop(states.get(GLOBAL)?)
}

/// Refuses `now` if it would take along a change that nobody has confirmed. Blocks.
pub(crate) fn check_now(app: &App, subcluster: &str, options: &ChangeOptions) -> Result<(), Error> {
    // Behind a stop, the commit is accepted and waits, whichever options it has.
    if stop_of(&view::states(app), subcluster).is_none() {
        included_change(app, subcluster, &options.reverts, |change| {
            options.includes == Some(change)
        })?;
    }
    Ok(())
}

/// The newest waiting change, which has to be the confirmed one. `None` if there is nothing to include.
fn included_change(
    app: &App,
    subcluster: &str,
    reverts: &[Id],
    is_confirmed: impl Fn(Id) -> bool,
) -> Result<Option<Id>, Error> {
    let mut waiting = waiting(app, subcluster);
    let is_named = |change: &CommittedChange| is_confirmed(change.id());
    if waiting.last().is_some_and(is_named) {
        return Ok(waiting.last().map(CommittedChange::id));
    }
    // What this commit reverts is not taken along, and so needs no confirmation.
    waiting.retain(|change| !change.is_among(reverts));
    match waiting.last() {
        None => Ok(None),
        Some(newest) if is_named(newest) => Ok(Some(newest.id())),
        Some(newest) => Err(unconfirmed(app, subcluster, &waiting, newest.id()).into()),
    }
}

fn unconfirmed(app: &App, subcluster: &str, waiting: &[CommittedChange], newest: Id) -> Problem {
    let mut listed = Vec::new();
    for change in waiting.iter().rev().take(MAX_LISTED) {
        // A joint change is described by its part in this subcluster, which the caller may read.
        let part =
            change.parts.iter().find(|part| [subcluster, GLOBAL].contains(&&*part.subcluster));
        let summary = part.and_then(|part| included::summary(app, &part.subcluster, part.commit));
        listed.push(format!("{:.7} {}", change.id(), summary.unwrap_or_default()));
    }
    if waiting.len() > MAX_LISTED {
        listed.push(format!("and {} more", waiting.len() - MAX_LISTED));
    }
    let message = Message::new("this commit would take along changes that you have not confirmed")
        .quote(listed)
        .note("nothing was committed")
        .hint(format!(
            "to deploy them too, add `--{INCLUDE} {newest:.7}`, or with git `-o \
             {INCLUDE}={newest:.7}`"
        ));
    Problem::new(ErrorCode::Rejected, message)
}

/// The changes that a commit to a subcluster would take along, oldest first. Blocks.
pub(crate) fn waiting(app: &App, subcluster: &str) -> Vec<CommittedChange> {
    let states = view::states(app);
    let state = app.log.state();
    waiting_changes(&states, &RecordedChanges { app, changes: &state.changes }, subcluster)
}

fn has_id(commit: Id, abbreviated: &str) -> bool {
    commit.to_string().starts_with(abbreviated)
}
