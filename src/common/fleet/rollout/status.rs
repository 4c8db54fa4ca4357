//! What a rollout is waiting for, on which nodes, and until when.
//!
//! Any server can derive the phase from the replicated state. Only the leader has the reports and timers to add nodes
//! and deadlines.

use std::collections::BTreeMap;
use std::time::Duration;

use ecconfigd_api::{
    Release, RolloutPhase, RolloutStatus, RolloutWait, Timestamp, WaitReason, WaveState, WaveStatus,
};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::Settings;

use super::planner::PlannerInput;
use super::progress::{NodeProgress, Progress, Tally, Timers};
use super::state::{RolloutState, RolloutStates, stable_global};
use super::waves::{self, WaveDecision};
use super::windows::{self, TimeZones};
use super::{gates, queue};

/// The status as far as the replicated state shows it, which is all that members other than the leader know. It has
/// no nodes and no deadlines, and a blocked rollout appears as running. `newest` returns a subcluster's heads.
pub fn replicated_status(
    states: &RolloutStates,
    newest: impl Fn(&str) -> Option<Release>,
    settings: &Settings,
    subcluster: &str,
) -> RolloutStatus {
    let status = |name: &str| {
        let mut status = status_of(name, states.get(name)?, newest(name)?, settings);
        // The subcluster that has stopped may have lost its own changes since, for example by being deleted. Only the
        // revisions of `global` can still be shown and undone then.
        if let Some(stop) = &mut status.stop {
            let copies = states.get(&stop.subcluster).into_iter().flat_map(|state| &state.stops);
            let mut changes =
                copies.filter(|copy| copy.details == *stop).flat_map(|copy| &copy.changes);
            if !changes.any(|change| change.own.is_some()) {
                stop.release.own = stop.base.own;
            }
        }
        Some(status)
    };
    let status = match subcluster {
        GLOBAL => newest(GLOBAL).map(|newest| summary(states, newest, status)),
        _ => status(subcluster),
    };
    status.unwrap_or_else(|| RolloutStatus {
        subcluster: subcluster.to_owned(),
        ..Default::default()
    })
}

/// The full status of a subcluster, with the nodes and deadlines that only the leader knows.
pub(super) fn leader_status(
    input: &PlannerInput<'_>,
    timers: &BTreeMap<String, Timers>,
    subcluster: &str,
) -> RolloutStatus {
    let status = |name: &str| {
        let mut status =
            replicated_status(input.states, |name| input.newest(name), input.settings, name);
        add_leader_details(&mut status, input, input.states.get(name), timers.get(name));
        add_window(&mut status, input.settings, input.zones, input.now);
        status
    };
    match input.newest(GLOBAL).filter(|_| subcluster == GLOBAL) {
        Some(newest) => summary(input.states, newest, |name| Some(status(name))),
        None => status(subcluster),
    }
}

/// Adds the maintenance window to the status of a subcluster. A rollout that waits for a window that never opens is
/// shown as blocked.
pub fn add_window(
    status: &mut RolloutStatus,
    settings: &Settings,
    zones: &TimeZones,
    now: Timestamp,
) {
    let Some(window) = windows::window_status(settings, zones, &status.subcluster, now) else {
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

/// The status of `global`, whose `newest` release has the same revision twice. It lists the subclusters in which a
/// change to `global` is pending, and takes its phase and what it waits for from the worst of them.
fn summary(
    states: &RolloutStates,
    newest: Release,
    status: impl Fn(&str) -> Option<RolloutStatus>,
) -> RolloutStatus {
    use RolloutPhase::{Blocked, Frozen, Paused, Running, Stopped};
    let is_behind =
        |state: &RolloutState| state.has_pending_global || state.newest.global != newest.global;
    let behind = states.iter().filter(|(_, state)| is_behind(state));
    let subclusters: Vec<RolloutStatus> = behind.filter_map(|(name, _)| status(name)).collect();
    let worst = subclusters.iter().max_by_key(|status| {
        let best_to_worst = [Frozen, Paused, Running, Blocked, Stopped];
        (best_to_worst.iter().position(|phase| *phase == status.state), status.expected_end)
    });

    let complete = RolloutStatus { state: RolloutPhase::Complete, ..RolloutStatus::default() };
    let worst = worst.cloned().unwrap_or(complete);
    let of_global = |global| Release { own: global, global };
    let stable = of_global(stable_global(states.values()).unwrap_or(newest.global));
    // The worst subcluster may be at an earlier revision, which is only worth showing if that has stopped.
    let stopped = worst.stop.as_ref().map(|stop| of_global(stop.release.global));
    let release = stopped.filter(|stopped| *stopped != stable).unwrap_or(newest);
    let status = RolloutStatus {
        subcluster: GLOBAL.to_owned(),
        queued: Some(newest).filter(|newest| *newest != release),
        plan: Vec::new(),
        ended_waves: Vec::new(),
        gates: Vec::new(),
        subclusters,
        ..worst
    };
    status.with_releases(release, stable)
}

/// The status of one subcluster according to its replicated state. The planner may not have seen `newest` yet.
pub(super) fn status_of(
    name: &str,
    state: &RolloutState,
    newest: Release,
    settings: &Settings,
) -> RolloutStatus {
    let settings = settings.rollout.of(name);
    let mut status = RolloutStatus {
        subcluster: name.to_owned(),
        state: RolloutPhase::Running,
        freeze: settings.is_frozen,
        freeze_reason: settings.freeze_reason.clone().filter(|_| settings.is_frozen),
        ..RolloutStatus::default()
    };
    // On the leader, `add_leader_details` replaces this with the actual reason.
    let mut waiting = Some(WaitReason::Leader);
    let mut release = newest;
    // A node can turn out to be ahead during a rollout, which then cannot reach it until a person decides.
    if let Some(rollout) = state.rollout.as_ref().filter(|_| !state.awaits_decision()) {
        release = rollout.candidate;
        status.queued = (state.has_queued || state.newest != newest).then_some(newest);
        status.is_direct = rollout.is_direct;
        status.started = Some(rollout.started.seconds());
        status.wave = (!rollout.is_direct).then_some(rollout.waves.len());
        status.waves = status.wave.map(|_| rollout.plan.len());
        status.gates.clone_from(&rollout.verdicts);
        if let Some(by) = &rollout.paused_by {
            (status.state, waiting) = (RolloutPhase::Paused, Some(WaitReason::Resume));
            status.reason = Some(format!("paused by {by}"));
        }
    } else if let Some(stop) = state.stop() {
        // Of a release that has stopped elsewhere, only the revision of `global` means something here.
        let own = if stop.subcluster == name { stop.release.own } else { newest.own };
        release = Release { own, ..stop.release };
        (status.state, waiting) = (RolloutPhase::Stopped, None);
        status.queued = Some(newest).filter(|newest| *newest != release);
        (status.wave, status.waves) = (stop.wave, stop.waves);
        status.reason = Some(stop.reason());
        status.stop = Some(stop.clone());
    } else if state.has_queued && settings.is_frozen {
        (status.state, waiting) = (RolloutPhase::Frozen, Some(WaitReason::Freeze));
    } else if state.has_queued && !settings.windows.is_empty() {
        // The planner has seen the release, so it would have started the rollout if a window were open.
        waiting = Some(WaitReason::Window);
    } else if state.stable == newest {
        (status.state, waiting) = (RolloutPhase::Complete, None);
    }
    status.waiting = waiting.map(|reason| RolloutWait { reason, ..RolloutWait::default() });

    // The waves and gates of a rollout that has ended are only in the history.
    let ended = state.history.iter().find(|record| record.release == release);
    if let Some(record) = ended.filter(|_| waiting.is_none()) {
        status.is_direct = record.is_direct;
        status.gates.extend(record.gates.clone());
        status.ended_waves.clone_from(&record.waves);
    }
    status.with_releases(release, state.stable)
}

/// Adds what only the leader knows: the nodes that need a restart, the nodes of each wave, the latest verdict of the
/// gates, and what a running rollout waits for.
fn add_leader_details(
    status: &mut RolloutStatus,
    input: &PlannerInput<'_>,
    state: Option<&RolloutState>,
    timers: Option<&Timers>,
) {
    let name = &status.subcluster.clone();
    for (_, node) in input.nodes.of(name).filter(|(_, node)| node.needs_restart) {
        status.needs_restart.add(&node.node);
    }
    let Some(state) = state else { return };
    let tally = timers.and_then(|timers| Tally::new(input, name, state, timers));
    let reason = match tally.as_ref().map(waves::decide) {
        Some(WaveDecision::Wait(reason)) => Some(reason),
        Some(_) => None,
        None => queue::obstacle(input, name, state, queue::tested_global(input, input.states)),
    };
    if let (Some(wait), Some(reason)) = (&mut status.waiting, reason) {
        wait.reason = reason;
        if reason == WaitReason::MissingNodes {
            wait.nodes.count = input.expected_nodes(name, state);
            wait.until = Some(input.unheard_deadline(name).seconds());
        }
    }

    let Some(tally) = tally else { return };
    status.plan = wave_statuses(&tally, reason);
    let latest = tally.timers.gates.verdict.as_ref().filter(|verdict| verdict.nodes.count > 0);
    status.gates.extend(latest.filter(|_| tally.rollout.final_verdict().is_none()).cloned());
    match reason {
        Some(WaitReason::MailServer) => add_block(status, &tally),
        Some(reason @ (WaitReason::Updates | WaitReason::Bake | WaitReason::Traffic)) => {
            add_wave_wait(status, &tally, reason);
        }
        _ => {}
    }
}

/// Adds the nodes that the current wave waits for and until when, and when the rollout is expected to end.
fn add_wave_wait(status: &mut RolloutStatus, tally: &Tally<'_>, reason: WaitReason) {
    let now = tally.input.now;
    let bake = Duration::from_secs(tally.state.bake.into());
    let with = |progress| Vec::from_iter(tally.voters().filter(|node| node.progress == progress));
    let (nodes, until) = match reason {
        WaitReason::Updates => {
            let nodes = with(Progress::Updating);
            let first_deadline = nodes.iter().filter_map(|node| node.deadline).min();
            (nodes, first_deadline)
        }
        WaitReason::Bake => {
            let nodes = with(Progress::Baking);
            let ends = nodes.iter().filter_map(|node| node.report).map(|report| {
                report.seen.plus(bake).minus(Duration::from_secs(report.agent.healthy_for.into()))
            });
            let last_end = ends.max().map(|end| end.max(now));
            (nodes, last_end)
        }
        _ => (
            gates::wave_mail_servers(tally.rollout, &tally.nodes).collect(),
            gates::deadline(tally),
        ),
    };
    let mut wait =
        RolloutWait { reason, until: until.map(Timestamp::seconds), ..RolloutWait::default() };
    nodes.iter().for_each(|node| wait.nodes.add(node.name));
    status.waiting = Some(wait);

    let end_of_wave = until.filter(|_| reason != WaitReason::Updates).unwrap_or(now.plus(bake));
    // A wave without nodes does not bake.
    let later = status
        .plan
        .iter()
        .filter(|wave| wave.state == WaveState::Pending && wave.pending.count > 0);
    let later = u32::try_from(later.count()).unwrap_or(0);
    status.expected_end = Some(end_of_wave.plus(bake * later).seconds());
}

/// Shows the rollout as blocked, and explains why no mail server can confirm the candidate.
fn add_block(status: &mut RolloutStatus, tally: &Tally<'_>) {
    let witnesses = waves::witnesses(tally);
    if let Some(wait) = &mut status.waiting {
        witnesses.iter().for_each(|node| wait.nodes.add(node.name));
    }
    status.state = RolloutPhase::Blocked;
    status.reason = Some(match tally.nodes.iter().find(|node| node.has_failed()) {
        Some(node) => {
            let failed = tally.failure(node);
            format!("no mail server has confirmed the release; {}: {}", failed.node, failed.reason)
        }
        None if witnesses.is_empty() => {
            "no registered mail server that updates automatically has reported".to_owned()
        }
        None => {
            "every mail server that could confirm it is held, offline, unhealthy or cannot load it"
                .to_owned()
        }
    });
}

/// The status of each planned wave, with the nodes that it has reached or is expected to reach. `waiting` is what the
/// rollout waits for.
fn wave_statuses(tally: &Tally<'_>, waiting: Option<WaitReason>) -> Vec<WaveStatus> {
    let Tally { input, name, state, rollout, .. } = *tally;
    let is_any = |condition: fn(&NodeProgress<'_>) -> bool| tally.voters().any(condition);
    let current = if is_any(|node| node.progress == Progress::Updating)
        || is_any(|node| node.progress == Progress::Pending && node.wave.is_some())
        || !is_any(|node| node.runs_candidate())
    {
        WaveState::Updating
    } else if waiting == Some(WaitReason::Window) {
        WaveState::Passed
    } else {
        WaveState::Baking
    };

    let mut statuses = Vec::new();
    let mut limits = Vec::new();
    for (index, wave) in rollout.plan.iter().enumerate() {
        let (wave_state, limit) = match rollout.waves.get(index) {
            Some(started) if index == rollout.current() => (current, started.limit),
            Some(started) => (WaveState::Passed, started.limit),
            None => (WaveState::Pending, waves::last_bucket(input, name, state, wave)),
        };
        statuses.push(WaveStatus { name: wave.name(), state: wave_state, ..WaveStatus::default() });
        limits.push(limit);
    }
    for node in &tally.nodes {
        let mut planned = rollout.plan.iter().zip(&limits);
        let expected =
            || planned.position(|(wave, limit)| node.bucket <= *limit && wave.admits(node.name));
        let Some(wave) = node.wave.or_else(expected).and_then(|index| statuses.get_mut(index))
        else {
            continue;
        };
        match node.progress {
            Progress::Skipped | Progress::Unhealthy => wave.skipped.add(node.name),
            Progress::Pending => wave.pending.add(node.name),
            Progress::Updating => wave.updating.add(node.name),
            Progress::Baking | Progress::Confirmed => wave.healthy.add(node.name),
            Progress::Failed | Progress::TimedOut => wave.failed.add(node.name),
        }
    }
    statuses
}
