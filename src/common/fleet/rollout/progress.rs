//! Whether a node counts in a rollout, and whether it has confirmed or failed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ecconfigd_api::{
    FailedNode, NodeHealth, NodeSample, Obstacle, Release, ReleaseId, Timestamp, UpdateMethod,
};
use ecconfigd_base::message::shorten;
use ecconfigd_momentum::GLOBAL;

use super::gates::GateAnalysis;
use super::nodes::NodeObservation;
use super::plan::{self, bucket_of};
use super::planner::PlannerInput;
use super::state::{Rollout, RolloutState, StartedWave};
use crate::OFFLINE_AFTER;

/// Maximum length of a failure reason, in characters. It is limited because it is stored in the replicated state.
const MAX_REASON: usize = 300;

/// What the leader remembers about the rollout of one subcluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Timers {
    /// The candidate, whether its rollout is direct, and the number of retries. If they change, nodes start over.
    pub(super) attempt: Option<(Release, bool, u32)>,
    /// When this leader began to watch that attempt.
    pub(super) since: Timestamp,
    /// Since when each node that is updating has been, by bucket and [`NodeProgress::has_fetched`].
    pub(super) updating: BTreeMap<(u64, bool), Timestamp>,
    /// Whether the last step found the rollout blocked, so that this is logged only once.
    pub(super) is_blocked: bool,
    pub(super) gates: GateAnalysis,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// The node does not count. It still gets the candidate with its wave.
    Skipped,
    /// The node was unhealthy without the candidate. It counts once it runs that, but cannot fail.
    Unhealthy,
    /// No wave has reached the node, or a pause holds it.
    Pending,
    /// The node is assigned the candidate, and has not loaded it.
    Updating,
    /// The node has loaded the candidate, and has not been healthy for the bake time.
    Baking,
    Confirmed,
    /// The node has reported a failure.
    Failed,
    /// The node has missed its deadline.
    TimedOut,
}

/// One node in a rollout.
pub(super) struct NodeProgress<'a> {
    pub(super) name: &'a str,
    pub(super) bucket: u64,
    /// `None` for a node that an earlier leader has counted, and that has not reported to this one.
    pub(super) report: Option<&'a NodeObservation>,
    /// The index of the wave that has reached the node.
    pub(super) wave: Option<usize>,
    pub(super) progress: Progress,
    /// Whether the node may have loaded a pending change, so that its silence counts against the candidate.
    pub(super) has_fetched: bool,
    /// When the node times out, if the rollout expects something from it.
    pub(super) deadline: Option<Timestamp>,
    /// Whether it may be a mail server that updates automatically, even if it does not count right now.
    pub(super) is_mail_server: bool,
}

/// The progress of all nodes in the rollout of the subcluster `name`.
pub(super) struct Tally<'a> {
    pub(super) input: &'a PlannerInput<'a>,
    pub(super) name: &'a str,
    pub(super) state: &'a RolloutState,
    pub(super) rollout: &'a Rollout,
    pub(super) timers: &'a Timers,
    /// In the order in which they update, followed by the missing ones.
    pub(super) nodes: Vec<NodeProgress<'a>>,
}

impl<'a> Tally<'a> {
    /// Like [`Self::new`], after bringing the timers and the gates' analysis up to date.
    pub(super) fn update(
        input: &'a PlannerInput<'a>,
        name: &'a str,
        state: &'a RolloutState,
        timers: &'a mut Timers,
    ) -> Option<Self> {
        let rollout = state.rollout.as_ref()?;
        let attempt = Some((rollout.candidate, rollout.is_direct, state.retries));
        if timers.attempt != attempt {
            *timers = Timers { attempt, since: input.now, ..Timers::default() };
        }
        let mut nodes = observe(input, name, state, rollout);
        // A node keeps its time for as long as it is updating, or it would never reach its deadline.
        let updating = nodes.iter().filter(|node| node.progress == Progress::Updating);
        let stages = updating.map(|node| (node.bucket, node.has_fetched));
        let since = |stage| timers.updating.get(&stage).copied().unwrap_or(input.now);
        timers.updating = stages.map(|stage| (stage, since(stage))).collect();
        apply_deadlines(&mut nodes, input, name, state, timers);
        timers.gates.update(input, name, state, &nodes);
        Some(Self { input, name, state, rollout, timers, nodes })
    }

    /// Returns `None` if no rollout is in progress.
    pub(super) fn new(
        input: &'a PlannerInput<'a>,
        name: &'a str,
        state: &'a RolloutState,
        timers: &'a Timers,
    ) -> Option<Self> {
        let rollout = state.rollout.as_ref()?;
        let mut nodes = observe(input, name, state, rollout);
        apply_deadlines(&mut nodes, input, name, state, timers);
        Some(Self { input, name, state, rollout, timers, nodes })
    }

    /// The nodes whose results decide. In a direct rollout these are the mail servers, which other nodes must not
    /// outvote.
    pub(super) fn voters(&self) -> impl Iterator<Item = &NodeProgress<'a>> + Clone {
        self.nodes.iter().filter(|node| node.is_mail_server || !self.rollout.is_direct)
    }

    /// The new value of each started wave's `nodes`. Names stay, so that a missing node remains known. New ones are
    /// taken in the order of their buckets, which spreads a sample over all sites.
    pub(super) fn counted_by_wave(&self) -> Vec<NodeSample> {
        let update = |(index, wave): (usize, &StartedWave)| {
            let reached = self.nodes.iter().filter(|node| node.wave == Some(index));
            let counted = reached.filter(|node| node.is_counted() && node.has_fetched);
            let mut names = BTreeSet::from_iter(wave.nodes.names.iter().map(String::as_str));
            names.retain(|name| !self.input.nodes.was_removed(name));
            for node in counted.clone() {
                if names.len() < NodeSample::MAX_NAMES {
                    names.insert(node.name);
                }
            }
            let count = wave.nodes.count.max(counted.count()).max(names.len());
            NodeSample { count, names: names.into_iter().map(str::to_owned).collect() }
        };
        self.rollout.waves.iter().enumerate().map(update).collect()
    }

    /// Describes a node that has reported a failure, or has missed its deadline.
    pub(super) fn failure(&self, node: &NodeProgress<'_>) -> FailedNode {
        let report = node.report.filter(|_| node.progress == Progress::Failed);
        let failure = report.and_then(|report| report.failure.clone());
        let reason = match (&failure, report) {
            (Some(failure), _) => failure.reason(),
            (None, Some(report)) => report.error.as_deref().unwrap_or("update failed").to_owned(),
            (None, None) => {
                let timeout = node.timeout(self.input, self.name);
                format!("no healthy report within {} s", timeout.as_secs())
            }
        };
        FailedNode { node: node.name.to_owned(), reason: shorten(&reason, MAX_REASON), failure }
    }
}

/// The progress of each node, without regard to deadlines.
fn observe<'a>(
    input: &PlannerInput<'a>,
    name: &str,
    state: &RolloutState,
    rollout: &'a Rollout,
) -> Vec<NodeProgress<'a>> {
    let reported = input.nodes.of(name).map(|(bucket, report)| {
        let wave = rollout.wave_of(&report.node, bucket);
        let progress = match wave {
            Some(wave) if !state.pause_holds(Some(&report.agent)) => {
                progress_in_wave(input, state, rollout, wave, bucket, report)
            }
            _ => progress_before_wave(input, state, report),
        };
        NodeProgress {
            name: &report.node,
            bucket,
            report: Some(report),
            wave,
            progress,
            // Nodes do not report their fetch in a direct rollout, where silence is no failure.
            has_fetched: rollout.is_direct
                || is_recorded(input, rollout, report)
                || may_have_fetched(input, name, state, report),
            deadline: None,
            is_mail_server: report.agent.has_mail_server && input.can_count(report),
        }
    });

    // These must fail too, or a release that takes down a whole site together with the leader would pass.
    let counted =
        rollout.waves.iter().enumerate().flat_map(|(index, wave)| {
            wave.nodes.names.iter().map(move |node| (index, node.as_str()))
        });
    let missing = counted
        .filter(|(_, node)| input.nodes.get(node).is_none() && !input.nodes.was_removed(node))
        .map(|(index, node)| NodeProgress {
            name: node,
            bucket: bucket_of(node),
            report: None,
            wave: Some(index),
            progress: if state.is_held(node) { Progress::Skipped } else { Progress::Updating },
            has_fetched: true,
            deadline: None,
            is_mail_server: true,
        });
    reported.chain(missing).collect()
}

/// Whether an earlier leader has seen the node fetch the candidate. A server that crashes loses its latest reports.
fn is_recorded(input: &PlannerInput<'_>, rollout: &Rollout, report: &NodeObservation) -> bool {
    report.seen < input.leading_since
        && rollout.waves.iter().any(|wave| wave.nodes.names.contains(&report.node))
}

/// See [`NodeProgress::has_fetched`]. A candidate that has since been replaced counts too, because it may be why the node
/// has not fetched the present one. An older eccfg reports nothing before its trial.
fn may_have_fetched(
    input: &PlannerInput<'_>,
    name: &str,
    state: &RolloutState,
    report: &NodeObservation,
) -> bool {
    let is_pending = |release: ReleaseId| {
        [name, GLOBAL].into_iter().any(|name| {
            let stable = state.stable.half(name);
            let commit = release.half(name);
            commit != stable.commit && input.log.revision(name, commit) > Some(stable.revision)
        })
    };
    let candidate = state.candidate().map(|candidate| candidate.id());
    let fetched = report.agent.fetched();
    report.agent.has_fetched.is_none() || fetched == candidate || fetched.is_some_and(is_pending)
}

/// The progress of a node that no wave has reached.
pub(super) fn progress_before_wave(
    input: &PlannerInput<'_>,
    state: &RolloutState,
    report: &NodeObservation,
) -> Progress {
    let is_offline = input.now.after(report.seen) > OFFLINE_AFTER;
    if !input.can_count(report) || state.is_held(&report.node) || is_offline {
        Progress::Skipped
    } else if report.agent.health == NodeHealth::Unhealthy {
        Progress::Unhealthy
    } else {
        Progress::Pending
    }
}

/// The progress of a node that the wave with this index has reached.
fn progress_in_wave(
    input: &PlannerInput<'_>,
    state: &RolloutState,
    rollout: &Rollout,
    wave: usize,
    bucket: u64,
    report: &NodeObservation,
) -> Progress {
    // Measured at the start of the wave, so that a node that the candidate kills times out instead of dropping out. An
    // earlier leader's clock may have been ahead.
    let started = rollout.waves[wave].started.min(input.now);
    if !input.can_count(report) || started.after(report.seen) > OFFLINE_AFTER {
        return Progress::Skipped;
    }

    let agent = &report.agent;
    let candidate = rollout.candidate.id();
    // A response to another candidate, or from before a retry or a restore, says nothing about this rollout.
    let response = agent.handled.filter(|handled| {
        (handled.epoch, handled.retries, handled.release)
            == (state.epoch.number, state.retries, candidate)
    });
    let is_held = state.is_held(&report.node);
    let was_unhealthy = rollout.unhealthy.contains(&bucket);
    match response.and_then(|handled| handled.obstacle) {
        // A hold does not cancel a rejection, because the node has tried the candidate before it.
        Some(Obstacle::Rejected) if agent.stable_works && !was_unhealthy => {
            return Progress::Failed;
        }
        // Conflicting edits and a full disk say nothing about the candidate.
        Some(_) => return Progress::Skipped,
        None => {}
    }

    let is_loaded = response.is_some()
        && agent.loaded == Some(candidate)
        && agent.health != NodeHealth::Unhealthy;
    if is_loaded && agent.health == NodeHealth::Healthy && agent.healthy_for >= state.bake {
        Progress::Confirmed
    } else if is_held {
        Progress::Skipped
    } else if is_loaded {
        Progress::Baking
    } else if was_unhealthy {
        Progress::Unhealthy
    } else {
        Progress::Updating
    }
}

/// Whether a missed deadline is a failure of this node. Otherwise the node stops counting, so that a host that is down
/// for another reason does not stop a good change.
fn can_time_out(state: &RolloutState, rollout: &Rollout, node: &NodeProgress<'_>) -> bool {
    !rollout.is_direct
        && node.has_fetched
        && !state.is_held(node.name)
        && !rollout.unhealthy.contains(&node.bucket)
}

/// Fills in the deadlines, and changes the progress of the nodes that have missed theirs.
fn apply_deadlines(
    nodes: &mut [NodeProgress<'_>],
    input: &PlannerInput<'_>,
    name: &str,
    state: &RolloutState,
    timers: &Timers,
) {
    let Some(rollout) = &state.rollout else { return };
    for node in nodes {
        let since = match (node.progress, node.report) {
            (Progress::Updating, _) => {
                timers.updating.get(&(node.bucket, node.has_fetched)).copied()
            }
            // A node that dies with the candidate must still fail. Silence before this leader's time does not count,
            // because the node may have had nobody to report to.
            (Progress::Baking | Progress::Confirmed, Some(report)) => {
                Some(report.seen.max(timers.since))
            }
            _ => None,
        };
        node.deadline = since.map(|since| since.plus(node.timeout(input, name)));
        if node.deadline.is_some_and(|deadline| input.now > deadline) {
            let is_failure = can_time_out(state, rollout, node);
            node.progress = if is_failure { Progress::TimedOut } else { Progress::Skipped };
        }
    }
}

impl NodeProgress<'_> {
    pub(super) fn is_counted(&self) -> bool {
        !matches!(self.progress, Progress::Skipped | Progress::Unhealthy)
    }

    pub(super) fn has_failed(&self) -> bool {
        matches!(self.progress, Progress::Failed | Progress::TimedOut)
    }

    pub(super) fn has_confirmed(&self) -> bool {
        self.progress == Progress::Confirmed
    }

    /// Whether the node has loaded the candidate, and has not failed.
    pub(super) fn runs_candidate(&self) -> bool {
        matches!(self.progress, Progress::Baking | Progress::Confirmed)
    }

    /// Whether the node has yet to confirm or fail.
    pub(super) fn is_awaited(&self) -> bool {
        matches!(self.progress, Progress::Updating | Progress::Baking)
    }

    /// Whether the node has confirmed the candidate or still can, and nobody has edited it since it loaded that.
    pub(super) fn can_vouch(&self) -> bool {
        let is_edited =
            self.runs_candidate() && self.report.is_some_and(|report| report.agent.is_edited);
        (self.is_awaited() || self.has_confirmed()) && !is_edited
    }

    fn timeout(&self, input: &PlannerInput<'_>, subcluster: &str) -> Duration {
        let updates = self.report.map_or(UpdateMethod::Timer, |report| report.agent.updates);
        if self.has_fetched {
            plan::timeout(input.settings, subcluster, updates)
        } else {
            plan::fetch_timeout(updates)
        }
    }
}
