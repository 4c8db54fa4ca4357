//! Each member sends its changed node reports to the leader, so a slow member delays only its own.
//!
//! A member starts with all of its reports, and starts over whenever a batch is not accepted. That covers lost batches,
//! restarts and new leaders.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::Timestamp;
use ecconfigd_fleet::rollout::{NodeObservation, NodeTable};
use ecconfigd_replication::LeaderTerm;
use tokio::time::{Instant, sleep};

use super::requests::{PlannerRequest, PlannerResponse};
use crate::app::App;
use crate::limits::{MAX_PLANNED_NODES, NODE_REPORT_TTL};
use crate::node_reports::ReportBatch;

/// How often a member sends the times of reports that have not changed. It also shows that the member is up.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// How long a new table waits for a member that has sent nothing.
const FIRST_BATCH_TIMEOUT: Duration = Duration::from_secs(3);
/// How long it waits for the remaining batches.
const LAST_BATCH_TIMEOUT: Duration = Duration::from_secs(30);
/// How often expired reports are removed. That reads the whole table, so it is not done for every batch.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(60);

/// Sends this member's reports to whichever member is the leader.
pub(crate) async fn send_reports(app: Arc<App>) {
    let leader = &app.planner.leader;
    loop {
        let term = leader.term();
        let session = async {
            match term {
                Some(term) => send_until_declined(&app, term).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = session => {}
            () = leader.term_changed(term) => {}
        }
        app.nodes.local.stop_tracking();
    }
}

async fn send_until_declined(app: &App, term: LeaderTerm) {
    let registry = &app.nodes.local;
    registry.start_tracking();
    loop {
        let batch = registry.take_changes();
        let is_last = batch.is_last;
        let response =
            app.planner.send(term, PlannerRequest::Reports(batch), REQUEST_TIMEOUT).await;
        if !matches!(response, Ok(PlannerResponse::Done)) {
            sleep(RETRY_INTERVAL).await;
            return;
        }
        if is_last {
            tokio::select! {
                () = registry.urgent_change() => {}
                () = sleep(HEARTBEAT_INTERVAL) => {}
            }
        }
    }
}

/// The reports of all members, on the leader.
pub(super) struct CollectedReports {
    pub(super) nodes: NodeTable,
    /// The key of the member that sent each node's entry.
    sources: HashMap<String, Arc<str>>,
    members: HashMap<Arc<str>, MemberProgress>,
    created: Instant,
    expired: Instant,
}

struct MemberProgress {
    heard: Instant,
    /// Whether the member has sent all of its reports.
    is_complete: bool,
}

impl Default for CollectedReports {
    fn default() -> Self {
        Self {
            nodes: NodeTable::default(),
            sources: HashMap::new(),
            members: HashMap::new(),
            created: Instant::now(),
            expired: Instant::now(),
        }
    }
}

impl CollectedReports {
    /// Records a batch that arrived at `now`. Returns whether it may affect a rollout, or `None` if the member has to
    /// start over.
    pub(super) fn record(
        &mut self,
        member: &str,
        batch: ReportBatch,
        now: Timestamp,
    ) -> Option<bool> {
        let (member, was_complete) = match self.members.get_key_value(member) {
            Some((member, progress)) => (member.clone(), progress.is_complete),
            None if batch.is_first => (member.into(), false),
            None => return None,
        };
        let is_complete = batch.is_last || was_complete && !batch.is_first;
        self.members.insert(member.clone(), MemberProgress { heard: Instant::now(), is_complete });
        let mut is_changed = is_complete != was_complete;
        is_changed |= self.evict(&member, &batch.evicted);
        for node in batch.removed {
            is_changed |= self.sources.remove(&node).is_some();
            self.nodes.remove(&node);
        }
        for (age, observation) in batch.observations {
            let seen = now.minus(Duration::from_millis(age));
            is_changed |= self.insert(&member, NodeObservation { seen, ..observation });
        }
        if self.expired.elapsed() >= EXPIRY_INTERVAL {
            self.remove_expired(now);
        }
        Some(is_changed)
    }

    /// Drops the reports without a key that a member no longer keeps. Returns whether the table had any of them.
    fn evict(&mut self, member: &Arc<str>, evicted: &[String]) -> bool {
        let mut is_changed = false;
        for node in evicted {
            // While a node's key is replaced, it has no report for a moment. Its wave must not take in another node.
            let is_registered = self.nodes.get(node).is_some_and(|observation| observation.has_key);
            // Another member may have a report of a node that this one has only evicted.
            if !is_registered && self.sources.get(node) == Some(member) {
                self.sources.remove(node);
                is_changed = true;
            }
        }
        if is_changed {
            // Not `remove`, which would tell a new leader to stop waiting for these nodes.
            self.nodes.retain(|observation| self.sources.contains_key(&observation.node));
        }
        is_changed
    }

    /// Returns whether the node's status has changed.
    fn insert(&mut self, member: &Arc<str>, mut observation: NodeObservation) -> bool {
        let source = self.sources.get(&observation.node);
        match self.nodes.get(&observation.node) {
            // A member sends its reports in order, but a slow batch makes them look newer than they are.
            Some(before) if source == Some(member) => {
                observation.seen = observation.seen.max(before.seen);
                return self.nodes.record(observation);
            }
            Some(before) if before.seen > observation.seen => return false,
            // Forged names must not keep out a registered node.
            None if self.sources.len() >= MAX_PLANNED_NODES && !observation.has_key => {
                return false;
            }
            _ => {}
        }
        self.sources.insert(observation.node.clone(), member.clone());
        self.nodes.record(observation)
    }

    /// Removes the report that a node sent with a key that has since been revoked. The node cannot report again, so a
    /// rollout must not wait for it. A member that missed the node's removal still has the report.
    pub(super) fn remove_revoked(&mut self, node: &str) {
        if self.nodes.get(node).is_some_and(|observation| observation.has_key) {
            self.sources.remove(node);
            self.nodes.remove(node);
        }
    }

    /// Members report their own expired entries, but a member may be gone.
    fn remove_expired(&mut self, now: Timestamp) {
        self.expired = Instant::now();
        self.nodes.retain(|node| {
            if now.after(node.seen) < NODE_REPORT_TTL {
                return true;
            }
            let was_removed = self.sources.remove(&node.node).is_some();
            !was_removed
        });
    }

    /// Whether each of these members has sent all of its reports or has timed out.
    pub(super) fn has_asked(&self, members: &[String]) -> bool {
        members.iter().all(|member| match self.members.get(member.as_str()) {
            Some(progress) => progress.is_complete || self.created.elapsed() > LAST_BATCH_TIMEOUT,
            None => self.created.elapsed() > FIRST_BATCH_TIMEOUT,
        })
    }

    /// Whether the reports of all of these members are complete and current.
    pub(super) fn has_heard(&self, members: &[String]) -> bool {
        let is_current = |progress: &MemberProgress| {
            progress.is_complete && progress.heard.elapsed() < REQUEST_TIMEOUT
        };
        members.iter().all(|member| self.members.get(member.as_str()).is_some_and(is_current))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node_reports::now;

    /// A member's only batch, with one report of this age in milliseconds.
    fn batch(age: u64, error: &str) -> ReportBatch {
        let observation = serde_json::json!({
            "node": "mta1", "subcluster": "west", "seen": Timestamp::default(), "has_key": true,
            "agent": ecconfigd_api::AgentReport::default(), "needs_restart": false, "error": error,
        });
        let observations = vec![(age, serde_json::from_value(observation).unwrap())];
        ReportBatch { is_first: true, is_last: true, observations, ..ReportBatch::default() }
    }

    fn error(reports: &CollectedReports) -> Option<&str> {
        reports.nodes.get("mta1")?.error.as_deref()
    }

    #[test]
    fn newest_report_wins_but_a_member_always_replaces_its_own() {
        let mut reports = CollectedReports::default();
        let now = now();
        reports.record("a", batch(100, "first"), now);
        reports.record("b", batch(500, "older"), now);
        assert_eq!(error(&reports), Some("first"));
        assert_eq!(reports.record("a", batch(200, "second"), now), Some(true));
        assert_eq!(reports.record("a", batch(50, "second"), now), Some(false));
        reports.record("b", batch(10, "newer"), now);
        assert_eq!(error(&reports), Some("newer"));
    }

    #[test]
    fn new_table_needs_all_reports_of_each_member() {
        let mut reports = CollectedReports::default();
        let members = ["a".to_owned()];
        assert_eq!(
            reports.record("a", ReportBatch { is_first: false, ..batch(0, "") }, now()),
            None
        );
        reports.record("a", ReportBatch { is_last: false, ..batch(0, "") }, now());
        assert!(!reports.has_asked(&members) && !reports.has_heard(&members));
        let last = ReportBatch { is_first: false, ..batch(0, "") };
        assert_eq!(reports.record("a", last, now()), Some(true));
        assert!(reports.has_asked(&members) && reports.has_heard(&members));
    }

    #[test]
    fn removed_evicted_and_expired_nodes_leave_the_table() {
        let empty = || ReportBatch { is_first: true, ..ReportBatch::default() };
        let evicted = || ReportBatch { evicted: vec!["mta1".into()], ..empty() };
        let removed = ReportBatch { removed: vec!["mta1".into()], ..empty() };
        let mut reports = CollectedReports::default();
        for (member, change, has_key, count) in [
            ("b", evicted(), false, 1),
            ("a", evicted(), false, 0),
            ("a", evicted(), true, 1),
            ("b", removed, true, 0),
        ] {
            let mut first = batch(0, "");
            first.observations[0].1.has_key = has_key;
            reports.record("a", first, now());
            reports.record(member, change, now());
            assert_eq!((reports.nodes.count(), reports.sources.len()), (count, count));
        }
        reports.record("a", batch(0, ""), now());
        reports.remove_expired(now().plus(NODE_REPORT_TTL));
        assert_eq!((reports.nodes.count(), reports.sources.len()), (0, 0));
    }
}
