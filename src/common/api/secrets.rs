//! The keys that a subcluster's secrets are encrypted to, and requests for plaintexts.

use std::fmt;

use ecconfigd_git::protocol::Id;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The public half of a subcluster's key. `GET /subclusters/NAME/secret-keys` lists them, the current one first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SecretKeyStatus {
    /// The age recipient, `age1…`.
    pub recipient: String,
    /// The account that created the key.
    pub by: String,
    /// When the key was created, in Unix time.
    pub when: i64,
    /// For an old key, one reason why it cannot be destroyed yet, such as `dkim/a.key.age in revision 7 (the newest)`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needed_by: Option<String>,
}

/// The body of `POST /subclusters/NAME/secret-keys`, which creates a new current key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SecretKeyRequest {
    /// The recipient of the current key; `None` for the first key.
    pub replaces: Option<String>,
}

/// The body of `POST /subclusters/NAME/secrets`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SecretsRequest {
    /// A revision of the subcluster.
    #[schemars(with = "crate::ObjectIdSchema")]
    pub commit: Id,
    /// The paths in the subcluster's repository, without `.age`.
    pub paths: Vec<String>,
}

/// The body of `POST /subclusters/NAME/secrets/compare`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SecretComparisonRequest {
    /// A revision of the subcluster.
    #[schemars(with = "crate::ObjectIdSchema")]
    pub commit: Id,
    /// The subcluster to compare with, which may be the same one.
    pub other: String,
    /// A revision of `other`.
    #[schemars(with = "crate::ObjectIdSchema")]
    pub other_commit: Id,
}

/// The response to a [`SecretComparisonRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SecretComparison {
    /// The paths, without `.age`, of the secrets that have the same plaintext in both revisions.
    pub same: Vec<String>,
}

/// The response to a [`SecretsRequest`].
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SecretsResponse {
    /// The plaintexts of the first paths in base64, in order. If they are large, the client must request the rest.
    pub plaintexts: Vec<String>,
}

impl fmt::Debug for SecretsResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SecretsResponse({} plaintexts)", self.plaintexts.len())
    }
}
