//! `/tokens` and `/join-tokens`. Times are Unix seconds.

use ecconfigd_base::time::format_utc;
use ecconfigd_momentum::masking::API_TOKEN_PREFIX;
use serde::{Deserialize, Serialize};

/// The ID that stands for the token with which a request authenticates.
pub const OWN_TOKEN: &str = "self";
/// The maximum length of a token's name, in bytes.
pub const MAX_TOKEN_NAME: usize = 64;
/// The maximum lifetime of an API token, in days.
pub const MAX_TOKEN_DAYS: u64 = 365;
/// The maximum lifetime of a join token, in days.
pub const MAX_JOIN_TOKEN_DAYS: u64 = 30;

/// Whether this password or bearer token is meant as an API token. It may still be invalid.
pub fn is_api_token(text: &str) -> bool {
    text.starts_with(API_TOKEN_PREFIX)
}

/// The body of `POST /tokens`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TokenRequest {
    /// Up to 64 letters, digits, `.`, `-`, `_` and `@`. It must be unique among the account's tokens.
    pub name: String,
    /// `administrator`, `service` or `reader`. The default is the account's role.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The subclusters that the token is limited to. Empty means all, including future ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subclusters: Vec<String>,
    /// The lifetime in seconds. The default is 90 days, and the maximum 365 days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_in: Option<u64>,
}

/// An element of `GET /tokens`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TokenStatus {
    /// Identifies the token in URLs. It is not secret.
    pub id: String,
    /// The name that the token's owner chose.
    pub name: String,
    /// The account that the token acts for.
    pub account: String,
    /// The token's role, or the account's if that has fewer rights.
    pub role: String,
    /// The subclusters that the token is limited to. Empty means all.
    pub subclusters: Vec<String>,
    /// When the token was created.
    pub created: i64,
    /// When the token expires.
    pub expires: i64,
    /// When the token was last used on any member, to within ten minutes.
    pub last_used: Option<i64>,
}

/// The response to `POST /tokens`. It has no `Debug`, because it holds the secret.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CreatedToken {
    /// The secret. The servers store only its hash, so it cannot be shown again.
    pub token: String,
    /// The token's ID and limits.
    #[serde(flatten)]
    pub status: TokenStatus,
}

/// The response to `DELETE /tokens/ID`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TokenRevocation {
    /// The token that was revoked.
    #[serde(flatten)]
    pub status: TokenStatus,
    /// The members that did not confirm the revocation. They accept the token for reading until they reconnect.
    pub missed: Vec<String>,
}

/// The body of `POST /join-tokens`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct JoinTokenRequest {
    /// The node that may use the token.
    pub node: String,
    /// The subcluster that the node may join. The default is the one that it is registered for, or `default`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subcluster: Option<String>,
    /// The lifetime in seconds. The default is one hour, and the maximum 30 days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_in: Option<u64>,
}

/// An element of `GET /join-tokens`: a join token that has not been used.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct JoinTokenStatus {
    /// The node that may use the token.
    pub node: String,
    /// The subcluster that the node may join.
    pub subcluster: String,
    /// Who created the token.
    pub by: String,
    /// When the token expires.
    pub expires: i64,
}

/// The response to `POST /join-tokens`. It has no `Debug`, because it holds the secret.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CreatedJoinToken {
    /// The secret, which can be used once.
    pub token: String,
    /// What the token is for.
    #[serde(flatten)]
    pub status: JoinTokenStatus,
}

impl CreatedJoinToken {
    /// The command that sets up the node with the server at this address.
    pub fn bootstrap_command(&self, server: &str, fingerprint: &str) -> String {
        let JoinTokenStatus { node, subcluster, .. } = &self.status;
        let [token, node, subcluster, server] =
            [self.token.as_str(), node, subcluster, server].map(quote);
        // Unlike an argument, a variable does not appear in the process list.
        format!(
            "ECCFG_TOKEN={token} eccfg bootstrap --node-name {node} --clustername {subcluster} \
             --fingerprint {fingerprint} {server}"
        )
    }

    /// What was created, and how to use it.
    pub fn instructions(&self, server: &str, fingerprint: &str) -> String {
        let JoinTokenStatus { node, subcluster, expires, .. } = &self.status;
        format!(
            "Created a token for node {node} in subcluster {subcluster}. It can be used once, until {} UTC.\n\
             To set up the node, run this on it:\n    {}",
            format_utc("%F %R", *expires),
            self.bootstrap_command(server, fingerprint),
        )
    }
}

/// Quotes a word for the shell, if necessary.
fn quote(word: &str) -> String {
    match word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.:".contains(&byte)) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', "'\\''")),
    }
}
