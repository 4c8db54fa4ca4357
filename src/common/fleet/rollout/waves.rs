//! When a wave reaches more nodes, passes or fails.
//!
//! A wave assigns the candidate to its nodes, `at_once` at a time. It passes when every counted node that the rollout
//! has reached has confirmed the candidate, one of them is a mail server, and the gates agree. The clock alone never
//! ends a wave. The one wave of a direct rollout reaches all nodes together, and their majority decides.
//!
//! A *bucket* is the hash of a node's name. Nodes update in the order of their buckets.

use std::collections::BTreeSet;

use ecconfigd_api::{
    AgentReport, FailedNode, NodeHealth, NodeSample, RolloutOutcome, UpdateMethod, WaitReason,
    WaveVerdict,
};

use super::gates::{self, GateAction};
use super::plan::{self, Wave, bucket_of};
use super::planner::{PlannerInput, RolloutEvent, SubclusterDraft};
use super::progress::{NodeProgress, Progress, Tally, progress_before_wave};
use super::state::{PAUSED_BY_GATES, RolloutState, StartedWave};
use super::stops::{self, StopCause};
use super::{first_node, windows};

/// Maximum number of nodes that a wave takes in from later ones. Their names are part of the replicated state.
pub(super) const MAX_ADDED: usize = 256;
/// Maximum number of nodes that a rollout remembers as already unhealthy. Any others can fail it.
const MAX_UNHEALTHY: usize = 1000;
/// In how many batches at most a wave reaches `at_once` nodes. Each is a log entry, so one per node would be too many.
const MAX_BATCHES: u32 = 4;

/// What happens next in a rollout.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum WaveDecision {
    Stop(StopCause),
    /// Assign the candidate to the nodes of the current wave up to this bucket.
    Reach(u64),
    /// Add this mail server to the current wave.
    TakeIn(String),
    /// Take these nodes out of the first wave, because another mail server has fetched the candidate first.
    WithdrawOffers(Vec<String>),
    /// Store the gates' final verdict on the current wave.
    Record {
        verdict: WaveVerdict,
        pauses: bool,
    },
    StartNextWave,
    Complete,
    /// Waiting for [`WaitReason::MailServer`] means that the rollout is blocked.
    Wait(WaitReason),
}

/// Why the rollout must stop, if it must. Pauses, freezes and windows make no difference.
pub(super) fn stop_cause(tally: &Tally<'_>) -> Option<StopCause> {
    let Tally { input, name, .. } = *tally;
    let mut failed: Vec<_> = tally.voters().filter(|node| node.has_failed()).collect();
    let tolerated = if tally.rollout.is_direct {
        // With only some of the reports, a minority could look like a majority.
        if !input.has_asked_all_members {
            return None;
        }
        let others = tally.voters().filter(|node| node.is_counted() && !node.has_failed());
        others.count() + input.expected_nodes(name, tally.state)
    } else {
        input.settings.rollout.of(name).max_failed as usize
    };
    if failed.len() > tolerated {
        // A reported error says more than a timeout.
        failed.sort_by_key(|node| (node.progress == Progress::TimedOut, node.name));
        return Some(StopCause::Failed(failed.iter().map(|node| tally.failure(node)).collect()));
    }
    let verdict = tally.timers.gates.verdict.as_ref();
    verdict
        .filter(|verdict| verdict.is_enforced && gates::has_failed(verdict))
        .cloned()
        .map(StopCause::Gates)
}

/// Why the rollout must stop if this node is held now. A node whose checks are failing with the candidate would leave the
/// count before it could fail, and the next one would get the same change.
pub(super) fn stop_cause_of_hold(tally: &Tally<'_>, name: &str) -> Option<StopCause> {
    let node = tally.nodes.iter().find(|node| node.name == name && node.is_awaited())?;
    let agent = node.report?.agent;
    let candidate = tally.rollout.candidate.id();
    let is_failing = agent.fetched() == Some(candidate)
        && agent.checked_out == candidate
        && agent.health != NodeHealth::Healthy
        && agent.stable_works;
    let failed = tally.nodes.iter().filter(|node| node.has_failed()).count();
    let is_tolerated = failed < tally.input.settings.rollout.of(tally.name).max_failed as usize;
    let reason = "held while its health checks were failing".to_owned();
    (is_failing && !tally.rollout.is_direct && !is_tolerated).then(|| {
        StopCause::Failed(vec![FailedNode { node: name.to_owned(), reason, failure: None }])
    })
}

/// The next step of a rollout.
pub(super) fn decide(tally: &Tally<'_>) -> WaveDecision {
    if let Some(cause) = stop_cause(tally) {
        WaveDecision::Stop(cause)
    } else if tally.rollout.paused_by.is_some() {
        WaveDecision::Wait(WaitReason::Resume)
    } else if !tally.input.has_asked_all_members {
        // With only some of the reports, a wave could pass without the nodes that have failed.
        WaveDecision::Wait(WaitReason::Leader)
    } else if tally.rollout.is_direct {
        decide_direct(tally)
    } else {
        decide_wave(tally)
    }
}

/// A direct rollout passes when half of the counted mail servers have confirmed it.
fn decide_direct(tally: &Tally<'_>) -> WaveDecision {
    let Tally { input, name, state, .. } = *tally;
    let expected = input.expected_nodes(name, state);
    let confirmed = tally.voters().filter(|node| node.has_confirmed()).count();
    let others = tally.voters().filter(|node| node.is_awaited() || node.has_failed()).count();
    let has_no_mail_server =
        tally.voters().next().is_none() && !input.has_unknown_nodes(name, state);

    if has_no_mail_server
        || confirmed >= others + expected && has_witness(tally, |node| node.has_confirmed())
    {
        WaveDecision::Complete
    } else if has_witness(tally, |node| node.is_awaited() || node.has_confirmed()) {
        WaveDecision::Wait(wait_for_nodes(tally).unwrap_or(WaitReason::MissingNodes))
    } else if expected > 0 {
        WaveDecision::Wait(WaitReason::MissingNodes)
    } else {
        WaveDecision::Wait(WaitReason::MailServer)
    }
}

/// Takes the first of these steps that the current wave still needs: reach all of its nodes, include a mail server,
/// wait for the nodes to confirm, and consult the gates.
fn decide_wave(tally: &Tally<'_>) -> WaveDecision {
    let Tally { input, name, state, rollout, .. } = *tally;
    // There is nothing to protect, and an unused subcluster must not block every change to `global`.
    if input.is_unused(name) || rollout.is_at_first_node() && !has_mail_server(tally) {
        return WaveDecision::Complete;
    }
    // The default plan needs only the nodes that have fetched the candidate, and the state names those.
    let are_nodes_expected = input.expected_nodes(name, state) > 0;
    if are_nodes_expected && !rollout.has_default_plan() {
        return WaveDecision::Wait(WaitReason::MissingNodes);
    }
    let gates = gates::action(tally);
    if let GateAction::Record { verdict, pauses } = gates {
        return WaveDecision::Record { verdict: verdict.clone(), pauses };
    }
    let wave = &rollout.waves[rollout.current()];
    if wave.reached != Some(wave.limit) {
        return reach_more_nodes(tally, wave.limit);
    }

    // A wave starts, or takes in a node from a later one, only in a maintenance window.
    let in_window = |decision| {
        if windows::is_open(input, name) {
            decision
        } else {
            WaveDecision::Wait(WaitReason::Window)
        }
    };
    if !has_witness(tally, |node| node.can_vouch()) {
        match next_witness(tally) {
            Some(node) if wave.added.len() < MAX_ADDED => {
                return in_window(WaveDecision::TakeIn(node.to_owned()));
            }
            // An edited mail server is better than none.
            _ if has_witness(tally, |node| node.is_awaited() || node.has_confirmed()) => {}
            None if are_nodes_expected => return WaveDecision::Wait(WaitReason::MissingNodes),
            _ => return WaveDecision::Wait(WaitReason::MailServer),
        }
    }
    let overtaken = first_node::overtaken(tally);
    if !overtaken.is_empty() {
        return WaveDecision::WithdrawOffers(overtaken);
    }
    if let Some(reason) = wait_for_nodes(tally) {
        return WaveDecision::Wait(reason);
    }
    match gates {
        GateAction::Wait => WaveDecision::Wait(WaitReason::Traffic),
        GateAction::Stop(verdict) => WaveDecision::Stop(StopCause::Gates(verdict.clone())),
        _ if rollout.waves.len() == rollout.plan.len() => WaveDecision::Complete,
        _ => in_window(WaveDecision::StartNextWave),
    }
}

fn has_mail_server(tally: &Tally<'_>) -> bool {
    tally.nodes.iter().any(|node| node.is_mail_server)
        || tally.input.has_unknown_nodes(tally.name, tally.state)
}

/// The mail server that a wave without a usable one takes in: preferably one whose failure would count, and that can load
/// the candidate at once.
fn next_witness<'a>(tally: &Tally<'a>) -> Option<&'a str> {
    let unreached = witnesses(tally).into_iter().filter(|node| node.wave.is_none());
    let usable = unreached.filter(|node| node.progress != Progress::Skipped);
    let best = usable.min_by_key(|node| {
        let drawbacks = node.report.map(|report| {
            let AgentReport { stable_works, health, updates, .. } = report.agent;
            (!stable_works, health != NodeHealth::Healthy, updates != UpdateMethod::Watch)
        });
        (node.progress == Progress::Unhealthy, drawbacks)
    });
    best.map(|node| node.name)
}

/// What the nodes that have yet to confirm are doing. `None` if there are none.
fn wait_for_nodes(tally: &Tally<'_>) -> Option<WaitReason> {
    let is_any = |progress| tally.voters().any(|node| node.progress == progress);
    if is_any(Progress::Updating) {
        Some(WaitReason::Updates)
    } else {
        is_any(Progress::Baking).then_some(WaitReason::Bake)
    }
}

/// The mail servers of which one has to confirm the candidate. In the first wave, these are the ones that read a changed
/// file, if any do.
pub(super) fn witnesses<'a, 'b>(tally: &'b Tally<'a>) -> Vec<&'b NodeProgress<'a>> {
    let Tally { input, name, state, rollout, .. } = *tally;
    let mut mail_servers: Vec<_> = tally.nodes.iter().filter(|node| node.is_mail_server).collect();
    if rollout.current() == 0 && mail_servers.len() > 1 {
        let unaffected =
            input.log.unaffected_nodes(name, state.stable.id(), rollout.candidate.id());
        if mail_servers.iter().any(|node| !unaffected.contains(node.name)) {
            mail_servers.retain(|node| !unaffected.contains(node.name));
        }
    }
    mail_servers
}

/// Whether one of the [`witnesses`] meets a condition.
pub(super) fn has_witness(
    tally: &Tally<'_>,
    condition: impl Fn(&NodeProgress<'_>) -> bool + Copy,
) -> bool {
    let mut mail_servers = tally.nodes.iter().filter(|node| node.is_mail_server);
    // Finding the readers evaluates both releases, which would delay every commit. It is needed only to tell mail
    // servers apart.
    mail_servers.clone().any(condition)
        && (mail_servers.all(condition) || witnesses(tally).into_iter().any(condition))
}

/// Raises the last bucket that the current wave has reached, up to its `limit`.
fn reach_more_nodes(tally: &Tally<'_>, limit: u64) -> WaveDecision {
    let at_once = plan::at_once(tally.input.settings.rollout.of(tally.name));
    let updating = tally.nodes.iter().filter(|node| node.progress == Progress::Updating).count();
    let free_slots = (at_once as usize).saturating_sub(updating);
    let planned = &tally.rollout.plan[tally.rollout.current()];
    let pending = tally.nodes.iter().filter(|node| {
        node.progress == Progress::Pending && node.bucket <= limit && planned.admits(node.name)
    });
    // One more than fits, to find out whether any would be left.
    let buckets: Vec<u64> = pending.take(free_slots + 1).map(|node| node.bucket).collect();
    if buckets.len() <= free_slots {
        // The last batch covers the whole wave, including nodes that appear later.
        WaveDecision::Reach(limit)
    } else if free_slots >= at_once.div_ceil(MAX_BATCHES) as usize {
        WaveDecision::Reach(buckets[free_slots - 1])
    } else {
        WaveDecision::Wait(WaitReason::Updates)
    }
}

/// Carries out a decision. Returns false if that is to wait.
pub(super) fn apply(draft: &mut SubclusterDraft<'_>, decision: WaveDecision) -> bool {
    let Some(rollout) = &mut draft.state.rollout else { return false };
    let release = rollout.candidate;
    match decision {
        WaveDecision::Wait(_) => return false,
        WaveDecision::Stop(cause) => stops::stop_rollout(draft, cause),
        WaveDecision::Reach(bucket) => rollout.current_wave().reached = Some(bucket),
        WaveDecision::TakeIn(node) => take_in(draft, node, true),
        WaveDecision::WithdrawOffers(nodes) => {
            let wave = rollout.current_wave();
            wave.added.retain(|node| !nodes.contains(node));
            wave.offered.retain(|node| !nodes.contains(node));
        }
        WaveDecision::StartNextWave => start_next(draft),
        WaveDecision::Record { verdict, pauses } => {
            rollout.record_verdict(verdict.clone());
            rollout.paused_by = pauses.then(|| PAUSED_BY_GATES.to_owned());
            draft.emit(RolloutEvent::Gates(release, verdict));
            if pauses {
                draft.emit(RolloutEvent::Paused(release));
            }
        }
        WaveDecision::Complete => {
            let is_direct = rollout.is_direct;
            draft.state.end_rollout(RolloutOutcome::Complete, draft.input.now);
            draft.state.stable = release;
            draft.emit(RolloutEvent::Stable { release, is_direct });
        }
    }
    true
}

/// Adds a node from a later wave to the current one. It `is_offer` unless the node has asked for it.
pub(super) fn take_in(draft: &mut SubclusterDraft<'_>, node: String, is_offer: bool) {
    let Some(rollout) = &mut draft.state.rollout else { return };
    let report = draft.input.nodes.get(&node);
    if report.is_some_and(|report| report.agent.health == NodeHealth::Unhealthy) {
        rollout.unhealthy.insert(bucket_of(&node));
    }
    let is_offer = is_offer && rollout.is_at_first_node();
    let wave = rollout.current_wave();
    wave.added.insert(node);
    // An offer means that no node of the wave can use the place, even one that has asked for it.
    if is_offer {
        wave.offered.clone_from(&wave.added);
    }
}

/// Starts the next wave of the plan, and notes which of its nodes are already unhealthy.
pub(super) fn start_next(draft: &mut SubclusterDraft<'_>) {
    let SubclusterDraft { input, name, .. } = *draft;
    let Some(rollout) = &draft.state.rollout else { return };
    let planned = &rollout.plan[rollout.waves.len()];
    let limit = last_bucket(input, name, draft.state, planned);
    let unhealthy = input.nodes.of(name).filter(|(bucket, node)| {
        node.agent.health == NodeHealth::Unhealthy
            && input.trusts(node)
            && *bucket <= limit
            && planned.admits(&node.node)
            && rollout.wave_of(&node.node, *bucket).is_none()
    });
    let room = MAX_UNHEALTHY.saturating_sub(rollout.unhealthy.len());
    let unhealthy: Vec<u64> = unhealthy.map(|(bucket, _)| bucket).take(room).collect();

    let Some(rollout) = &mut draft.state.rollout else { return };
    rollout.unhealthy.extend(unhealthy);
    rollout.waves.push(StartedWave {
        started: input.now,
        limit,
        reached: rollout.is_direct.then_some(limit),
        added: BTreeSet::new(),
        offered: BTreeSet::new(),
        nodes: NodeSample::default(),
    });
    if !rollout.is_direct {
        let wave = rollout.waves.len();
        let waves = rollout.plan.len();
        let release = rollout.candidate;
        draft.emit(RolloutEvent::Wave { release, wave, waves });
    }
}

/// The last bucket of a wave that starts now. A percentage is rounded up to whole nodes.
pub(super) fn last_bucket(
    input: &PlannerInput<'_>,
    name: &str,
    state: &RolloutState,
    wave: &Wave,
) -> u64 {
    // A group selects its nodes by name, so like 100% it spans all buckets.
    let Wave::Percent(percent @ ..100) = wave else { return u64::MAX };
    let counted = input
        .nodes
        .of(name)
        .filter(|(_, node)| progress_before_wave(input, state, node) == Progress::Pending);
    let buckets: Vec<u64> = counted.map(|(bucket, _)| bucket).collect();
    let count = (buckets.len() * usize::from(*percent)).div_ceil(100);
    buckets.get(count.saturating_sub(1)).copied().unwrap_or(0)
}
