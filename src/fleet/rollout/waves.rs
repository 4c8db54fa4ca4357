//! When a wave reaches more nodes, and when it passes.
//!
//! A wave assigns the candidate to its nodes, `at_once` at a time. Once they have confirmed it, the bake time starts.
//! After that the planner starts a new generation, and the wave passes when every counted node that the rollout has
//! reached reports healthy for it. The clock alone never ends a wave.
//!
//! A wave starts only in a maintenance window, but continues when that closes.
//!
//! Gates can stop the rollout at any stage of a wave, and extend the bake time while they are inconclusive.

use std::collections::{BTreeSet, HashSet};
use std::time::Duration;

use ecconfigd_api::{NodeSample, RolloutWait, Timestamp, WaitReason};

use super::gates::{self, GateAction, GateWatch};
use super::nodes::NodeObservation;
use super::plan::{Plan, Wave, bucket_of};
use super::planner::{Draft, PlannerInput, RolloutEvent};
use super::progress::{self, NodeProgress, Progress};
use super::state::{Census, PAUSED_BY_GATES, Rollout, RolloutState, Stage, StartedWave, Track};
use super::stops::StopCause;
use super::windows;
use crate::OFFLINE_AFTER;

/// Maximum number of failed nodes whose output is stored with a stop.
pub(super) const MAX_NAMED: usize = 3;
/// Maximum number of mail servers that are added to one wave.
const MAX_ADDED: usize = 64;
/// Maximum length of each list in a [`Census`].
const MAX_SAMPLED: usize = 32;
/// In how many batches at most a wave reaches `at_once` nodes. Each is a log entry, so one per node would be too many.
const MAX_BATCHES: u32 = 4;
/// How much bake time a change of leader can lose.
const BAKE_CHECKPOINT: Duration = Duration::from_secs(60);

/// The leader's timers for one rollout.
#[derive(Debug, Default)]
pub(super) struct WaveTimers {
    /// [`Rollout::generation`] of the rollout that they belong to.
    generation: u64,
    /// When this leader began to watch the rollout.
    since: Timestamp,
    /// When the leader began to wait for each node that has to respond, sorted by bucket.
    awaited: Vec<(u64, Timestamp)>,
    /// While the bake time is running: when it would have started if it had run without interruption.
    bake_start: Option<Timestamp>,
    /// Whether this leader has stopped waiting for the nodes that its predecessor counted.
    knows_all_nodes: bool,
    /// How many of those nodes it has not heard of.
    missing: usize,
    /// Whether the last step found the rollout blocked, so that this is logged only once.
    is_blocked: bool,
    /// The nodes that read no changed file; `None` until the first wave has looked them up.
    unaffected: Option<BTreeSet<String>>,
    /// Whether only a maintenance window keeps the next wave from starting.
    pub(super) awaits_window: bool,
    pub(super) gates: GateWatch,
    /// When this leader began to wait for a majority. It carries over to a successor, or frequent commits would keep
    /// silent nodes from ever reaching their deadline.
    pub(super) majority_since: Option<Timestamp>,
}

impl WaveTimers {
    /// When a node that has been through [`Self::apply_deadlines`] times out; `None` if it cannot.
    pub(super) fn deadline(&self, node: &NodeProgress<'_>, rollout: &Rollout) -> Option<Timestamp> {
        // Silence before this leader's time does not count, because the node may have had nobody to report to.
        let silent_since = node.seen.max(self.since);
        let since = match node.progress {
            Progress::Updating => node.awaited_since?,
            Progress::Unverified => node.awaited_since?.min(silent_since),
            // A node that dies after it has confirmed the candidate must still fail the wave.
            Progress::Healthy => silent_since,
            _ => return None,
        };
        Some(since.plus(node.timeout(rollout)))
    }

    /// Marks the nodes that have missed their deadlines.
    pub(super) fn apply_deadlines(
        &self,
        nodes: &mut [NodeProgress<'_>],
        rollout: &Rollout,
        now: Timestamp,
    ) {
        let mut awaited_since = self.awaited_since();
        for node in nodes {
            node.awaited_since = awaited_since(node.bucket);
            if self.deadline(node, rollout).is_some_and(|deadline| now > deadline) {
                node.progress = Progress::TimedOut;
            }
        }
    }

    /// How many counted nodes have reported only to members that this leader cannot reach, and their deadline.
    pub(super) fn missing(&self, rollout: &Rollout) -> (usize, Timestamp) {
        let missing = if self.knows_all_nodes { 0 } else { self.missing };
        (missing, self.since.plus(rollout.plan.polling_timeout()))
    }

    /// How much of the bake time has passed.
    pub(super) fn baked(&self, stored: u32, now: Timestamp) -> Duration {
        self.bake_start.map_or(Duration::from_secs(stored.into()), |start| now.after(start))
    }

    /// How much longer inconclusive gates can extend the bake time.
    pub(super) fn gate_wait(&self, rollout: &Rollout, now: Timestamp) -> Duration {
        let (Some(gates), Stage::Baking { baked }) = (&rollout.plan.gates, &rollout.stage) else {
            return Duration::ZERO;
        };
        let limit = Duration::from_secs(u64::from(rollout.plan.bake) + u64::from(gates.wait));
        // Members that have restarted have no series until the nodes report again.
        let until_reports = self.since.plus(gates.lag()).after(now);
        limit.saturating_sub(self.baked(*baked, now)).max(until_reports)
    }

    /// Whether the timers are those of this rollout.
    pub(super) fn belong_to(&self, rollout: &Rollout) -> bool {
        self.generation == rollout.generation
    }

    /// The mail servers of which one has to confirm the candidate. In the first wave, these are the ones that read a
    /// changed file, if any does.
    pub(super) fn eligible_mail_servers<'a, 'b>(
        &'a self,
        input: &PlannerInput<'_>,
        rollout: &Rollout,
        nodes: &'a [NodeProgress<'b>],
    ) -> impl Iterator<Item = &'a NodeProgress<'b>> + Clone + use<'a, 'b> {
        let all = nodes.iter().filter(|node| node.node.agent.has_mail_server);
        let is_reader = move |node: &NodeProgress<'_>| {
            self.unaffected.as_ref().is_none_or(|names| !names.contains(&node.node.node))
        };
        // A forged report must not block the rollout by posing as the only reader.
        let mut trusted = all.clone().filter(|node| input.trusts(node.node));
        let needs_reader = rollout.waves.len() == 1 && trusted.any(is_reader);
        all.filter(move |node| !needs_reader || is_reader(node))
    }

    /// Looks up buckets in `awaited` in one pass, so they must be in ascending order.
    fn awaited_since(&self) -> impl FnMut(u64) -> Option<Timestamp> {
        let mut awaited = self.awaited.iter().peekable();
        move |bucket| {
            while awaited.next_if(|(other, _)| *other < bucket).is_some() {}
            awaited.next_if(|(other, _)| *other == bucket).map(|(_, since)| *since)
        }
    }

    /// Determines each node's progress, and starts and stops its timer. See [`progress::of_nodes`] for `earlier`.
    fn observe<'a>(
        &mut self,
        input: &PlannerInput<'a>,
        name: &str,
        state: &RolloutState,
        rollout: &Rollout,
        earlier: Vec<NodeProgress<'a>>,
    ) -> Vec<NodeProgress<'a>> {
        if !self.belong_to(rollout) {
            *self = Self { generation: rollout.generation, since: input.now, ..Self::default() };
        }
        // A `resume` that could not be stored must not leave the bake timer running.
        if state.is_paused() {
            self.bake_start = None;
        }

        let mut nodes = progress::of_nodes(input, name, state, rollout, earlier);
        // A node that was awaited before keeps its time, or it would never reach its deadline.
        let mut since = self.awaited_since();
        let awaited = nodes.iter().filter(|node| node.is_awaited()).map(|node| node.bucket);
        self.awaited =
            awaited.map(move |bucket| (bucket, since(bucket).unwrap_or(input.now))).collect();
        self.apply_deadlines(&mut nodes, rollout, input.now);
        if !self.knows_all_nodes {
            self.missing = count_missing(input, state, &rollout.census, &nodes);
            self.knows_all_nodes = self.missing == 0;
        }
        nodes
    }
}

/// Reports are not replicated, so this is how the next leader knows whose silence is a failure.
fn take_census(input: &PlannerInput<'_>, plan: &Plan, nodes: &[NodeProgress<'_>]) -> Census {
    let counted = |is_reached| {
        nodes.iter().filter(move |node| node.is_counted() && node.wave.is_some() == is_reached)
    };
    let sample =
        |is_reached| counted(is_reached).take(MAX_SAMPLED).map(|node| node.bucket).collect();
    Census {
        count: counted(true).count(),
        reached: sample(true),
        pending: sample(false),
        is_evidence: is_evidence(input, plan, counted(true).map(|node| node.node)),
    }
}

/// Notes who is in each wave. A list never shrinks, because a new leader has not heard of every node.
fn record_members(
    input: &PlannerInput<'_>,
    state: &RolloutState,
    rollout: &mut Rollout,
    nodes: &[NodeProgress<'_>],
) {
    let mut members = vec![NodeSample::default(); rollout.waves.len()];
    for NodeProgress { node, wave, .. } in nodes {
        let Some(index) = *wave else { continue };
        let hold = state.held.get(&node.node);
        let is_assigned = hold.is_none_or(|hold| hold.release.id() == rollout.candidate.id());
        // Forged reports must not cause writes to the log.
        if is_assigned && input.trusts(node) {
            members[index].add(&node.node);
        }
    }
    for (wave, mut members) in rollout.waves.iter_mut().zip(members) {
        for name in &wave.nodes.names {
            // Only a complete list shows who is missing.
            if members.count < NodeSample::MAX_NAMES && !members.names.contains(name) {
                members.add(name);
            }
        }
        if members.count > wave.nodes.count {
            wave.nodes = members;
        }
    }
}

/// Whether these nodes can prove a revision of `global`. A cluster manager cannot, unless the site has no mail server.
pub(super) fn is_evidence<'a>(
    input: &PlannerInput<'_>,
    plan: &Plan,
    nodes: impl Iterator<Item = &'a NodeObservation>,
) -> bool {
    let mut nodes = nodes.peekable();
    if nodes.peek().is_none() {
        return false;
    }
    if nodes.any(|node| node.agent.has_mail_server) {
        return true;
    }
    // Any registered node that has yet to report may be a mail server.
    let is_known = |name: &String| UnheardNodes::of(input, name, plan).awaited() == 0;
    !input.nodes.has_mail_server() && input.keys.keys().all(is_known)
}

/// How many nodes of the previous leader's census this leader has not heard of. Counting is not enough, because a
/// node that joins would make up for one that is silent.
fn count_missing(
    input: &PlannerInput<'_>,
    state: &RolloutState,
    census: &Census,
    nodes: &[NodeProgress<'_>],
) -> usize {
    let held: HashSet<u64> = state.held.keys().map(|node| bucket_of(node)).collect();
    let presence = |bucket: u64| Presence::of(input, nodes, &held, bucket);
    let mut missing_from_sample = 0;
    let mut excused = 0;
    for &bucket in &census.reached {
        match presence(bucket) {
            Presence::Counted => {}
            Presence::Excused => excused += 1,
            Presence::Missing => missing_from_sample += 1,
        }
    }
    // Later waves would pass without the nodes that report to a silent member.
    if !input.has_heard_all_members {
        missing_from_sample +=
            census.pending.iter().filter(|bucket| presence(**bucket) == Presence::Missing).count();
    }

    // The census names only a sample, so the total has to add up as well.
    let reached = nodes.iter().filter(|node| node.wave.is_some());
    let present = if input.has_heard_all_members {
        reached.count()
    } else {
        reached.filter(|node| node.is_counted()).count()
    };
    missing_from_sample.max(census.count.saturating_sub(present + excused))
}

/// What a new leader knows of a node in its predecessor's census.
#[derive(PartialEq, Eq)]
enum Presence {
    Counted,
    /// The node is known not to count any longer, for example because it was held or removed.
    Excused,
    Missing,
}

impl Presence {
    fn of(
        input: &PlannerInput<'_>,
        nodes: &[NodeProgress<'_>],
        held: &HashSet<u64>,
        bucket: u64,
    ) -> Self {
        let index = nodes.binary_search_by_key(&bucket, |node| node.bucket).ok();
        let is_explained = match index.map(|index| &nodes[index]) {
            Some(node) if node.is_counted() => return Self::Counted,
            _ if held.contains(&bucket) => true,
            // A silent member may have a later report than the one by which the node seems to be offline.
            Some(node) => {
                input.has_heard_all_members || input.now.after(node.node.seen) <= OFFLINE_AFTER
            }
            None => input.nodes.was_removed(bucket),
        };
        if is_explained { Self::Excused } else { Self::Missing }
    }
}

/// The failures of a subcluster's nodes, if there are more than its plan allows, or else a failed gate. Pauses and
/// freezes make no difference.
pub(super) fn failures(
    draft: &mut Draft<'_>,
    name: &str,
    timers: &mut WaveTimers,
) -> Option<StopCause> {
    let state = draft.states.get(name)?;
    let rollout = state.rollout_in_waves()?;
    let nodes = timers.observe(draft.input, name, state, rollout, Vec::new());
    let mut failed: Vec<_> = nodes.iter().filter(|node| node.has_failed()).collect();

    // Nodes without a report fail too, or a release that takes down a whole site would pass.
    let (missing, deadline) = timers.missing(rollout);
    let overdue = if draft.input.now > deadline { missing } else { 0 };
    let lost = if draft.input.has_heard_all_members { 0 } else { rollout.lost };
    let count = failed.len() + lost + overdue;

    let cause = if count > rollout.plan.max_failed as usize {
        // Only a few are named, and a reported error says more than a timeout.
        failed.sort_by_key(|node| (node.progress == Progress::TimedOut, &node.node.node));
        let named = failed.iter().take(MAX_NAMED).map(|node| node.failure(rollout));
        Some(StopCause::Failed { count, nodes: named.collect() })
    } else {
        failed_gates(draft.input, name, state, rollout, &nodes, timers)
    };
    draft.observed.insert(name.to_owned(), nodes);
    cause
}

fn failed_gates(
    input: &PlannerInput<'_>,
    name: &str,
    state: &RolloutState,
    rollout: &Rollout,
    nodes: &[NodeProgress<'_>],
    timers: &mut WaveTimers,
) -> Option<StopCause> {
    if rollout.plan.gates.is_none() || !input.has_asked_all_members {
        return None;
    }
    let can_pass = matches!(rollout.stage, Stage::Verifying { .. })
        && !state.is_paused()
        && !nodes.iter().any(NodeProgress::is_awaited);
    let has_commit = state.track.as_ref().map(|track| track.newest) != input.newest(name);
    // This step may be the last one that can act on the wave's traffic.
    if can_pass || has_commit {
        timers.gates.expire();
    }
    let verdict = timers.gates.update(rollout, nodes, input.now)?;
    (verdict.is_enforced && gates::has_failed(verdict)).then(|| StopCause::Gates(verdict.clone()))
}

/// Registered nodes that have had no time to report to a new leader, or may have reported to a member that is down.
/// Any of them may be a mail server.
#[derive(Clone, Copy)]
pub(super) struct UnheardNodes {
    pub(super) count: usize,
    deadline: Timestamp,
    is_overdue: bool,
}

impl UnheardNodes {
    /// Reports are not replicated, so they can be lost or outdated after a failover or a restart. Keys are.
    pub(super) fn of(input: &PlannerInput<'_>, name: &str, plan: &Plan) -> Self {
        let deadline = input.leading_since.plus(plan.polling_timeout());
        let is_overdue = input.now > deadline;
        // By then every live node has polled and its report has arrived, so the others are simply offline.
        let is_informed = is_overdue && input.has_heard_all_members;
        let Some(keys) = input.keys.get(name).filter(|_| !is_informed) else {
            return Self { count: 0, deadline, is_overdue };
        };
        let state = input.states.get(name);
        let heard = input.nodes.of(name).filter(|(_, node)| {
            let is_held = state.is_some_and(|state| state.is_held(&node.node));
            node.has_key && !is_held && input.now.after(node.seen) <= OFFLINE_AFTER
        });
        Self { count: keys.saturating_sub(heard.count()), deadline, is_overdue }
    }

    /// How many of them are still waited for.
    pub(super) fn awaited(self) -> usize {
        if self.is_overdue { 0 } else { self.count }
    }

    /// Those that keep the first wave from starting. A percentage of the few known nodes could cover all others.
    pub(super) fn delaying_start(
        input: &PlannerInput<'_>,
        name: &str,
        rollout: &Rollout,
    ) -> Option<Self> {
        let is_first = rollout.waves.is_empty() && !rollout.plan.waves.is_empty();
        if !is_first || input.has_heard_all_members {
            return None;
        }
        let unheard = Self::of(input, name, &rollout.plan);
        (unheard.awaited() > 0).then_some(unheard)
    }

    pub(super) fn wait(self) -> RolloutWait {
        RolloutWait {
            reason: WaitReason::MissingNodes,
            nodes: NodeSample { count: self.count, names: Vec::new() },
            until: Some(self.deadline.seconds()),
            ..RolloutWait::default()
        }
    }
}

/// Whether the rollout still needs a mail server to confirm its candidate, and is not waiting for one.
pub(super) fn lacks_mail_server<'a>(
    input: &PlannerInput<'_>,
    name: &str,
    plan: &Plan,
    mail_servers: impl Iterator<Item = &'a NodeProgress<'a>>,
) -> bool {
    let mut mail_servers = mail_servers.peekable();
    // Nodes without keys cannot stand in for the registered ones.
    let knows_no_key =
        input.keys.contains_key(name) && !input.nodes.of(name).any(|(_, node)| node.has_key);
    let may_have_one = mail_servers.peek().is_some()
        || knows_no_key
        || UnheardNodes::of(input, name, plan).count > 0;
    may_have_one
        && !mail_servers.any(|node| node.progress == Progress::Healthy || node.is_awaited())
}

/// The mail server to add to a wave that has none.
pub(super) fn next_mail_server<'a>(
    mut mail_servers: impl Iterator<Item = &'a NodeProgress<'a>>,
    rollout: &Rollout,
) -> Option<&'a str> {
    // The names are part of the replicated state, which must stay small.
    if rollout.waves.last().is_some_and(|wave| wave.added.len() >= MAX_ADDED) {
        return None;
    }
    let next = mail_servers.find(|node| node.progress == Progress::Pending)?;
    Some(&next.node.node)
}

/// The last bucket of a wave that starts now. A percentage is rounded up to whole nodes.
pub(super) fn last_bucket(wave: &Wave, nodes: &[NodeProgress<'_>]) -> u64 {
    let Wave::Percent(percent @ ..100) = wave else { return u64::MAX };
    let mut counted = nodes.iter().filter(|node| node.is_counted());
    let count = (counted.clone().count() * usize::from(*percent)).div_ceil(100);
    counted.nth(count.saturating_sub(1)).map_or(0, |node| node.bucket)
}

/// Advances a subcluster's rollout as far as the reports allow. Returns the cause if its gates stop it.
pub(super) fn advance(
    draft: &mut Draft<'_>,
    name: &str,
    timers: &mut WaveTimers,
) -> Option<StopCause> {
    let input = draft.input;
    let state = draft.states.get_mut(name)?;
    // What `failures` has observed is valid only if no commit or command has changed the state since.
    let mut observed =
        draft.observed.remove(name).filter(|_| input.states.get(name) == Some(state));
    let mut earlier = Vec::new();
    let mut emit = |event| draft.events.push((name.to_owned(), event));

    while let Some(before) = state.rollout_in_waves() {
        let nodes = match observed.take() {
            Some(nodes) => nodes,
            None => timers.observe(input, name, state, before, std::mem::take(&mut earlier)),
        };
        // A copy, so that the gates can still veto the step.
        let mut rollout = before.clone();
        let release = rollout.candidate.release();
        let mut next = take_step(input, name, state, &mut rollout, &nodes, timers);

        let mut must_pause = false;
        if let Some(plan) = &before.plan.gates {
            let can_wait = !timers.gate_wait(before, input.now).is_zero();
            // A failure is final at once. Any other verdict can change until the bake time ends.
            if let Some(verdict) = timers.gates.update(before, &nodes, input.now)
                && (next == Next::Verify || gates::has_failed(verdict))
            {
                match gates::action(plan, verdict, can_wait) {
                    GateAction::Stop => return Some(StopCause::Gates(verdict.clone())),
                    GateAction::Wait => next = Next::Wait,
                    action @ (GateAction::Continue | GateAction::Pause) => {
                        must_pause = action == GateAction::Pause;
                        if rollout.set_verdict(verdict) {
                            emit(RolloutEvent::Gates(release, verdict.clone()));
                        }
                    }
                }
            }
        }

        if next == Next::Blocked && !timers.is_blocked {
            emit(RolloutEvent::Blocked(release));
        }
        timers.is_blocked = next == Next::Blocked;
        timers.awaits_window = next == Next::AwaitWindow;
        let wave = rollout.waves.len();
        if wave > before.waves.len() && !nodes.is_empty() {
            emit(RolloutEvent::Wave { release, wave, waves: rollout.plan.waves.len() });
        }

        if next == Next::Verify {
            // No report from during the bake can name a generation that starts only now.
            rollout.stage = Stage::Verifying { generation: state.next_generation() };
        } else if rollout.is_released() {
            state.next_generation();
        }
        let track = state.track.as_mut()?;
        track.rollout = Some(rollout);
        if must_pause {
            track.paused_by = Some(PAUSED_BY_GATES.to_owned());
            emit(RolloutEvent::Paused(release));
        }

        match next {
            Next::Wait | Next::Blocked | Next::AwaitWindow => break,
            Next::Continue | Next::EndWave => observed = Some(nodes),
            Next::Observe | Next::Verify => earlier = nodes,
        }
    }
    None
}

/// Updates what `rollout` records about its nodes, and takes at most one step. The gates are left to the caller.
fn take_step(
    input: &PlannerInput<'_>,
    name: &str,
    state: &RolloutState,
    rollout: &mut Rollout,
    nodes: &[NodeProgress<'_>],
    timers: &mut WaveTimers,
) -> Next {
    // This evaluates both releases, so it is done once, and only if the first wave has a choice of nodes.
    if timers.unaffected.is_none()
        && rollout.waves.len() == 1
        && nodes.len() > 1
        && let Some(stable) = state.stable()
    {
        let unaffected = input.log.unaffected_nodes(name, stable.id(), rollout.candidate.id());
        timers.unaffected = Some(unaffected.unwrap_or_default());
    }

    // Replacing the previous leader's census any earlier would lose track of its nodes that have not reported.
    let (missing, deadline) = timers.missing(rollout);
    if timers.knows_all_nodes || input.now > deadline {
        rollout.census = take_census(input, &rollout.plan, nodes);
        timers.knows_all_nodes = true;
        rollout.lost = if input.has_heard_all_members { 0 } else { rollout.lost + missing };
    }
    record_members(input, state, rollout, nodes);

    // Stricter settings may have arrived after this step counted the failures. The next step then stops the rollout.
    let failed = nodes.iter().filter(|node| node.has_failed()).count();
    let is_halted = state.is_paused()
        || failed > rollout.plan.max_failed as usize
        || missing > 0
        || UnheardNodes::delaying_start(input, name, rollout).is_some();
    let is_baked = bake(rollout, timers, is_halted, input.now);
    if is_halted {
        return Next::Wait;
    }

    let next = decide(input, name, rollout, nodes, timers, is_baked);
    if next != Next::EndWave {
        return next;
    }
    // The end of the last wave changes no node, so it needs no window.
    let changes_global = state.track.as_ref().is_some_and(Track::next_changes_global);
    if rollout.has_waves_to_go() && !windows::is_open(input, name, changes_global) {
        return Next::AwaitWindow;
    }
    start_next_wave(rollout, nodes, input.now);
    Next::Continue
}

/// Runs or halts the bake timer. Returns whether the bake time is over.
fn bake(rollout: &mut Rollout, timers: &mut WaveTimers, is_halted: bool, now: Timestamp) -> bool {
    let Stage::Baking { baked: stored } = &mut rollout.stage else {
        timers.bake_start = None;
        return false;
    };
    let baked = timers.baked(*stored, now);
    timers.bake_start = (!is_halted).then(|| now.minus(baked));
    // Storing the time takes a log entry, so it is done rarely. A halted timer resumes from the stored time.
    if is_halted || baked >= Duration::from_secs((*stored).into()) + BAKE_CHECKPOINT {
        *stored = u32::try_from(baked.as_secs()).unwrap_or(u32::MAX);
    }
    baked >= Duration::from_secs(rollout.plan.bake.into())
}

#[derive(PartialEq, Eq)]
enum Next {
    /// The rollout has changed, but waits for the same nodes.
    Continue,
    /// The progress of the nodes has to be determined again.
    Observe,
    /// Ask the nodes for fresh reports.
    Verify,
    /// The current wave has passed, or none has started.
    EndWave,
    /// The next wave has to wait for a maintenance window.
    AwaitWindow,
    /// Nothing can happen until there are new reports or commands, or time has passed.
    Wait,
    /// No mail server is left that could confirm the candidate.
    Blocked,
}

/// Takes at most one step in the current wave.
fn decide(
    input: &PlannerInput<'_>,
    name: &str,
    rollout: &mut Rollout,
    nodes: &[NodeProgress<'_>],
    timers: &WaveTimers,
    is_baked: bool,
) -> Next {
    if rollout.stage == Stage::Passed {
        return Next::Wait;
    }
    let Some(index) = rollout.waves.len().checked_sub(1) else {
        return Next::EndWave;
    };
    let awaited = nodes.iter().filter(|node| node.is_awaited()).count();
    let wave = &rollout.waves[index];
    if wave.reached != Some(wave.limit) {
        return reach_more_nodes(rollout, index, nodes, awaited);
    }

    // Without a mail server the wave would prove nothing, so it takes in one after another.
    let mail_servers = timers.eligible_mail_servers(input, rollout, nodes);
    let next_mail_server = next_mail_server(mail_servers.clone(), rollout);
    let wave = &mut rollout.waves[index];
    if lacks_mail_server(input, name, &rollout.plan, mail_servers) {
        if rollout.stage != Stage::Updating {
            // Its mail server has dropped out, and the next one needs the whole bake time.
            rollout.stage = Stage::Updating;
            return Next::Observe;
        }
        if awaited > 0 {
            return Next::Wait;
        }
        let Some(node) = next_mail_server else { return Next::Blocked };
        wave.added.push(node.to_owned());
        wave.has_nodes = true;
        return Next::Observe;
    }

    // A node that joins or recovers gives the wave something to bake.
    wave.has_nodes |= nodes.iter().any(|node| {
        node.wave.is_some() && node.is_counted() && (node.wave == Some(index) || node.is_awaited())
    });
    match rollout.stage {
        Stage::Baking { .. } if is_baked => Next::Verify,
        Stage::Baking { .. } => Next::Wait,
        _ if awaited > 0 => Next::Wait,
        Stage::Updating if wave.has_nodes => {
            rollout.stage = Stage::Baking { baked: 0 };
            Next::Continue
        }
        // Either all nodes have reported healthy after the bake, or the wave is empty.
        _ => Next::EndWave,
    }
}

/// Assigns the candidate to as many more nodes of the wave at `index` as `at_once` allows besides the `awaited` ones.
fn reach_more_nodes(
    rollout: &mut Rollout,
    index: usize,
    nodes: &[NodeProgress<'_>],
    awaited: usize,
) -> Next {
    let free = (rollout.plan.at_once as usize).saturating_sub(awaited);
    let wave = &mut rollout.waves[index];
    let pending = nodes.iter().filter(|node| {
        node.progress == Progress::Pending
            && node.bucket <= wave.limit
            && rollout.plan.waves[index].admits(&node.node.node)
    });
    // One more than fits, to find out whether any would be left.
    let buckets: Vec<u64> = pending.take(free + 1).map(|node| node.bucket).collect();

    let smallest_batch = rollout.plan.at_once.div_ceil(MAX_BATCHES) as usize;
    if buckets.len() <= free {
        // The last batch covers the whole wave, including nodes that appear later.
        wave.reached = Some(wave.limit);
    } else if free >= smallest_batch {
        wave.reached = Some(buckets[free - 1]);
    } else {
        return Next::Wait;
    }
    wave.has_nodes |= !buckets.is_empty();
    Next::Observe
}

fn start_next_wave(rollout: &mut Rollout, nodes: &[NodeProgress<'_>], now: Timestamp) {
    if rollout.plan.waves.is_empty() {
        // A release without waves gets here if it was paused from the start.
        rollout.release_to_all(None);
    } else if let Some(wave) = rollout.plan.waves.get(rollout.waves.len()) {
        rollout.waves.push(StartedWave {
            started: now,
            limit: last_bucket(wave, nodes),
            reached: None,
            added: Vec::new(),
            has_nodes: false,
            nodes: NodeSample::default(),
        });
        rollout.stage = Stage::Updating;
    } else {
        rollout.stage = Stage::Passed;
    }
}
