//! When a rollout starts, is replaced, and ends.
//!
//! Each subcluster has one queue. A candidate is always its newest revision together with the newest revision of
//! `global`. That is the only combination that was validated, and it cannot contain half of a change. Only an accepted
//! candidate can be older, and it was the newest when it first rolled out.

use std::collections::BTreeSet;
use std::time::Duration;

use ecconfigd_api::{Assignment, NumberedCommit, Release, RolloutOutcome, Timestamp, WaitReason};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::SETTINGS_NAME;

use super::change::{self, CommittedChange, PendingChange};
use super::plan::Wave;
use super::planner::{PlannerInput, RolloutEvent, SubclusterDraft};
use super::progress::{Progress, Tally, Timers, progress_before_wave};
use super::state::{CarriedPause, PAUSED_BY_GATES, Rollout, RolloutState, RolloutStates};
use super::waves::{self, WaveDecision};
use super::{lost, plan, stops, windows};

/// For how long commits can replace the candidate, except in the default plan, which allows one bake time. Later ones wait, so that a busy job cannot prevent a result.
const REPLACEABLE_FOR: Duration = Duration::from_secs(600);
/// With how many stable releases a commit is compared. Each comparison delays its rollout.
const MAX_RESTORABLE: usize = 5;

/// Moves a subcluster to its newest release, and applies the undos among the new changes. Returns whether one of those
/// changes asks for a retry.
pub(super) fn follow_commits(draft: &mut SubclusterDraft<'_>) -> bool {
    let Some(newest) = draft.input.newest(draft.name) else { return false };
    let before = std::mem::replace(&mut draft.state.newest, newest);
    // If root has moved `boot` back, these numbers will belong to other revisions.
    draft.state.withdrawn.own.retain(|range| range.last < newest.own.revision);
    draft.state.withdrawn.global.retain(|range| range.last < newest.global.revision);

    let arrived = change::between(draft.input.log, draft.name, before.id(), newest.id());
    for undo in arrived.iter().filter(|change| !change.options.reverts.is_empty()) {
        apply_undo(draft, undo);
    }
    if !arrived.is_empty() {
        withdraw_reverted(draft);
    }
    let mut retries = arrived.iter().filter(|change| change.options.retry);
    retries.clone().for_each(|change| lost::restore(draft, &change.options.restores));
    // A fix in `global` says nothing about a stop of this subcluster's own changes.
    let is_shared = draft.state.stops.iter().all(stops::is_shared);
    retries.any(|change| is_shared || change.part(draft.name).is_some())
}

/// Withdraws the revisions between the undone changes and their undo.
fn apply_undo(draft: &mut SubclusterDraft<'_>, undo: &CommittedChange) {
    let log = draft.input.log;
    let oldest_undone = |name: &str| {
        undo.options.reverts.iter().filter_map(|commit| log.revision(name, *commit)).min()
    };
    let revision_of_undo = |name: &str| log.revision(name, undo.part(name)?.commit);
    let until = [draft.name, GLOBAL].map(|name| revision_of_undo(name).unwrap_or(0));
    draft.state.withdraw(oldest_undone(draft.name), oldest_undone(GLOBAL), until);
}

/// If the newest release has the files of a recent stable one, withdraws the revisions between them, as after a
/// `git revert`. Files that were themselves taken back do not count.
fn withdraw_reverted(draft: &mut SubclusterDraft<'_>) {
    let SubclusterDraft { input, name, .. } = *draft;
    let state = &mut *draft.state;
    let newest = state.newest;
    let is_same = |earlier: &Release, name: &str| {
        let files =
            input.log.changed_files(name, earlier.half(name).commit, newest.half(name).commit);
        files.is_some_and(|files| files.iter().all(|file| name == GLOBAL && file == SETTINGS_NAME))
    };
    let mut stable = vec![state.stable];
    stable.extend(state.history.iter().map(|record| record.base));
    stable.dedup();
    stable.truncate(MAX_RESTORABLE);
    let assignment = Assignment { release: newest, ..state.stable_assignment() };
    let Some(earlier) =
        stable.into_iter().find(|earlier| is_same(earlier, name) && is_same(earlier, GLOBAL))
    else {
        return;
    };
    if !assignment.is_withdrawn(earlier) {
        let after = |commit: NumberedCommit| Some(commit.revision + 1);
        let until = [newest.own.revision, newest.global.revision];
        state.withdraw(after(earlier.own), after(earlier.global), until);
        // A member of format 1 would drop this.
        if earlier != state.stable && input.has_safe_defaults {
            state.restored = Some(newest);
        }
    }
}

/// Makes the next decision for a subcluster. Returns false if it has to wait.
pub(super) fn step(draft: &mut SubclusterDraft<'_>, timers: &mut Timers) -> bool {
    let input = draft.input;
    let pending = draft.pending(draft.state.newest);
    apply_current_facts(draft, &pending);
    drop_outdated_requests(draft, &pending);
    if pending.is_empty() {
        let was_idle = draft.state.stable == draft.state.newest && draft.state.rollout.is_none();
        draft.state.end_rollout(RolloutOutcome::Undone, input.now);
        draft.state.stable = draft.state.newest;
        lost::discard_if_decided(draft.state);
        return !was_idle;
    }

    let Some(tally) = Tally::update(input, draft.name, draft.state, timers) else {
        let Some(is_direct) = next_rollout(draft, &pending, false) else { return false };
        start(draft, is_direct, None);
        return true;
    };
    let decision = waves::decide(&tally);
    let is_blocked = decision == WaveDecision::Wait(WaitReason::MailServer);
    let reached = tally.counted_by_wave();
    let candidate = tally.rollout.candidate;
    let replaceable_until = tally.rollout.replaceable_until;
    let paused_by = tally.rollout.paused_by.clone();
    if let Some(rollout) = &mut draft.state.rollout {
        for (wave, nodes) in rollout.waves.iter_mut().zip(reached) {
            wave.nodes = nodes;
        }
    }

    if let WaveDecision::Stop(cause) = decision {
        stops::stop_rollout(draft, cause);
    } else if let Some(is_direct) = next_rollout(draft, &pending, is_blocked) {
        start(draft, is_direct, Some(replaceable_until));
    } else if is_taken_back(draft, candidate, &pending) {
        // A colleague's undo must not release the other changes that somebody has paused.
        draft.state.carried_pause = paused_by
            .filter(|by| input.has_safe_defaults && by != PAUSED_BY_GATES)
            .map(|by| CarriedPause { by, release: candidate });
        draft.state.end_rollout(RolloutOutcome::Undone, input.now);
    } else {
        if is_blocked && !timers.is_blocked {
            draft.emit(RolloutEvent::Blocked(candidate));
        }
        timers.is_blocked = is_blocked;
        return waves::apply(draft, decision);
    }
    true
}

/// Ends what waits for the next rollout: an acceptance if one of its changes is no longer `pending`, and a pause if none is.
fn drop_outdated_requests(draft: &mut SubclusterDraft<'_>, pending: &[PendingChange]) {
    if draft.state.accepted.is_some_and(|accepted| !is_subset(&draft.pending(accepted), pending)) {
        draft.state.accepted = None;
    }
    let paused = draft.state.carried_pause.as_ref().map(|pause| draft.pending(pause.release));
    if paused.is_some_and(|paused| !paused.iter().any(|change| change.is_among(pending))) {
        draft.state.carried_pause = None;
    }
}

/// Updates the parts of the state that follow from the settings and the `pending` changes. Members other than the
/// leader need them for assignments and the status, and cannot wait for a repository to be read.
fn apply_current_facts(draft: &mut SubclusterDraft<'_>, pending: &[PendingChange]) {
    let SubclusterDraft { input, name, .. } = *draft;
    let state = &mut *draft.state;
    let settings = input.settings.rollout.of(name);
    let is_direct = state.rollout.as_ref().map(|rollout| rollout.is_direct);
    // A new leader may not have the reports yet, but knows how many nodes have keys.
    let nodes = input.nodes.of(name).len().max(input.keys.get(name).copied().unwrap_or(0));
    let is_next_direct =
        settings.waves.as_ref().map_or(!input.has_safe_defaults, |waves| waves.is_empty());
    state.bake = plan::bake(settings, is_direct.unwrap_or(is_next_direct));
    state.traffic_interval =
        plan::traffic_interval(input, name, nodes).filter(|_| is_direct == Some(false));

    let latest = state.candidate().unwrap_or(state.stable);
    state.has_queued = !input.log.pending(name, latest.id(), state.newest.id()).is_empty();
    state.has_pending_global = pending.iter().any(|change| change.global.is_some());
}

/// Whether a change of the `candidate` is no longer `pending`. A rollback does not take back a direct undo if it also
/// covers what that has undone, because ending the rollout would return that to the nodes.
fn is_taken_back(
    draft: &SubclusterDraft<'_>,
    candidate: Release,
    pending: &[PendingChange],
) -> bool {
    let mut gone = draft.pending(candidate).to_vec();
    gone.retain(|change| !change.is_among(pending));
    if gone.is_empty() {
        return false;
    }
    let SubclusterDraft { input, name, .. } = *draft;
    let state = &*draft.state;
    let later = change::between(input.log, name, candidate.id(), state.newest.id());
    let reverted = change::reverted(&later);
    for change in change::between(input.log, name, state.stable.id(), state.released().id()) {
        let undone = &change.options.reverts;
        if !undone.is_empty() && undone.iter().all(|commit| reverted.contains(commit)) {
            gone.retain(|other| other.id != change.id());
        }
    }
    !gone.is_empty()
}

fn is_subset(changes: &[PendingChange], others: &[PendingChange]) -> bool {
    changes.iter().all(|change| change.is_among(others))
}

/// Whether the queued changes can start a rollout now, and if so, whether that is direct. It replaces the one in
/// progress, which may be blocked.
pub(super) fn next_rollout(
    draft: &SubclusterDraft<'_>,
    pending: &[PendingChange],
    is_blocked: bool,
) -> Option<bool> {
    let SubclusterDraft { input, name, .. } = *draft;
    let state = &*draft.state;
    let rollout = state.rollout.as_ref();
    let is_paused = rollout.is_some_and(|rollout| rollout.paused_by.is_some());
    if !state.has_queued || !state.stops.is_empty() || is_paused {
        return None;
    }
    let released = draft.pending(state.released());
    // A failure of the next commit would stop an undo too, which brings the undone change back. Only a further urgent
    // undo is worth that, because any other leaves untested files.
    let has_undo = released.iter().any(|change| change.is_undo);
    let mut new = pending.iter().filter(|change| !change.is_among(&released));
    let has_other = new.any(|change| !(change.is_undo && change.is_urgent));
    if has_undo && has_other && !is_blocked {
        return None;
    }
    if is_urgent(pending, &released) {
        return Some(true);
    }

    let has_waves = plan::has_waves(input, name, state);
    let is_replaceable = |rollout: &Rollout| {
        // Waves would take a direct candidate away from most nodes again.
        let is_behind_direct = rollout.is_direct && has_waves;
        let is_early = input.now <= rollout.replaceable_until && !rollout.is_accepted;
        rollout.current() == 0 && !is_behind_direct && (is_early || is_blocked)
    };
    let may_start = rollout.is_none_or(is_replaceable)
        && obstacle(input, name, state, draft.tested_global).is_none();
    may_start.then_some(!has_waves)
}

/// Whether every `pending` change is urgent, or is `released` to all nodes by the rollout in progress.
pub(super) fn is_urgent(pending: &[PendingChange], released: &[PendingChange]) -> bool {
    let mut new = pending.iter().filter(|change| !change.is_among(released)).peekable();
    // With nothing new, a commit has taken something back. If that is a whole change, the rest stays on the nodes.
    if new.peek().is_none() {
        return !is_subset(released, pending);
    }
    new.all(|change| change.is_urgent)
}

/// What keeps a subcluster from starting a rollout that is not urgent.
pub(super) fn obstacle(
    input: &PlannerInput<'_>,
    name: &str,
    state: &RolloutState,
    tested_global: Option<u64>,
) -> Option<WaitReason> {
    let settings = input.settings.rollout.of(name);
    let is_global_untested = state.has_pending_global
        && tested_global.is_some_and(|tested| tested < state.newest.global.revision);
    if settings.is_frozen {
        Some(WaitReason::Freeze)
    } else if !windows::is_open(input, name) {
        Some(WaitReason::Window)
    } else if is_global_untested && input.is_unused(name) {
        // Otherwise the nodes that join it would all get that change, and keep it after a stop.
        Some(WaitReason::OtherSubclusters)
    } else if !plan::has_waves(input, name, state) {
        None
    } else if !input.has_asked_all_members {
        Some(WaitReason::Leader)
    } else if settings.waves.is_none() {
        // Any known mail server can go first.
        None
    } else {
        // They may be the canaries. And a wave that is sized from the few known nodes could include far more nodes
        // than its percentage, because it is a range of buckets.
        (input.expected_nodes(name, state) > 0).then_some(WaitReason::MissingNodes)
    }
}

/// The newest revision of `global` that has passed the waves of all subclusters that have nodes and waves, if any do.
pub(super) fn tested_global(input: &PlannerInput<'_>, states: &RolloutStates) -> Option<u64> {
    let tests = |name, state| !input.is_unused(name) && plan::has_waves(input, name, state);
    let testing = states.iter().filter(|(name, state)| tests(name, state));
    testing.map(|(_, state)| state.stable.global.revision).min()
}

/// Makes the accepted or else the newest release the candidate. If that replaces a rollout, this one is only `replaceable_until` then.
pub(super) fn start(
    draft: &mut SubclusterDraft<'_>,
    is_direct: bool,
    replaceable_until: Option<Timestamp>,
) {
    let SubclusterDraft { input, name, .. } = *draft;
    let now = input.now;
    let accepted = draft.state.accepted.take();
    let candidate = accepted.unwrap_or(draft.state.newest);
    let exposed = exposed_nodes(draft);
    let released = draft.pending(draft.state.released());
    let mut new = draft.pending(candidate).to_vec();
    new.retain(|change| !change.is_among(&released));
    let first_wave = draft.state.rollout.as_ref().map(|rollout| rollout.waves[0].clone());
    draft.state.end_rollout(RolloutOutcome::Replaced, now);

    let plan = plan::waves(input.settings, name, is_direct);
    let has_default_plan = plan[0] == Wave::First;
    let has_own_node = input.nodes.of(name).any(|(_, node)| {
        plan[0].admits(&node.node)
            && progress_before_wave(input, draft.state, node) == Progress::Pending
    });
    // Restarting all mail servers together interrupts the mail, which only an undo is worth.
    draft.state.may_restart = if is_direct {
        !new.is_empty() && new.iter().all(|change| change.is_undo)
    } else {
        !has_default_plan
    };
    let replaceable_for = if has_default_plan {
        Duration::from_secs(plan::bake(input.settings.rollout.of(name), false).into())
    } else {
        REPLACEABLE_FOR
    };
    draft.state.rollout = Some(Rollout {
        candidate,
        is_direct,
        is_accepted: accepted.is_some(),
        started: now,
        replaceable_until: replaceable_until.unwrap_or(now.plus(replaceable_for)),
        plan,
        waves: Vec::new(),
        unhealthy: BTreeSet::new(),
        paused_by: draft.state.carried_pause.take().map(|pause| pause.by),
        verdicts: Vec::new(),
    });
    waves::start_next(draft);
    // The nodes that the replaced rollout has taken in stay first, or each commit could take down another one. Once the
    // wave has a node of its own again, they would only be a second one at risk.
    if let Some(replaced) = first_wave.filter(|_| !is_direct && !has_own_node) {
        for node in replaced.added {
            let is_offer = replaced.offered.contains(&node);
            waves::take_in(draft, node, is_offer);
        }
    }
    // Otherwise the nodes that a change has taken down would leave the count with each commit or promotion.
    if let Some(rollout) = &mut draft.state.rollout {
        rollout.unhealthy.retain(|bucket| !exposed.contains(bucket));
    }
}

/// The buckets of the nodes that were healthy when the rollout in progress reached them.
fn exposed_nodes(draft: &SubclusterDraft<'_>) -> BTreeSet<u64> {
    let Some(rollout) = &draft.state.rollout else { return BTreeSet::new() };
    let nodes = draft.input.nodes.of(draft.name);
    let reached = nodes.filter(|(bucket, node)| rollout.wave_of(&node.node, *bucket).is_some());
    reached.map(|(bucket, _)| bucket).filter(|bucket| !rollout.unhealthy.contains(bucket)).collect()
}
