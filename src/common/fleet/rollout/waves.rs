//! When a wave reaches more nodes, and when it passes.
//!
//! A wave assigns the candidate to its nodes, `at_once` at a time. Once they have confirmed it, the bake time starts.
//! After that the planner starts a new generation, and the wave passes when every counted node that the rollout has
//! reached reports healthy for it. The clock alone never ends a wave.
//!
//! A wave starts, or takes in a node from a later one, only in a maintenance window. It continues when that closes.
//!
//! Gates can stop the rollout at any stage of a wave, and extend the bake time while they are inconclusive.
//!
//! Terms:
//! - The *candidate* is the release that is being rolled out. A wave has *reached* the nodes that are assigned it.
//! - A node is *counted* if its result matters. Held, offline and manually updated nodes are not, for example.
//! - A *bucket* is the hash of a node's name. It identifies the node, and nodes update in the order of their buckets.
//! - A *generation* numbers the assignments. A node's report names the last one that it has acted on.
//! - *Gates* compare the mail traffic of the updated nodes with that of the others.
//! - *Members* are the servers. Each node reports to one of them, and the leader collects the reports. Reports are not
//!   replicated, so the leader stores a *census* of the counted nodes, from which its successor learns who is missing.

use std::collections::{BTreeSet, HashSet};
use std::time::Duration;

use ecconfigd_api::{NodeHealth, NodeSample, RolloutWait, Timestamp, WaitReason, WaveVerdict};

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
    /// The deadline of each node that had one at the last step, sorted by bucket.
    deadlines: Vec<(u64, Timestamp)>,
    /// The same for the superseded rollout. These apply until the node reports again, or frequent commits would keep a
    /// dead node from ever timing out.
    inherited: Vec<(u64, Timestamp)>,
    /// While the bake time is running: when it would have started if it had run without interruption.
    bake_start: Option<Timestamp>,
    /// Whether this leader has stopped waiting for the nodes that its predecessor counted.
    knows_all_nodes: bool,
    /// How many of those nodes it has not heard of.
    missing: usize,
    /// Whether the last step found the rollout blocked, so that this is logged only once.
    is_blocked: bool,
    /// The nodes that do not read each part of the change; `None` until the first wave has looked them up.
    unaffected: Option<Vec<BTreeSet<String>>>,
    /// Whether only a maintenance window keeps the next wave from starting.
    pub(super) awaits_window: bool,
    pub(super) gates: GateWatch,
    /// When this leader began to wait for a majority. It carries over to a successor, or frequent commits would keep
    /// silent nodes from ever reaching their deadline.
    pub(super) majority_since: Option<Timestamp>,
}

impl WaveTimers {
    /// When a node times out, or `None` if the rollout expects nothing from it. [`Self::apply_deadlines`] must have
    /// filled in its `awaited_since`.
    pub(super) fn deadline(&self, node: &NodeProgress<'_>, rollout: &Rollout) -> Option<Timestamp> {
        if node.seen <= self.since
            && node.is_counted()
            && node.progress != Progress::Failed
            && let Ok(index) =
                self.inherited.binary_search_by_key(&node.bucket, |(bucket, _)| *bucket)
        {
            return Some(self.inherited[index].1);
        }
        // Silence before this leader's time does not count, because the node may have had nobody to report to.
        let silent_since = node.seen.max(self.since);
        let since = match node.progress {
            Progress::Updating => node.awaited_since?,
            // It was healthy until the bake ended, and asking for a fresh report must not extend that deadline.
            Progress::Unverified => node.awaited_since?.min(silent_since),
            // A node that dies after it has confirmed the candidate must still fail the wave.
            Progress::Healthy => silent_since,
            _ => return None,
        };
        Some(since.plus(node.timeout(rollout)))
    }

    /// Fills in since when each node has been awaited, and marks those that have missed their deadlines as timed out.
    /// Returns the deadlines, by bucket.
    pub(super) fn apply_deadlines(
        &self,
        nodes: &mut [NodeProgress<'_>],
        rollout: &Rollout,
        now: Timestamp,
    ) -> Vec<(u64, Timestamp)> {
        let mut awaited_since = self.awaited_since_lookup();
        let mut deadlines = Vec::new();
        for node in nodes {
            node.awaited_since = awaited_since(node.bucket);
            let Some(deadline) = self.deadline(node, rollout) else { continue };
            deadlines.push((node.bucket, deadline));
            if now > deadline {
                node.progress = Progress::TimedOut;
            }
        }
        deadlines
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
    pub(super) fn remaining_gate_wait(&self, rollout: &Rollout, now: Timestamp) -> Duration {
        let (Some(gates), Stage::Baking { baked }) = (&rollout.plan.gates, &rollout.stage) else {
            return Duration::ZERO;
        };
        let limit = Duration::from_secs(u64::from(rollout.plan.bake) + u64::from(gates.wait));
        // Members that have restarted have no series until the nodes report again.
        let until_reports = self.since.plus(gates.max_report_delay()).after(now);
        limit.saturating_sub(self.baked(*baked, now)).max(until_reports)
    }

    /// Whether the timers are those of this rollout.
    pub(super) fn belong_to(&self, rollout: &Rollout) -> bool {
        self.generation == rollout.generation
    }

    /// The mail servers of which one has to confirm the candidate. In the first wave, these are the ones that read a
    /// part of the change that no node of the wave reads yet.
    pub(super) fn eligible_mail_servers<'a, 'b>(
        &'a self,
        input: &PlannerInput<'_>,
        rollout: &Rollout,
        nodes: &'a [NodeProgress<'b>],
    ) -> impl Iterator<Item = &'a NodeProgress<'b>> + Clone + use<'a, 'b> {
        let mail_servers = nodes.iter().filter(|node| node.node.agent.has_mail_server);
        let is_untested = |unaffected: &&BTreeSet<String>| {
            let mut readers =
                mail_servers.clone().filter(|node| !unaffected.contains(&node.node.node));
            // A forged report must not block the rollout by posing as the only reader.
            readers.clone().any(|node| input.trusts(node.node))
                && !readers.any(NodeProgress::is_testing)
        };
        let is_first_wave = rollout.waves.len() == 1;
        let unaffected =
            self.unaffected.iter().flatten().filter(|_| is_first_wave).find(is_untested);
        mail_servers
            .filter(move |node| unaffected.is_none_or(|names| !names.contains(&node.node.node)))
    }

    /// Returns a function that finds since when the node with a given bucket has been awaited. It passes through the
    /// list only once, so it must be called with ascending buckets.
    fn awaited_since_lookup(&self) -> impl FnMut(u64) -> Option<Timestamp> {
        let mut awaited = self.awaited.iter().peekable();
        move |bucket| {
            while awaited.next_if(|(other, _)| *other < bucket).is_some() {}
            awaited.next_if(|(other, _)| *other == bucket).map(|(_, since)| *since)
        }
    }

    /// Returns the progress of each node of the subcluster `name`. Starts a timer for each node that now has to
    /// respond, and drops the timers of the others. A new rollout keeps only the deadlines. Also suspends the bake
    /// timer during a pause, and counts the nodes of the previous leader's census that are still missing.
    ///
    /// `earlier` only saves work. It is empty, or the previous result within this planning step.
    fn observe<'a>(
        &mut self,
        input: &PlannerInput<'a>,
        name: &str,
        state: &RolloutState,
        rollout: &Rollout,
        earlier: Vec<NodeProgress<'a>>,
    ) -> Vec<NodeProgress<'a>> {
        if !self.belong_to(rollout) {
            // The earlier rollout comes back if a step could not be stored.
            let is_successor = state.replaced_candidates().next().is_some()
                && rollout.generation > self.generation;
            *self = Self {
                generation: rollout.generation,
                since: input.now,
                inherited: if is_successor {
                    std::mem::take(&mut self.deadlines)
                } else {
                    Vec::new()
                },
                ..Self::default()
            };
        }
        // A `resume` that could not be stored must not leave the bake timer running.
        if state.is_paused() {
            self.bake_start = None;
        }

        let mut nodes = progress::of_nodes(input, name, state, rollout, earlier);
        // A node that was awaited before keeps its time, or it would never reach its deadline.
        let mut awaited_since = self.awaited_since_lookup();
        let awaited = nodes.iter().filter(|node| node.is_awaited()).map(|node| node.bucket);
        self.awaited = awaited
            .map(move |bucket| (bucket, awaited_since(bucket).unwrap_or(input.now)))
            .collect();
        self.deadlines = self.apply_deadlines(&mut nodes, rollout, input.now);
        if !self.knows_all_nodes {
            self.missing = count_missing(input, state, &rollout.census, &nodes);
            self.knows_all_nodes = self.missing == 0;
        }
        nodes
    }
}

/// Summarizes the counted nodes, so that the next leader knows whose silence is a failure.
fn take_census(input: &PlannerInput<'_>, plan: &Plan, nodes: &[NodeProgress<'_>]) -> Census {
    let counted = nodes.iter().filter(|node| node.is_counted());
    let reached = counted.clone().filter(|node| node.is_reached());
    let pending = counted.filter(|node| !node.is_reached());
    Census {
        count: reached.clone().count(),
        reached: reached.clone().take(MAX_SAMPLED).map(|node| node.bucket).collect(),
        pending: pending.take(MAX_SAMPLED).map(|node| node.bucket).collect(),
        is_evidence: can_prove_global(input, plan, reached.map(|node| node.node)),
    }
}

/// Records, for the history, which nodes each wave has assigned the candidate. A list never shrinks, because a new
/// leader has not heard of every node.
fn record_wave_nodes(
    input: &PlannerInput<'_>,
    state: &RolloutState,
    rollout: &mut Rollout,
    nodes: &[NodeProgress<'_>],
) {
    let mut nodes_by_wave = vec![NodeSample::default(); rollout.waves.len()];
    for NodeProgress { node, wave, .. } in nodes {
        let Some(index) = *wave else { continue };
        let hold = state.held.get(&node.node);
        let is_assigned = hold.is_none_or(|hold| hold.release.id() == rollout.candidate.id());
        // Forged reports must not cause writes to the log.
        if is_assigned && input.trusts(node) {
            nodes_by_wave[index].add(&node.node);
        }
    }

    for (wave, mut current) in rollout.waves.iter_mut().zip(nodes_by_wave) {
        for recorded in &wave.nodes.names {
            // A truncated list may have counted this node without naming it, and would then count it twice.
            let names_every_node = current.count < NodeSample::MAX_NAMES;
            if names_every_node && !current.names.contains(recorded) {
                current.add(recorded);
            }
        }
        if current.count > wave.nodes.count {
            wave.nodes = current;
        }
    }
}

/// Whether success on these nodes shows that a revision of `global` is safe for other subclusters too. That takes a
/// mail server. Other nodes, such as a cluster manager, are enough only if no subcluster has a mail server.
pub(super) fn can_prove_global<'a>(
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
    let awaits_no_node = |name: &String| UnheardNodes::of(input, name, plan).awaited() == 0;
    !input.nodes.has_mail_server() && input.keys.keys().all(awaits_no_node)
}

/// Estimates how many of the nodes that the previous leader counted are missing from `nodes`, which this leader knows.
/// A node that has since been held or removed is excused instead of missing.
///
/// The census has the total of the reached nodes, but identifies only a sample of the reached and of the pending ones.
/// That gives two estimates. Each can be too low, so the higher one is returned:
/// - Looking up the sampled nodes overlooks those outside the sample.
/// - Comparing the totals overlooks a silent node if another has joined in its place.
fn count_missing(
    input: &PlannerInput<'_>,
    state: &RolloutState,
    census: &Census,
    nodes: &[NodeProgress<'_>],
) -> usize {
    let held: HashSet<u64> = state.held.keys().map(|node| bucket_of(node)).collect();
    let presence = |bucket: u64| Presence::of(input, nodes, &held, bucket);
    let count_in = |sample: &[u64], wanted: Presence| {
        sample.iter().filter(|bucket| presence(**bucket) == wanted).count()
    };

    let mut missing_from_sample = count_in(&census.reached, Presence::Missing);
    if !input.has_heard_all_members {
        // Nodes of later waves may report to the silent member. Those waves must not pass without them.
        missing_from_sample += count_in(&census.pending, Presence::Missing);
    }

    // While a member is silent, a node may seem not to count only because its latest report is with that member.
    let is_accounted_for =
        |node: &NodeProgress<'_>| input.has_heard_all_members || node.is_counted();
    let present = nodes.iter().filter(|node| node.is_reached() && is_accounted_for(node)).count();
    let excused = count_in(&census.reached, Presence::Excused);
    let missing_from_total = census.count.saturating_sub(present + excused);

    missing_from_sample.max(missing_from_total)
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
    /// Looks up the node with this bucket in `nodes`, which are sorted by bucket. `held` has the buckets of held nodes.
    fn of(
        input: &PlannerInput<'_>,
        nodes: &[NodeProgress<'_>],
        held: &HashSet<u64>,
        bucket: u64,
    ) -> Self {
        let index = nodes.binary_search_by_key(&bucket, |node| node.bucket).ok();
        let node = index.map(|index| &nodes[index]);
        if node.is_some_and(NodeProgress::is_counted) {
            return Self::Counted;
        }
        if held.contains(&bucket) {
            return Self::Excused;
        }
        let is_excused = match node {
            // Its report says that it does not count. But if that is old, a silent member may have a later one.
            Some(node) => {
                input.has_heard_all_members || input.now.after(node.node.seen) <= OFFLINE_AFTER
            }
            None => input.nodes.was_removed(bucket),
        };
        if is_excused { Self::Excused } else { Self::Missing }
    }
}

/// Returns why the rollout of the subcluster `name` must stop: more nodes have failed than its plan allows, or a gate
/// has failed. Pauses and freezes make no difference. Leaves the nodes' progress in the draft for [`advance`] to reuse.
pub(super) fn find_stop_cause(
    draft: &mut Draft<'_>,
    name: &str,
    timers: &mut WaveTimers,
) -> Option<StopCause> {
    let state = draft.states.get(name)?;
    let Some(rollout) = state.rollout_in_waves() else {
        // After a promotion, nothing keeps these up to date.
        timers.deadlines.clear();
        return None;
    };
    let nodes = timers.observe(draft.input, name, state, rollout, Vec::new());
    let mut failed: Vec<_> = nodes.iter().filter(|node| node.has_failed()).collect();

    // Nodes without a report fail too, or a release that takes down a whole site would pass.
    let (missing, deadline) = timers.missing(rollout);
    let overdue = if draft.input.now > deadline { missing } else { 0 };
    // Nodes that were already overdue in an earlier step remain failures as long as a member is silent.
    let lost = if draft.input.has_heard_all_members { 0 } else { rollout.lost };
    let count = failed.len() + lost + overdue;

    let cause = if count > rollout.plan.max_failed as usize {
        // Only a few are named, and a reported error says more than a timeout.
        failed.sort_by_key(|node| (node.progress == Progress::TimedOut, &node.node.node));
        let named = failed.iter().take(MAX_NAMED).map(|node| node.failure(rollout));
        Some(StopCause::Failed { count, nodes: named.collect() })
    } else {
        stop_cause_from_gates(draft.input, name, state, rollout, &nodes, timers)
    };
    draft.observed.insert(name.to_owned(), nodes);
    cause
}

/// Returns a cause to stop the rollout if a gate has failed on the current wave. Gates that are not enforced only
/// report, and never stop it.
fn stop_cause_from_gates(
    input: &PlannerInput<'_>,
    name: &str,
    state: &RolloutState,
    rollout: &Rollout,
    nodes: &[NodeProgress<'_>],
    timers: &mut WaveTimers,
) -> Option<StopCause> {
    // Until the leader has collected the members' reports, it would compare the traffic of only some nodes.
    if rollout.plan.gates.is_none() || !input.has_asked_all_members {
        return None;
    }

    // The verdict is cached for a few seconds. If this planning step may end the wave or replace its candidate, a
    // failure within those seconds would never be noticed, so the traffic is analyzed again.
    let is_wave_about_to_pass = matches!(rollout.stage, Stage::Verifying { .. })
        && !state.is_paused()
        && !nodes.iter().any(NodeProgress::is_awaited);
    let last_planned = state.track.as_ref().map(|track| track.newest);
    let has_new_commit_arrived = input.newest(name) != last_planned;
    if is_wave_about_to_pass || has_new_commit_arrived {
        timers.gates.invalidate_cache();
    }

    let verdict = timers.gates.analyze_if_due(rollout, nodes, input.now)?;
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
    /// Counts the node keys of the subcluster `name` for which this leader has no recent report, leaving out held
    /// nodes. Unlike reports, keys are replicated, so they show how many nodes to expect after a failover or a restart.
    pub(super) fn of(input: &PlannerInput<'_>, name: &str, plan: &Plan) -> Self {
        let deadline = input.leading_since.plus(plan.polling_timeout());
        let is_overdue = input.now > deadline;
        // By then every live node has polled and its report has arrived, so the others are simply offline.
        let has_all_reports = is_overdue && input.has_heard_all_members;
        let count = if has_all_reports { 0 } else { keys_without_report(input, name) };
        Self { count, deadline, is_overdue }
    }

    /// How many of them are still waited for.
    pub(super) fn awaited(self) -> usize {
        if self.is_overdue { 0 } else { self.count }
    }

    /// The unheard nodes, if the first wave has to wait for them. They may be its canaries. And a wave is a range of
    /// buckets, so one that is sized from the few known nodes could include far more nodes than its percentage.
    pub(super) fn delaying_first_wave(
        input: &PlannerInput<'_>,
        name: &str,
        rollout: &Rollout,
    ) -> Option<Self> {
        if rollout.plan.waves.is_empty() || rollout.waves.len() > 1 {
            return None;
        }
        // An old report does not show that a node is offline, because its later ones may have been lost in a crash.
        let mut unheard = Self::of(input, name, &rollout.plan);
        if unheard.is_overdue {
            return None;
        }
        // Nor does it show that a node is still unhealthy.
        let possibly_recovered = heard_nodes(input, name).filter(|node| {
            node.agent.health == NodeHealth::Unhealthy && node.seen < input.leading_since
        });
        if !rollout.waves.is_empty() {
            // Another node would take the place of such a canary.
            let canaries = possibly_recovered
                .filter(|node| rollout.wave_of(&node.node, bucket_of(&node.node)).is_some());
            unheard.count = canaries.count();
        } else if !input.has_heard_all_members {
            unheard.count += possibly_recovered.count();
        }
        (unheard.awaited() > 0).then_some(unheard)
    }

    pub(super) fn to_wait(self) -> RolloutWait {
        RolloutWait {
            reason: WaitReason::MissingNodes,
            nodes: NodeSample { count: self.count, names: Vec::new() },
            until: Some(self.deadline.seconds()),
            ..RolloutWait::default()
        }
    }
}

/// How many registered nodes of the subcluster `name` are not held, and have no recent report.
fn keys_without_report(input: &PlannerInput<'_>, name: &str) -> usize {
    let Some(keys) = input.keys.get(name) else { return 0 };
    keys.saturating_sub(heard_nodes(input, name).count())
}

/// The registered nodes of the subcluster `name` that are not held, and have a recent report.
fn heard_nodes<'a>(
    input: &'a PlannerInput<'_>,
    name: &'a str,
) -> impl Iterator<Item = &'a NodeObservation> {
    let state = input.states.get(name);
    input.nodes.of(name).map(|(_, node)| node).filter(move |node| {
        let is_held = state.is_some_and(|state| state.is_held(&node.node));
        node.has_key && !is_held && input.now.after(node.seen) <= OFFLINE_AFTER
    })
}

/// Whether the subcluster has or may have mail servers, but none of `mail_servers` has confirmed the candidate or is in
/// the process of doing so. A subcluster that is known to have no mail server lacks none.
pub(super) fn lacks_mail_server<'a>(
    input: &PlannerInput<'_>,
    name: &str,
    plan: &Plan,
    mail_servers: impl Iterator<Item = &'a NodeProgress<'a>>,
) -> bool {
    let mut mail_servers = mail_servers.peekable();
    // Nodes without keys cannot stand in for the registered ones.
    let has_heard_no_registered_node =
        input.keys.contains_key(name) && !input.nodes.of(name).any(|(_, node)| node.has_key);
    let may_have_mail_server = mail_servers.peek().is_some()
        || has_heard_no_registered_node
        || UnheardNodes::of(input, name, plan).count > 0;
    may_have_mail_server && !mail_servers.any(NodeProgress::is_testing)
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
    // A group selects its nodes by name, so like 100% it spans all buckets.
    let Wave::Percent(percent @ ..100) = wave else { return u64::MAX };
    let mut counted = nodes.iter().filter(|node| node.is_counted());
    let count = (counted.clone().count() * usize::from(*percent)).div_ceil(100);
    counted.nth(count.saturating_sub(1)).map_or(0, |node| node.bucket)
}

/// Advances the rollout of the subcluster `name` step by step, until it has to wait. Returns the cause if its gates
/// stop it. Inconclusive gates can also pause it. Stores the gates' verdicts, and adds the events to log to the draft.
pub(super) fn advance(
    draft: &mut Draft<'_>,
    name: &str,
    timers: &mut WaveTimers,
) -> Option<StopCause> {
    let input = draft.input;
    let state = draft.states.get_mut(name)?;
    // What `find_stop_cause` has observed is valid only if no commit or command has changed the state since.
    let mut current_progress =
        draft.observed.remove(name).filter(|_| input.states.get(name) == Some(state));
    let mut outdated_progress = Vec::new();
    let mut emit = |event| draft.events.push((name.to_owned(), event));

    while let Some(before) = state.rollout_in_waves() {
        let nodes = match current_progress.take() {
            Some(nodes) => nodes,
            None => {
                timers.observe(input, name, state, before, std::mem::take(&mut outdated_progress))
            }
        };
        // A copy, so that the gates can still veto the step.
        let mut rollout = before.clone();
        let release = rollout.candidate.release();
        let mut next = take_step(input, name, state, &mut rollout, &nodes, timers);

        let mut must_pause = false;
        if let Some((action, verdict)) = consult_gates(before, &nodes, &next, timers, input.now) {
            match action {
                GateAction::Stop => return Some(StopCause::Gates(verdict.clone())),
                GateAction::Wait => next = Next::Wait,
                GateAction::Continue | GateAction::Pause => {
                    must_pause = action == GateAction::Pause;
                    let is_stored = rollout.record_verdict(verdict);
                    if is_stored {
                        emit(RolloutEvent::Gates(release, verdict.clone()));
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
            rollout.stage = Stage::Verifying { generation: state.start_generation() };
        } else if rollout.is_released_to_all() {
            // The step has assigned the candidate to all nodes, so they need a new assignment.
            state.start_generation();
        }
        let track = state.track.as_mut()?;
        track.rollout = Some(rollout);
        if must_pause {
            track.paused_by = Some(PAUSED_BY_GATES.to_owned());
            emit(RolloutEvent::Paused(release));
        }

        // Determining the nodes' progress is expensive, so the next iteration reuses as much as it can.
        match next {
            Next::Wait | Next::Blocked | Next::AwaitWindow => break,
            Next::Continue | Next::EndWave => current_progress = Some(nodes),
            Next::Observe | Next::Verify => outdated_progress = nodes,
        }
    }
    None
}

/// The gates' verdict on the current wave and what it calls for, if it is time to act on it. A failure is acted on at
/// once. Any other verdict can still change, and so counts only when the bake time ends.
fn consult_gates<'a>(
    rollout: &Rollout,
    nodes: &[NodeProgress<'_>],
    next: &Next,
    timers: &'a mut WaveTimers,
    now: Timestamp,
) -> Option<(GateAction, &'a WaveVerdict)> {
    let plan = rollout.plan.gates.as_ref()?;
    let can_wait = !timers.remaining_gate_wait(rollout, now).is_zero();
    let verdict = timers.gates.analyze_if_due(rollout, nodes, now)?;
    let is_bake_over = *next == Next::Verify;
    (is_bake_over || gates::has_failed(verdict))
        .then(|| (gates::action(plan, verdict, can_wait), verdict))
}

/// Updates what `rollout` records about its nodes, and takes at most one step, such as reaching more nodes or starting
/// the next wave. Returns what the caller has to do next. The gates are left to the caller. Also updates `timers`: the
/// bake timer, the nodes that read no changed file, and whether missing nodes are still waited for.
fn take_step(
    input: &PlannerInput<'_>,
    name: &str,
    state: &RolloutState,
    rollout: &mut Rollout,
    nodes: &[NodeProgress<'_>],
    timers: &mut WaveTimers,
) -> Next {
    // Finding the nodes that read no changed file evaluates both releases. So it is done once, and only if the first
    // wave has a choice of nodes.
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
        // The new census lacks the missing nodes, but they must remain failures as long as a member is silent.
        rollout.lost = if input.has_heard_all_members { 0 } else { rollout.lost + missing };
    }
    record_wave_nodes(input, state, rollout, nodes);

    // Stricter settings may have arrived after this step counted the failures. The next step then stops the rollout.
    let failed = nodes.iter().filter(|node| node.has_failed()).count();
    let is_halted = state.is_paused()
        || failed > rollout.plan.max_failed as usize
        || missing > 0
        || UnheardNodes::delaying_first_wave(input, name, rollout).is_some();
    let is_baked = update_bake_timer(rollout, timers, is_halted, input.now);
    if is_halted {
        return Next::Wait;
    }

    let changes_global = state.track.as_ref().is_some_and(Track::next_changes_global);
    let is_window_open = || windows::is_open(input, name, changes_global);
    let next = step_current_wave(input, name, rollout, nodes, timers, is_baked, is_window_open);
    if next != Next::EndWave {
        return next;
    }
    // The end of the last wave changes no node, so it needs no window.
    if rollout.has_waves_to_go() && !is_window_open() {
        return Next::AwaitWindow;
    }
    start_next_wave(rollout, nodes, input.now);
    Next::Continue
}

/// Keeps the bake timer running, or suspends it while the rollout `is_halted`. Saves the elapsed time in `rollout` now
/// and then, for the next leader. Returns whether the bake time is over.
fn update_bake_timer(
    rollout: &mut Rollout,
    timers: &mut WaveTimers,
    is_halted: bool,
    now: Timestamp,
) -> bool {
    let Stage::Baking { baked: stored } = &mut rollout.stage else {
        timers.bake_start = None;
        return false;
    };
    let baked = timers.baked(*stored, now);
    // Backdating the start by the time baked so far leaves out the time spent halted.
    timers.bake_start = (!is_halted).then(|| now.minus(baked));
    // Storing the time takes a log entry, so it is done rarely. A halted timer resumes from the stored time.
    if is_halted || baked >= Duration::from_secs((*stored).into()) + BAKE_CHECKPOINT {
        *stored = u32::try_from(baked.as_secs()).unwrap_or(u32::MAX);
    }
    baked >= Duration::from_secs(rollout.plan.bake.into())
}

/// What has to follow a step of a rollout.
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

/// Takes the first of these steps that the current wave still needs: reach all of its nodes, include a mail server,
/// wait for the nodes to update, bake, and wait for fresh reports.
fn step_current_wave(
    input: &PlannerInput<'_>,
    name: &str,
    rollout: &mut Rollout,
    nodes: &[NodeProgress<'_>],
    timers: &WaveTimers,
    is_baked: bool,
    is_window_open: impl Fn() -> bool,
) -> Next {
    if rollout.stage == Stage::Passed {
        return Next::Wait;
    }
    let Some(index) = rollout.waves.len().checked_sub(1) else {
        // No wave has started, so the caller starts the first.
        return Next::EndWave;
    };
    let awaited = nodes.iter().filter(|node| node.is_awaited()).count();
    let wave = &rollout.waves[index];
    let has_reached_all = wave.reached == Some(wave.limit);
    if !has_reached_all {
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
        if !is_window_open() {
            return Next::AwaitWindow;
        }
        wave.added.push(node.to_owned());
        wave.has_nodes = true;
        return Next::Observe;
    }

    // A node that joins or recovers gives the wave something to bake.
    wave.has_nodes |= nodes.iter().any(|node| {
        node.is_reached() && node.is_counted() && (node.wave == Some(index) || node.is_awaited())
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

/// Assigns the candidate to more nodes of the wave at `index`, by raising the last bucket that it has reached. At most
/// `at_once` nodes may update at a time, and `awaited` nodes already do.
fn reach_more_nodes(
    rollout: &mut Rollout,
    index: usize,
    nodes: &[NodeProgress<'_>],
    awaited: usize,
) -> Next {
    let free_slots = (rollout.plan.at_once as usize).saturating_sub(awaited);
    let wave = &mut rollout.waves[index];
    let pending = nodes.iter().filter(|node| {
        node.progress == Progress::Pending
            && node.bucket <= wave.limit
            && rollout.plan.waves[index].admits(&node.node.node)
    });
    // One more than fits, to find out whether any would be left.
    let buckets: Vec<u64> = pending.take(free_slots + 1).map(|node| node.bucket).collect();

    // Each batch is a log entry, so the wave waits until several slots are free.
    let smallest_batch = rollout.plan.at_once.div_ceil(MAX_BATCHES) as usize;
    if buckets.len() <= free_slots {
        // The last batch covers the whole wave, including nodes that appear later.
        wave.reached = Some(wave.limit);
    } else if free_slots >= smallest_batch {
        wave.reached = Some(buckets[free_slots - 1]);
    } else {
        return Next::Wait;
    }
    wave.has_nodes |= !buckets.is_empty();
    Next::Observe
}

/// Starts the next wave of the plan, which reaches no node yet. After the last wave, marks the rollout as passed.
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
