//! Joins node reports with the state of the subclusters. [`node_state`] interprets them.

use std::collections::{BTreeMap, HashMap};

use ecconfigd_api::{NodeReport, NodeState, ReportedSubcluster, Timestamp};
use ecconfigd_fleet::{NodeAssessment, NodeAssignment, node_state};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::browse;
use ecconfigd_repository::{RevisionInfo, Snapshot};

use crate::app::App;
use crate::node_reports::{self, AllReports, ReceivedReport};
use crate::rollouts::newest;

/// The number of nodes in each state, in the order of [`NodeState::ALL`].
pub type StateCounts = [usize; NodeState::ALL.len()];

/// The revision of the snapshot's subcluster that a node should run.
pub fn assignment<'a>(snapshot: &'a Snapshot, node: &str) -> NodeAssignment<'a> {
    NodeAssignment::of(node, newest(snapshot), snapshot.overrides.rollouts.as_ref())
}

/// A node's status in one subcluster.
#[derive(Clone, Copy)]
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
    let snapshots = app.store.snapshots();
    let snapshots: HashMap<&str, &Snapshot> =
        snapshots.iter().map(|(name, snapshot)| (name.as_str(), &**snapshot)).collect();
    let now = node_reports::now();
    let parts = all
        .reports
        .iter()
        .flat_map(|received| received.report.parts.iter().map(move |part| (received, part)));
    let rows = parts.filter_map(|(received, part)| {
        let assignment = assignment(snapshots.get(&*part.subcluster)?, &received.report.node);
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

    /// An explanation of the state, or an empty string.
    pub fn reason(&self) -> &'a str {
        let NodeReport { edited, differs, restart, .. } = &self.received.report;
        match self.state() {
            NodeState::Failed => self.assessment.failure.unwrap_or_default(),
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
        let rejected = report
            .parts
            .iter()
            .find(|part| part.rejected.is_some() && part.rejected != part.commit);
        let last = report.parts.iter().max_by_key(|part| (part.since, part.subcluster != GLOBAL));
        let part = rejected.or(last.filter(|_| self.assessment.mail_server.has_failed()))?;
        let subcluster = app.store.get_if_open(&part.subcluster)?.ok()?;
        let number = subcluster.revision_of(part.rejected.or(part.commit)?)?;
        Some((&part.subcluster, browse::revision_info(&subcluster, number).ok()?))
    }
}
