//! Tracks which reports the leader's planner does not have yet.

use std::collections::BTreeSet;

use ecconfigd_api::Timestamp;
use ecconfigd_fleet::rollout::NodeObservation;
use serde::{Deserialize, Serialize};

use crate::limits::MAX_REPORT_BATCH;

/// Changes to one member's reports.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ReportBatch {
    /// Whether the member has started over, and is sending all of its reports.
    pub(crate) is_first: bool,
    /// Whether the member has no further changes.
    pub(crate) is_last: bool,
    /// Each with its age in milliseconds, because the members' clocks may differ.
    pub(crate) observations: Vec<(u64, NodeObservation)>,
    /// The nodes whose reports this member has evicted, or that have expired.
    pub(crate) evicted: Vec<String>,
    /// The nodes that an administrator has removed.
    pub(crate) removed: Vec<String>,
}

/// The names of the nodes with unsent changes.
#[derive(Default)]
pub(super) struct UnsentReports {
    /// Changes that can affect a rollout. They are sent at once, and before the others.
    urgent: BTreeSet<String>,
    routine: BTreeSet<String>,
    removed: Vec<String>,
    has_sent: bool,
}

impl UnsentReports {
    pub(super) fn add(&mut self, node: &str, is_urgent: bool) {
        if is_urgent {
            self.routine.remove(node);
            self.urgent.insert(node.to_owned());
        } else if !self.urgent.contains(node) {
            self.routine.insert(node.to_owned());
        }
    }

    pub(super) fn add_removal(&mut self, node: &str) {
        self.removed.push(node.to_ascii_lowercase());
    }

    /// Takes the next batch. `observe` returns a node's latest report.
    pub(super) fn take(
        &mut self,
        now: Timestamp,
        observe: impl Fn(&str) -> Option<NodeObservation>,
    ) -> ReportBatch {
        let is_first = !std::mem::replace(&mut self.has_sent, true);
        let removed = std::mem::take(&mut self.removed);
        let mut batch = ReportBatch { is_first, removed, ..ReportBatch::default() };
        let next = || self.urgent.pop_first().or_else(|| self.routine.pop_first());
        for node in std::iter::from_fn(next).take(MAX_REPORT_BATCH) {
            match observe(&node) {
                Some(observation) => {
                    let age = now.after(observation.seen).as_millis();
                    batch.observations.push((age.try_into().unwrap_or(u64::MAX), observation));
                }
                None => batch.evicted.push(node),
            }
        }
        batch.is_last = self.urgent.is_empty() && self.routine.is_empty();
        batch
    }
}
