//! What the SMTP probe on a node checks.

use std::net::{IpAddr, SocketAddr};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::is_default;

/// The `probe` stanza that is in effect. The default checks the node's listeners, without recipients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ProbeRules {
    /// Where to connect. If empty, the node uses its ESMTP listeners.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub endpoints: Vec<SocketAddr>,
    /// The address to connect from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<IpAddr>,
    /// The name in EHLO; `None` for the node's host name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub helo: Option<String>,
    /// The envelope sender; `None` for the null sender.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sender: Option<String>,
    /// Whether STARTTLS must succeed even where the configuration lacks it.
    #[serde(skip_serializing_if = "is_default")]
    pub starttls: bool,
    /// The recipients that must be accepted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accept: Vec<String>,
    /// The recipients that must not be accepted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reject: Vec<String>,
}

/// An SMTP listener in a mail server's configuration, with what that configuration enables on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SmtpListener {
    /// The address may be a wildcard.
    pub endpoint: SocketAddr,
    /// Whether a session begins with a TLS handshake, as on port 465.
    pub is_tls: bool,
    /// Whether it offers STARTTLS.
    pub has_starttls: bool,
    /// Whether it offers AUTH.
    pub has_auth: bool,
}
