//! Notifications. Webhooks receive them as JSON and the log stores them so: add fields, and rename none.

use serde::{Deserialize, Serialize};

/// Something that has happened.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Event {
    /// The same in each attempt to send it, and for each receiver.
    pub id: String,
    /// The kind of event, such as `node_failed`. A string, so that members can keep kinds of later versions.
    pub event: String,
    /// When it was noticed, in seconds since 1970.
    pub time: i64,
    /// The member that has noticed it.
    pub server: String,
    /// One sentence for people.
    pub text: String,
    /// The subcluster that it is about.
    pub subcluster: Option<String>,
    /// The revision that it is about.
    pub revision: Option<u64>,
    /// Of a commit: the revision of the event before.
    pub previous: Option<u64>,
    /// The author of the revision.
    pub author: Option<String>,
    /// The first of the nodes that it is about.
    pub nodes: Vec<String>,
}
