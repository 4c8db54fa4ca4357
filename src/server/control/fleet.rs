//! Joins node reports with the state of the subclusters. [`node_state`] interprets them.

use std::collections::{BTreeMap, HashMap};

use ecconfigd_api::{
    NodeHold, NodeMachine, NodeReport, NodeState, Obstacle, Release, ReleaseId, Timestamp,
};
use ecconfigd_fleet::{MachineClaim, NodeAssignment, NodeVerdict, node_state, resolve_name};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::RevisionInfo;

use crate::app::App;
use crate::node_reports::{self, ReceivedReport};
use crate::rollouts::SubclusterRollout;

/// The number of nodes in each state, in the order of [`NodeState::ALL`].
pub type StateCounts = [usize; NodeState::ALL.len()];

/// A node, as every view shows it.
pub struct FleetRow<'a> {
    /// The node's latest report.
    pub received: &'a ReceivedReport,
    /// The verdict on the node.
    pub verdict: NodeVerdict,
    /// The release that the node should run. `None` if its subcluster has none, or has been deleted.
    pub assigned: Option<Release>,
    /// The newest release of its subcluster.
    pub newest: Option<Release>,
    /// The release that the node rejects, or on which it has failed and stopped a rollout.
    rejected: Option<ReleaseId>,
    /// The hold on the node, even if a worse state hides it.
    pub hold: Option<NodeHold>,
    /// See [`ecconfigd_api::NodeStatus::machines`].
    pub machines: Vec<NodeMachine>,
}

/// One half of a node's checked-out release.
#[derive(Clone, Copy)]
pub struct InstalledCommit<'a> {
    /// The node's own subcluster, or `global`.
    pub subcluster: &'a str,
    /// The checked-out commit.
    pub commit: Id,
    /// When the node first reported it.
    pub since: Timestamp,
    /// This half of the release that the node last rejected or reverted, unless only the other half differed.
    pub rejected: Option<Id>,
}

/// One row for each node. `reports` must be sorted by node name, and so are the rows.
pub fn rows<'a>(
    app: &App,
    reports: impl IntoIterator<Item = &'a ReceivedReport>,
) -> Vec<FleetRow<'a>> {
    let now = node_reports::now();
    let mut rollouts = HashMap::new();
    let mut rows = Vec::new();
    for received in reports {
        let report = &received.report;
        let rollout = rollouts
            .entry(&report.subcluster)
            .or_insert_with(|| SubclusterRollout::of(app, &report.subcluster));
        let assignment =
            rollout.as_ref().map(|rollout| assignment(rollout, report)).unwrap_or_default();
        rows.push(FleetRow {
            received,
            verdict: node_state(report, now.after(received.seen), &assignment),
            assigned: assignment.target,
            newest: assignment.newest,
            rejected: rejected(rollout.as_ref(), report, &assignment),
            hold: rollout.as_ref().and_then(|rollout| rollout.state.hold(&report.node)).cloned(),
            machines: Vec::new(),
        });
    }
    rows.chunk_by(|row, next| row.node() == next.node()).filter_map(merge_machines).collect()
}

/// Merges the rows of the machines that have reported under one name.
fn merge_machines<'a>(rows: &[FleetRow<'a>]) -> Option<FleetRow<'a>> {
    let claims = rows.iter().map(|row| MachineClaim {
        verdict: &row.verdict,
        current: row.received.report.agent.checked_out,
        has_key: row.received.has_key(),
        since: row.received.since,
        seen: row.received.seen,
    });
    let (verdict, indexes) = resolve_name(&Vec::from_iter(claims))?;
    let conflicting = if indexes.len() > 1 { &indexes[..] } else { &[] };
    let machines = conflicting.iter().map(|&index| &rows[index]).map(|row| NodeMachine {
        from: row.received.from,
        state: row.state(),
        seen: row.received.seen.seconds(),
    });
    let first = &rows[*indexes.first()?];
    Some(FleetRow { verdict, hold: first.hold.clone(), machines: machines.collect(), ..*first })
}

fn assignment<'a>(rollout: &'a SubclusterRollout, report: &NodeReport) -> NodeAssignment<'a> {
    let assignment = rollout.state.assignment(&report.node, Some(&report.agent));
    NodeAssignment {
        newest: Some(rollout.newest),
        target: Some(assignment.release),
        is_held: assignment.is_held,
        is_stopped: rollout.state.stop().is_some(),
        retries: assignment.retries,
        stop_reason: rollout.state.stop_reason(&report.node),
    }
}

/// See [`FleetRow::rejected`].
fn rejected(
    rollout: Option<&SubclusterRollout>,
    report: &NodeReport,
    assignment: &NodeAssignment<'_>,
) -> Option<ReleaseId> {
    let handled = report.agent.handled.filter(|handled| {
        handled.obstacle == Some(Obstacle::Rejected) && handled.retries >= assignment.retries
    });
    let stop = assignment.stop_reason.and_then(|_| rollout?.state.stop());
    handled.map(|handled| handled.release).or(stop.map(|stop| stop.release.id()))
}

/// The node counts by state for each subcluster that has nodes of its own.
pub fn counts<'a>(rows: &[FleetRow<'a>]) -> BTreeMap<&'a str, StateCounts> {
    let mut counts: BTreeMap<&str, StateCounts> = BTreeMap::new();
    for row in rows {
        counts.entry(row.subcluster()).or_default()[row.state() as usize] += 1;
    }
    counts
}

impl<'a> FleetRow<'a> {
    /// The worst state that applies.
    pub fn state(&self) -> NodeState {
        self.verdict.state
    }

    /// The name of the node, in lower case.
    pub fn node(&self) -> &'a str {
        &self.received.report.node
    }

    /// The node's own subcluster.
    pub fn subcluster(&self) -> &'a str {
        &self.received.report.subcluster
    }

    /// The node's commit of its own subcluster.
    pub fn own(&self) -> InstalledCommit<'a> {
        self.half(self.subcluster())
    }

    /// The node's commit of `global` if that is named, or else of its own subcluster.
    pub fn half(&self, subcluster: &str) -> InstalledCommit<'a> {
        let agent = &self.received.report.agent;
        let is_global = subcluster == GLOBAL;
        let commit = agent.checked_out.half(subcluster);
        let failed = self.rejected.map(|release| release.half(subcluster));
        InstalledCommit {
            subcluster: if is_global { GLOBAL } else { self.subcluster() },
            commit,
            since: if is_global { self.received.global_since } else { self.received.own_since },
            rejected: failed.filter(|failed| *failed != commit),
        }
    }

    /// The node's commit of each subcluster that it pulls, with `global` last.
    pub fn halves(&self) -> impl Iterator<Item = InstalledCommit<'a>> + use<'a> {
        let own = (self.subcluster() != GLOBAL).then(|| self.own());
        own.into_iter().chain([self.half(GLOBAL)])
    }

    /// An explanation of the state, or an empty string.
    pub fn reason(&self) -> &str {
        let NodeReport { agent, edited, differs, restart, .. } = &self.received.report;
        let reason = match self.state() {
            NodeState::Failed => self.verdict.failure.as_deref(),
            NodeState::Conflict => Some("several machines use this name"),
            NodeState::Drift => edited.as_deref().or(differs.as_deref()),
            NodeState::Restart => restart.as_deref(),
            state => state.mail_server_problem(agent.health, self.verdict.is_running),
        };
        reason.unwrap_or_default()
    }

    /// The subcluster and commit that caused the failure: the one that the node rejected, or else the last one it
    /// received before a command failed. `None` for failures that no commit caused.
    pub fn cause(&self) -> Option<(&'a str, Id)> {
        let rejected = self.halves().find_map(|half| Some((half.subcluster, half.rejected?)));
        let last = self.halves().max_by_key(|half| (half.since, half.subcluster != GLOBAL))?;
        let has_command_failed = self.received.report.failure.is_some();
        rejected.or(has_command_failed.then_some((last.subcluster, last.commit)))
    }

    /// The revision of [`Self::cause`]. Blocks.
    pub fn culprit(&self, app: &App) -> Option<(&'a str, RevisionInfo)> {
        let (name, commit) = self.cause()?;
        let subcluster = app.store.get(name).ok()?;
        let number = subcluster.revision_of(commit)?;
        Some((name, app.revision_info(&subcluster, number).ok()?))
    }
}
