//! `/nodes`, `/node-keys` and `/subclusters/NAME/deliveries`. Times are seconds since 1970 unless stated otherwise.

use std::net::IpAddr;

use ecconfigd_git::protocol::Id;
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use crate::{NodeFailure, ReloadResult};

/// The state of a node in one subcluster, worst first. `ecconfigd_fleet::node_state` computes it.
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
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum NodeState {
    /// Its last update or reload failed, or it rejected the newest or its assigned revision.
    Failed,
    /// It has not polled for 15 minutes.
    Offline,
    /// It does not have its assigned revision.
    Behind,
    /// It has the files, but its mail server is unhealthy or has not confirmed them.
    Unconfirmed,
    /// Its files or its running configuration differ from its revision.
    Drift,
    /// Some changes take effect only when its mail server is restarted.
    Restart,
    /// An administrator has pinned it to its revision.
    Held,
    /// The rollout of a newer revision has not reached it yet.
    Pending,
    /// It runs the newest revision.
    Ok,
    /// A state of a later version.
    #[default]
    #[serde(other)]
    Unknown,
}

impl NodeState {
    /// The states that this version computes, in their order.
    pub const ALL: [Self; 9] = {
        use NodeState::*;
        [Failed, Offline, Behind, Unconfirmed, Drift, Restart, Held, Pending, Ok]
    };

    /// Its name in JSON, metrics, the console and `eccfg nodes`.
    pub fn word(self) -> &'static str {
        self.into()
    }
}

/// One subcluster of one node: an element of `GET /nodes`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// In lower case.
    pub node: String,
    /// The address that it polls from; for IPv6, its network.
    pub from: Option<IpAddr>,
    /// A node has one element for its own subcluster and one for `global`.
    pub subcluster: String,
    /// The worst state that applies.
    pub state: NodeState,
    /// Whether its mail server runs `commit`. Without a mail server to reload, having the files is enough.
    pub running: bool,
    /// The commit that it has checked out.
    pub commit: Option<Id>,
    /// The number of `commit`; `None` if that is not a revision on this server.
    pub revision: Option<u64>,
    /// The newest revision of the subcluster.
    pub newest: Option<u64>,
    /// The revision that it should run now, which a rollout or a hold keeps below `newest`.
    pub assigned: Option<u64>,
    /// `newest` minus `revision`.
    pub behind: Option<u64>,
    /// Whether `commit` is not the newest revision.
    pub is_behind: bool,
    /// The author of `revision`.
    pub author: Option<String>,
    /// The account that pushed `revision`, if that is not the author.
    pub pushed_by: Option<String>,
    /// When it first reported `commit`.
    pub since: Option<u64>,
    /// The revision that it rejected or reverted and will not retry by itself.
    pub rejected: Option<u64>,
    /// Whether it is held, whatever its state.
    pub held: bool,
    /// The node groups in the settings that it belongs to.
    pub groups: Vec<String>,
    /// When it last polled.
    pub seen: u64,
    /// Seconds since then, by the server's clock.
    pub age: u64,
    /// Whether its mail server has confirmed the files, if it reports that.
    pub confirmed: Option<bool>,
    /// `None` if it reloads no mail server, or does not report that.
    pub reload: Option<ReloadResult>,
    /// Why its last update failed, on one line.
    pub error: Option<String>,
    /// The details of `error`, if a command failed and the node reports them. Omitted when very many nodes have failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<Box<NodeFailure>>,
    /// The changes for which its mail server must be restarted.
    pub restart: Option<String>,
    /// The files with uncommitted changes.
    pub uncommitted: Option<String>,
    /// The options in which its running configuration differs from its revisions.
    pub drift: Option<String>,
    /// The version of its eccfg.
    pub version: Option<String>,
}

/// The response to `DELETE /nodes/NAME`.
#[derive(Debug, Serialize, Deserialize)]
pub struct NodeRemoval {
    /// Whether this server had a report of the node.
    pub known: bool,
    /// The members that could not be reached, and may still list it.
    pub missed: Vec<String>,
}

/// An element of `GET /node-keys`.
#[derive(Debug, Serialize, Deserialize)]
pub struct RegisteredKey {
    /// In lower case.
    pub node: String,
    /// The subcluster that the node named when it was registered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subcluster: Option<String>,
    /// The account that registered it, or created its token.
    pub by: String,
    /// When it was registered.
    pub when: i64,
}

/// How long one revision took to reach the nodes. Delays are milliseconds, and `None` while no node runs it.
#[derive(Debug, Serialize, Deserialize)]
pub struct DeliveryTimes {
    /// `None` if `commit` is no longer a revision.
    pub revision: Option<u64>,
    /// The commit of the revision.
    pub commit: Id,
    /// When the first server published it. Delays count from here.
    pub known: u64,
    /// How many nodes have reported that they run it.
    pub nodes: usize,
    /// The median delay.
    pub p50: Option<u64>,
    /// The 95th percentile.
    pub p95: Option<u64>,
    /// The delay of `slowest`.
    pub max: Option<u64>,
    /// The node that was last to run it.
    pub slowest: Option<String>,
}
