//! The response to `GET /subclusters/NAME/access`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Whether an account may change a file, and which rules decide that.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AccessExplanation {
    /// The account that the request asked about.
    pub account: String,
    /// Its role, or `None` if the account does not exist.
    pub role: Option<String>,
    /// The subcluster that contains the file.
    pub subcluster: String,
    /// The file, relative to the subcluster's repository. It need not exist.
    pub path: String,
    /// What happens to a valid commit by the account that changes only this file.
    pub verdict: AccessVerdict,
    /// Why the change is denied.
    pub reason: Option<String>,
    /// The `writers` stanza that decides, if any applies.
    pub writers: Option<DecidingRule>,
    /// How many other administrators must approve.
    pub approvals: usize,
    /// The `approval` stanza that requires them.
    pub approval: Option<DecidingRule>,
    /// Why the rules are not those of the latest revision of `global`.
    pub settings_problem: Option<String>,
}

/// What happens to a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum AccessVerdict {
    /// It is committed.
    Allowed,
    /// It becomes a proposal.
    NeedsApproval,
    /// It is rejected, also as a proposal.
    Denied,
    /// A verdict of a newer server.
    #[serde(other)]
    Unknown,
}

/// A stanza that decides about a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DecidingRule {
    /// The settings file, as a path in the working copy.
    pub file: String,
    /// The line on which the stanza begins.
    pub line: usize,
    /// The pattern that matches the file.
    pub pattern: String,
    /// The subcluster that the stanza names.
    pub subcluster: Option<String>,
    /// The accounts that a `writers` stanza lists.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accounts: Vec<String>,
}
