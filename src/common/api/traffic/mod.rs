//! A node's mail traffic, and the verdict of a rollout's gates on it.

mod report;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use crate::is_default;

/// Numbers of messages within some period. `None` means that the number is unknown, which is not the same as zero.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TrafficCounts {
    /// Accepted for delivery.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub received: Option<u64>,
    /// Rejected on the way in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rejected: Option<u64>,
    /// Delivered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delivered: Option<u64>,
    /// Delivery attempts that failed temporarily.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deferred: Option<u64>,
    /// Deliveries that failed permanently.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed: Option<u64>,
}

/// The traffic between two readings of the counters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TrafficInterval {
    /// When the interval began, in seconds before the report was sent. No clocks have to agree.
    pub from: u32,
    /// When it ended, likewise. Less than `from`.
    pub to: u32,
    /// The messages within the interval.
    #[serde(flatten)]
    pub counts: TrafficCounts,
    /// The number of queued messages at its end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue: Option<u64>,
}

/// The part of a node's report that describes its traffic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TrafficReport {
    /// Oldest first, without overlaps, and at most [`Self::MAX_INTERVALS`]. No interval spans a reload. Periods with a
    /// reset or a failed reading are left out. Unless a rollout has requested the series, there is one recent total.
    pub intervals: Vec<TrafficInterval>,
    /// When the mail server loaded the checked-out release, in seconds before the report was sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loaded: Option<u32>,
    /// When the counters were last found to have started over, likewise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reset: Option<u32>,
    /// Whether `deferred` is the growth of the delayed queue, because the mail server does not count deferrals.
    #[serde(skip_serializing_if = "is_default")]
    pub estimates_deferrals: bool,
    /// For each gate, a typical reply or log message since the last reload, on one line.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub replies: BTreeMap<GateMetric, String>,
    /// Why the last reading failed, on one line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl TrafficReport {
    /// Maximum length of `intervals`.
    pub const MAX_INTERVALS: usize = 48;
    /// Maximum length of `error` and of each reply, in bytes.
    pub const MAX_TEXT: usize = 200;
}

/// What a gate measures.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    Hash,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    IntoStaticStr,
    JsonSchema,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum GateMetric {
    /// The share of rejected messages among those received or rejected.
    Rejected,
    /// The share of deferrals among all delivery attempts.
    Deferred,
    /// The share of permanent failures among all delivery attempts.
    Failed,
    /// Whether messages are received at all.
    Received,
    /// Whether messages are delivered at all.
    Delivered,
    /// The share of the received messages that stay in the queue without having been deferred.
    Backlog,
    /// The share of the received messages that are neither delivered, failed nor queued.
    Unaccounted,
    /// A metric from a later version.
    #[serde(other)]
    Unknown,
}

/// The conclusion of a gate, from best to worst.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    Hash,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    IntoStaticStr,
    JsonSchema,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum GateVerdict {
    /// The updated nodes have had enough traffic, and are not worse than the others.
    Passed,
    /// There is not enough evidence.
    Inconclusive,
    /// The updated nodes alone have become worse.
    Failed,
}

/// The traffic of a group of nodes within one window.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct GateFigures {
    /// The number of nodes that have supplied counts.
    pub nodes: usize,
    /// The messages that the metric counts, such as the deferred ones.
    pub events: u64,
    /// The messages of which `events` is a share.
    pub messages: u64,
    /// The length of the window.
    pub seconds: u32,
}

/// The result of one gate.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct GateResult {
    /// What was measured.
    pub metric: GateMetric,
    /// The conclusion.
    pub verdict: GateVerdict,
    /// The updated nodes, since they loaded the release.
    pub updated: GateFigures,
    /// The other nodes, within the same window.
    pub others: GateFigures,
    /// The updated nodes, before they loaded the release.
    pub baseline: GateFigures,
    /// Whether any of the counts is an estimate. See [`TrafficReport::estimates_deferrals`].
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_estimate: bool,
    /// If the gate has failed, a typical reply or log message from the updated nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reply: Option<String>,
}

/// One point of a rollout's time series: an element of `GET /subclusters/NAME/rollout/traffic`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct TrafficPoint {
    /// The end of the period, in Unix seconds.
    pub time: u64,
    /// The length of the period.
    pub seconds: u32,
    /// The sum over the nodes that ran the release.
    pub updated: TrafficCounts,
    /// The sum over the other nodes.
    pub others: TrafficCounts,
}
