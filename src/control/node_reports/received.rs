//! A report as it is stored in memory and on disk.

use std::net::IpAddr;

use ecconfigd_api::{NodeReport, Timestamp};
use ecconfigd_git::protocol::Id;
use serde::{Deserialize, Serialize};

/// Identifies a node. The name is not enough, because a cloned machine may still have the original's name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Sender {
    pub(super) node: String,
    instance: Option<u64>,
    from: Option<IpAddr>,
}

impl Sender {
    /// The smallest sender with this name, for range queries.
    pub(super) fn first_of(node: &str) -> Self {
        Self { node: node.to_owned(), instance: None, from: None }
    }
}

/// A report with the time and source of its arrival.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReceivedReport {
    /// The report as the node sent it.
    #[serde(flatten)]
    pub report: NodeReport,
    /// When the report was received.
    pub seen: Timestamp,
    /// When the node was first seen.
    pub(super) since: Timestamp,
    /// The sender's network.
    pub from: Option<IpAddr>,
    /// Whether the node authenticated with its key.
    pub has_key: bool,
    /// Whether the name is registered, and an administrator's password was used instead of its key. That is usually a
    /// second machine with the same name, which must be listed, but cannot speak for the node in a rollout.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_namesake: bool,
    /// The commit that the node has fetched since this report, if any.
    #[serde(skip)]
    pub(super) fetched: Option<Id>,
}

impl ReceivedReport {
    pub(super) fn sender(&self) -> Sender {
        let NodeReport { node, instance, .. } = &self.report;
        Sender { node: node.clone(), instance: *instance, from: self.from }
    }

    /// The fields of the [`Sender`], borrowed.
    pub(super) fn key(&self) -> (&str, Option<u64>, Option<IpAddr>) {
        (&self.report.node, self.report.instance, self.from)
    }

    /// Returns `None` if the report is invalid.
    pub(super) fn checked(self) -> Option<Self> {
        Some(Self { report: self.report.validate().ok()?, ..self })
    }

    /// Carries over the first-seen times from the node's previous report.
    pub(super) fn follow(&mut self, before: &Self) {
        self.since = before.since;
        for part in &mut self.report.parts {
            if let Some(since) = before.report.checked_out_since(&part.subcluster, part.commit) {
                part.since = since;
            }
        }
    }

    /// Takes the earlier first-seen times from a report that the node sent to another member.
    pub(super) fn add_earlier(&mut self, elsewhere: &Self) {
        self.since = self.since.min(elsewhere.since);
        for part in &mut self.report.parts {
            let earlier = elsewhere.report.checked_out_since(&part.subcluster, part.commit);
            part.since = earlier.map_or(part.since, |earlier| part.since.min(earlier));
        }
    }

    /// Adds `milliseconds` to all times.
    pub(super) fn shifted(mut self, milliseconds: i64) -> Self {
        let parts = self.report.parts.iter_mut().map(|part| &mut part.since);
        for time in parts.chain([&mut self.seen, &mut self.since]) {
            *time = time.shifted(milliseconds);
        }
        self
    }
}
