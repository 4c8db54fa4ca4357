//! Joins node reports with the state of the subclusters. [`node_state`] interprets them.

use std::collections::{BTreeMap, HashMap};

use ecconfigd_api::{
    NodeReport, NodeState, NumberedCommit, Release, ReportedSubcluster, Timestamp,
};
use ecconfigd_fleet::{NodeAssessment, NodeAssignment, node_state, rejected_commit};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::{RevisionInfo, browse};

use crate::app::App;
use crate::node_reports::{self, AllReports, ReceivedReport};
use crate::rollouts::SubclusterRollout;

/// The number of nodes in each state, in the order of [`NodeState::ALL`].
pub type StateCounts = [usize; NodeState::ALL.len()];

/// The assignments of all nodes at one moment.
pub struct FleetAssignments(HashMap<String, Option<SubclusterRollout>>);

impl FleetAssignments {
    /// Reads the rollout state of every readable subcluster.
    pub fn new(app: &App) -> Self {
        let names = app.store.snapshots().into_iter().map(|(name, _)| name);
        Self(
            names
                .map(|name| (name.to_string(), SubclusterRollout::of(app, name.as_str())))
                .collect(),
        )
    }

    /// The revision that a node should run in one of its subclusters; `None` if that does not exist or is unreadable.
    /// The `global` revision is part of the release of the node's own subcluster.
    pub fn of(&self, report: &NodeReport, part: &ReportedSubcluster) -> Option<NodeAssignment<'_>> {
        let Some(mut rollout) = self.0.get(&part.subcluster)?.as_ref() else {
            return Some(NodeAssignment::default());
        };
        let is_global = part.subcluster == GLOBAL;
        let mut own = &*part.subcluster;
        if is_global
            && let Some(other) = report.parts.iter().find(|part| part.subcluster != GLOBAL)
            && let Some(Some(of_other)) = self.0.get(&other.subcluster)
        {
            (own, rollout) = (&other.subcluster, of_other);
        }
        let half = |release: Release| -> NumberedCommit {
            if is_global { release.global } else { release.own }
        };
        let (assignment, stop) = (rollout.bare_assignment(&report.node), rollout.stop());
        let failed = stop.filter(|stop| stop.subcluster == own).map(|stop| &stop.nodes);
        let failed = failed.into_iter().flatten().find(|failed| failed.node == report.node);
        Some(NodeAssignment {
            newest: Some(half(rollout.newest)),
            target: Some(half(assignment.release)),
            release: Some(assignment.release.id()),
            is_held: rollout.state.is_held(&report.node),
            is_stopped: stop.is_some_and(|stop| stop.reverts),
            attempt: assignment.attempt,
            stop_reason: failed.map(|failed| &*failed.reason),
        })
    }
}

/// A node's status in one subcluster.
#[derive(Clone)]
pub struct FleetRow<'a> {
    /// The node's latest report.
    pub received: &'a ReceivedReport,
    /// The part of the report about this subcluster.
    pub part: &'a ReportedSubcluster,
    /// The state derived from the report and the node's assignment.
    pub assessment: NodeAssessment<'a>,
}

/// The rows of all nodes, sorted by node name. Subclusters that do not exist are skipped.
pub fn rows<'a>(app: &App, all: &'a AllReports) -> Vec<FleetRow<'a>> {
    let assignments = FleetAssignments::new(app);
    let now = node_reports::now();
    let parts = all
        .reports
        .iter()
        .flat_map(|received| received.report.parts.iter().map(move |part| (received, part)));
    let rows = parts.filter_map(|(received, part)| {
        let assignment = assignments.of(&received.report, part)?;
        Some(FleetRow::new(received, part, &assignment, now))
    });
    rows.collect()
}

/// The node counts by state for each subcluster that has nodes.
pub fn counts<'a>(rows: &[FleetRow<'a>]) -> BTreeMap<&'a str, StateCounts> {
    let mut counts: BTreeMap<&str, StateCounts> = BTreeMap::new();
    for row in rows {
        counts.entry(&row.part.subcluster).or_default()[row.state() as usize] += 1;
    }
    counts
}

impl<'a> FleetRow<'a> {
    /// `part` must belong to `received`.
    pub fn new(
        received: &'a ReceivedReport,
        part: &'a ReportedSubcluster,
        assignment: &NodeAssignment<'_>,
        now: Timestamp,
    ) -> Self {
        let assessment = node_state((&received.report, received.seen), part, assignment, now);
        Self { received, part, assessment }
    }

    /// The worst state that applies.
    pub fn state(&self) -> NodeState {
        self.assessment.state
    }

    /// The name of the node, in lower case.
    pub fn node(&self) -> &'a str {
        &self.received.report.node
    }

    /// The commit of this subcluster that the node last rejected or reverted, if any.
    pub fn rejected(&self) -> Option<Id> {
        rejected_commit(&self.received.report, self.part)
    }

    /// An explanation of the state, or an empty string.
    pub fn reason(&self) -> &str {
        let NodeReport { edited, differs, restart, .. } = &self.received.report;
        match self.state() {
            NodeState::Failed => self.assessment.failure.as_deref().unwrap_or_default(),
            NodeState::Unconfirmed => "the mail server has not passed its health check",
            NodeState::Drift => edited.as_deref().or(differs.as_deref()).unwrap_or_default(),
            NodeState::Restart => restart.as_deref().unwrap_or_default(),
            _ => "",
        }
    }

    /// The subcluster and revision that caused the failure: the revision that the node rejected, or else the last one
    /// it received before its reload failed. `None` for failures that no revision caused. Blocks.
    pub fn culprit(&self, app: &App) -> Option<(&'a str, RevisionInfo)> {
        let report = &self.received.report;
        let rejected = report.parts.iter().find(|part| rejected_commit(report, part).is_some());
        let last = report.parts.iter().max_by_key(|part| (part.since, part.subcluster != GLOBAL));
        let part = rejected.or(last.filter(|_| self.assessment.mail_server.has_failed()))?;
        let subcluster = app.store.get_if_open(&part.subcluster)?.ok()?;
        let number = subcluster.revision_of(rejected_commit(report, part).or(part.commit)?)?;
        Some((&part.subcluster, browse::revision_info(&subcluster, number).ok()?))
    }
}
