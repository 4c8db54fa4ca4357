//! `/tokens` and `/join-tokens`. Times are Unix seconds.

use std::fmt;
use std::str::FromStr;

use ecconfigd_base::print::shell_quoted;
use ecconfigd_base::time::format_utc;
use ecconfigd_momentum::masking::API_TOKEN_PREFIX;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::RevocationImpact;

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

/// What a token may do only if it is granted explicitly.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
pub enum TokenPermission {
    /// Register and remove nodes, and manage join tokens. A node can read the secrets of its subcluster and of
    /// `global`.
    RegisterNodes,
    /// Read secrets, and create or destroy their keys.
    ReadSecrets,
}

impl TokenPermission {
    /// All permissions.
    pub const ALL: [Self; 2] = [Self::RegisterNodes, Self::ReadSecrets];

    /// The name on the command line and in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::RegisterNodes => "register-nodes",
            Self::ReadSecrets => "read-secrets",
        }
    }
}

impl fmt::Display for TokenPermission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl FromStr for TokenPermission {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let found = Self::ALL.into_iter().find(|permission| permission.as_str() == text);
        found.ok_or("expected register-nodes or read-secrets")
    }
}

/// The body of `POST /tokens`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TokenRequest {
    /// Up to 64 letters, digits, `.`, `-`, `_` and `@`. It must be unique among the account's tokens.
    pub name: String,
    /// An account without a password that the token acts for. The default is the caller's account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// Creates the token of `eccfg login`, which stands for a person and has the rights of their account. It replaces
    /// the account's login of the same name. Never give it to a program that others can run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub login: bool,
    /// What the token may do besides reading, committing and controlling rollouts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub permissions: Vec<TokenPermission>,
    /// `administrator`, `service` or `reader`. The default is the account's role.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The subclusters that the token is limited to. Empty means those of its account.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subclusters: Vec<String>,
    /// The lifetime in seconds. The default is 90 days, and the maximum 365 days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_in: Option<u64>,
}

/// An element of `GET /tokens`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TokenStatus {
    /// Identifies the token in URLs. It is not secret.
    pub id: String,
    /// The name that the token's owner chose.
    pub name: String,
    /// The account that the token acts for.
    pub account: String,
    /// The other account whose password the token ends with, because it has created it.
    pub created_by: Option<String>,
    /// False if the token has expired or logged out. It is listed, and can be revoked, while anything that it has
    /// created exists.
    pub valid: bool,
    /// Whether the token is from `eccfg login`.
    pub login: bool,
    /// What the token may do besides reading, committing and controlling rollouts.
    // Text, so that eccfg can list the tokens of a later version.
    #[schemars(with = "Vec<TokenPermission>")]
    pub permissions: Vec<String>,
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

impl TokenStatus {
    /// The role with the permissions, such as `administrator, read-secrets` or `administrator, login`.
    pub fn describe_role(&self) -> String {
        let mut words = vec![self.role.as_str()];
        if self.login {
            words.push("login");
        } else {
            words.extend(self.permissions.iter().map(|permission| permission.as_str()));
        }
        words.join(", ")
    }
}

/// The response to `POST /tokens`. It has no `Debug`, because it holds the secret.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct CreatedToken {
    /// The secret. The servers store only its hash, so it cannot be shown again.
    pub token: String,
    /// The token's ID and limits.
    #[serde(flatten)]
    pub status: TokenStatus,
}

/// The response to `DELETE /tokens/ID`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TokenRevocation {
    /// The token that was revoked.
    #[serde(flatten)]
    pub status: TokenStatus,
    /// What has ended with it.
    pub impact: RevocationImpact,
    /// The members that did not confirm the revocation. They accept the token for reading until they reconnect.
    pub missed: Vec<String>,
}

/// The body of `POST /join-tokens`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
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
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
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
        let token = shell_quoted(self.token.as_bytes());
        let node = shell_quoted(self.status.node.as_bytes());
        let subcluster = shell_quoted(self.status.subcluster.as_bytes());
        let server = shell_quoted(server.as_bytes());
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
