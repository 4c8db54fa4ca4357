//! `/accounts`: lists and changes accounts. A role is `administrator`, `service` or `reader`.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

/// An element of the response to `GET /accounts`, which is sorted by name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AccountStatus {
    /// The account name.
    pub name: String,
    /// Its role.
    pub role: String,
    /// When it last logged in to the responding server, in Unix seconds.
    pub last_login: Option<u64>,
    /// The client's address at that login.
    pub last_login_from: Option<IpAddr>,
}

/// The body of `POST /accounts`. It has no `Debug`, so that the password cannot be logged.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct NewAccountRequest {
    /// 1 to 64 letters, digits or the characters `.`, `_`, `@` and `-`.
    pub name: String,
    /// The role. The default is `reader`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The password. It is rejected if it is easy to guess.
    pub password: String,
}

/// The body of `PUT /accounts/NAME/role`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AccountRoleRequest {
    /// The new role.
    pub role: String,
}

/// The response to a request that creates, changes or removes an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AccountUpdate {
    /// The account name.
    pub name: String,
    /// Its role; `None` if it was removed.
    pub role: Option<String>,
    /// Its role before the request; `None` if it was created.
    pub previous_role: Option<String>,
    /// False if the account already had the requested role.
    pub changed: bool,
}
