//! `/nodes` and `/node-keys`. Times are Unix seconds unless stated otherwise.

use std::fmt;
use std::net::IpAddr;

use ecconfigd_base::time::format_utc;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use crate::{NodeFailure, NodeHealth, Release, TrafficReport, is_default};

/// In place of a key's ID, matches whichever key a node has, to replace or revoke it.
pub const ANY_KEY: &str = "any";
/// The response header that lists the members whose node reports could not be fetched.
pub const X_SILENT_MEMBERS: &str = "x-silent-members";

/// The state of a node, worst first. `ecconfigd_fleet::node_state` computes it.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    IntoStaticStr,
    JsonSchema,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum NodeState {
    /// The last update or reload failed, or the node rejected the latest or its assigned revision.
    Failed,
    /// The mail server failed its last health check.
    Unhealthy,
    /// The node has not polled for 15 minutes.
    Offline,
    /// Several machines are reporting under the node's name.
    Conflict,
    /// The node does not have its assigned revision.
    Behind,
    /// The node's files or running configuration differ from its revision.
    Drift,
    /// Some changes need a mail server restart to take effect.
    Restart,
    /// An administrator has held the node, so that it loads nothing.
    Held,
    /// The latest release has not been rolled out to the node, or its mail server has not confirmed its files yet.
    Pending,
    /// The mail server has loaded its assignment, which is the latest release, and passed its last health check.
    Ok,
    /// A state added in a later version.
    #[default]
    #[serde(other)]
    Unknown,
}

impl NodeState {
    /// All states that this version computes, worst first.
    pub const ALL: [Self; 10] = {
        use NodeState::*;
        [Failed, Unhealthy, Offline, Conflict, Behind, Drift, Restart, Held, Pending, Ok]
    };

    /// Whether `eccfg nodes --failed` matches the state, and `node_failed` reports it.
    pub fn is_failure(self) -> bool {
        matches!(self, Self::Failed | Self::Unhealthy)
    }

    /// What is wrong with the mail server of a node in this state. See [`NodeStatus::running`].
    pub fn mail_server_problem(self, health: NodeHealth, is_running: bool) -> Option<&'static str> {
        match self {
            Self::Unhealthy => Some("the mail server failed its last health check"),
            Self::Failed if health == NodeHealth::Unhealthy => {
                Some("the mail server is not healthy")
            }
            Self::Pending if !is_running => Some("the mail server has not confirmed the files yet"),
            _ => None,
        }
    }

    /// The state's name in JSON, metrics, the console and `eccfg nodes`.
    pub fn word(self) -> &'static str {
        self.into()
    }
}

/// Who has held a node, why, and until when.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct NodeHold {
    /// The account that held the node.
    pub by: String,
    /// The reason that it gave, on one line.
    pub reason: Option<String>,
    /// When the hold expires; `None` if only `unhold` ends it.
    pub expires: Option<u64>,
}

impl NodeHold {
    /// The longest time after which a hold can expire, in days.
    pub const MAX_DAYS: u64 = 365;
}

/// Completes the phrase "held".
impl fmt::Display for NodeHold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "by {}", self.by)?;
        if let Some(expires) = self.expires {
            write!(f, " until {}", format_utc("%F %H:%M UTC", expires.cast_signed()))?;
        }
        if let Some(reason) = &self.reason {
            write!(f, ": {reason}")?;
        }
        Ok(())
    }
}

/// A node's status: an element of `GET /nodes`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeStatus {
    /// The node's name, in lower case.
    pub node: String,
    /// The address that the node polls from, or its network for IPv6.
    pub from: Option<IpAddr>,
    /// The node's own subcluster.
    pub subcluster: String,
    /// The worst state that applies.
    pub state: NodeState,
    /// Whether the mail server has loaded the checked-out release without an error, and is healthy. On a node without
    /// a mail server, having the files is enough.
    pub running: bool,
    /// The node's revision of its own subcluster.
    #[serde(flatten)]
    pub own: NodeRevision,
    /// The node's revision of `global`.
    pub global: NodeRevision,
    /// Whether the node has rejected its assigned release or cannot apply it.
    pub update_failed: bool,
    /// Whether the node is held, regardless of `state`.
    pub held: bool,
    /// The details of the hold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold: Option<NodeHold>,
    /// The groups that the settings assign the node to.
    pub groups: Vec<String>,
    /// When the node last polled.
    pub seen: u64,
    /// Seconds since the last poll, by the server's clock.
    pub age: u64,
    /// Whether updates reload a mail server.
    pub has_mail_server: bool,
    /// Whether updates reload Momentum's cluster manager instead.
    pub is_manager: bool,
    /// Whether the node updates only by hand, because cluster.boot has `autoupdate=false`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_manual: bool,
    /// The health of the mail server with the checked-out release.
    pub health: NodeHealth,
    /// When its health was last checked.
    pub health_checked: Option<u64>,
    /// Why the last update failed, on one line.
    pub error: Option<String>,
    /// The details of `error`, if a command failed and the node reports them. Omitted when too many nodes have failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<Box<NodeFailure>>,
    /// The changes that need a mail server restart.
    pub restart: Option<String>,
    /// The last release that has added to `restart`, if the node reports it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restart_for: Option<Release>,
    /// The files with uncommitted changes.
    pub uncommitted: Option<String>,
    /// The options whose running values differ from the node's revisions.
    pub drift: Option<String>,
    /// The checks of the SMTP probe that are failing. They do not affect `state`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub probe: Option<String>,
    /// Another problem that does not affect `state`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// The newest directory with uncommitted edits that a revert has set aside, until it is deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub set_aside: Option<String>,
    /// If several machines are reporting under this name: each of them, starting with the one described here.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub machines: Vec<NodeMachine>,
    /// The node's eccfg version.
    pub version: String,
    /// The mail server's `EC_CONF_SEARCH_PATH`, unless it is the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub search_path: Option<String>,
    /// The mail server's `CONFFILE`, unless it is the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub main_file: Option<String>,
    /// The top-level names that the node installs for its services, such as `postfix` and `aliases`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub installed_names: Vec<String>,
    /// The node's recent mail traffic, as one interval at most. Its times are in seconds before `seen`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub traffic: Option<Box<TrafficReport>>,
}

impl NodeStatus {
    /// Whether the node gets the revisions of this subcluster.
    pub fn pulls(&self, subcluster: &str) -> bool {
        subcluster == self.subcluster || subcluster == GLOBAL
    }

    /// The node's revision of a subcluster that it pulls.
    pub fn half(&self, subcluster: &str) -> &NodeRevision {
        if subcluster == GLOBAL { &self.global } else { &self.own }
    }
}

/// One of several machines that report under one name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeMachine {
    /// The address that the machine polls from, or its network for IPv6.
    pub from: Option<IpAddr>,
    /// The state that the machine would have on its own.
    pub state: NodeState,
    /// When the machine last polled.
    pub seen: u64,
}

/// One half of a node's release.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NodeRevision {
    /// The checked-out commit.
    #[schemars(with = "Option<crate::ObjectIdSchema>")]
    pub commit: Option<Id>,
    /// The revision number of `commit`; `None` if it is not a revision on this server.
    pub revision: Option<u64>,
    /// The revision that the mail server has loaded, if that is known.
    pub loaded: Option<u64>,
    /// The newest revision of the subcluster.
    pub newest: Option<u64>,
    /// The revision that the node should be running. Lower than `newest` during a rollout or a stop.
    pub assigned: Option<u64>,
    /// `newest` minus `revision`.
    pub behind: Option<u64>,
    /// Whether `commit` is not the newest revision.
    pub is_behind: bool,
    /// The author of `revision`.
    pub author: Option<String>,
    /// The account that pushed `revision`, if that is not the author.
    pub pushed_by: Option<String>,
    /// When the node first reported `commit`.
    pub since: Option<u64>,
    /// The revision that the node rejected or reverted. It is not retried automatically.
    pub rejected: Option<u64>,
}

/// The response to `DELETE /nodes/NAME`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct NodeRemoval {
    /// Whether the node had a key or a token, or had reported to this server.
    pub known: bool,
    /// The members that could not be reached and may still list the node.
    pub missed: Vec<String>,
}

/// The response to `DELETE /nodes/NAME/key`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct NodeRevocation {
    /// Whether the node had join tokens but no key.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_tokens: bool,
}

/// An element of `GET /node-keys`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RegisteredKey {
    /// The node's name, in lower case.
    pub node: String,
    /// The subcluster that the node specified at registration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subcluster: Option<String>,
    /// The account that registered the node or created its join token.
    pub by: String,
    /// When the key was registered.
    pub when: i64,
}
