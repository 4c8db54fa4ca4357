//! When a rollout starts and completes.
//!
//! A candidate is always the newest revision of a subcluster together with the newest revision of `global`. That is
//! the only combination that was validated, and it cannot contain half of a change.
//!
//! Terms:
//! - The *candidate* is the release that is being rolled out. When its rollout completes, it becomes *stable*.
//! - A *track* holds the stable, candidate and newest releases of one subcluster, which `name` identifies. `global` has
//!   a track too.
//! - A track *follows the newest* release if the site has no waves, freeze or window, and nothing has stopped. Its
//!   rollouts are then hidden: nodes are simply assigned each commit, and the history omits those that succeed.
//! - A revision of `global` is *proven* once the subclusters have tested it. Until then their rollouts of it are
//!   *shared*: they complete and stop together.
//! - Starting a *generation* sends all nodes of the subcluster a new assignment.

use std::collections::BTreeMap;

use ecconfigd_api::RolloutOutcome;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::Settings;

use super::change::{self, CommittedChange, Requests};
use super::plan::{Plan, PlanRequest, delays_releases, is_frozen};
use super::planner::{Draft, PlannerInput, RolloutEvent};
use super::state::{
    Census, PAUSED_BY_RESTORE, ReleaseHeads, RepositoryHead, Rollout, RolloutState, RolloutStates,
    Stage, Track,
};
use super::{stops, windows};

/// Applies the commits since the last planning step: notes each subcluster's newest release, ends the stops that they
/// undo or retry, and starts the rollouts that nothing holds back. Before that, it adds missing tracks, pauses what a
/// restore has left pending, and marks an undo of `global` as proven.
pub(super) fn follow_commits(draft: &mut Draft<'_>) {
    let log = draft.input.log;
    // Until its first commit, a site without waves has nothing to plan or to store.
    if delays_releases(draft.input.settings) || draft.track(GLOBAL).is_some() {
        add_tracks(draft);
    }
    pause_after_restore(draft);

    // An undo of `global` needs no evidence. This comes first, because stops and rollouts depend on what is proven.
    if let Some(head) = draft.input.heads.get(GLOBAL).copied()
        && let Some(track) = draft.track_mut(GLOBAL)
        && track.proven.is_restored_by(head)
    {
        track.proven.advance(log, head);
    }
    let mut arrivals = BTreeMap::new();
    for name in draft.subclusters() {
        if let Some(arrived) = update_newest(draft, &name) {
            arrivals.insert(name, arrived);
        }
    }

    // Undos are finished first. A retry cancels the deferred revert of every stop that has ended, which would leave an
    // undone release on its nodes.
    for name in arrivals.keys() {
        stops::end_if_undone(draft, name);
    }
    stops::finish_deferred_reverts(draft);
    for (name, arrived) in &arrivals {
        if arrived.iter().any(|change| change.options.retry)
            && let Some(stop) = stops::stop_to_retry(&draft.states, name)
        {
            stops::retry(draft, &stop);
        }
    }

    // Only now is it known which stops remain, and so which releases are free.
    stops::spread_global_stop(draft);
    for name in draft.subclusters() {
        start_if_free(draft, &name, arrivals.get(&name).map_or(&[], Vec::as_slice));
    }
}

/// Pauses the subclusters that were restored from a backup with changes still to roll out. A backup lacks the stops and
/// reverts that came after it, so a person decides whether they continue.
fn pause_after_restore(draft: &mut Draft<'_>) {
    let epoch = draft.input.epoch;
    for name in draft.subclusters() {
        // A restore starts a new epoch, and a track from the backup keeps its old one until its state first changes.
        if draft.track(&name).is_none_or(|track| track.epoch == epoch) {
            continue;
        }
        // This reads the stored state, because what the draft has gained in this step is not from the backup.
        let restored = draft.input.states.get(&name).zip(draft.input.states.get(GLOBAL));
        let is_pending = restored.is_some_and(|(state, global)| state.has_pending_changes(global));
        let Some(track) = draft.track_mut(&name) else { continue };
        // The subclusters' pauses hold back `global`, whose own pause nobody would think of ending.
        if name == GLOBAL {
            continue;
        }
        if is_pending {
            track.paused_by = Some(PAUSED_BY_RESTORE.to_owned());
        }
        rewind_waves(draft.state(&name));
    }
}

/// Takes a rollout in waves back to before its first one, so that no node is assigned the candidate.
fn rewind_waves(state: &mut RolloutState) {
    if state.rollout_in_waves().is_none_or(|rollout| rollout.waves.is_empty()) {
        return;
    }
    state.revert_nodes();
    let generation = state.start_generation();
    if let Some(rollout) = state.track.as_mut().and_then(|track| track.rollout.as_mut()) {
        rollout.generation = generation;
        rollout.stage = Stage::Updating;
        rollout.census = Census::default();
        rollout.waves.clear();
        rollout.superseded.clear();
        rollout.verdicts.clear();
    }
}

/// Gives a track to each subcluster that has none. Its first release is stable at once, because there is nothing to
/// return to.
pub(super) fn add_tracks(draft: &mut Draft<'_>) {
    let proven = draft.track(GLOBAL).map(|track| track.proven.head);
    let is_delayed = delays_releases(draft.input.settings);
    for name in draft.subclusters() {
        let Some(newest) = draft.input.newest(&name) else { continue };
        let state = draft.state(&name);
        if state.track.is_none() {
            // A new subcluster must not take an unproven or stopped revision of `global` for stable.
            let global = proven.unwrap_or(newest.global);
            let mut track = Track::new(ReleaseHeads { global, ..newest });
            track.follows_newest = !is_delayed && global == newest.global;
            if !track.follows_newest {
                state.start_generation();
            }
            state.track = Some(track);
        }
    }
}

/// Moves a subcluster's track to its newest release, and applies what takes effect without a rollout: undos and
/// stricter settings. Returns the changes that have arrived, or `None` if there is no new release. Nodes get a new
/// assignment if the track follows the newest release, and revert if a repository was moved back.
fn update_newest(draft: &mut Draft<'_>, name: &str) -> Option<Vec<CommittedChange>> {
    let input = draft.input;
    let newest = input.newest(name)?;
    let state = draft.state(name);
    let track = state.track.as_mut().filter(|track| track.newest != newest)?;
    let before = std::mem::replace(&mut track.newest, newest);
    if let Some(rollout) = &mut track.rollout
        && before != rollout.candidate
        && before.has_same_files(&rollout.candidate)
    {
        // `before` is the candidate under another ID, as after a change to the settings. Nodes may report that ID, so
        // it has to be remembered.
        rollout.add_superseded(before);
    }

    if is_rewound(before.own, newest.own) || is_rewound(before.global, newest.global) {
        state.revert_nodes();
    } else if track.follows_newest {
        state.start_generation();
    }

    let arrived = change::between(input.log, name, before.id(), newest.id());
    if !newest.has_same_files(&before) {
        apply_undo(draft, name, &arrived);
    }
    // The settings are a file in `global`.
    if before.global != newest.global {
        apply_stricter_settings(draft, name);
    }
    Some(arrived)
}

/// Whether root has moved `boot` back. Nodes would otherwise keep the lost revisions, as if they had committed them.
fn is_rewound(before: RepositoryHead, after: RepositoryHead) -> bool {
    after.commit != before.commit && after.revision <= before.revision
}

/// Takes undone changes off the nodes at once, if the changes that have just `arrived` undo any.
///
/// - If the newest release restores the stable files, it becomes stable without a rollout. So does one that restores
///   the previous files, unless the track follows the newest release.
/// - If it undoes only part of what is being rolled out or has stopped, the nodes return to the stable release. They do
///   not wait for the next rollout, which a freeze or a pause could hold back.
/// - Any other undo rolls out like an ordinary change.
fn apply_undo(draft: &mut Draft<'_>, name: &str, arrived: &[CommittedChange]) {
    let input = draft.input;
    let state = draft.state(name);
    let Some(track) = &mut state.track else { return };
    let newest = track.newest;
    let shows_rollouts = !track.follows_newest;
    // Where nothing is delayed, the previous release has nothing to skip, and is confirmed like any other.
    let is_full_undo =
        newest.has_same_files(&track.stable) || shows_rollouts && track.is_restored_by(&newest);
    let has_revert = arrived.iter().any(|change| !change.options.reverts.is_empty());
    // With `on_failure = stop`, nodes keep a stopped release only until somebody reverts a change.
    let is_kept_release_undone = state.is_revert_deferred && has_revert;
    let takes_effect_now =
        is_full_undo || is_kept_release_undone || is_candidate_undone(input, name, track, arrived);
    if !takes_effect_now {
        let is_urgent = track.rollout.is_none() && arrived.iter().all(|change| change.options.now);
        let reaches_all_at_once = !shows_rollouts || is_urgent;
        // Nodes that get an undo now must know that it is one, because they then restart a mail server that has died.
        if reaches_all_at_once && (has_revert || track.is_restored_by(&newest)) {
            state.revert_nodes();
        }
        return;
    }

    let rollout = track.rollout.take();
    if is_full_undo {
        track.make_stable(input.log, name, newest);
    }
    state.revert_nodes();
    if let Some(rollout) = rollout
        && shows_rollouts
    {
        state.add_record(rollout.to_record(input.now, RolloutOutcome::Superseded));
    }
    if is_full_undo {
        if shows_rollouts {
            state.record_undo(newest.release(), input.now);
        }
        let event = RolloutEvent::Stable(newest.release(), RolloutOutcome::Undo);
        draft.events.push((name.to_owned(), event));
    }
}

/// Whether a candidate that is rolling out in waves has been undone at least in part: its changes to the subcluster or
/// to `global` are gone from the newest release, or one of the changes that have `arrived` reverts one of its changes.
fn is_candidate_undone(
    input: &PlannerInput<'_>,
    name: &str,
    track: &Track,
    arrived: &[CommittedChange],
) -> bool {
    let rollout = track.rollout.as_ref().filter(|rollout| !rollout.is_released_to_all());
    let Some(Rollout { candidate, .. }) = rollout else { return false };
    let Track { stable, newest, .. } = track;
    let is_restored = |half: fn(&ReleaseHeads) -> RepositoryHead| {
        half(candidate).content != half(stable).content
            && half(newest).content == half(stable).content
    };
    let reverted: Vec<_> =
        arrived.iter().flat_map(|change| change.options.reverts.clone()).collect();
    let contains_reverted_change = || {
        let changes = change::between(input.log, name, stable.id(), candidate.id());
        changes.iter().any(|change| change.is_among(&reverted))
    };
    is_restored(|release| release.own)
        || is_restored(|release| release.global)
        || !reverted.is_empty() && contains_reverted_change()
}

/// Tightens the plan of the rollout in progress. Settings take effect without waves, so looser ones must not weaken it.
fn apply_stricter_settings(draft: &mut Draft<'_>, name: &str) {
    let input = draft.input;
    let state = draft.state(name);
    let Some(track) = &mut state.track else { return };
    let rollout = track.rollout.as_mut().filter(|rollout| !rollout.is_released_to_all());
    let Some(rollout) = rollout else { return };
    let changes = change::between(input.log, name, track.stable.id(), rollout.candidate.id());
    let changes_global = rollout.candidate.global.content != track.stable.global.content;
    // No change is passed as just arrived, because `--now` counts only when a rollout starts.
    let requests = Requests::of(input.log, name, changes, &[]);
    let current = plan_for(input, name, changes_global, &requests);
    let plan = rollout.plan.clone().strictest(current, rollout.waves.len(), input.nodes, name);
    let has_new_gates = plan.gates.is_some() && rollout.plan.gates.is_none();
    rollout.plan = plan;
    // Nodes send their traffic series only once an assignment requests it.
    if has_new_gates {
        state.start_generation();
    }
}

/// The strictest of the plans that the authors of a release's changes have requested, adjusted to the number of nodes.
fn plan_for(
    input: &PlannerInput<'_>,
    name: &str,
    changes_global: bool,
    requests: &Requests,
) -> Plan {
    let requested_plan = |request| Plan::new(input.settings, name, changes_global, request);
    let plans = requests.plans.iter().map(requested_plan);
    let started_waves = 0;
    let strictest =
        plans.reduce(|merged, plan| merged.strictest(plan, started_waves, input.nodes, name));
    // A new leader may not have the reports yet, but knows how many nodes have keys.
    let nodes = input.nodes.of(name).len().max(input.keys.get(name).copied().unwrap_or(0));
    strictest.expect("there is always a request").scaled_to(nodes)
}

/// Starts the rollout of each release that nothing holds back any longer.
pub(super) fn start_waiting(draft: &mut Draft<'_>) {
    for name in draft.subclusters() {
        start_if_free(draft, &name, &[]);
    }
}

/// Starts the rollout of a waiting release, unless a stop, a freeze or a closed window holds it back. `--now` on the
/// changes that have just `arrived` can override the last two. A rollout that does not go to all nodes at once also
/// waits while the majority has yet to decide on the current candidate (see [`must_settle_first`]).
fn start_if_free(draft: &mut Draft<'_>, name: &str, arrived: &[CommittedChange]) {
    let input = draft.input;
    let Some(track) = draft.track(name).filter(|track| track.has_waiting_release()) else { return };
    if track.stop_in_effect(draft.track(GLOBAL)).is_some() {
        return;
    }

    // A pause carries over even to a commit with `--now`, which would otherwise release the paused change.
    let arrived = if track.paused_by.is_some() { &[] } else { arrived };
    let is_open_and_unfrozen = !is_frozen(input.settings, name, track.changes_global())
        && windows::is_open(input, name, track.changes_global());
    // This is only a shortcut for the test of `is_urgent` below, which has to read the change log first.
    if !is_open_and_unfrozen && !arrived.iter().any(|change| change.options.now) {
        return;
    }

    // One change with `--now` is not enough: the release is urgent only if `--now` covers all of its changes.
    let (plan, is_urgent) = plan_newest(input, name, track, arrived);
    if !is_open_and_unfrozen && !is_urgent {
        return;
    }

    let goes_to_all = is_urgent || (plan.waves.is_empty() && track.paused_by.is_none());
    if goes_to_all {
        start(draft, name, plan, Stage::Released { promoted_by: None, is_confirmed: false });
    } else if !must_settle_first(input, name, track) {
        start(draft, name, plan, Stage::Updating);
    }
}

/// Whether the current candidate went to all nodes at once, and has to become stable or stop before waves can start.
/// Waves would take it away from the nodes that have not polled yet.
fn must_settle_first(input: &PlannerInput<'_>, name: &str, track: &Track) -> bool {
    let Some(rollout) = &track.rollout else { return false };
    // A candidate that got its majority in this planning step becomes stable only at the end of the step.
    let before_this_step = input.states.get(name).and_then(RolloutState::rollout);
    rollout.awaits_majority() || before_this_step.is_some_and(Rollout::awaits_majority)
}

/// The plan for the newest release, and whether its authors have all asked to skip it.
fn plan_newest(
    input: &PlannerInput<'_>,
    name: &str,
    track: &Track,
    arrived: &[CommittedChange],
) -> (Plan, bool) {
    let changes = change::between(input.log, name, track.released().id(), track.newest.id());
    let requests = Requests::of(input.log, name, changes, arrived);
    (plan_for(input, name, track.changes_global(), &requests), requests.is_urgent)
}

/// Makes a waiting release the candidate, so that a command can act on it. Does nothing if there is a candidate
/// already. Ignores stops, freezes and windows.
pub(super) fn ensure_rollout(draft: &mut Draft<'_>, name: &str) {
    if let Some(track) = draft.track(name).filter(|track| track.rollout.is_none()) {
        let (plan, _) = plan_newest(draft.input, name, track, &[]);
        start(draft, name, plan, Stage::Updating);
    }
}

/// Makes the newest release the candidate, in a new rollout that supersedes the one in progress. Starts a generation,
/// and adds the superseded rollout to the history unless the track follows the newest release.
fn start(draft: &mut Draft<'_>, name: &str, plan: Plan, stage: Stage) {
    let input = draft.input;
    let proven = draft.track(GLOBAL).map(|track| track.proven.head.content);
    let state = draft.state(name);
    let generation = state.start_generation();
    let Some(track) = &mut state.track else { return };
    let candidate = track.newest;
    let mut rollout = Rollout {
        candidate,
        plan,
        started: input.now,
        generation,
        is_shared: track.changes_global() && Some(candidate.global.content) != proven,
        waves: Vec::new(),
        stage,
        census: Census::default(),
        lost: 0,
        superseded: Vec::new(),
        restarts: 0,
        verdicts: Vec::new(),
    };

    let before = track.rollout.take();
    // Nodes may still run the earlier candidates, and their reports count. But a majority can make such a candidate
    // stable, so a rollout without waves does not inherit one that had waves to pass.
    if let Some(before) = &before
        && (!rollout.is_released_to_all() || before.is_released_to_all())
    {
        rollout.superseded.clone_from(&before.superseded);
        rollout.add_superseded(before.candidate);
        if !before.is_released_to_all() {
            let had_started_a_wave = !before.waves.is_empty();
            rollout.restarts = before.restarts + u32::from(had_started_a_wave);
        }
    }
    track.rollout = Some(rollout);
    if let Some(before) = before
        && !track.follows_newest
    {
        state.add_record(before.to_record(input.now, RolloutOutcome::Superseded));
    }
}

/// Makes finished candidates stable. Also updates which revision of `global` is proven, and which tracks follow the
/// newest release.
pub(super) fn complete(draft: &mut Draft<'_>) {
    // First, because a shared rollout waits for its revision of `global` to be proven.
    prove_global(draft);
    for name in draft.subclusters() {
        complete_rollout(draft, &name);
    }
    update_follows_newest(draft);
}

/// Sets [`Track::follows_newest`]. It changes every assignment, so it takes a new generation.
fn update_follows_newest(draft: &mut Draft<'_>) {
    let may_follow = !delays_releases(draft.input.settings);
    for name in draft.subclusters() {
        let Some(track) = draft.track(&name) else { continue };
        let follows_newest = may_follow
            && !track.has_waiting_release()
            && track.paused_by.is_none()
            && track.rollout.as_ref().is_none_or(Rollout::is_released_to_all);
        let state = draft.state(&name);
        if let Some(track) = &mut state.track
            && track.follows_newest != follows_newest
        {
            track.follows_newest = follows_newest;
            state.start_generation();
        }
    }
}

/// Makes the candidate stable once it is finished, unless it is paused or has to wait for other subclusters. Emits an
/// event for it and, unless rollouts are hidden, tells the nodes and adds it to the history. Any track that is left
/// without a rollout also catches up with the commits that need none.
fn complete_rollout(draft: &mut Draft<'_>, name: &str) {
    let input = draft.input;
    let state = draft.state(name);
    let Some(track) = &mut state.track else { return };
    let stable_before = track.stable;
    let is_paused = track.paused_by.is_some();
    let finished = track.rollout.take_if(|rollout| {
        // Without waves, a subcluster keeps what its nodes have confirmed, whatever happens in the others. The
        // rollout of `global` itself stays until they are done, because it is what proves the revision.
        let completes_alone =
            name != GLOBAL && rollout.plan.waves.is_empty() && rollout.census.is_evidence;
        rollout.is_finished() && !is_paused && (!rollout.is_shared || completes_alone)
    });
    if let Some(rollout) = &finished {
        track.make_stable(input.log, name, rollout.candidate);
    }

    if track.rollout.is_none() {
        settle_idle_track(track);
    }
    let shows_rollouts = !track.follows_newest;
    if shows_rollouts && track.stable != stable_before {
        state.start_generation();
    }

    let Some(rollout) = finished else { return };
    let (outcome, reason) = match &rollout.stage {
        Stage::Released { promoted_by: Some(by), .. } => {
            (RolloutOutcome::Promoted, Some(format!("promoted by {by}")))
        }
        Stage::Released { .. } => (RolloutOutcome::Immediate, None),
        _ => (RolloutOutcome::Complete, None),
    };
    if shows_rollouts {
        let mut record = rollout.to_record(input.now, outcome);
        record.reason = reason;
        state.add_record(record);
    }
    let event = RolloutEvent::Stable(rollout.candidate.release(), outcome);
    draft.events.push((name.to_owned(), event));
}

/// Brings a track without a rollout up to date with the commits that leave nothing to roll out. Ends its pause if no
/// release is waiting.
fn settle_idle_track(track: &mut Track) {
    // A revision with the same files needs no rollout. That includes changes to the settings.
    if track.stable.own.content == track.newest.own.content {
        track.stable.own = track.newest.own;
    }
    if !track.changes_global() {
        track.stable.global = track.newest.global;
    }
    // A pause with nothing left to hold back would otherwise catch some later, unrelated change.
    if !track.has_waiting_release() {
        track.paused_by = None;
    }
}

/// The subclusters that keep the newest unproven `global` revision from becoming stable.
///
/// These are the ones that are rolling it out. Those that are held up by a stop, a pause, a freeze or a closed window
/// are waited for only if the revision would otherwise become stable untested.
pub(super) fn awaited_subclusters(states: &RolloutStates, settings: &Settings) -> Vec<String> {
    let Some(newest) = newest_shared_revision(states) else { return Vec::new() };
    let has_newest = |rollout: &Rollout| rollout.candidate.global.content == newest.content;
    let progress = GlobalProgress::of(states, settings, newest);
    if !progress.running.is_empty() || progress.is_tested {
        return progress.running;
    }

    let mut awaited = progress.held_up_with_waves;
    // Those without waves are waited for only until some subcluster has accepted the revision, so that its first
    // failure stops it everywhere.
    if !progress.is_accepted {
        awaited.extend(progress.held_up_without_waves);
    }
    if awaited.is_empty() {
        return Vec::new();
    }

    // Only a subcluster that has something left to roll out can still test the revision.
    awaited.retain(|(_, track)| {
        track.has_waiting_release()
            || track.paused_by.is_some()
            || track.rollout.as_ref().is_some_and(has_newest)
    });
    if awaited.is_empty() {
        // No subcluster will test a revision that has been undone, so those that have it must replace their candidate.
        awaited.extend(
            tracks(states).filter(|(_, track)| shared_rollout(track).is_some_and(has_newest)),
        );
    }
    awaited.into_iter().map(|(name, _)| name.clone()).collect()
}

/// How far the subclusters have come with an unproven revision of `global`.
#[derive(Default)]
struct GlobalProgress<'a> {
    /// The subclusters that are rolling it out, and have not finished.
    running: Vec<String>,
    /// The subclusters with waves that are paused, or have not started to roll it out.
    held_up_with_waves: Vec<(&'a String, &'a Track)>,
    /// The same for subclusters without waves, if their newest release has the revision.
    held_up_without_waves: Vec<(&'a String, &'a Track)>,
    /// Whether it has passed its waves somewhere, or a person has chosen to skip them.
    is_tested: bool,
    /// Whether it is stable in some subcluster, or the majority of one has confirmed it.
    is_accepted: bool,
}

impl<'a> GlobalProgress<'a> {
    /// Sorts the subclusters by what they have done with `revision`.
    fn of(states: &'a RolloutStates, settings: &Settings, revision: RepositoryHead) -> Self {
        let has_revision = |release: &ReleaseHeads| release.global.content == revision.content;
        let has_waves = |name: &str| {
            let changes_global = true;
            !Plan::new(settings, name, changes_global, &PlanRequest::default()).waves.is_empty()
        };
        let mut progress = Self::default();
        for (name, track) in tracks(states) {
            if let Some(rollout) = shared_rollout(track)
                && has_revision(&rollout.candidate)
                && track.paused_by.is_none()
            {
                progress.add_rollout(name, rollout);
            } else if has_revision(&track.stable) {
                progress.is_accepted = true;
            } else if has_waves(name) {
                // Even if its newest release lacks the revision. The caller drops those with nothing to roll out.
                progress.held_up_with_waves.push((name, track));
            } else if has_revision(&track.newest) {
                progress.held_up_without_waves.push((name, track));
            }
        }
        progress
    }

    /// Notes what a subcluster's rollout of the revision has shown, or that it is still running.
    fn add_rollout(&mut self, name: &str, rollout: &Rollout) {
        // A rollout also finishes if it has no mail server to test the revision on, but that shows nothing.
        let is_evidence = rollout.census.is_evidence;
        match &rollout.stage {
            Stage::Passed => self.is_tested |= is_evidence,
            Stage::Released { promoted_by, is_confirmed: true } => {
                // A plan with waves gets to this stage only through `promote` or `--now`.
                let has_skipped_waves = promoted_by.is_some() || !rollout.plan.waves.is_empty();
                if name == GLOBAL {
                    // Skipping the waves of `global` itself is a decision for the whole site.
                    self.is_tested |= has_skipped_waves;
                } else if is_evidence {
                    self.is_tested |= has_skipped_waves;
                    self.is_accepted = true;
                }
            }
            _ => self.running.push(name.to_owned()),
        }
    }
}

fn tracks(states: &RolloutStates) -> impl Iterator<Item = (&String, &Track)> {
    states.iter().filter_map(|(name, state)| Some((name, state.track.as_ref()?)))
}

/// The newest unproven revision of `global` that any subcluster is rolling out.
fn newest_shared_revision(states: &RolloutStates) -> Option<RepositoryHead> {
    let shared = tracks(states).filter_map(|(_, track)| shared_rollout(track));
    shared.map(|rollout| rollout.candidate.global).max_by_key(|head| head.revision)
}

fn shared_rollout(track: &Track) -> Option<&Rollout> {
    track.rollout.as_ref().filter(|rollout| rollout.is_shared)
}

/// Once no subcluster is awaited, marks the newest revision of `global` that was rolled out as proven. The rollouts are
/// then no longer shared, so each can complete by itself.
fn prove_global(draft: &mut Draft<'_>) {
    let log = draft.input.log;
    if !awaited_subclusters(&draft.states, draft.input.settings).is_empty() {
        return;
    }

    let newest = newest_shared_revision(&draft.states);
    for track in draft.states.values_mut().filter_map(|state| state.track.as_mut()) {
        if let Some(rollout) = &mut track.rollout {
            rollout.is_shared = false;
        }
    }
    if let Some(head) = newest
        && let Some(track) = &mut draft.state(GLOBAL).track
        // A subcluster that was unreadable may finish a revision after a newer one was proven.
        && head.revision > track.proven.head.revision
    {
        track.proven.advance(log, head);
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_api::{AgentReport, HandledAssignment, NodeReport, UpdateMethod};

    use ecconfigd_api::{RolloutAction, Timestamp};
    use ecconfigd_git::protocol::Id;

    use super::*;
    use crate::rollout::change::Unrecorded;
    use crate::rollout::plan::bucket_of;
    use crate::rollout::{NodeObservation, NodeTable, Planner, PlannerCommand};

    /// Takes a step with `global` at this revision, and only these other subclusters.
    fn step(
        states: &mut RolloutStates,
        global: u8,
        others: &[&str],
        command: Option<PlannerCommand>,
    ) {
        step_with_nodes(states, global, others, command, &NodeTable::default(), &[]);
    }

    /// `with_keys` has the subcluster of each node key. Without any, no wave advances.
    fn step_with_nodes(
        states: &mut RolloutStates,
        global: u8,
        others: &[&str],
        command: Option<PlannerCommand>,
        nodes: &NodeTable,
        with_keys: &[&str],
    ) {
        let head = |revision: u8| {
            let commit = Id::from_bytes([revision; 20]);
            RepositoryHead { commit, revision: revision.into(), content: commit }
        };
        let others = others.iter().map(|name| (name.to_string(), head(9)));
        let heads: BTreeMap<_, _> = others.chain([(GLOBAL.to_owned(), head(global))]).collect();
        let mut readable = states.clone();
        readable.retain(|name, _| heads.contains_key(name));
        let mut keys = BTreeMap::new();
        for name in with_keys {
            *keys.entry(name.to_string()).or_default() += 1;
        }
        let now = nodes.of("east").map(|(_, node)| node.seen).max().unwrap_or_default();
        let input = PlannerInput {
            now,
            epoch: 0,
            states: &readable,
            heads: &heads,
            settings: &Settings::parse(br#"rollout { waves = ( "50%" ) }"#).unwrap(),
            zones: &Default::default(),
            nodes,
            is_clock_confirmed: true,
            leading_since: now,
            has_asked_all_members: !with_keys.is_empty(),
            has_heard_all_members: !with_keys.is_empty(),
            keys: &keys,
            requires_keys: !with_keys.is_empty(),
            log: &Unrecorded,
        };
        let step = match command {
            Some(command) => Planner::default().execute(&input, &command).unwrap(),
            None => Planner::default().step(&input),
        };
        states.extend(step.changes);
    }

    #[test]
    fn subcluster_that_missed_a_stop_of_global_stops_too() {
        let mut states = RolloutStates::new();
        (1..=2).for_each(|global| step(&mut states, global, &["east", "west"], None));
        let abort = PlannerCommand::Control {
            subcluster: "east".into(),
            action: RolloutAction::Abort,
            release: states["east"].last_planned().unwrap().id(),
            stop_time: None,
            by: "admin".into(),
        };
        step(&mut states, 2, &["east"], Some(abort));
        assert!(states["west"].is_rolling_out());
        step(&mut states, 2, &["east", "west"], None);
        let west = &states["west"];
        assert!(!west.is_rolling_out() && west.reverted_at > 0);
        assert_eq!(west.history()[0].stopped_in.as_deref(), Some("east"));
    }

    #[test]
    fn resuming_a_subcluster_does_not_resume_the_nodes_of_global() {
        let mut states = RolloutStates::new();
        let nodes = NodeTable::default();
        step(&mut states, 1, &["east"], None);
        step(&mut states, 2, &["east"], None);

        for (name, action) in [(GLOBAL, RolloutAction::Pause), ("east", RolloutAction::Resume)] {
            let command = PlannerCommand::Control {
                subcluster: name.into(),
                action,
                release: states[name].last_planned().unwrap().id(),
                stop_time: None,
                by: "admin".into(),
            };
            step_with_nodes(&mut states, 2, &["east"], Some(command), &nodes, &["east", GLOBAL]);
            assert!(states[GLOBAL].is_paused(), "after {action:?}");
        }
        assert!(!states["east"].is_paused());
    }

    #[test]
    fn error_with_the_candidate_stops_the_rollout_although_the_mail_server_is_healthy() {
        for (is_promoted, error) in
            [(false, None), (false, Some("hook")), (true, None), (true, Some("hook"))]
        {
            let mut states = RolloutStates::new();
            let mut nodes = NodeTable::default();
            let mut report = NodeReport {
                node: "mta1".into(),
                subcluster: "east".into(),
                ..NodeReport::default()
            };
            nodes.record(NodeObservation::new(&report, Timestamp::default(), true));
            for global in 1..=2 {
                step_with_nodes(&mut states, global, &["east"], None, &nodes, &["east"]);
            }
            let candidate = states["east"].last_planned().unwrap();
            let release = candidate.id();
            // After a promotion the majority decides, as it does without waves.
            let promote = is_promoted.then(|| PlannerCommand::Control {
                subcluster: "east".into(),
                action: RolloutAction::Promote,
                release,
                stop_time: None,
                by: "admin".into(),
            });
            step_with_nodes(&mut states, 2, &["east"], promote, &nodes, &["east"]);

            let generation = states["east"].assignment("mta1", candidate).generation;
            let handled = Some(HandledAssignment { epoch: 0, generation, release, obstacle: None });
            report.agent = AgentReport { handled, ..AgentReport::running(release) };
            report.error = error.map(str::to_owned);
            nodes.record(NodeObservation::new(&report, Timestamp::default(), true));
            step_with_nodes(&mut states, 2, &["east"], None, &nodes, &["east"]);
            let reason = states["east"].stop(&states[GLOBAL]).map(|stop| &*stop.nodes[0].reason);
            assert_eq!(reason, error, "promoted: {is_promoted}");
        }
    }

    #[test]
    fn report_without_a_key_does_not_stand_in_for_a_registered_node() {
        let mut states = RolloutStates::new();
        let mut nodes = NodeTable::default();
        nodes.record(NodeObservation {
            node: "forged".into(),
            subcluster: "east".into(),
            seen: Timestamp::default(),
            has_key: false,
            fetched: None,
            agent: AgentReport {
                has_mail_server: false,
                updates: UpdateMethod::Manual,
                ..Default::default()
            },
            needs_restart: false,
            error: None,
            failure: None,
            traffic: None,
        });
        for global in 1..=2 {
            step_with_nodes(&mut states, global, &["east"], None, &nodes, &["east"]);
        }
        assert_eq!(states["east"].stable().unwrap().global.revision, 1);
    }

    #[test]
    fn subcluster_that_was_unreadable_does_not_prove_an_older_revision() {
        let mut states = RolloutStates::new();
        (1..=2).for_each(|global| step(&mut states, global, &["west"], None));
        // A stop keeps the rollout of revision 2 from being superseded, as a freeze would.
        let mut stopped = states.clone();
        let abort = PlannerCommand::Control {
            subcluster: "west".into(),
            action: RolloutAction::Abort,
            release: states["west"].last_planned().unwrap().id(),
            stop_time: None,
            by: "admin".into(),
        };
        step(&mut stopped, 2, &["west"], Some(abort));
        let west = states.get_mut("west").unwrap().track.as_mut().unwrap();
        west.stops = stopped[GLOBAL].track.as_ref().unwrap().stops.clone();
        west.rollout.as_mut().unwrap().stage =
            Stage::Released { promoted_by: None, is_confirmed: true };
        for others in [&[][..], &["west"]] {
            step_with_nodes(&mut states, 3, others, None, &NodeTable::default(), &["west"]);
            assert_eq!(states[GLOBAL].proven_global().unwrap().revision, 3);
        }
    }

    /// Rolls out a change to these mail servers until it waits. The `held` ones are held first.
    fn first_wave(names: &[&str], held: &[&str]) -> Rollout {
        let mut states = RolloutStates::new();
        let mut nodes = NodeTable::default();
        step(&mut states, 1, &["east"], None);
        for node in held {
            step(&mut states, 1, &["east"], Some(hold(node, None)));
        }
        for _ in 0..4 {
            for name in names {
                let state = &states["east"];
                let assignment = state.assignment(name, state.last_planned().unwrap());
                let release = assignment.release.id();
                let generation = assignment.generation;
                let handled =
                    Some(HandledAssignment { epoch: 0, generation, release, obstacle: None });
                let report = NodeReport {
                    node: name.to_string(),
                    subcluster: "east".into(),
                    agent: AgentReport {
                        handled,
                        has_mail_server: true,
                        ..AgentReport::running(release)
                    },
                    ..NodeReport::default()
                };
                nodes.record(NodeObservation::new(&report, Timestamp::default(), true));
            }
            step_with_nodes(&mut states, 2, &["east"], None, &nodes, &["east"]);
        }
        states["east"].rollout().unwrap().clone()
    }

    #[test]
    fn first_wave_waits_for_a_node_whose_report_a_member_has_lost() {
        let mut states = RolloutStates::new();
        let mut nodes = NodeTable::default();
        step(&mut states, 1, &["east"], None);
        let stable = states["east"].last_planned().unwrap().id();
        let long_ago = Timestamp::default();
        let now = long_ago.plus(2 * crate::OFFLINE_AFTER);
        for (name, seen, started_waves) in
            [("mta1", now, 0), ("mta2", long_ago, 0), ("mta2", now, 1)]
        {
            let report = NodeReport {
                node: name.into(),
                subcluster: "east".into(),
                agent: AgentReport { has_mail_server: true, ..AgentReport::running(stable) },
                ..NodeReport::default()
            };
            nodes.record(NodeObservation::new(&report, seen, true));
            step_with_nodes(&mut states, 2, &["east"], None, &nodes, &["east", "east"]);
            assert_eq!(states["east"].rollout().unwrap().waves.len(), started_waves);
        }
    }

    #[test]
    fn first_wave_needs_a_mail_server_that_reads_the_change_if_any_does() {
        let names = (0..100).map(|number| format!("mta{number}"));
        let reader = &*names.max_by_key(|name| bucket_of(name)).unwrap();
        let all = ["unaffected1", "unaffected2", reader];
        let baking = Stage::Baking { baked: 0 };
        let extended = first_wave(&all, &[]);
        assert_eq!(extended.waves[0].added, [reader]);
        assert_eq!(extended.stage, baking);
        assert_eq!(first_wave(&all, &[reader]).stage, Stage::Updating);
        assert_eq!(first_wave(&all[..2], &[]).stage, baking);
    }

    fn hold(node: &str, expires_in: Option<u64>) -> PlannerCommand {
        PlannerCommand::Hold {
            subcluster: "east".into(),
            node: node.into(),
            by: "admin".into(),
            reason: Some("new disk".into()),
            expires_in,
        }
    }

    #[test]
    fn hold_expires_without_a_rollout() {
        let mut states = RolloutStates::new();
        for (node, expires_in) in [("never", None), ("later", Some(60)), ("now", Some(0))] {
            step(&mut states, 1, &["east"], Some(hold(node, expires_in)));
        }
        let generation = states["east"].generation;
        step(&mut states, 1, &["east"], None);
        let east = &states["east"];
        assert_eq!(Vec::from_iter(east.held.keys()), ["later", "never"]);
        assert!(east.generation > generation && east.has_expiring_hold());
        let shown = east.hold("later").unwrap().to_string();
        assert_eq!(shown, "by admin until 1970-01-01 00:01 UTC: new disk");
    }

    #[test]
    fn history_counts_the_nodes_of_each_wave_and_limits_their_names() {
        let mut states = RolloutStates::new();
        let mut nodes = NodeTable::default();
        for number in 0..16 {
            let report = NodeReport {
                node: format!("mta{number}"),
                subcluster: "east".into(),
                ..NodeReport::default()
            };
            nodes.record(NodeObservation::new(&report, Timestamp::default(), true));
        }
        for global in 1..=5 {
            step_with_nodes(&mut states, global, &["east"], None, &nodes, &["east"]);
        }
        // The last of them ends under a new leader, which has no reports yet.
        step(&mut states, 6, &["east"], None);
        let samples = states["east"].history().iter().map(|record| &record.waves[0].nodes);
        let sizes = Vec::from_iter(samples.map(|nodes| (nodes.count, nodes.names.len())));
        assert_eq!(sizes, [(8, 8), (8, 8), (8, 8), (8, 5)]);
    }
}
