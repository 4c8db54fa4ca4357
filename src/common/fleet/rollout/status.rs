//! What a rollout is waiting for, on which nodes, and until when.
//!
//! Any server can derive the phase from the replicated state, whose *track* has a subcluster's stable release, its
//! newest one, and the *candidate* that is being rolled out. Only the leader has the reports and timers to add nodes
//! and deadlines. A release has two halves: a revision of the subcluster (`own`) and one of `global`.

use std::collections::BTreeMap;
use std::time::Duration;

use ecconfigd_api::{
    NodeSample, Release, RolloutPhase, RolloutStatus, RolloutWait, Timestamp, WaitReason,
    WaveState, WaveStatus, WaveVerdict,
};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::Settings;

use super::change::{self, ChangeLog, CommittedChange};
use super::gates::{has_failed, wave_mail_servers};
use super::majority;
use super::plan::is_frozen;
use super::planner::PlannerInput;
use super::progress::{self, NodeProgress, Progress};
use super::releases::awaited_subclusters;
use super::state::{Rollout, RolloutState, RolloutStates, Stage, Stop, Track};
use super::waves::{UnheardNodes, WaveTimers, lacks_mail_server, last_bucket, next_mail_server};
use super::windows::{self, TimeZones};

/// After this many restarts of the first wave, the status and the authors say that a rollout is making no progress.
pub const MAX_RESTARTS: u32 = 3;

/// The changes that a commit to a subcluster would take along: those that are not assigned to all of its nodes yet,
/// oldest first. For `global`, these are its changes that wait in any subcluster.
pub fn waiting_changes(
    states: &RolloutStates,
    log: &dyn ChangeLog,
    subcluster: &str,
) -> Vec<CommittedChange> {
    let Some(own) = states.get(subcluster).and_then(|state| state.track.as_ref()) else {
        return Vec::new();
    };
    let mut base = own.released();
    if subcluster == GLOBAL {
        let tracks = states.values().filter_map(|state| state.track.as_ref());
        let released = tracks.map(|track| track.released().global);
        base.global =
            released.chain([base.global]).min_by_key(|head| head.revision).unwrap_or(base.global);
    }
    let mut changes = change::between(log, subcluster, base.id(), own.newest.id());
    let reverted = change::reverted(&changes);
    changes.retain(|change| !change.is_among(&reverted) && !change.is_settings_only(log));
    changes
}

/// The status as far as the replicated state shows it, which is all that members other than the leader know. It has
/// no nodes and no deadlines, and a blocked rollout appears as running. `newest` returns a subcluster's heads.
pub fn replicated_status(
    states: &RolloutStates,
    newest: impl Fn(&str) -> Option<Release>,
    settings: &Settings,
    subcluster: &str,
) -> RolloutStatus {
    combined(states, subcluster, |name| {
        let status = status_of(states, newest(name), settings, name);
        without_deleted_origin(status, states, |origin| newest(origin).is_some())
    })
}

/// If the status has a stop from a subcluster that has since been deleted, removes that subcluster's revisions from the
/// stop. Only those of `global` can still be shown and undone.
fn without_deleted_origin(
    mut status: RolloutStatus,
    states: &RolloutStates,
    exists: impl Fn(&str) -> bool,
) -> RolloutStatus {
    let Some(stop) = &mut status.stop else { return status };
    // A new subcluster with the same name uses the revision numbers for other changes.
    let mut history = states.get(&stop.subcluster).into_iter().flat_map(RolloutState::history);
    if !exists(&stop.subcluster) || !history.any(|record| record.release == stop.release) {
        // The stopped revisions are those from `base` to `release`, so this leaves none.
        stop.release.own = stop.base.own;
    }
    status
}

/// The full status of a subcluster, with the nodes and deadlines that only the leader knows.
pub(super) fn leader_status(
    input: &PlannerInput<'_>,
    timers: &BTreeMap<String, WaveTimers>,
    subcluster: &str,
) -> RolloutStatus {
    combined(input.states, subcluster, |name| {
        let newest = input.newest(name).map(|heads| heads.release());
        let mut status = status_of(input.states, newest, input.settings, name);
        add_leader_details(&mut status, input, timers.get(name));
        add_window(&mut status, input.states.get(name), input.settings, input.zones, input.now);
        without_deleted_origin(status, input.states, |origin| input.heads.contains_key(origin))
    })
}

/// Adds the maintenance window to the status of a subcluster with this `state`. A rollout that waits for a window that
/// never opens is shown as blocked.
pub fn add_window(
    status: &mut RolloutStatus,
    state: Option<&RolloutState>,
    settings: &Settings,
    zones: &TimeZones,
    now: Timestamp,
) {
    let track = state.and_then(|state| state.track.as_ref());
    let Some(window) = windows::status(settings, zones, &status.subcluster, track, now) else {
        return;
    };
    if let Some(wait) = status.waiting.as_mut().filter(|wait| wait.reason == WaitReason::Window) {
        wait.until = window.opens;
        status.reason = Some(format!("the maintenance window {}", window.summary()));
        if !window.is_open && window.opens.is_none() {
            status.state = RolloutPhase::Blocked;
        }
    }

    // The expected end assumes that no wave has to wait for a window, so it is dropped if one may have to.
    let has_later_waves = status.plan.iter().any(|wave| wave.state == WaveState::Pending);
    status.expected_end.take_if(|end| {
        has_later_waves && (!window.is_open || window.closes.is_some_and(|closes| closes < *end))
    });
    status.window = Some(window.into());
}

/// The subclusters in which the newest `global` revision is not stable, `global` first.
pub(super) fn subclusters_changing_global(states: &RolloutStates) -> Vec<String> {
    let states = states
        .iter()
        .filter(|(_, state)| state.track.as_ref().is_some_and(|track| track.changes_global()));
    let mut names: Vec<String> = states.map(|(name, _)| name.clone()).collect();
    names.sort_by_key(|name| name != GLOBAL);
    names
}

/// The status to show for `subcluster`, given a function for the `status` of each one by itself.
///
/// A revision of `global` rolls out everywhere. So its status also lists the subclusters that are involved, and takes
/// its phase and what it waits for from the worst of them.
pub(super) fn combined(
    states: &RolloutStates,
    subcluster: &str,
    status: impl Fn(&str) -> RolloutStatus,
) -> RolloutStatus {
    let own = status(subcluster);
    if subcluster != GLOBAL {
        return own;
    }
    let changing_global = subclusters_changing_global(states);
    // A subcluster without waves keeps a stopped revision that its nodes have confirmed.
    let proven =
        states.get(GLOBAL).and_then(RolloutState::proven_global).filter(|_| own.stop.is_some());
    let keeps_stopped = |state: &RolloutState| {
        state
            .stable()
            .zip(proven)
            .is_some_and(|(stable, proven)| stable.global.revision > proven.revision)
    };
    let others = states.iter().filter(|(name, state)| {
        *name != GLOBAL && (changing_global.contains(name) || keeps_stopped(state))
    });
    let subclusters: Vec<RolloutStatus> = others.map(|(name, _)| status(name)).collect();

    let all = [&own].into_iter().chain(&subclusters);
    let worst = all.max_by_key(|status| severity(status)).unwrap_or(&own).clone();
    // A revision of `global` is stable only once the slowest subcluster has it.
    let lagging = subclusters.iter().filter_map(|status| status.stable).map(|stable| stable.global);
    let stable =
        lagging.chain(own.stable.map(|stable| stable.global)).min_by_key(|part| part.revision);
    RolloutStatus {
        subcluster: own.subcluster,
        release: own.release,
        revision: own.revision,
        commit: own.commit,
        queued: own.queued,
        // In a release of `global` itself, both halves are the same revision.
        stable: stable.map(|global| Release { own: global, global }),
        completed: stable.map(|global| global.revision),
        plan: own.plan,
        ended_waves: own.ended_waves,
        gates: own.gates,
        freeze: own.freeze,
        subclusters,
        ..worst
    }
}

/// Orders statuses by how much they hold up a revision of `global`. One that only waits for other subclusters ranks
/// below those, whatever their phase, because it would hide the cause.
fn severity(status: &RolloutStatus) -> impl Ord + use<> {
    use RolloutPhase::{Blocked, Frozen, Paused, Running, Stopped};
    let only_awaits_others =
        status.waiting.as_ref().is_some_and(|wait| wait.reason == WaitReason::Subclusters);
    let best_to_worst = [Frozen, Paused, Running, Blocked, Stopped];
    let rank = best_to_worst.iter().position(|phase| *phase == status.state);
    (rank.is_some() && !only_awaits_others, rank, status.expected_end)
}

/// The status of one subcluster's own nodes, according to the replicated state.
pub(super) fn status_of(
    states: &RolloutStates,
    newest: Option<Release>,
    settings: &Settings,
    name: &str,
) -> RolloutStatus {
    let mut status = RolloutStatus {
        subcluster: name.to_owned(),
        release: newest,
        stable: newest,
        // With `changes_global` false, this is the subcluster's own freeze, whatever is waiting.
        freeze: is_frozen(settings, name, false),
        ..RolloutStatus::default()
    };
    add_phase(&mut status, states, newest, settings, name);
    // The waves and gates of a rollout that has ended are only in the history.
    if matches!(status.state, RolloutPhase::Stopped | RolloutPhase::Complete) {
        let last = states.get(name).and_then(|state| state.history.first());
        let last = last.filter(|record| Some(record.release) == status.release);
        status.gates.extend(last.and_then(|record| record.gates.clone()));
        status.ended_waves = last.map(|record| record.waves.clone()).unwrap_or_default();
    }
    status.revision = status.release.map(|release| release.own.revision);
    status.commit = status.release.map(|release| release.own.commit);
    status.completed = status.stable.map(|stable| stable.own.revision);
    status
}

/// Adds the phase, and what it waits for, if the planner has seen the subcluster. Also fills in the stable and queued
/// releases, and the details of a rollout or stop.
fn add_phase(
    status: &mut RolloutStatus,
    states: &RolloutStates,
    newest: Option<Release>,
    settings: &Settings,
    name: &str,
) {
    let track_of = |name: &str| states.get(name)?.track.as_ref();
    let Some(track) = track_of(name) else { return };
    let has_planner_seen_newest = Some(track.newest.release()) == newest;
    let has_queued = track.has_waiting_release() || !has_planner_seen_newest;
    let is_frozen = is_frozen(settings, name, track.changes_global());
    // The planner has seen the release, so it would have started the rollout if a window were open.
    let awaits_window = track.has_waiting_release()
        && !is_frozen
        && windows::apply_to(settings, name, track.changes_global());

    status.stable = Some(track.stable.release());
    if track.follows_newest {
        // Nodes simply get each commit, so there is no rollout to show.
        status.state = RolloutPhase::None;
        status.stable = Some(track.newest.release());
    } else if let Some(rollout) = &track.rollout {
        add_rollout(status, rollout);
        if has_queued {
            status.queued = newest;
        }
        if rollout.is_finished() {
            let subclusters = awaited_subclusters(states, settings);
            // A subcluster waits for itself if it has to test a newer `global` revision than its candidate's. That
            // rollout would have started unless a window or a freeze held it back.
            let awaits_itself = subclusters.iter().any(|awaited| awaited == name);
            if !awaits_itself {
                status.waiting =
                    Some(RolloutWait { subclusters, ..wait_for(WaitReason::Subclusters) });
            } else if awaits_window {
                set_waiting(status, RolloutPhase::Running, WaitReason::Window);
            } else {
                set_waiting(status, RolloutPhase::Frozen, WaitReason::Freeze);
            }
        }
    } else if let Some(stop) = track.stop_in_effect(track_of(GLOBAL)) {
        add_stop(status, track, stop, newest);
    } else if track.has_waiting_release() && is_frozen {
        set_waiting(status, RolloutPhase::Frozen, WaitReason::Freeze);
    } else if awaits_window {
        set_waiting(status, RolloutPhase::Running, WaitReason::Window);
    } else if has_queued {
        set_waiting(status, RolloutPhase::Running, WaitReason::Leader);
    } else {
        status.state = RolloutPhase::Complete;
    }

    // A pause outlasts any other wait, but must not hide a stop.
    if let Some(by) = &track.paused_by
        && status.waiting.is_some()
    {
        set_waiting(status, RolloutPhase::Paused, WaitReason::Resume);
        status.reason = Some(format!("paused by {by}"));
    }
}

/// Shows a rollout as running, with its candidate, its current wave and the verdicts of its gates.
fn add_rollout(status: &mut RolloutStatus, rollout: &Rollout) {
    // On the leader, `add_leader_details` replaces this with the actual reason.
    set_waiting(status, RolloutPhase::Running, WaitReason::Leader);
    status.restarts = rollout.restarts;
    status.release = Some(rollout.candidate.release());
    status.started = Some(rollout.started.seconds());
    status.wave = rollout.current_wave();
    status.waves = status.wave.map(|_| rollout.plan.waves.len());
    status.gates.clone_from(&rollout.verdicts);
    if rollout.restarts >= MAX_RESTARTS && !rollout.is_finished() {
        let times = rollout.restarts;
        status.reason = Some(format!("newer changes have restarted the first wave {times} times"));
    }
}

/// Shows the rollout as stopped. The `newest` release appears as queued, unless it is the stopped one.
fn add_stop(status: &mut RolloutStatus, track: &Track, stop: &Stop, newest: Option<Release>) {
    let details = &stop.details;
    // Of a release that has stopped elsewhere, only the revision of `global` means something here.
    let global = details.release.global;
    let stopped = if status.subcluster == details.subcluster {
        details.release
    } else if status.subcluster == GLOBAL {
        Release { own: global, global }
    } else {
        Release { global, ..track.newest.release() }
    };
    status.state = RolloutPhase::Stopped;
    status.release = Some(stopped);
    status.queued = newest.filter(|newest| *newest != stopped);
    status.wave = details.wave;
    status.waves = details.wave.map(|_| stop.waves);
    status.reason = Some(details.reason());
    status.stop = Some(details.clone());
}

fn set_waiting(status: &mut RolloutStatus, phase: RolloutPhase, reason: WaitReason) {
    status.state = phase;
    status.waiting = Some(wait_for(reason));
}

fn wait_for(reason: WaitReason) -> RolloutWait {
    RolloutWait { reason, ..RolloutWait::default() }
}

/// Adds what only the leader knows: the nodes that need a restart, the nodes of each wave, the latest verdict of the
/// gates, and what a running rollout waits for.
fn add_leader_details(
    status: &mut RolloutStatus,
    input: &PlannerInput<'_>,
    timers: Option<&WaveTimers>,
) {
    let name = status.subcluster.clone();
    for (_, node) in input.nodes.of(&name).filter(|(_, node)| node.needs_restart) {
        status.needs_restart.add(&node.node);
    }
    let Some(state) = input.states.get(&name) else { return };
    let (Some(rollout), Some(timers)) = (state.rollout(), timers) else { return };
    if let Some(since) = timers.majority_since
        && rollout.awaits_majority()
        && status.state == RolloutPhase::Running
        && input.has_asked_all_members
    {
        status.waiting = Some(majority::waiting_for(input, &name, state, rollout, since));
    }
    if !timers.belong_to(rollout) || rollout.is_released_to_all() {
        return;
    }

    let mut nodes = progress::of_nodes(input, &name, state, rollout, Vec::new());
    timers.apply_deadlines(&mut nodes, rollout, input.now);
    status.plan = wave_statuses(rollout, &nodes);
    if let Some(verdict) = timers.gates.verdict(rollout).filter(|verdict| verdict.nodes.count > 0) {
        add_latest_verdict(status, verdict, &rollout.stage);
    }

    if status.state != RolloutPhase::Running
        || rollout.is_finished()
        || !input.has_asked_all_members
    {
        return;
    }
    if timers.awaits_window {
        status.waiting = Some(wait_for(WaitReason::Window));
        // The stage stays as it is until the next wave starts, although this one has passed.
        let needs_node = rollout.stage == Stage::Updating
            && rollout.waves.last().is_some_and(|wave| wave.has_nodes);
        for wave in status.plan.iter_mut().take(rollout.waves.len() - usize::from(needs_node)) {
            wave.state = WaveState::Passed;
        }
    } else {
        add_wave_wait(status, input, rollout, &nodes, timers);
    }
}

/// Adds the gates' latest verdict on the current wave, unless the status already has a final one for that wave.
fn add_latest_verdict(status: &mut RolloutStatus, verdict: &WaveVerdict, stage: &Stage) {
    // If a wave bakes a second time, the verdict from its first bake is out of date, unless it was a failure.
    let can_change = matches!(stage, Stage::Updating | Stage::Baking { .. });
    status.gates.pop_if(|last| can_change && last.wave == verdict.wave && !has_failed(last));
    if status.gates.last().is_none_or(|last| last.wave < verdict.wave) {
        status.gates.push(verdict.clone());
    }
}

/// Adds what the current wave waits for, and when the rollout is expected to end. Shows the rollout as blocked if no
/// mail server is left that could confirm the candidate.
fn add_wave_wait(
    status: &mut RolloutStatus,
    input: &PlannerInput<'_>,
    rollout: &Rollout,
    nodes: &[NodeProgress<'_>],
    timers: &WaveTimers,
) {
    let name = &status.subcluster;
    let bake = Duration::from_secs(rollout.plan.bake.into());
    let mut remaining_bake = match rollout.stage {
        Stage::Updating => bake,
        Stage::Baking { baked } => bake.saturating_sub(timers.baked(baked, input.now)),
        _ => Duration::ZERO,
    };

    let mut wait = RolloutWait::default();
    let mail_servers = timers.eligible_mail_servers(input, rollout, nodes);
    let awaited = nodes.iter().filter(|node| node.is_awaited());
    let (missing, deadline) = timers.missing(rollout);
    if let Some(unheard) = UnheardNodes::delaying_first_wave(input, name, rollout) {
        wait = unheard.to_wait();
    } else if missing > 0 {
        wait.reason = WaitReason::MissingNodes;
        wait.nodes.count = missing;
        wait.until = Some(deadline.seconds());
    } else if matches!(rollout.stage, Stage::Baking { .. }) {
        wait.reason = WaitReason::Bake;
        // Only inconclusive gates keep a wave baking beyond its time.
        if remaining_bake.is_zero() && timers.gates.verdict(rollout).is_some() {
            wait.reason = WaitReason::Traffic;
            remaining_bake = timers.remaining_gate_wait(rollout, input.now);
            wave_mail_servers(rollout, nodes).for_each(|node| wait.nodes.add(&node.node.node));
        }
        wait.until = Some(input.now.plus(remaining_bake).seconds());
    } else if awaited.clone().next().is_some() {
        wait.reason =
            if rollout.stage == Stage::Updating { WaitReason::Updates } else { WaitReason::Health };
        awaited.clone().for_each(|node| wait.nodes.add(&node.node.node));
        wait.until = awaited
            .filter_map(|node| timers.deadline(node, rollout))
            .min()
            .map(|time| time.seconds());
    } else if lacks_mail_server(input, name, &rollout.plan, mail_servers.clone())
        && next_mail_server(mail_servers.clone(), rollout).is_none()
    {
        wait.reason = WaitReason::MailServer;
        mail_servers.for_each(|node| wait.nodes.add(&node.node.node));
        status.state = RolloutPhase::Blocked;
        status.reason = Some(blocked_reason(&wait.nodes, nodes, rollout));
    }

    // A wave without nodes does not bake.
    let waves_to_bake = status
        .plan
        .iter()
        .filter(|wave| wave.state == WaveState::Pending && wave.pending.count > 0);
    let end =
        input.now.plus(remaining_bake + bake * u32::try_from(waves_to_bake.count()).unwrap_or(0));
    let keeps_restarting = rollout.restarts >= MAX_RESTARTS;
    status.expected_end =
        (status.state == RolloutPhase::Running && !keeps_restarting).then(|| end.seconds());
    status.waiting = Some(wait);
}

/// Explains why no mail server can confirm the candidate. `mail_servers` are those that would be eligible.
fn blocked_reason(
    mail_servers: &NodeSample,
    nodes: &[NodeProgress<'_>],
    rollout: &Rollout,
) -> String {
    match nodes.iter().find(|node| node.has_failed()).map(|node| node.failure(rollout)) {
        Some(failed) => {
            format!("no mail server has confirmed the release; {}: {}", failed.node, failed.reason)
        }
        None if mail_servers.count == 0 => "no registered mail server has reported yet".to_owned(),
        None => "every mail server that could confirm it is held, offline, unhealthy, outdated \
                 or without a key"
            .to_owned(),
    }
}

/// The status of each planned wave, with the nodes that it has reached or is expected to reach. Nodes update in the
/// order of their buckets (the hashes of their names), so a wave covers them up to its last bucket.
fn wave_statuses(rollout: &Rollout, nodes: &[NodeProgress<'_>]) -> Vec<WaveStatus> {
    let mut waves = Vec::new();
    let mut last_buckets = Vec::new();
    for (index, wave) in rollout.plan.waves.iter().enumerate() {
        let state = wave_state(rollout, index);
        waves.push(WaveStatus { name: wave.name(), state, ..WaveStatus::default() });
        last_buckets.push(match rollout.waves.get(index) {
            Some(started) => started.limit,
            None => last_bucket(wave, nodes),
        });
    }
    for node in nodes {
        let name = &node.node.node;
        let mut planned = rollout.plan.waves.iter().zip(&last_buckets);
        let expected =
            || planned.position(|(wave, limit)| node.bucket <= *limit && wave.admits(name));
        let Some(wave) = node.wave.or_else(expected).and_then(|index| waves.get_mut(index)) else {
            continue;
        };
        match node.progress {
            Progress::Skipped => wave.skipped.add(name),
            Progress::Pending => wave.pending.add(name),
            Progress::Updating => wave.updating.add(name),
            Progress::Unverified | Progress::Healthy => wave.healthy.add(name),
            Progress::Failed | Progress::TimedOut => wave.failed.add(name),
        }
    }
    waves
}

/// The state of the planned wave at `index`. The rollout's stage describes the wave that started last.
fn wave_state(rollout: &Rollout, index: usize) -> WaveState {
    let started = rollout.waves.len();
    if index >= started {
        return WaveState::Pending;
    }
    if index + 1 < started {
        return WaveState::Passed;
    }
    match rollout.stage {
        Stage::Updating => WaveState::Updating,
        Stage::Baking { .. } => WaveState::Baking,
        Stage::Verifying { .. } => WaveState::Verifying,
        Stage::Passed | Stage::Released { .. } => WaveState::Passed,
    }
}
