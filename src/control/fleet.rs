//! How each node is, in one word: for metrics, the console and notifications.

use std::collections::{BTreeMap, HashMap};

use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::{RevisionFacts, Snapshot};
use strum::{IntoStaticStr, VariantArray};

use crate::app::App;
use crate::limits::NODE_GONE_AFTER;
use crate::node_reports::{
    AllReports, NodeReport, ReceivedReport, ReloadResult, ReportedSubcluster, Timestamp,
};

/// How a node is with one subcluster, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "lowercase")]
pub enum NodeCondition {
    /// Its last update or reload has failed.
    Failed,
    /// It has been silent for long.
    Gone,
    /// It does not have what is meant for it.
    Behind,
    /// Its files or its mail server differ from its revisions.
    Drifted,
    /// It is held, or has not had its turn in a rollout.
    Waiting,
    /// It runs the newest revision.
    Ok,
}

/// How many nodes are in each condition, in the order of these.
pub type ConditionCounts = [usize; NodeCondition::VARIANTS.len()];

/// One subcluster of one node.
#[derive(Clone, Copy)]
pub struct FleetRow<'a> {
    /// The last report of the node.
    pub received: &'a ReceivedReport,
    /// What it says about this subcluster.
    pub part: &'a ReportedSubcluster,
    /// What follows from both.
    pub condition: NodeCondition,
}

/// The rows of all nodes, sorted by their names, without subclusters that are not there.
pub fn rows<'a>(app: &App, all: &'a AllReports) -> Vec<FleetRow<'a>> {
    let snapshots = app.store.snapshots();
    let snapshots: HashMap<&str, &Snapshot> =
        snapshots.iter().map(|(name, it)| (name.as_str(), &**it)).collect();
    let now = Timestamp::now();
    let parts =
        all.reports.iter().flat_map(|it| it.report.parts.iter().map(move |part| (it, part)));
    let rows = parts.filter_map(|(received, part)| {
        let snapshot = snapshots.get(&*part.subcluster)?;
        let condition = match now.after(received.seen) > NODE_GONE_AFTER {
            true => NodeCondition::Gone,
            false => condition(&received.report, part, snapshot),
        };
        Some(FleetRow { received, part, condition })
    });
    rows.collect()
}

fn condition(report: &NodeReport, part: &ReportedSubcluster, snapshot: &Snapshot) -> NodeCondition {
    let is_newest = part.commit == snapshot.head.map(|head| head.commit);
    // What the node says of itself as a whole is counted once, with its own subcluster.
    let is_own = part.subcluster != GLOBAL || report.parts.len() == 1;
    let has_failed =
        report.error.is_some() || report.reload == Some(ReloadResult::Failed) && !report.no_reload;
    let is_due = || {
        let due = snapshot.overrides.rollouts.as_ref().and_then(|it| it.target_for(&report.node));
        due.is_some_and(|due| Some(due.commit) == part.commit)
    };
    match () {
        () if has_failed && is_own => NodeCondition::Failed,
        () if !is_newest && !is_due() => NodeCondition::Behind,
        () if is_own && (report.edited.is_some() || report.differs.is_some()) => {
            NodeCondition::Drifted
        }
        () if !is_newest => NodeCondition::Waiting,
        () => NodeCondition::Ok,
    }
}

/// The counts of each subcluster that has nodes.
pub fn counts<'a>(rows: &[FleetRow<'a>]) -> BTreeMap<&'a str, ConditionCounts> {
    let mut counts: BTreeMap<&str, ConditionCounts> = BTreeMap::new();
    for row in rows {
        counts.entry(&row.part.subcluster).or_default()[row.condition as usize] += 1;
    }
    counts
}

impl NodeCondition {
    /// The name in metrics, URLs and style sheets.
    pub fn word(self) -> &'static str {
        self.into()
    }
}

impl<'a> FleetRow<'a> {
    /// The name of the node, in lower case.
    pub fn node(&self) -> &'a str {
        &self.received.report.node
    }

    /// Why the node has failed or drifted; empty otherwise.
    pub fn reason(&self) -> &'a str {
        let NodeReport { error, edited, differs, .. } = &self.received.report;
        match self.condition {
            NodeCondition::Failed => error.as_deref().unwrap_or("its mail server did not reload"),
            NodeCondition::Drifted => edited.as_deref().or(differs.as_deref()).unwrap_or_default(),
            _ => "",
        }
    }

    /// The subcluster and the revision with which the node has failed: the one that it has refused, or else the last that
    /// it got before its reload failed. Other failures are the node's own. Blocks.
    pub fn culprit(&self, app: &App) -> Option<(&'a str, RevisionFacts)> {
        let report = &self.received.report;
        let refused =
            report.parts.iter().find(|it| it.refused.is_some() && it.refused != it.commit);
        let last = report.parts.iter().max_by_key(|it| (it.since, it.subcluster != GLOBAL));
        let part = refused.or(last.filter(|_| report.reload == Some(ReloadResult::Failed)))?;
        let subcluster = app.store.get_if_open(&part.subcluster)?.ok()?;
        let number = subcluster.revision_of(part.refused.or(part.commit)?)?;
        Some((&part.subcluster, subcluster.facts(number).ok()?))
    }
}
