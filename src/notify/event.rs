//! What can be told. Webhooks get this as JSON, and the log keeps it so: add fields, and rename none.

use std::time::UNIX_EPOCH;

use ecconfigd_base::print::harmless;
use serde::{Deserialize, Serialize};
use strum::{EnumString, IntoStaticStr, VariantArray};

/// Maximum number of characters of the sentence.
const MAX_TEXT: usize = 600;

/// The kinds that the settings can ask for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumString, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum EventKind {
    /// There is a new revision.
    Commit,
    /// A revision goes no further.
    RolloutStopped,
    /// An update or a reload has failed on nodes.
    NodeFailed,
    /// The certificate of a member ends soon.
    Certificate,
    /// A member has known no leader for a while.
    NoLeader,
}

/// Something that has happened.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Event {
    /// The same in each attempt to send it, and for each receiver.
    pub id: String,
    /// The word of an [`EventKind`], or `test`. A text, so that members can keep kinds of later versions.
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

impl Event {
    /// One that this server notices now.
    pub fn new(kind: impl Into<&'static str>, server: &str, text: &str) -> Self {
        let now = UNIX_EPOCH.elapsed().unwrap_or_default();
        Self {
            id: format!("{:x}{:016x}", now.as_nanos(), getrandom::u64().unwrap_or_default()),
            event: kind.into().to_owned(),
            time: now.as_secs().cast_signed(),
            server: server.to_owned(),
            text: text.chars().map(harmless).take(MAX_TEXT).collect(),
            ..Self::default()
        }
    }
}
