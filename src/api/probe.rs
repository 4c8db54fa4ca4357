//! What the SMTP probe on a node checks.

use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

use crate::is_default;

/// The `probe` stanza that is in effect. The default checks only the greeting of the node's listeners.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct ProbeRules {
    /// Where to connect. If empty, the node uses its ESMTP listeners.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub endpoints: Vec<SocketAddr>,
    /// The address to connect from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<IpAddr>,
    /// The envelope sender; `None` for the null sender.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sender: Option<String>,
    /// Whether STARTTLS must succeed.
    #[serde(skip_serializing_if = "is_default")]
    pub starttls: bool,
    /// The recipients that must be accepted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accept: Vec<String>,
    /// The recipients that must not be accepted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reject: Vec<String>,
}
