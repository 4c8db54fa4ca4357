//! What a stop holds back, and what ends it.
//!
//! A stop holds back the changes between the stable release and the candidate. It is stored with each repository that
//! has a part of one: with `global` it holds back new revisions of `global` everywhere, and with a subcluster all of
//! that subcluster's. Only a person ends it, by undoing those changes or by naming it in a retry.
//!
//! Terms:
//! - The *origin* of a stop is the subcluster whose rollout failed or was aborted. A *holder* is a repository that
//!   stores a copy of the stop.
//! - A *joint* change has one half in a subcluster and one in `global`. A subcluster's *own* changes have no half in
//!   `global`.
//! - A rollout is *shared* if it has a revision of `global` that the subclusters are still testing, which is called
//!   *unproven*. A stop is shared if `global` is one of its holders.

use std::collections::{BTreeMap, BTreeSet};

use ecconfigd_api::{FailedNode, ReleaseId, RolloutOutcome, RolloutStop, WaveVerdict};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::SETTINGS_NAME;

use super::change::{self, ChangeLog, CommittedChange, StopId};
use super::planner::{Draft, PlannerInput, RolloutEvent};
use super::state::{
    PAUSED_BY_GATES, ReleaseHeads, Rollout, RolloutState, RolloutStates, Stop, Track,
};

/// Why a rollout stops.
pub(super) enum StopCause {
    Aborted { by: String },
    Failed { count: usize, nodes: Vec<FailedNode> },
    Gates(WaveVerdict),
}

/// Stops a subcluster's rollout. If it has an unproven `global` revision, the other rollouts that have one stop too.
/// Stores the stop with its holders and emits an event. The nodes revert if their plan says so.
pub(super) fn stop(draft: &mut Draft<'_>, name: &str, cause: StopCause) {
    let input = draft.input;
    let late_revision = late_revision(draft, name);
    let Some(track) = draft.track_mut(name) else { return };
    let base = track.stable.release();
    let Some(rollout) = &mut track.rollout else { return };
    let release = rollout.candidate.release();
    let mut changes = change::between(input.log, name, base.id(), release.id());
    changes.retain(|change| !change.is_settings_only(input.log));
    let mut details = RolloutStop {
        subcluster: name.to_owned(),
        change: changes.last().map_or(release.own.commit, CommittedChange::id),
        changes: changes.len(),
        release,
        base,
        time: input.now.seconds(),
        wave: rollout.current_wave(),
        aborted_by: None,
        failed: 0,
        nodes: Vec::new(),
        reverts: rollout.plan.reverts_on_failure,
        gates: None,
    };
    match cause {
        StopCause::Aborted { by } => details.aborted_by = Some(by),
        StopCause::Failed { count, nodes } => {
            details.failed = count;
            details.nodes = nodes;
        }
        StopCause::Gates(verdict) => {
            rollout.record_verdict(&verdict);
            details.gates = Some(Box::new(verdict));
        }
    }

    let was_rollout_shared = rollout.is_shared;
    let planned_waves = rollout.plan.waves.len();
    // The gates' pause belongs to this rollout. Any other must also hold back what a retry or an undo releases.
    track.paused_by.take_if(|by| by == PAUSED_BY_GATES);
    let is_affected =
        |other: &str, rollout: &Rollout| other == name || was_rollout_shared && rollout.is_shared;
    let ended = end_rollouts(draft, &details, is_affected);
    let scope = StopScope { was_rollout_shared, is_late: late_revision.is_some() };
    details.change = store_stop(draft, &details, scope, planned_waves, &changes, &ended);
    if let Some(revision) = late_revision {
        pause_late_subclusters(draft, name, revision);
    }
    draft.events.push((name.to_owned(), RolloutEvent::Stopped(details)));
}

/// Which revisions of `global` a stopped rollout had.
#[derive(Clone, Copy)]
struct StopScope {
    /// An unproven one.
    was_rollout_shared: bool,
    /// One that was proven without the origin.
    is_late: bool,
}

/// The newest revision of `global` in a subcluster's rollout that was proven without that subcluster.
fn late_revision(draft: &Draft<'_>, name: &str) -> Option<u64> {
    let track = draft.track(name)?;
    let rollout = track.rollout.as_ref()?;
    let proven =
        if rollout.is_shared { draft.track(GLOBAL)?.proven.head } else { rollout.candidate.global };
    let stable = track.stable.global;
    let is_late =
        name != GLOBAL && proven.revision > stable.revision && proven.content != stable.content;
    // An undo is proven at once, and can be newer than the candidate.
    is_late.then_some(proven.revision.min(rollout.candidate.global.revision))
}

/// Pauses the subclusters that have yet to get a proven `revision` of `global` that has stopped in `origin`. No stop
/// holds it back there, so the next window would release it without a person.
fn pause_late_subclusters(draft: &mut Draft<'_>, origin: &str, revision: u64) {
    for (name, state) in &mut draft.states {
        let Some(track) = &mut state.track else { continue };
        let has_stopped_it = track
            .stops
            .iter()
            .any(|stop| !stop.is_shared && stop.details.release.global.revision >= revision);
        let is_late = track.changes_global() && track.released().global.revision < revision;
        if is_late && !has_stopped_it && ![GLOBAL, origin].contains(&name.as_str()) {
            track.paused_by.get_or_insert_with(|| format!("the stop in {origin}"));
        }
    }
}

/// Gives a copy of a stop to each repository whose later revisions must wait. `changes` are the stopped changes of the
/// origin, and `ended` has the candidate of each rollout that the stop has ended.
///
/// Users name a stop by the ID of a change, which can differ between the copies. Returns that of the origin's copy. A
/// copy whose changes are already undone ends at once.
fn store_stop(
    draft: &mut Draft<'_>,
    details: &RolloutStop,
    scope: StopScope,
    planned_waves: usize,
    changes: &[CommittedChange],
    ended: &BTreeMap<String, ReleaseHeads>,
) -> Id {
    let origin = &details.subcluster;
    let mut holders = holders(draft, origin, scope.was_rollout_shared, changes);
    // The copy in `global` ends with the unproven revisions, so the origin has to answer for the others.
    if scope.is_late {
        holders.insert(origin.clone());
    }
    let is_shared = holders.contains(GLOBAL);
    let mut common_id = details.change;
    if is_shared {
        // Without a copy, a retry elsewhere would release these subclusters' own changes unseen.
        let others = ended.keys().filter(|other| newest_own_change(draft, ended, other).is_some());
        holders.extend(others.cloned());
        // The other subclusters see only the changes to `global`, so the newest of those names the stop.
        if let Some(change) = changes.iter().rfind(|change| change.has_part_in(GLOBAL)) {
            common_id = change.id();
        }
    }

    let mut id_in_origin = common_id;
    for holder in &holders {
        let own_change = newest_own_change(draft, ended, holder);
        let generation = draft.states.get(holder).map_or(0, |state| state.generation);
        let Some(track) = draft.track_mut(holder) else { continue };
        // A copy that also holds back own changes is named after the newest of them, so that a retry by the common ID
        // cannot release them.
        let change = match own_change {
            Some(own) if is_shared => own,
            _ => common_id,
        };
        if holder == origin {
            id_in_origin = change;
        }
        track.stops.push(Stop {
            details: RolloutStop { change, ..details.clone() },
            generation,
            waves: planned_waves,
            own: ended.get(holder).unwrap_or(&track.stable).own.commit,
            is_shared: is_shared && !(scope.is_late && holder == origin),
            has_own_changes: own_change.is_some(),
        });
        // During a freeze, the candidate may have been undone before it stopped.
        end_if_undone(draft, holder);
    }
    id_in_origin
}

/// The newest change of a subcluster's ended rollout that has no half in `global`.
fn newest_own_change(
    draft: &Draft<'_>,
    ended: &BTreeMap<String, ReleaseHeads>,
    name: &str,
) -> Option<Id> {
    let stable = draft.track(name)?.stable.id();
    let changes = change::between(draft.input.log, name, stable, ended.get(name)?.id());
    changes.iter().rfind(|change| !change.has_part_in(GLOBAL)).map(CommittedChange::id)
}

/// The repositories whose later revisions must wait because these changes have stopped in `origin`. That is only
/// `origin`, unless an unproven revision of `global` is involved. Then it is `global`, and the subclusters that have a
/// part of the changes.
fn holders(
    draft: &Draft<'_>,
    origin: &str,
    was_rollout_shared: bool,
    changes: &[CommittedChange],
) -> BTreeSet<String> {
    if !was_rollout_shared || !draft.track(GLOBAL).is_some_and(Track::has_unproven_global) {
        return BTreeSet::from([origin.to_owned()]);
    }
    let parts = changes.iter().flat_map(|change| &change.parts);
    let mut names: BTreeSet<String> = parts.map(|part| part.subcluster.clone()).collect();
    // A subcluster without waves may have confirmed its joint change already.
    names.retain(|name| name == origin || draft.track(name).is_some_and(Track::changes_global));
    names.insert(GLOBAL.to_owned());
    names
}

/// Ends the shared rollouts that have missed a stop of `global`. Their subcluster was unreadable at that time, or a
/// backup has its state from before the stop.
pub(super) fn spread_global_stop(draft: &mut Draft<'_>) {
    if let Some(stop) = draft.track(GLOBAL).and_then(|track| track.stops.first().cloned()) {
        end_rollouts(draft, &stop.details, |_, rollout| rollout.is_shared);
    }
}

/// Ends each rollout that `is_affected` by a stop, and records that. Returns their candidates, by subcluster. Their
/// nodes get a new assignment, which reverts them if the plan says so.
fn end_rollouts(
    draft: &mut Draft<'_>,
    stop: &RolloutStop,
    is_affected: impl Fn(&str, &Rollout) -> bool,
) -> BTreeMap<String, ReleaseHeads> {
    let mut ended = BTreeMap::new();
    for (name, state) in &mut draft.states {
        let Some(track) = &mut state.track else { continue };
        let Some(rollout) = track.rollout.take_if(|rollout| is_affected(name, rollout)) else {
            continue;
        };
        // The newest release has the stopped changes, so it must no longer be assigned.
        track.follows_newest = false;
        // A commit that restores the `previous` release skips the waves. If those very files have just been stopped,
        // they must lose that privilege.
        track.previous.take_if(|previous| previous.has_same_files(&rollout.candidate));
        // A wave that has started in this step never reaches a node.
        draft.events.retain(|(subcluster, event)| {
            subcluster != name || !matches!(event, RolloutEvent::Wave { .. })
        });
        announce_and_record_stop(state, name, &rollout, stop, draft.input);
        ended.insert(name.clone(), rollout.candidate);
    }
    ended
}

/// Tells the nodes that a rollout has stopped, and adds it to the history.
fn announce_and_record_stop(
    state: &mut RolloutState,
    name: &str,
    rollout: &Rollout,
    stop: &RolloutStop,
    input: &PlannerInput<'_>,
) {
    if rollout.plan.reverts_on_failure {
        state.revert_nodes();
    } else {
        state.is_revert_deferred = true;
        state.start_generation();
    }
    let outcome = match stop.aborted_by {
        Some(_) => RolloutOutcome::Aborted,
        None => RolloutOutcome::Stopped,
    };
    let mut record = rollout.to_record(input.now, outcome);
    if name == stop.subcluster {
        record.reason = Some(stop.reason());
    } else {
        record.reason = Some(format!("in {}: {}", stop.subcluster, stop.reason()));
        record.stopped_in = Some(stop.subcluster.clone());
    }
    state.add_record(record);
}

/// Ends each stop that is stored with a repository if each of its changes has been reverted, or its files have their
/// stable content again.
pub(super) fn end_if_undone(draft: &mut Draft<'_>, holder: &str) {
    let log = draft.input.log;
    let Some(track) = draft.track_mut(holder) else { return };
    let mut stops = std::mem::take(&mut track.stops);
    // A stop also ends if nothing is left to hold back. In `global`, a revision can be stable for its own nodes while
    // the subclusters have yet to prove it.
    let is_pending = track.has_waiting_release() || holder == GLOBAL && track.has_unproven_global();
    stops.retain(|stop| is_pending && !is_undone(log, holder, track, stop));
    track.stops = stops;
}

/// Takes an undone change off the nodes that have kept it. The next rollout may not reach them for a long time.
pub(super) fn finish_deferred_reverts(draft: &mut Draft<'_>) {
    for name in deferred_without_stop(draft) {
        draft.state(&name).revert_nodes();
    }
}

/// The subclusters whose nodes have kept a stopped release, and whose stop has ended.
fn deferred_without_stop(draft: &Draft<'_>) -> Vec<String> {
    let Some(global) = draft.states.get(GLOBAL) else { return Vec::new() };
    let states = draft.states.iter();
    let due = states.filter(|(_, state)| state.is_revert_deferred && state.stop(global).is_none());
    due.map(|(name, _)| name.clone()).collect()
}

/// Whether the newest release is free of the stopped changes that `holder` answers for: each has been reverted, or its
/// files have their stable content again.
fn is_undone(log: &dyn ChangeLog, holder: &str, track: &Track, stop: &Stop) -> bool {
    let newest = track.newest.id();
    // The stable revision can move past the stopped one while the stop lasts, once the subcluster's half is undone.
    // Only the origin's base is recorded.
    let is_origin = holder == stop.details.subcluster;
    let own_base = if is_origin { stop.details.base.own.commit } else { track.stable.own.commit };
    let base = ReleaseId { own: own_base, global: stop.details.base.global.commit };
    let stopped = ReleaseId { own: stop.own, global: stop.details.release.global.commit };

    // A revert counts for nothing if the same files were committed again before the planner saw it.
    let later = change::between(log, holder, base, newest);
    let is_committed_again = has_same_plaintexts(log, holder, stopped, newest);
    let reverted = if is_committed_again { Vec::new() } else { change::reverted(&later) };

    let mut remaining = change::between(log, holder, base, stopped);
    // While a subcluster is deleted, a revert cannot undo the half that a change has there.
    let has_unreverted_half_here = |change: &CommittedChange| {
        change
            .parts
            .iter()
            .any(|part| part.subcluster == holder && !reverted.contains(&part.commit))
    };
    remaining.retain(|change| !change.is_among(&reverted) || has_unreverted_half_here(change));
    // Rotating the key of the secrets changes no plaintext, so by its files a stopped rotation would look undone from
    // the start. Only a revert undoes it.
    if has_same_plaintexts(log, holder, base, stopped) {
        return remaining.iter().all(|change| change.is_settings_only(log));
    }

    let own = Commits { stable: base.own, stopped: stopped.own, newest: newest.own };
    let global = Commits { stable: base.global, stopped: stopped.global, newest: newest.global };
    is_undone_by_hand(log, holder, stop, &remaining, own, global)
}

/// Whether ordinary commits have given the files of these stopped `changes` their stable content again, as far as the
/// copy of the stop in `holder` requires. If a commit cannot be read, the answer is no, so that the stop stays.
fn is_undone_by_hand(
    log: &dyn ChangeLog,
    holder: &str,
    stop: &Stop,
    changes: &[CommittedChange],
    own: Commits,
    global: Commits,
) -> bool {
    let is_origin = holder == stop.details.subcluster;
    let is_global_restored = || has_stable_files(log, changes, GLOBAL, global).unwrap_or(false);
    let is_own_restored =
        |changes: &[CommittedChange]| has_stable_files(log, changes, holder, own).unwrap_or(false);
    if holder == GLOBAL {
        is_global_restored()
    } else if !stop.is_shared {
        // No other copy answers for `global`, so this one covers both repositories.
        is_global_restored() && is_own_restored(changes)
    } else if is_origin || !is_global_restored() {
        // The copy in `global` holds back the halves there.
        is_own_restored(changes)
    } else {
        // The failure was elsewhere, and `global` is restored. This subcluster's own changes were only rolling out at
        // the same time, so they need not be undone.
        let mut joint = changes.to_vec();
        joint.retain(|change| change.has_part_in(GLOBAL));
        is_own_restored(&joint)
    }
}

/// Whether two releases of `holder` differ at most in the settings and in how their secrets are encrypted. Commits that
/// cannot be read count as equal.
fn has_same_plaintexts(log: &dyn ChangeLog, holder: &str, from: ReleaseId, to: ReleaseId) -> bool {
    let is_unchanged = |subcluster: &str, from: Id, to: Id| {
        let files = log.changed_files(subcluster, from, to).unwrap_or_default();
        files.iter().all(|path| subcluster == GLOBAL && path == SETTINGS_NAME)
    };
    is_unchanged(GLOBAL, from.global, to.global)
        && (holder == GLOBAL || is_unchanged(holder, from.own, to.own))
}

/// Three revisions of one repository.
#[derive(Clone, Copy)]
struct Commits {
    stable: Id,
    stopped: Id,
    newest: Id,
}

/// Whether every file that the changes have touched in a repository has its stable content again. `None` if a commit
/// cannot be read.
fn has_stable_files(
    log: &dyn ChangeLog,
    changes: &[CommittedChange],
    subcluster: &str,
    commits: Commits,
) -> Option<bool> {
    let mut differing = log.changed_files(subcluster, commits.stable, commits.newest)?;
    differing.retain(|path| subcluster != GLOBAL || path != SETTINGS_NAME);
    // A stopped new file is not gone if it only has another name.
    for (old, new) in log.renames(subcluster, commits.stopped, commits.newest)? {
        if differing.contains(&new) {
            differing.insert(old);
        }
    }
    let parts = changes.iter().flat_map(|change| &change.parts);
    for part in parts.filter(|part| part.subcluster == subcluster) {
        if !log.changed_files(subcluster, part.parent, part.commit)?.is_disjoint(&differing) {
            return Some(false);
        }
    }
    Some(true)
}

/// The stop that `eccfg rollout retry` in a subcluster is about: its own, or else that of `global`.
pub fn stop_to_retry(states: &RolloutStates, subcluster: &str) -> Option<StopId> {
    stop_ids(states, subcluster).chain(stop_ids(states, GLOBAL)).next()
}

/// The stops that are stored with a repository, oldest first.
pub fn stop_ids(states: &RolloutStates, name: &str) -> impl Iterator<Item = StopId> {
    stops_in(states, name).map(|stop| StopId {
        subcluster: name.to_owned(),
        change: stop.details.change,
        generation: stop.generation,
    })
}

/// The repositories in which a retry of the `named` stop ends it. Besides the named one, these are the holders of a
/// shared stop that have no stopped changes of their own. Empty if the stop has ended already.
pub fn retried_subclusters(states: &RolloutStates, named: &StopId) -> Vec<String> {
    let Some(stop) = named_stop(states, named) else { return Vec::new() };
    let copy_in = |name: &str| stops_in(states, name).find(|other| other.is_copy_of(stop));
    let is_shared = copy_in(GLOBAL).is_some();
    let is_released = |name: &&String| {
        **name == named.subcluster
            || is_shared && copy_in(name).is_some_and(|copy| !copy.has_own_changes)
    };
    states.keys().filter(is_released).cloned().collect()
}

fn stops_in<'a>(states: &'a RolloutStates, name: &str) -> impl Iterator<Item = &'a Stop> + use<'a> {
    let track = states.get(name).and_then(|state| state.track.as_ref());
    track.into_iter().flat_map(|track| &track.stops)
}

fn named_stop<'a>(states: &'a RolloutStates, named: &StopId) -> Option<&'a Stop> {
    stops_in(states, &named.subcluster)
        .find(|stop| stop.details.change == named.change && stop.generation == named.generation)
}

/// Ends a stop, and lets nodes try the releases again that have failed on them.
pub(super) fn retry(draft: &mut Draft<'_>, named: &StopId) {
    let Some(retried) = named_stop(&draft.states, named).cloned() else { return };
    let holders = retried_subclusters(&draft.states, named);
    let ends_global_stop = holders.iter().any(|name| name == GLOBAL);
    for (name, state) in &mut draft.states {
        let is_holder = holders.contains(name);
        if is_holder && let Some(track) = &mut state.track {
            track.stops.retain(|stop| !stop.is_copy_of(&retried));
        }
        // A new attempt cancels the nodes' earlier failures, which a change to `global` may have caused in any
        // subcluster. But a rollout in progress is not what was retried, so its failures still count.
        let starts_attempt = (is_holder || ends_global_stop) && !state.is_rolling_out();
        if starts_attempt {
            state.attempt += 1;
        }
        if starts_attempt || is_holder {
            state.start_generation();
        }
    }
    // Otherwise the next step would take the end of the stop for an undo, and revert the nodes.
    for name in deferred_without_stop(draft) {
        draft.state(&name).is_revert_deferred = false;
    }
}
