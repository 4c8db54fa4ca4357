//! How long the last revisions took to reach the nodes: when this server made each known, and when nodes first
//! said that they run it. Only in memory.

use std::collections::{BTreeMap, VecDeque};

use ecconfigd_api::Timestamp;
use ecconfigd_base::metrics::METRICS;
use ecconfigd_fleet::{OFFLINE_AFTER, runs};
use ecconfigd_git::protocol::Id;
use serde::{Deserialize, Serialize};

use super::clock;
use super::received::{ReceivedReport, Sender};
use crate::limits::{MAX_DELIVERIES, MAX_NODES};

/// One revision on its way to the nodes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RevisionDelivery {
    pub(super) subcluster: String,
    /// The commit of the revision.
    pub commit: Id,
    /// When the server made the revision known.
    pub known: Timestamp,
    /// When nodes first ran it. A node that went back and came again is there twice.
    arrivals: Vec<(Sender, Timestamp)>,
}

/// The last revisions of all subclusters, the oldest first.
#[derive(Default)]
pub(super) struct Deliveries(VecDeque<RevisionDelivery>);

impl Deliveries {
    /// A revision has just been made known. A quick node may have said already that it runs it: `reports` are the
    /// last of all nodes.
    pub(super) fn begin<'a>(
        &mut self,
        subcluster: &str,
        commit: Id,
        reports: impl Iterator<Item = &'a ReceivedReport>,
    ) {
        // One that is live again, as after a backup was restored, begins anew.
        self.0.retain(|delivery| delivery.commit != commit || delivery.subcluster != subcluster);
        if self.0.len() >= MAX_DELIVERIES {
            self.0.pop_front();
        }
        let (subcluster, known) = (subcluster.to_owned(), clock::now());
        let quick = reports.filter(|received| runs(&received.report, &subcluster, commit));
        let quick = quick.filter_map(|received| {
            let since = received.report.has_since(&subcluster, Some(commit))?;
            // Otherwise it came with this revision, and nobody knows when it got it.
            (since > received.since).then(|| (received.sender(), since))
        });
        let arrivals = quick.collect();
        self.0.push_back(RevisionDelivery { subcluster, commit, known, arrivals });
    }

    /// Notes which revisions a node runs now and did not run before. A node that has not asked this server lately
    /// may have had them for long.
    pub(super) fn note(&mut self, before: &ReceivedReport, now: &ReceivedReport) {
        if now.seen.after(before.seen) > OFFLINE_AFTER {
            return;
        }
        for delivery in &mut self.0 {
            let runs = |received: &ReceivedReport| {
                runs(&received.report, &delivery.subcluster, delivery.commit)
            };
            if runs(now) && !runs(before) && delivery.arrivals.len() < MAX_NODES {
                METRICS.propagation.observe(now.seen.after(delivery.known).as_secs_f64());
                delivery.arrivals.push((now.sender(), now.seen));
            }
        }
    }

    /// Those of one subcluster.
    pub(super) fn of(&self, subcluster: &str) -> Vec<RevisionDelivery> {
        self.0.iter().filter(|delivery| delivery.subcluster == subcluster).cloned().collect()
    }

    /// Moves all times with the clock.
    pub(super) fn shift(&mut self, milliseconds: i64) {
        let shifted = std::mem::take(&mut self.0).into_iter();
        self.0 = shifted.map(|delivery| delivery.shifted(milliseconds)).collect();
    }
}

impl RevisionDelivery {
    /// The same by a clock that shows so many milliseconds more.
    pub(super) fn shifted(mut self, milliseconds: i64) -> Self {
        let arrivals = self.arrivals.iter_mut().map(|(_, time)| time);
        for time in arrivals.chain([&mut self.known]) {
            *time = time.shifted(milliseconds);
        }
        self
    }

    /// How many milliseconds after the revision was made known each node ran it, and its name. Ascending.
    pub fn delays(&self) -> Vec<(u64, &str)> {
        let mut first = BTreeMap::new();
        for (sender, time) in &self.arrivals {
            let earliest = first.entry(sender).or_insert(*time);
            *earliest = time.min(earliest).to_owned();
        }
        let delay = |time: Timestamp| time.after(self.known).as_millis() as u64;
        let mut delays: Vec<_> =
            first.into_iter().map(|(sender, time)| (delay(time), &*sender.node)).collect();
        delays.sort_unstable();
        delays
    }
}

/// Puts together what several members say of the deliveries of one subcluster.
pub(super) fn merge(
    deliveries: impl IntoIterator<Item = RevisionDelivery>,
) -> Vec<RevisionDelivery> {
    let mut merged: Vec<RevisionDelivery> = Vec::new();
    for delivery in deliveries {
        match merged.iter_mut().find(|known| known.commit == delivery.commit) {
            Some(known) => {
                known.known = known.known.min(delivery.known);
                known.arrivals.extend(delivery.arrivals);
            }
            None => merged.push(delivery),
        }
    }
    merged
}
