//! What authorized a request. A member authorizes with its own copy of the state, which may be outdated, so the entry
//! names everything that the decision depended on.

use std::fmt;

use ecconfigd_accounts::Role;
use serde::{Deserialize, Serialize};

use crate::{Rejection, State};

/// The sender of a request, and the conditions under which it was authorized.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authority {
    /// The sender's name in the audit log.
    pub who: String,
    /// The client's address, or the host on which a command ran.
    pub from: String,
    /// What the sender authenticated with.
    pub credential: Credential,
    /// Other credentials that must still be valid, such as those of a proposal's approvers.
    pub relies_on: Vec<Credential>,
    /// The [`State::rules_generation`], read before the rules themselves; `None` if no rule applies.
    pub rules: Option<u64>,
}

/// A credential as it was when a request authenticated with it. It displays as in the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Credential {
    /// An account's password.
    Password {
        /// The account's name.
        account: String,
        /// See [`ecconfigd_accounts::StoredAccount::generation`].
        generation: u64,
    },
    /// An API token.
    ApiToken {
        /// The token's public ID.
        id: String,
        /// The account that the token acts for.
        account: String,
        /// The role of that account.
        role: Role,
    },
    /// The node key with this ID.
    NodeKey(String),
    /// A join token.
    JoinToken {
        /// See [`crate::token_id`].
        id: String,
        /// The ID of the key that it registers.
        key: String,
    },
    /// Access to the server's files, as root has.
    Host,
    /// The server acts on its own.
    Server,
}

impl Authority {
    /// A sender whom no rule restricts.
    pub fn new(who: impl Into<String>, from: impl Into<String>, credential: Credential) -> Self {
        Self { who: who.into(), from: from.into(), credential, relies_on: Vec::new(), rules: None }
    }

    /// The authority of what no user has requested.
    pub fn server() -> Self {
        Self::new("ecconfigd", "localhost", Credential::Server)
    }

    /// Checks that the authorization still holds in this state, at this Unix time.
    pub(crate) fn check(&self, state: &State, now: i64) -> Result<(), Rejection> {
        if !self.credential.is_valid(state, now) {
            return Err(Rejection::CredentialEnded);
        }
        if !self.relies_on.iter().all(|credential| credential.is_valid(state, now)) {
            return Err(Rejection::SupportingCredentialEnded);
        }
        if self.rules.is_some_and(|rules| rules != state.rules_generation()) {
            return Err(Rejection::StaleRules);
        }
        Ok(())
    }
}

impl Credential {
    /// The account that owns the credential, if one does.
    pub(crate) fn account(&self) -> Option<&str> {
        match self {
            Self::Password { account, .. } | Self::ApiToken { account, .. } => Some(account),
            Self::NodeKey(_) | Self::JoinToken { .. } | Self::Host | Self::Server => None,
        }
    }

    /// Whether the credential still exists at this Unix time, and grants the same role.
    pub fn is_valid(&self, state: &State, now: i64) -> bool {
        match self {
            Self::Password { account, generation } => {
                state.accounts.get(account).is_some_and(|stored| stored.generation() == *generation)
            }
            Self::ApiToken { id, account, role } => {
                let found = state.api_tokens.get(id).zip(state.accounts.get(account));
                found.is_some_and(|(token, owner)| {
                    owner.role == *role && token.is_valid(&owner.hash, now)
                })
            }
            Self::NodeKey(id) => state.node_keys.get(id).is_some_and(|key| key.revoked.is_none()),
            Self::JoinToken { id, key } => state.node_keys.allows(id, key, now),
            Self::Host | Self::Server => true,
        }
    }
}

impl fmt::Display for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Password { .. } => f.write_str("password"),
            Self::ApiToken { id, .. } => write!(f, "token {id}"),
            Self::NodeKey(id) => write!(f, "node key {id}"),
            Self::JoinToken { .. } => f.write_str("join token"),
            Self::Host => f.write_str("host"),
            Self::Server => f.write_str("server"),
        }
    }
}
