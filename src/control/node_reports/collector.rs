//! What all members know of the nodes, as one list.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use ecconfigd_replication::{Log, NodeReportAnswers};
use serde_json::json;
use tokio::sync::Mutex;
use tokio::task;
use tokio::time::sleep;

use super::deliveries::{self, RevisionDelivery};
use super::exchange::{Question, answer, read_deliveries, read_reports};
use super::newest::newest_of_each;
use super::received::ReceivedReport;
use super::registry::NodeRegistry;
use crate::shared_keys::SharedKeys;

/// How old the reports of a cluster may be for those who only look at them.
const RECENT: Duration = Duration::from_secs(1);

/// The last report of each node, whichever member it asked.
pub struct AllReports {
    /// Sorted by the names of the nodes.
    pub reports: Vec<ReceivedReport>,
    /// The members that did not answer.
    pub silent: Vec<String>,
}

/// Asks the other members. Requests that come while they are asked share the next answer, so that many requests
/// take no more memory than one.
pub struct NodeReports {
    /// What nodes have reported to this server.
    pub local: Arc<NodeRegistry>,
    pub(crate) shared_keys: SharedKeys,
    log: Arc<Log>,
    /// When the members were asked last, from the question to the answer, and what came of it.
    last: Mutex<Option<(Range<Instant>, Weak<AllReports>)>>,
    /// Held while they are asked for deliveries. Rollouts must not wait for those who look at these.
    asking_deliveries: Mutex<()>,
}

impl NodeReports {
    /// Reads the saved reports, and offers them to the other members. Blocks.
    pub(crate) fn load(file: PathBuf, log: Arc<Log>) -> Self {
        let local = Arc::new(NodeRegistry::load(file));
        let shared = local.clone();
        log.share_node_reports(Box::new(move |question| answer(&shared, question)));
        let (shared_keys, last, asking_deliveries) = Default::default();
        Self { local, shared_keys, log, last, asking_deliveries }
    }

    /// Everything that has been reported anywhere before this call, except to members that do not answer
    /// within a second.
    pub async fn collect(&self) -> Arc<AllReports> {
        self.collect_within(Duration::ZERO).await
    }

    /// The same as it was up to a second ago, so that many who look do not keep the members busy.
    pub async fn recent(&self) -> Arc<AllReports> {
        self.collect_within(if self.log.is_member() { RECENT } else { Duration::ZERO }).await
    }

    async fn collect_within(&self, age: Duration) -> Arc<AllReports> {
        let called = Instant::now();
        let mut last = self.last.lock().await;
        // The age counts from the answer, or a member that hangs would make each one too old.
        if let Some((asked, all)) = &*last
            && (asked.start >= called || !age.is_zero() && asked.end + age >= called)
            && let Some(all) = all.upgrade()
        {
            return all;
        }
        let begun = Instant::now();
        let answers = self.log.node_reports(&json!(Question::Reports)).await;
        let nodes = self.local.clone();
        let all = task::spawn_blocking(move || merge(nodes.all(), answers)).await;
        let all = Arc::new(all.expect("merging lists does not panic"));
        *last = Some((begun..Instant::now(), Arc::downgrade(&all)));
        let kept = all.clone();
        // Not supervised: it only keeps the result alive for a moment.
        tokio::spawn(async move {
            sleep(age).await;
            drop(kept);
        });
        all
    }

    /// How the last revisions of a subcluster have reached the nodes, as far as members answer within a second.
    pub async fn deliveries(&self, subcluster: String) -> Vec<RevisionDelivery> {
        let _one_at_a_time = self.asking_deliveries.lock().await;
        let own = self.local.deliveries(&subcluster);
        let others = self.log.node_reports(&json!(Question::Deliveries(subcluster))).await;
        let merged = task::spawn_blocking(move || {
            let others =
                others.answers.iter().flat_map(|(came, answer)| read_deliveries(*came, answer));
            deliveries::merge(own.into_iter().chain(others))
        });
        merged.await.expect("merging lists does not panic")
    }
}

/// Puts the reports of this server and those of the others together.
fn merge(mut reports: Vec<ReceivedReport>, others: NodeReportAnswers) -> AllReports {
    let is_alone = others.answers.is_empty();
    for (came, answer) in &others.answers {
        reports.extend(read_reports(*came, answer));
    }
    if !is_alone {
        reports = newest_of_each(reports);
    }
    AllReports { reports, silent: others.silent }
}
