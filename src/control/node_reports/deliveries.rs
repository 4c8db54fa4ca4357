//! How long recent revisions took to reach the nodes, from their publication on this server to each node's first report
//! of running them. This is not persisted.

use std::collections::{BTreeMap, VecDeque};

use ecconfigd_api::Timestamp;
use ecconfigd_base::metrics::METRICS;
use ecconfigd_fleet::{OFFLINE_AFTER, runs};
use ecconfigd_git::protocol::Id;
use serde::{Deserialize, Serialize};

use super::clock;
use super::received::{ReceivedReport, Sender};
use crate::limits::{MAX_DELIVERIES, MAX_NODES};

/// The delivery of one revision to the nodes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RevisionDelivery {
    pub(super) subcluster: String,
    /// The revision's commit.
    pub commit: Id,
    /// When the server published the revision.
    #[serde(rename = "known")]
    pub published_at: Timestamp,
    /// When each node started running the revision. A node that reverted and then updated again appears twice.
    arrivals: Vec<(Sender, Timestamp)>,
}

/// The recent revisions of all subclusters, oldest first.
#[derive(Default)]
pub(super) struct Deliveries(VecDeque<RevisionDelivery>);

impl Deliveries {
    /// Starts tracking a revision that has just been published. `reports` are the latest reports of all nodes, because
    /// a fast node may already be running it.
    pub(super) fn begin<'a>(
        &mut self,
        subcluster: &str,
        commit: Id,
        reports: impl Iterator<Item = &'a ReceivedReport>,
    ) {
        // Start over if the revision is published again, for example after a backup was restored.
        self.0.retain(|delivery| delivery.commit != commit || delivery.subcluster != subcluster);
        if self.0.len() >= MAX_DELIVERIES {
            self.0.pop_front();
        }
        let (subcluster, published_at) = (subcluster.to_owned(), clock::now());
        let early = reports.filter(|received| runs(&received.report, &subcluster, commit));
        let early = early.filter_map(|received| {
            let since = received.report.checked_out_since(&subcluster, Some(commit))?;
            // If the node's first report already had this revision, its arrival time is unknown.
            (since > received.since).then(|| (received.sender(), since))
        });
        let arrivals = early.collect();
        self.0.push_back(RevisionDelivery { subcluster, commit, published_at, arrivals });
    }

    /// Records the revisions that a node has started running. A node that has not polled this server recently is
    /// skipped, because it may have had them for a long time.
    pub(super) fn note(&mut self, before: &ReceivedReport, now: &ReceivedReport) {
        if now.seen.after(before.seen) > OFFLINE_AFTER {
            return;
        }
        for delivery in &mut self.0 {
            let runs = |received: &ReceivedReport| {
                runs(&received.report, &delivery.subcluster, delivery.commit)
            };
            if runs(now) && !runs(before) && delivery.arrivals.len() < MAX_NODES {
                METRICS.propagation.observe(now.seen.after(delivery.published_at).as_secs_f64());
                delivery.arrivals.push((now.sender(), now.seen));
            }
        }
    }

    pub(super) fn of(&self, subcluster: &str) -> Vec<RevisionDelivery> {
        self.0.iter().filter(|delivery| delivery.subcluster == subcluster).cloned().collect()
    }

    /// Adjusts all times for a clock step.
    pub(super) fn shift(&mut self, milliseconds: i64) {
        let shifted = std::mem::take(&mut self.0).into_iter();
        self.0 = shifted.map(|delivery| delivery.shifted(milliseconds)).collect();
    }
}

impl RevisionDelivery {
    /// Adds `milliseconds` to all times.
    pub(super) fn shifted(mut self, milliseconds: i64) -> Self {
        let arrivals = self.arrivals.iter_mut().map(|(_, time)| time);
        for time in arrivals.chain([&mut self.published_at]) {
            *time = time.shifted(milliseconds);
        }
        self
    }

    /// Each node's delay after publication in milliseconds, with its name, in ascending order.
    pub fn delays(&self) -> Vec<(u64, &str)> {
        let mut first = BTreeMap::new();
        for (sender, time) in &self.arrivals {
            let earliest = first.entry(sender).or_insert(*time);
            *earliest = time.min(earliest).to_owned();
        }
        let delay = |time: Timestamp| time.after(self.published_at).as_millis() as u64;
        let mut delays: Vec<_> =
            first.into_iter().map(|(sender, time)| (delay(time), &*sender.node)).collect();
        delays.sort_unstable();
        delays
    }
}

/// Merges the deliveries that several members recorded for one subcluster.
pub(super) fn merge(
    deliveries: impl IntoIterator<Item = RevisionDelivery>,
) -> Vec<RevisionDelivery> {
    let mut merged: Vec<RevisionDelivery> = Vec::new();
    for delivery in deliveries {
        match merged.iter_mut().find(|existing| existing.commit == delivery.commit) {
            Some(existing) => {
                existing.published_at = existing.published_at.min(delivery.published_at);
                existing.arrivals.extend(delivery.arrivals);
            }
            None => merged.push(delivery),
        }
    }
    merged
}
