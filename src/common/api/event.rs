//! Notifications. Webhooks receive them as JSON and the log stores the same JSON, so fields must not be renamed.

use serde::{Deserialize, Serialize};

/// One notification.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Event {
    /// Stays the same across retries and receivers, so that duplicates can be detected.
    pub id: String,
    /// The event type, such as `node_failed`. A string, so that members can store types added in later versions.
    pub event: String,
    /// When the event was detected, in Unix seconds.
    pub time: i64,
    /// The member that detected the event.
    pub server: String,
    /// A human-readable summary on one line.
    pub text: String,
    /// The affected subcluster.
    pub subcluster: Option<String>,
    /// The affected revision.
    pub revision: Option<u64>,
    /// For a commit, the revision of the previous event.
    pub previous: Option<u64>,
    /// The author of the revision.
    pub author: Option<String>,
    /// The affected nodes. A long list is truncated.
    pub nodes: Vec<String>,
    /// The name of the proposal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proposal: Option<String>,
    /// The short form of the effective diff of a commit or proposal. It is added on delivery, and never stored.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub effective_changes: Vec<String>,
}
