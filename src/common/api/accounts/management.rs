//! `/accounts`: lists and changes accounts. A role is `administrator`, `service` or `reader`.

use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::RevocationImpact;

/// An element of the response to `GET /accounts`, which is sorted by name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AccountStatus {
    /// The account name.
    pub name: String,
    /// Its role.
    pub role: String,
    /// The subclusters that it is limited to; `None` if it is not limited.
    pub subclusters: Option<Vec<String>>,
    /// False for a program's account, which acts only through tokens.
    pub has_password: bool,
    /// The other accounts that may know its password, because they have set it. For approvals, they are the same
    /// person.
    pub password_known_to: Vec<String>,
    /// When it last logged in to the responding server, in Unix seconds.
    pub last_login: Option<u64>,
    /// The client's address at that login.
    pub last_login_from: Option<IpAddr>,
}

impl AccountStatus {
    /// The role with its limits, such as `administrator of west, no password`.
    pub fn describe_role(&self) -> String {
        let mut text = describe_rights(&self.role, self.subclusters.as_deref());
        if !self.has_password {
            text.push_str(", no password");
        }
        text
    }
}

impl AccountUpdate {
    /// The role with its limits, such as `administrator of west`; empty if the account was removed.
    pub fn describe_role(&self) -> String {
        describe_rights(self.role.as_deref().unwrap_or_default(), self.subclusters.as_deref())
    }
}

fn describe_rights(role: &str, subclusters: Option<&[String]>) -> String {
    match subclusters {
        None => role.to_owned(),
        Some([]) => format!("{role} of no subcluster"),
        Some(names) => format!("{role} of {}", names.join(",")),
    }
}

/// The body of `POST /accounts`. It has no `Debug`, so that the password cannot be logged.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewAccountRequest {
    /// 1 to 64 letters, digits or the characters `.`, `_`, `@` and `-`.
    pub name: String,
    /// The role. The default is `reader`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The subclusters that the account is limited to. Empty means all, including future ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subclusters: Vec<String>,
    /// The password, which is required unless `no_password` is set. It is rejected if it is easy to guess.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// Creates a program's account, which acts only through tokens and never approves.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_password: bool,
}

/// The body of `PUT /accounts/NAME/password`. It has no `Debug`, so that the password cannot be logged.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PasswordResetRequest {
    /// The new password. It is rejected if it is easy to guess.
    pub password: String,
    /// The new role. By default, the account keeps its role.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
}

/// The body of `PUT /accounts/NAME/role`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AccountRoleRequest {
    /// The new role.
    pub role: String,
    /// Limits the account to these subclusters. By default, it keeps its limits.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subclusters: Vec<String>,
    /// Lifts the account's limit to subclusters.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all_subclusters: bool,
}

/// The response to a request that creates, changes or removes an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AccountUpdate {
    /// The account name.
    pub name: String,
    /// Its role; `None` if it was removed.
    pub role: Option<String>,
    /// Its role before the request; `None` if it was created.
    pub previous_role: Option<String>,
    /// The subclusters that it is limited to; `None` if it is not limited, or was removed.
    pub subclusters: Option<Vec<String>>,
    /// False if the account already had the requested rights.
    pub changed: bool,
    /// What has ended with a removed account or with its old password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub impact: Option<RevocationImpact>,
    /// The members that did not confirm a removal. They accept the account for reading until they reconnect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missed: Vec<String>,
}
