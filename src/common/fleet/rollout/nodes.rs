//! The leader's table of what each node last reported. Members send only the entries that have changed.
//!
//! A node is identified by its *bucket*, the hash of its name. Its *series* is its mail traffic over time, from which a
//! rollout's gates compare updated nodes with the others.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

use ecconfigd_api::{AgentReport, NodeFailure, NodeReport, Timestamp, TrafficReport};
use serde::{Deserialize, Serialize};

use super::plan::bucket_of;

/// Maximum length of [`NodeTable::removed`].
const MAX_REMOVED: usize = 1024;
/// Maximum number of traffic series in a [`NodeTable`]. Other nodes keep only their recent total.
pub const MAX_TABLE_SERIES: usize = 3 * SERIES_QUOTA;
/// The number of series for each of three groups: the nodes that reloaded last, a sample of the other nodes, and the
/// reports that have arrived since those two were selected.
const SERIES_QUOTA: usize = 1000;

/// The part of a node's report that the planner needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeObservation {
    /// The node's name, in lower case.
    pub node: String,
    /// The node's own subcluster.
    pub subcluster: String,
    /// When a member received the report, on the leader's clock.
    pub seen: Timestamp,
    /// Whether the report was authenticated with the node's key.
    pub has_key: bool,
    /// The node's releases and health.
    pub agent: AgentReport,
    /// Whether the mail server needs a restart.
    pub needs_restart: bool,
    /// The last failure, on one line.
    pub error: Option<String>,
    /// An excerpt of the details of `error`.
    pub failure: Option<Box<NodeFailure>>,
    /// The node's mail traffic. Its times are relative to `seen`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traffic: Option<Box<TrafficReport>>,
}

impl NodeObservation {
    /// Takes what the planner needs from a report.
    pub fn new(report: &NodeReport, seen: Timestamp, has_key: bool) -> Self {
        Self {
            node: report.node.clone(),
            subcluster: report.subcluster.clone(),
            seen,
            has_key,
            agent: report.agent,
            needs_restart: report.restart.is_some(),
            error: report.error.clone(),
            failure: report.failure.as_ref().map(|failure| Box::new(failure.excerpt())),
            traffic: report.traffic.clone(),
        }
    }

    /// The traffic, if it is more than one total.
    pub(super) fn series(&self) -> Option<&TrafficReport> {
        self.traffic.as_deref().filter(|traffic| traffic.intervals.len() > 1)
    }

    /// Whether the observations differ at most in their time and traffic, which change all the time and need no
    /// immediate planning step.
    pub fn has_same_status(&self, other: &Self) -> bool {
        let Self {
            node,
            subcluster,
            seen: _,
            has_key,
            agent,
            needs_restart,
            error,
            failure,
            traffic: _,
        } = self;
        *node == other.node
            && *subcluster == other.subcluster
            && *has_key == other.has_key
            && *agent == other.agent
            && *needs_restart == other.needs_restart
            && *error == other.error
            && *failure == other.failure
    }
}

/// The latest observation of each node name, whichever member received it. A name is in one subcluster only.
#[derive(Clone, Debug, Default)]
pub struct NodeTable {
    /// By subcluster and bucket.
    nodes: BTreeMap<String, BTreeMap<u64, NodeObservation>>,
    /// The buckets of the nodes that were removed last. A new leader does not wait for their reports.
    removed: VecDeque<u64>,
    /// How many series have arrived since [`Self::limit_series`] ran.
    series_since_limiting: usize,
}

impl NodeTable {
    /// Stores an observation unless the table has a later one. Returns whether the node's status has changed. To bound
    /// the table's memory, it may also reduce the series of any node to a single total.
    pub fn record(&mut self, observation: NodeObservation) -> bool {
        // Limiting sorts all series, so it runs only once per `SERIES_QUOTA` new ones, for which `MAX_TABLE_SERIES`
        // leaves room. It resets the count, which grows by at most one per call and so cannot skip the quota.
        if self.series_since_limiting == SERIES_QUOTA {
            self.limit_series();
        }
        self.series_since_limiting += usize::from(observation.series().is_some());
        let bucket = bucket_of(&observation.node);
        if let Some(before) = self.nodes.values_mut().find_map(|nodes| nodes.get_mut(&bucket)) {
            if before.seen > observation.seen {
                return false;
            }
            if before.has_same_status(&observation) {
                *before = observation;
                return false;
            }
        }
        // The node may have moved from another subcluster, and must not count in both.
        self.remove_bucket(bucket);
        self.nodes.entry(observation.subcluster.clone()).or_default().insert(bucket, observation);
        true
    }

    /// Removes a node, whose name must be lowercase. Remembers the removal, so that a rollout does not count the node
    /// as missing.
    pub fn remove(&mut self, node: &str) {
        let bucket = bucket_of(node);
        self.remove_bucket(bucket);
        self.removed.push_front(bucket);
        self.removed.truncate(MAX_REMOVED);
    }

    /// Removes the nodes for which `keep` returns false.
    pub fn retain(&mut self, mut keep: impl FnMut(&NodeObservation) -> bool) {
        self.nodes.retain(|_, nodes| {
            nodes.retain(|_, node| keep(node));
            !nodes.is_empty()
        });
    }

    /// The observation of a node, whose name must be lowercase.
    pub fn get(&self, node: &str) -> Option<&NodeObservation> {
        let bucket = bucket_of(node);
        self.nodes.values().find_map(|nodes| nodes.get(&bucket))
    }

    /// The number of nodes.
    pub fn count(&self) -> usize {
        self.nodes.values().map(BTreeMap::len).sum()
    }

    /// The nodes of a subcluster in the order of their buckets.
    pub(crate) fn of(
        &self,
        subcluster: &str,
    ) -> impl ExactSizeIterator<Item = (u64, &NodeObservation)> {
        self.nodes
            .get(subcluster)
            .map(BTreeMap::iter)
            .unwrap_or_default()
            .map(|(bucket, node)| (*bucket, node))
    }

    /// Whether an administrator has removed the node, and it has not reported since.
    pub(crate) fn was_removed(&self, node: &str) -> bool {
        self.removed.contains(&bucket_of(node)) && self.get(node).is_none()
    }

    /// Bounds the table's memory by reducing series to a single total. Each subcluster keeps the series that its gates
    /// need: one quota for the nodes that reloaded last, which are the current wave, and one for a sample of the rest.
    /// Reports without a key come last, so that forged ones displace nothing.
    fn limit_series(&mut self) {
        self.series_since_limiting = 0;
        let with_series = self.nodes.values_mut().map(|nodes| {
            nodes.iter_mut().filter(|(_, node)| node.series().is_some()).collect::<Vec<_>>()
        });
        let subclusters: Vec<_> = with_series.filter(|nodes| !nodes.is_empty()).collect();
        let quota = SERIES_QUOTA / subclusters.len().max(1);
        for mut nodes in subclusters {
            nodes.sort_by_key(|(_, node)| {
                let age = node.series().and_then(|series| series.loaded);
                let loaded = age.map(|age| node.seen.seconds().saturating_sub(age.into()));
                Reverse((node.has_key, loaded))
            });
            let Some(rest) = nodes.get_mut(quota..) else { continue };
            // Waves take nodes in the order of their buckets. Sorting by the reversed bits mixes the nodes of all
            // waves.
            rest.sort_by_key(|(bucket, node)| (!node.has_key, bucket.reverse_bits()));
            for traffic in rest.iter_mut().skip(quota).filter_map(|(_, node)| node.traffic.as_mut())
            {
                **traffic = traffic.recent_total();
            }
        }
    }

    fn remove_bucket(&mut self, bucket: u64) {
        for nodes in self.nodes.values_mut() {
            nodes.remove(&bucket);
        }
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_api::TrafficInterval;

    use super::*;

    fn observation() -> NodeObservation {
        let observation = serde_json::json!({
            "node": "mta1", "subcluster": "west", "seen": 1, "has_key": true,
            "agent": AgentReport::default(), "needs_restart": false,
        });
        serde_json::from_value(observation).unwrap()
    }

    #[test]
    fn series_are_limited_but_those_of_the_canary_and_of_some_others_stay() {
        let mut table = NodeTable::default();
        let mut report = |node: String, has_key, loaded| {
            let intervals = [9, 5].map(|from| TrafficInterval {
                from,
                to: from - 4,
                ..TrafficInterval::default()
            });
            let traffic =
                TrafficReport { intervals: intervals.into(), loaded, ..TrafficReport::default() };
            table.record(NodeObservation {
                node,
                has_key,
                traffic: Some(traffic.into()),
                ..observation()
            });
        };
        report("canary".into(), true, Some(5));
        (0..2500).for_each(|index| report(format!("mta{index}"), true, None));
        (0..2000).for_each(|index| report(format!("forged{index}"), false, Some(0)));
        let kept = || table.of("west").filter(|(_, node)| node.series().is_some());
        assert!(kept().count() <= MAX_TABLE_SERIES);
        assert_eq!(kept().filter(|(_, node)| node.has_key).count(), 2 * SERIES_QUOTA);
        assert!(table.get("canary").unwrap().series().is_some());
    }

    #[test]
    fn traffic_is_stored_without_counting_as_a_change() {
        let first = observation();
        let second = NodeObservation { traffic: Some(Box::default()), ..first.clone() };
        let mut table = NodeTable::default();
        assert!(table.record(first) && !table.record(second.clone()));
        assert_eq!(table.get("mta1"), Some(&second));
        assert!(table.record(NodeObservation { needs_restart: true, ..second }));
    }
}
