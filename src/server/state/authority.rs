//! What authorized a request. A member authorizes with its own copy of the state, which may be outdated, so the entry
//! names everything that the decision depended on.

use ecconfigd_accounts::Rights;
use serde::{Deserialize, Serialize};

use crate::{Credential, Rejection, State};

/// The sender of a request, and the conditions under which it was authorized.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authority {
    /// The sender's name in the audit log.
    pub who: String,
    /// The account that the audit log attributes the request to, if the sender has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<String>,
    /// The client's address, or the host on which a command ran.
    pub from: String,
    /// What the sender authenticated with.
    pub credential: Credential,
    /// The rights that the credential must still have; `None` if they cannot change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rights: Option<Rights>,
    /// Other credentials that must still be valid, such as those of a proposal's author and approvers.
    pub relies_on: Vec<Grant>,
    /// The [`State::rules_generation`], read before the rules themselves; `None` if no rule applies.
    pub rules: Option<u64>,
}

/// A credential that has created or approved something, with the rights that it must still have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The credential.
    pub credential: Credential,
    /// The result of [`State::rights_as_parent`].
    pub rights: Rights,
}

impl Authority {
    /// A sender whom no rule restricts.
    pub fn new(who: impl Into<String>, from: impl Into<String>, credential: Credential) -> Self {
        Self {
            who: who.into(),
            account: None,
            from: from.into(),
            credential,
            rights: None,
            relies_on: Vec::new(),
            rules: None,
        }
    }

    /// The authority of what no user has requested.
    pub fn server() -> Self {
        Self::new("ecconfigd", "localhost", Credential::Server)
    }

    /// Checks that the authorization still holds in this state, at this Unix time.
    pub(crate) fn check(&self, state: &State, now: i64) -> Result<(), Rejection> {
        let current = state.rights_of(&self.credential, now);
        let have_rights_changed = self.rights.is_some() && self.rights != current;
        if current.is_none() || have_rights_changed {
            return Err(Rejection::CredentialEnded);
        }
        let is_unchanged = |grant: &Grant| {
            state.rights_as_parent(&grant.credential, now).as_ref() == Some(&grant.rights)
        };
        if !self.relies_on.iter().all(is_unchanged) {
            return Err(Rejection::SupportingCredentialEnded);
        }
        if self.rules.is_some_and(|rules| rules != state.rules_generation()) {
            return Err(Rejection::StaleRules);
        }
        Ok(())
    }
}
