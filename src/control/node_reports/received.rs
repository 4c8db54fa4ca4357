//! A report as it is kept, in memory and in the file.

use std::net::IpAddr;

use ecconfigd_api::{NodeReport, Timestamp};
use serde::{Deserialize, Serialize};

/// What tells nodes apart. The name alone does not: a machine that was cloned may have kept it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Sender {
    pub(super) node: String,
    instance: Option<u64>,
    from: Option<IpAddr>,
}

impl Sender {
    /// The first of all that can have this name.
    pub(super) fn first_of(node: &str) -> Self {
        Self { node: node.to_owned(), instance: None, from: None }
    }
}

/// A report, and when it came from where.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReceivedReport {
    #[serde(flatten)]
    /// What the node has sent.
    pub report: NodeReport,
    /// When it came.
    pub seen: Timestamp,
    /// When the node was first heard of.
    pub(super) since: Timestamp,
    /// The network that it came from.
    pub from: Option<IpAddr>,
}

impl ReceivedReport {
    pub(super) fn sender(&self) -> Sender {
        let NodeReport { node, instance, .. } = &self.report;
        Sender { node: node.clone(), instance: *instance, from: self.from }
    }

    /// What is in the [`Sender`], without a copy.
    pub(super) fn key(&self) -> (&str, Option<u64>, Option<IpAddr>) {
        (&self.report.node, self.report.instance, self.from)
    }

    /// This, unless it is one that would not have been accepted.
    pub(super) fn checked(self) -> Option<Self> {
        Some(Self { report: self.report.check().ok()?, ..self })
    }

    /// Takes from what the same node has reported before since when it has its commits.
    pub(super) fn follow(&mut self, before: &Self) {
        self.since = before.since;
        for part in &mut self.report.parts {
            if let Some(since) = before.report.has_since(&part.subcluster, part.commit) {
                part.since = since;
            }
        }
    }

    /// Takes the same from what the node has reported to another member, which may have heard of it first.
    pub(super) fn add_earlier(&mut self, elsewhere: &Self) {
        self.since = self.since.min(elsewhere.since);
        for part in &mut self.report.parts {
            let earlier = elsewhere.report.has_since(&part.subcluster, part.commit);
            part.since = earlier.map_or(part.since, |earlier| part.since.min(earlier));
        }
    }

    /// The same by a clock that shows so many milliseconds more.
    pub(super) fn shifted(mut self, milliseconds: i64) -> Self {
        let parts = self.report.parts.iter_mut().map(|part| &mut part.since);
        for time in parts.chain([&mut self.seen, &mut self.since]) {
            *time = time.shifted(milliseconds);
        }
        self
    }
}
