//! Merges the node reports of all members into one list.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use ecconfigd_api::{NodeReport, Timestamp};
use ecconfigd_fleet::OFFLINE_AFTER;
use ecconfigd_replication::{Log, NodeReportResponses};
use serde_json::json;
use tokio::sync::Mutex;
use tokio::time::sleep;

use super::budget;
use super::exchange::{ReportRequest, read_reports, respond};
use super::received::ReceivedReport;
use super::registry::NodeRegistry;
use crate::blocking_work;
use crate::limits::MAX_NODE_LIST;
use crate::node_reports::shared_keys::SharedKeys;

/// The maximum age of the merged reports when they are only needed for display.
const RECENT: Duration = Duration::from_secs(1);

/// The latest report of each node, whichever member received it.
pub struct AllReports {
    /// Sorted by node name.
    pub reports: Vec<ReceivedReport>,
    /// The members that did not respond.
    pub silent: Vec<String>,
}

impl AllReports {
    /// The reports of nodes with keys and then the others, each starting with the node that has been known longest.
    pub fn most_trusted_first(&self) -> impl Iterator<Item = &NodeReport> {
        let mut reports = Vec::from_iter(&self.reports);
        reports.sort_by_key(|received| (!received.has_key(), received.since));
        reports.into_iter().map(|received| &received.report)
    }
}

/// Queries the other members. Requests that arrive during a query share the result of the next one, so memory use does
/// not grow with the number of requests.
pub struct NodeReports {
    /// The reports that this server received.
    pub local: Arc<NodeRegistry>,
    pub(crate) shared_keys: SharedKeys,
    log: Arc<Log>,
    /// The start and end of the last query, and its result.
    last: Mutex<Option<(Range<Instant>, Weak<AllReports>)>>,
}

impl NodeReports {
    /// Loads the saved reports and makes them available to the other members. Blocks.
    pub(crate) fn load(file: PathBuf, log: Arc<Log>) -> Self {
        let local = Arc::new(NodeRegistry::load(file));
        let shared = local.clone();
        log.share_node_reports(Box::new(move |request| respond(&shared, request)));
        Self { local, shared_keys: SharedKeys::default(), log, last: Mutex::default() }
    }

    /// All reports received before this call by any member that responds within a second.
    pub async fn collect(&self) -> Arc<AllReports> {
        self.collect_within(Duration::ZERO).await
    }

    /// Like [`Self::collect`], but the result may be up to a second old, which limits the load on the other members.
    pub async fn recent(&self) -> Arc<AllReports> {
        self.collect_within(if self.log.is_member() { RECENT } else { Duration::ZERO }).await
    }

    async fn collect_within(&self, age: Duration) -> Arc<AllReports> {
        let called = Instant::now();
        let mut last = self.last.lock().await;
        // Measure the age from the end of the query, or a hung member would make every result too old.
        if let Some((query, all)) = &*last
            && (query.start >= called || !age.is_zero() && query.end + age >= called)
            && let Some(all) = all.upgrade()
        {
            return all;
        }

        let started = Instant::now();
        let responses = self.log.node_reports(&json!(ReportRequest::Reports)).await;
        let nodes = self.local.clone();
        let keys = self.log.state().node_keys.clone();
        let all = blocking_work::run(move || merge(nodes.all(), responses, &keys.replaced())).await;
        let all = Arc::new(all);
        *last = Some((started..Instant::now(), Arc::downgrade(&all)));

        let retained = all.clone();
        // Not supervised: this task only keeps the result alive for a moment.
        tokio::spawn(async move {
            sleep(age).await;
            drop(retained);
        });
        all
    }
}

/// Merges this server's reports with the other members' reports.
fn merge(
    mut reports: Vec<ReceivedReport>,
    others: NodeReportResponses,
    replaced_keys: &BTreeSet<&str>,
) -> AllReports {
    let has_only_local_reports = others.responses.is_empty();
    for (received_at, response) in &others.responses {
        reports.extend(read_reports(*received_at, response));
    }
    // A member may not have learned of a replacement yet.
    reports.retain(|received| !received.has_key_among(replaced_keys));
    if !has_only_local_reports {
        reports = newest_of_each(reports);
    }
    AllReports { reports: budget::fit(reports, MAX_NODE_LIST), silent: others.silent }
}

/// Keeps the newest report of each node, sorted by [`ReceivedReport::key`].
fn newest_of_each(mut reports: Vec<ReceivedReport>) -> Vec<ReceivedReport> {
    reports.sort_by(|left, right| left.key().cmp(&right.key()).then(right.seen.cmp(&left.seen)));
    reports.dedup_by(|older, newest| {
        let is_same = older.key() == newest.key();
        if is_same {
            newest.follow(older);
        }
        is_same
    });

    let mut is_current = Vec::with_capacity(reports.len());
    for same_name in reports.chunk_by(|left, right| left.report.node == right.report.node) {
        // As in the local registry, an active node replaces offline nodes with the same name.
        let last = last_seen(same_name.iter().filter(|received| !received.is_namesake));
        for addresses in
            same_name.chunk_by(|left, right| left.report.instance == right.report.instance)
        {
            // A node on a server's host appears under two addresses, of which the newer one counts. Two
            // remote addresses may be two machines, so neither replaces the other.
            let last_anywhere = last_seen(addresses.iter());
            let last_local = last_seen(addresses.iter().filter(|received| is_local(received)));
            is_current.extend(addresses.iter().map(|received| {
                let successor = if is_local(received) { last_anywhere } else { last_local };
                received.seen >= successor && last.after(received.seen) <= OFFLINE_AFTER
            }));
        }
    }
    let mut is_current = is_current.into_iter();
    reports.retain(|_| is_current.next().unwrap_or(true));
    reports
}

fn last_seen<'a>(reports: impl Iterator<Item = &'a ReceivedReport>) -> Timestamp {
    reports.map(|received| received.seen).max().unwrap_or_default()
}

/// Whether the node runs on the same host as the server it polled. Other members see it under another address.
fn is_local(received: &ReceivedReport) -> bool {
    // The network of ::1 is the unspecified address.
    received.from.is_some_and(|from| from.is_loopback() || from.is_unspecified())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::node_reports::clock;
    use ecconfigd_api::NodeReport;

    fn received(node: &str, instance: u64, from: &str, seconds_ago: u64) -> ReceivedReport {
        let report = NodeReport { node: node.into(), instance, ..NodeReport::default() };
        let seen = clock::now().minus(Duration::from_secs(seconds_ago));
        ReceivedReport::new(report, seen, Some(from.parse().unwrap()))
    }

    /// The instance and address of each report that survives the merge.
    fn remaining(reports: &[ReceivedReport]) -> Vec<(u64, String)> {
        let newest = newest_of_each(reports.to_vec());
        let address = |received: &ReceivedReport| received.from.unwrap().to_string();
        newest.iter().map(|received| (received.report.instance, address(received))).collect()
    }

    #[test]
    fn node_on_a_server_host_is_recognized_when_it_polls_another_server() {
        let here = "127.0.0.1";
        let elsewhere = "192.0.2.1";
        let reports = [received("mta", 7, here, 60), received("mta", 7, elsewhere, 1)];
        assert_eq!(remaining(&reports), [(7, elsewhere.into())]);
        let reports = [received("mta", 7, "::", 1), received("mta", 7, elsewhere, 60)];
        assert_eq!(remaining(&reports), [(7, "::".into())]);
        let reports = [received("mta", 7, here, 60), received("mta", 8, elsewhere, 1)];
        assert_eq!(remaining(&reports).len(), 2, "different machines should both be listed");
    }

    #[test]
    fn nodes_with_the_same_name_are_listed_until_they_go_offline() {
        let one = "192.0.2.1";
        let other = "192.0.2.2";
        let offline = OFFLINE_AFTER.as_secs() + 10;
        let reports = [received("mta", 7, one, 60), received("mta", 7, other, 1)];
        assert_eq!(remaining(&reports).len(), 2);
        let reports = [received("mta", 7, one, offline), received("mta", 8, other, 1)];
        assert_eq!(remaining(&reports), [(8, other.into())]);
        let reports = [received("mta", 7, one, offline), received("mta1", 8, other, 1)];
        assert_eq!(remaining(&reports).len(), 2, "different names should both be listed");
    }

    #[test]
    fn first_seen_time_is_the_earliest_of_all_members() {
        let [older, newer] = [60, 1].map(|ago| received("mta", 7, "192.0.2.1", ago));
        let newest = newest_of_each(vec![older.clone(), newer.clone()]);
        assert_eq!((newest.len(), newest[0].seen, newest[0].since), (1, newer.seen, older.since));
    }
}
