//! What a stop holds back, and what ends it.
//!
//! A stop applies to changes, not to a subcluster. Each subcluster in which a stopped change is pending keeps a copy of
//! the stop, and starts no rollout. A copy ends when its changes are no longer pending there, or somebody retries them.

use std::collections::BTreeSet;

use ecconfigd_api::{
    FailedNode, NodeSample, Release, RolloutOutcome, RolloutRecord, RolloutStop, WaveVerdict,
};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;

use super::change::PendingChange;
use super::planner::{Draft, RolloutEvent, SubclusterDraft};
use super::state::{RolloutState, RolloutStates, Stop};

/// Maximum number of failed nodes whose output is stored with a stop.
const MAX_DESCRIBED: usize = 3;
/// Maximum number of failed nodes whose names are stored with a stop.
const MAX_NAMED: usize = 1000;

/// Why a rollout stops.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum StopCause {
    Aborted {
        by: String,
    },
    /// The most informative failures come first.
    Failed(Vec<FailedNode>),
    Gates(WaveVerdict),
    /// These nodes have a release that the servers lack.
    Ahead(Vec<FailedNode>),
}

impl Stop {
    /// Names the nodes that have caused the stop, and keeps the details of the first `described`.
    pub(super) fn name_nodes(&mut self, mut nodes: Vec<FailedNode>, described: usize) {
        self.failed = nodes.iter().take(MAX_NAMED).map(|node| node.node.clone()).collect();
        self.details.failed = nodes.len();
        nodes.truncate(described);
        self.details.nodes = nodes;
    }
}

/// Stops the pending changes of the candidate or, if they still wait for a rollout, those of the newest release.
pub(super) fn stop_rollout(draft: &mut SubclusterDraft<'_>, cause: StopCause) {
    let release = draft.state.candidate().unwrap_or(draft.state.newest);
    stop(draft, draft.state.stable, release, cause);
    // A candidate can turn out to have no pending change, if its files could not be read at first.
    draft.state.end_rollout(RolloutOutcome::Stopped, draft.input.now);
}

/// Stops all pending changes. `by` stands in for an account in [`RolloutStop::aborted_by`], and must contain a space,
/// because account names do not.
pub(super) fn stop_pending(draft: &mut SubclusterDraft<'_>, by: String) {
    let newest = draft.input.newest(draft.name).unwrap_or(draft.state.newest);
    stop(draft, draft.state.stable, newest, StopCause::Aborted { by });
}

/// Stops the changes from `base` to `release` that are not stopped yet, and ends the rollout if it has one of them.
pub(super) fn stop(
    draft: &mut SubclusterDraft<'_>,
    base: Release,
    release: Release,
    cause: StopCause,
) {
    let mut changes = draft.input.log.pending(draft.name, base.id(), release.id()).to_vec();
    changes.retain(|change| !draft.state.stops.iter().any(|stop| change.is_among(&stop.changes)));
    let has_nodes_ahead = matches!(cause, StopCause::Ahead(_));
    if changes.is_empty() && !has_nodes_ahead {
        return;
    }
    let rollout = draft.state.rollout.as_mut();
    let mut rollout = rollout.filter(|rollout| !rollout.is_direct && !has_nodes_ahead);
    let details = RolloutStop {
        subcluster: draft.name.to_owned(),
        change: changes.last().map_or(Id::ZERO, |newest| newest.id),
        changes: changes.len(),
        release,
        base,
        time: draft.input.now.seconds(),
        wave: rollout.as_ref().map(|rollout| rollout.waves.len()),
        waves: rollout.as_ref().map(|rollout| rollout.plan.len()),
        aborted_by: None,
        failed: 0,
        nodes: Vec::new(),
        has_nodes_ahead,
        gates: None,
    };
    let mut stop = Stop { details, changes, failed: BTreeSet::new() };
    match cause {
        StopCause::Aborted { by } => stop.details.aborted_by = Some(by),
        StopCause::Failed(nodes) => stop.name_nodes(nodes, MAX_DESCRIBED),
        StopCause::Ahead(nodes) => stop.name_nodes(nodes, NodeSample::MAX_NAMES),
        StopCause::Gates(verdict) => {
            if let Some(rollout) = &mut rollout {
                rollout.record_verdict(verdict.clone());
            }
            stop.details.gates = Some(Box::new(verdict));
        }
    }
    draft.emit(RolloutEvent::Stopped(stop.details.clone()));
    add(draft, stop);
    draft.state.stops.sort_by_key(|stop| !stop.details.has_nodes_ahead);
}

/// Gives a subcluster its copy of a stop, and ends its rollout if that has a stopped change.
fn add(draft: &mut SubclusterDraft<'_>, stop: Stop) {
    draft.state.accepted = None;
    draft.state.carried_pause = None;
    let included = draft.state.candidate().map(|candidate| draft.pending(candidate));
    let is_included = |change: &PendingChange| included.iter().any(|all| change.is_among(all));
    let details = &stop.details;
    let outcome = match details.aborted_by {
        Some(_) => RolloutOutcome::Aborted,
        None => RolloutOutcome::Stopped,
    };
    let is_own = details.subcluster == draft.name;
    if stop.changes.iter().any(is_included) {
        draft.state.end_rollout(outcome, draft.input.now);
    } else if is_own {
        // The changes were still waiting. Notifications follow the history, so they need a record too.
        draft.state.add_record(RolloutRecord {
            release: details.release,
            base: details.base,
            started: details.time,
            ended: details.time,
            is_direct: false,
            waves: Vec::new(),
            outcome,
            reason: None,
            stopped_in: None,
            gates: None,
        });
    } else {
        return draft.state.stops.push(stop);
    }
    let record = &mut draft.state.history[0];
    if is_own {
        record.reason = Some(details.reason());
    } else {
        record.reason = Some(format!("in {}: {}", details.subcluster, details.reason()));
        record.stopped_in = Some(details.subcluster.clone());
    }
    draft.state.stops.push(stop);
}

/// Whether the stop has a change to `global`. Only such a change can be pending in several subclusters.
pub(super) fn is_shared(stop: &Stop) -> bool {
    stop.changes.iter().any(|change| change.global.is_some())
}

/// Copies each stop to the subclusters in which its changes are pending, and ends it where they no longer are.
pub(super) fn update(draft: &mut Draft<'_>) {
    let stops = draft.states.values().flat_map(|state| &state.stops);
    let shared: Vec<Stop> = stops.filter(|stop| is_shared(stop)).cloned().collect();
    draft.for_each(|mut subcluster| {
        let pending = subcluster.pending(subcluster.state.newest);
        release(subcluster.state, |change| !change.is_among(&pending));
        for stop in &shared {
            let is_stopped =
                |id| stop.changes.iter().any(|change| change.id == id && change.global.is_some());
            let known = &subcluster.state.stops;
            let is_new = |change: &PendingChange| {
                is_stopped(change.id) && !known.iter().any(|known| change.is_among(&known.changes))
            };
            let changes: Vec<PendingChange> = pending.iter().copied().filter(is_new).collect();
            if !changes.is_empty() {
                let copy = Stop { details: stop.details.clone(), changes, failed: BTreeSet::new() };
                add(&mut subcluster, copy);
            }
        }
    });
}

/// Takes changes out of a subcluster's stops. The revisions that were stopped with them stay withdrawn. Returns
/// whether that has ended the last stop.
fn release(state: &mut RolloutState, is_released: impl Fn(&PendingChange) -> bool) -> bool {
    let mut released = Vec::new();
    for stop in &mut state.stops {
        released.extend(stop.changes.extract_if(.., |change| is_released(change)));
    }
    state.stops.retain(|stop| !stop.changes.is_empty() || stop.details.has_nodes_ahead);
    let own = released.iter().filter_map(|change| change.own).min();
    let global = released.iter().filter_map(|change| change.global).min();
    let next = state.accepted.unwrap_or(state.newest);
    state.withdraw(own, global, [next.own.revision, next.global.revision]);
    !released.is_empty() && state.stops.is_empty()
}

/// Ends the stop of the changes that are stopped in a subcluster, there and elsewhere. Its nodes forget their failures
/// even if nothing is stopped.
pub(super) fn retry(draft: &mut Draft<'_>, name: &str) {
    let Some(state) = draft.states.get_mut(name) else { return };
    if state.stops.is_empty() {
        state.retries += 1;
    }
    let retried = stopped_ids(state);
    for state in draft.states.values_mut() {
        if release(state, |change| retried.contains(&change.id)) {
            state.retries += 1;
        }
    }
}

/// Like [`retry`], but the stopped changes roll out by themselves, and without the comparisons of the probe and the gates.
/// Commits that have arrived since follow with those comparisons, because nobody has seen their effect.
pub(super) fn accept(draft: &mut Draft<'_>, name: &str) {
    let stop = draft.states.get(name).and_then(|state| state.stops.first());
    let stopped = stop.map(|stop| stop.changes.clone()).unwrap_or_default();
    draft.for_each(|subcluster| {
        let state = &*subcluster.state;
        let own_stop = state.stop().filter(|stop| stop.subcluster == subcluster.name);
        let mut releases = [state.newest].into_iter().chain(own_stop.map(|stop| stop.release));
        let has_only_stopped = |release: &Release| {
            let pending = subcluster.pending(*release);
            !pending.is_empty() && pending.iter().all(|change| change.is_among(&stopped))
        };
        if let Some(release) = releases.find(has_only_stopped) {
            subcluster.state.accepted = Some(release);
        }
    });
    retry(draft, name);
}

/// The other subclusters in which a retry in this one releases changes. `global` is among them if a change to it
/// is stopped here, so that the writers of one subcluster cannot end its stop.
pub fn retried_subclusters(states: &RolloutStates, name: &str) -> Vec<String> {
    let retried = states.get(name).map(stopped_ids).unwrap_or_default();
    let others = states.iter().filter(|(other, _)| *other != name);
    let affected = others.filter(|(_, state)| !stopped_ids(state).is_disjoint(&retried));
    let has_global = states.get(name).is_some_and(|state| state.stops.iter().any(is_shared));
    affected.map(|(other, _)| other.clone()).chain(has_global.then(|| GLOBAL.to_owned())).collect()
}

fn stopped_ids(state: &RolloutState) -> BTreeSet<Id> {
    state.stops.iter().flat_map(|stop| &stop.changes).map(|change| change.id).collect()
}
