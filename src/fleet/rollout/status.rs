//! What a rollout is waiting for, on which nodes, and until when.

use std::collections::BTreeMap;
use std::time::Duration;

use ecconfigd_api::{
    NodeSample, Release, RolloutPhase, RolloutStatus, RolloutWait, Timestamp, WaitReason,
    WaveState, WaveStatus,
};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::Settings;

use super::change::{self, ChangeLog, CommittedChange};
use super::gates::{has_failed, wave_members};
use super::majority;
use super::plan::is_frozen;
use super::planner::PlannerInput;
use super::progress::{self, NodeProgress, Progress};
use super::releases::awaited_subclusters;
use super::state::{Rollout, RolloutState, RolloutStates, Stage};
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
        without_deleted_origin(status_of(states, newest(name), settings, name), states, |origin| {
            newest(origin).is_some()
        })
    })
}

/// Of a stop in a subcluster that has been deleted since, only the revisions of `global` can be shown and undone.
fn without_deleted_origin(
    mut status: RolloutStatus,
    states: &RolloutStates,
    exists: impl Fn(&str) -> bool,
) -> RolloutStatus {
    let Some(stop) = &mut status.stop else { return status };
    // A new subcluster with the same name uses the revision numbers for other changes.
    let mut history = states.get(&stop.subcluster).into_iter().flat_map(RolloutState::history);
    if !exists(&stop.subcluster) || !history.any(|record| record.release == stop.release) {
        stop.release.own = stop.base.own;
    }
    status
}

pub(super) fn leader_status(
    input: &PlannerInput<'_>,
    timers: &BTreeMap<String, WaveTimers>,
    subcluster: &str,
) -> RolloutStatus {
    combined(input.states, subcluster, |name| {
        let newest = input.newest(name).map(|heads| heads.release());
        let mut status = status_of(input.states, newest, input.settings, name);
        add_nodes(&mut status, input, timers.get(name));
        add_window(&mut status, input.states.get(name), (input.settings, input.zones), input.now);
        without_deleted_origin(status, input.states, |origin| input.heads.contains_key(origin))
    })
}

/// Adds what depends on the time and the zone to the status of one subcluster, which has this `state`.
pub fn add_window(
    status: &mut RolloutStatus,
    state: Option<&RolloutState>,
    rules: (&Settings, &TimeZones),
    now: Timestamp,
) {
    let track = state.and_then(|state| state.track.as_ref());
    let Some(window) = windows::status(rules, &status.subcluster, track, now) else { return };
    if let Some(wait) = status.waiting.as_mut().filter(|wait| wait.reason == WaitReason::Window) {
        wait.until = window.opens;
        status.reason = Some(format!("the maintenance window {}", window.summary()));
        if !window.is_open && window.opens.is_none() {
            status.state = RolloutPhase::Blocked;
        }
    }
    let has_later_waves = status.plan.iter().any(|wave| wave.state == WaveState::Pending);
    status.expected_end.take_if(|end| {
        has_later_waves && (!window.is_open || window.closes.is_some_and(|closes| closes < *end))
    });
    status.window = Some(window.into());
}

/// The subclusters in which the newest `global` revision is not stable, `global` first.
pub(super) fn participants(states: &RolloutStates) -> Vec<String> {
    let states = states
        .iter()
        .filter(|(_, state)| state.track.as_ref().is_some_and(|track| track.changes_global()));
    let mut names: Vec<String> = states.map(|(name, _)| name.clone()).collect();
    names.sort_by_key(|name| name != GLOBAL);
    names
}

/// The status of a subcluster. That of `global` combines all subclusters, and has the state of the worst one.
pub(super) fn combined(
    states: &RolloutStates,
    subcluster: &str,
    status: impl Fn(&str) -> RolloutStatus,
) -> RolloutStatus {
    let own = status(subcluster);
    if subcluster != GLOBAL {
        return own;
    }
    let participants = participants(states);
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
        *name != GLOBAL && (participants.contains(name) || keeps_stopped(state))
    });
    let subclusters: Vec<RolloutStatus> = others.map(|(name, _)| status(name)).collect();
    let severity = |status: &&RolloutStatus| {
        use RolloutPhase::{Blocked, Frozen, Paused, Running, Stopped};
        let is_idle =
            status.waiting.as_ref().is_some_and(|wait| wait.reason == WaitReason::Subclusters);
        let rank = [Frozen, Paused, Running, Blocked, Stopped]
            .iter()
            .position(|phase| *phase == status.state);
        (rank.is_some() && !is_idle, rank, status.expected_end)
    };
    let worst = [&own].into_iter().chain(&subclusters).max_by_key(severity).unwrap_or(&own).clone();
    let lagging = subclusters.iter().filter_map(|status| status.stable).map(|stable| stable.global);
    let stable =
        lagging.chain(own.stable.map(|stable| stable.global)).min_by_key(|part| part.revision);
    RolloutStatus {
        subcluster: own.subcluster,
        release: own.release,
        revision: own.revision,
        commit: own.commit,
        queued: own.queued,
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
        freeze: is_frozen(settings, name, false),
        ..RolloutStatus::default()
    };
    let track = |name: &str| states.get(name)?.track.as_ref();
    if let Some(own) = track(name) {
        let wait = |reason| Some(RolloutWait { reason, ..RolloutWait::default() });
        let stop = own.stop_in_effect(track(GLOBAL));
        let is_seen = Some(own.newest.release()) == newest;
        let is_frozen = is_frozen(settings, name, own.changes_global());
        // The planner has seen the release, so it would have started the rollout if a window were open.
        let awaits_window = own.has_waiting_release()
            && !is_frozen
            && windows::apply_to(settings, name, own.changes_global());
        status.stable = Some(own.stable.release());
        if own.follows_newest {
            status.state = RolloutPhase::None;
            status.stable = Some(own.newest.release());
        } else if let Some(rollout) = &own.rollout {
            status.restarts = rollout.restarts;
            status.state = RolloutPhase::Running;
            status.release = Some(rollout.candidate.release());
            status.queued = newest.filter(|_| own.has_waiting_release() || !is_seen);
            status.started = Some(rollout.started.seconds());
            status.wave = Some(rollout.waves.len())
                .filter(|wave| *wave > 0 && !rollout.is_finished() && !rollout.is_released());
            status.waves = status.wave.map(|_| rollout.plan.waves.len());
            status.waiting = wait(WaitReason::Leader);
            status.gates.clone_from(&rollout.verdicts);
            if rollout.restarts >= MAX_RESTARTS && !rollout.is_finished() {
                let times = rollout.restarts;
                status.reason =
                    Some(format!("newer changes have restarted the first wave {times} times"));
            }
            if rollout.is_finished() {
                let reason = WaitReason::Subclusters;
                let subclusters = awaited_subclusters(states, settings);
                // A subcluster waits for itself if it has to test a newer `global` revision than its candidate's.
                let is_awaited = subclusters.iter().any(|awaited| awaited == name);
                (status.state, status.waiting) = match is_awaited {
                    true if awaits_window => (status.state, wait(WaitReason::Window)),
                    true => (RolloutPhase::Frozen, wait(WaitReason::Freeze)),
                    false => (
                        status.state,
                        Some(RolloutWait { reason, subclusters, ..RolloutWait::default() }),
                    ),
                };
            }
        } else if let Some(stop) = stop {
            let details = &stop.details;
            let stopped = match &*details.subcluster {
                origin if origin == name => details.release,
                _ if name == GLOBAL => Release { own: details.release.global, ..details.release },
                _ => Release { global: details.release.global, ..own.newest.release() },
            };
            status.state = RolloutPhase::Stopped;
            status.release = Some(stopped);
            status.queued = newest.filter(|newest| *newest != stopped);
            (status.wave, status.waves) = (details.wave, details.wave.map(|_| stop.waves));
            (status.reason, status.stop) = (Some(details.reason()), Some(details.clone()));
        } else if own.has_waiting_release() && is_frozen {
            (status.state, status.waiting) = (RolloutPhase::Frozen, wait(WaitReason::Freeze));
        } else if awaits_window {
            (status.state, status.waiting) = (RolloutPhase::Running, wait(WaitReason::Window));
        } else if own.has_waiting_release() || !is_seen {
            (status.state, status.waiting) = (RolloutPhase::Running, wait(WaitReason::Leader));
        } else {
            status.state = RolloutPhase::Complete;
        }
        if let Some(by) = own.paused_by.as_ref().filter(|_| status.waiting.is_some()) {
            (status.state, status.waiting) = (RolloutPhase::Paused, wait(WaitReason::Resume));
            status.reason = Some(format!("paused by {by}"));
        }
    }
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

/// Adds what only the leader knows.
fn add_nodes(status: &mut RolloutStatus, input: &PlannerInput<'_>, timers: Option<&WaveTimers>) {
    let name = status.subcluster.clone();
    for (_, node) in input.nodes.of(&name).filter(|(_, node)| node.needs_restart) {
        status.needs_restart.add(&node.node);
    }
    let Some(state) = input.states.get(&name) else { return };
    let Some((rollout, timers)) = state.rollout().zip(timers) else { return };
    if let Some(since) = timers.majority_since
        && rollout.awaits_majority()
        && status.state == RolloutPhase::Running
        && input.has_asked_all_members
    {
        status.waiting = Some(majority::waiting_for(input, &name, state, rollout, since));
    }
    if !timers.belong_to(rollout) || rollout.is_released() {
        return;
    }
    let mut nodes = progress::of_nodes(input, &name, state, rollout, Vec::new());
    timers.apply_deadlines(&mut nodes, rollout, input.now);
    status.plan = waves(rollout, &nodes);
    if let Some(verdict) = timers.gates.verdict(rollout).filter(|verdict| verdict.nodes.count > 0) {
        // A wave that bakes again replaces its verdict.
        let is_open = matches!(rollout.stage, Stage::Updating | Stage::Baking { .. });
        status.gates.pop_if(|last| is_open && last.wave == verdict.wave && !has_failed(last));
        if status.gates.last().is_none_or(|last| last.wave < verdict.wave) {
            status.gates.push(verdict.clone());
        }
    }
    if status.state != RolloutPhase::Running
        || rollout.is_finished()
        || !input.has_asked_all_members
    {
        return;
    }
    if timers.awaits_window {
        status.waiting = Some(RolloutWait { reason: WaitReason::Window, ..RolloutWait::default() });
        let started = status.plan.iter_mut().take(rollout.waves.len());
        return started.for_each(|wave| wave.state = WaveState::Passed);
    }
    let bake = Duration::from_secs(rollout.plan.bake.into());
    let mut remaining = match rollout.stage {
        Stage::Updating => bake,
        Stage::Baking { baked } => bake.saturating_sub(timers.baked(baked, input.now)),
        _ => Duration::ZERO,
    };
    let mut wait = RolloutWait::default();
    let mail_servers = timers.eligible_mail_servers(input, rollout, &nodes);
    let awaited = nodes.iter().filter(|node| node.is_awaited());
    let (missing, deadline) = timers.missing(rollout);
    if let Some(unheard) = UnheardNodes::delaying_start(input, &name, rollout) {
        wait = unheard.wait();
    } else if missing > 0 {
        (wait.reason, wait.nodes.count, wait.until) =
            (WaitReason::MissingNodes, missing, Some(deadline.seconds()));
    } else if matches!(rollout.stage, Stage::Baking { .. })
        && remaining.is_zero()
        && timers.gates.verdict(rollout).is_some()
    {
        remaining = timers.gate_wait(rollout, input.now);
        let until = input.now.plus(remaining);
        (wait.reason, wait.until) = (WaitReason::Traffic, Some(until.seconds()));
        wave_members(rollout, &nodes).for_each(|node| wait.nodes.add(&node.node.node));
    } else if matches!(rollout.stage, Stage::Baking { .. }) {
        (wait.reason, wait.until) = (WaitReason::Bake, Some(input.now.plus(remaining).seconds()));
    } else if awaited.clone().next().is_some() {
        wait.reason =
            if rollout.stage == Stage::Updating { WaitReason::Updates } else { WaitReason::Health };
        awaited.clone().for_each(|node| wait.nodes.add(&node.node.node));
        wait.until = awaited
            .filter_map(|node| timers.deadline(node, rollout))
            .min()
            .map(|time| time.seconds());
    } else if lacks_mail_server(input, &name, &rollout.plan, mail_servers.clone())
        && next_mail_server(mail_servers.clone(), rollout).is_none()
    {
        wait.reason = WaitReason::MailServer;
        mail_servers.for_each(|node| wait.nodes.add(&node.node.node));
        status.state = RolloutPhase::Blocked;
        status.reason = Some(blocked_reason(&wait.nodes, &nodes, rollout));
    }
    let later = status
        .plan
        .iter()
        .filter(|wave| wave.state == WaveState::Pending && wave.pending.count > 0);
    let end = input.now.plus(remaining + bake * u32::try_from(later.count()).unwrap_or(0));
    let is_starved = rollout.restarts >= MAX_RESTARTS;
    status.expected_end =
        (status.state == RolloutPhase::Running && !is_starved).then(|| end.seconds());
    status.waiting = Some(wait);
}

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
        None => {
            "every mail server that could confirm it is held, offline, unhealthy, outdated or without a key".to_owned()
        }
    }
}

/// Sorts the nodes into the waves that have reached them or are expected to.
fn waves(rollout: &Rollout, nodes: &[NodeProgress<'_>]) -> Vec<WaveStatus> {
    let mut waves = Vec::new();
    let mut limits = Vec::new();
    for (index, wave) in rollout.plan.waves.iter().enumerate() {
        let state = match rollout.stage {
            _ if index >= rollout.waves.len() => WaveState::Pending,
            _ if index + 1 < rollout.waves.len() => WaveState::Passed,
            Stage::Updating => WaveState::Updating,
            Stage::Baking { .. } => WaveState::Baking,
            Stage::Verifying { .. } => WaveState::Verifying,
            Stage::Passed | Stage::Released { .. } => WaveState::Passed,
        };
        waves.push(WaveStatus { name: wave.name(), state, ..WaveStatus::default() });
        limits.push(
            rollout
                .waves
                .get(index)
                .map_or_else(|| last_bucket(wave, nodes), |started| started.limit),
        );
    }
    for node in nodes {
        let name = &node.node.node;
        let mut planned = rollout.plan.waves.iter().zip(&limits);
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
