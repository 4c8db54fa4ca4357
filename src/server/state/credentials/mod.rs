//! Credentials, and the one function that says whether one is valid: [`State::rights_of`].
//!
//! A credential that another one has created records it as its *parent*. It never has more rights than that parent, and
//! ends with it.
//!
//! ```text
//! password or root ─┬─ API token ─┬─ join token ┄┄ node key
//!                   │             └─ waiting change
//!                   ├─ join token ┄┄ node key
//!                   ├─ admission ┄┄ member
//!                   └─ waiting change
//! ```
//!
//! Node keys are the exception, because an administrator's departure must not stop the mail. They record their
//! [`Creator`], and outlive it.

pub(crate) mod api_tokens;
pub(crate) mod changes;
pub(crate) mod join_tokens;
pub(crate) mod node_keys;

use std::collections::BTreeSet;
use std::fmt;

use ecconfigd_accounts::{Rights, Role, SubclusterScope};
use serde::{Deserialize, Serialize};

use crate::State;

/// A time at which nothing has expired yet.
const BEFORE_ANY_EXPIRY: i64 = i64::MIN;

/// Identifies a credential without revealing it. No value ever stands for a second credential. It displays as in the
/// audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Credential {
    /// An account's password.
    Password {
        /// The account's name.
        account: String,
        /// See [`ecconfigd_accounts::StoredAccount::password_id`].
        id: u64,
    },
    /// The API token with this ID.
    ApiToken(String),
    /// The join token with this hex SHA-256.
    JoinToken(String),
    /// The node key with this ID.
    NodeKey(String),
    /// Access to the server's files, as root has.
    Host,
    /// The server acts on its own.
    Server,
}

/// The credentials that have led to a node's registration. They may have ended since.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Creator {
    /// The account that acted, the one that created its token, and the
    /// [ancestors](ecconfigd_accounts::Password::ancestors) of their passwords. Empty for root. These names grant
    /// nothing, and only ever widen a revocation.
    pub accounts: BTreeSet<String>,
    /// The ID of the API token that was used.
    pub token: Option<String>,
}

impl Creator {
    /// Whether one of the API tokens with these IDs was used.
    pub fn is_among_tokens(&self, ids: &BTreeSet<String>) -> bool {
        self.token.as_ref().is_some_and(|id| ids.contains(id))
    }
}

impl State {
    /// What a credential may do at this Unix time; `None` if it, or any of its ancestors, has ended.
    pub fn rights_of(&self, credential: &Credential, now: i64) -> Option<Rights> {
        match credential {
            Credential::Password { account, id } => {
                let account = self.accounts.get(account)?;
                let is_valid = account.password.is_some() && account.password_id() == *id;
                is_valid.then(|| account.rights.clone())
            }
            Credential::ApiToken(id) => {
                let token = self.api_tokens.get(id)?;
                let account = self.accounts.get(&token.account)?;
                if now >= token.expires || account.password_id() != token.password_id {
                    return None;
                }
                let of_parent = self.rights_as_parent(&token.parent, now)?;
                Some(token.rights.intersection(&account.rights).intersection(&of_parent))
            }
            Credential::JoinToken(hash) => {
                let token = self.join_tokens.get(hash)?;
                let of_parent = self.rights_as_parent(&token.parent, now)?;
                // A node that has missed the response may repeat its registration later.
                let is_in_time = now <= token.expires || token.used_by.is_some();
                let is_valid = is_in_time && of_parent.administers(&token.subcluster);
                is_valid.then(|| rights_of_node(&token.subcluster))
            }
            Credential::NodeKey(id) => {
                let key = self.node_keys.get(id)?;
                key.revoked.is_none().then(|| rights_of_node(key.own_subcluster()))
            }
            Credential::Host | Credential::Server => Some(Rights::ALL),
        }
    }

    /// Like [`Self::rights_of`], on behalf of something that the credential has created. What a login creates belongs
    /// to the account's password, so logging out or expiry ends none of it. Revoking the login does.
    pub fn rights_as_parent(&self, credential: &Credential, now: i64) -> Option<Rights> {
        let is_login = self.api_token_of(credential).is_some_and(|token| token.is_login);
        self.rights_of(credential, if is_login { BEFORE_ANY_EXPIRY } else { now })
    }

    /// The API token that a credential stands for, unless it is of another kind or has been removed.
    pub fn api_token_of(&self, credential: &Credential) -> Option<&crate::ApiToken> {
        match credential {
            Credential::ApiToken(id) => self.api_tokens.get(id),
            _ => None,
        }
    }

    /// The name of the account that a password or an API token acts for.
    pub fn account_of<'a>(&'a self, credential: &'a Credential) -> Option<&'a str> {
        match credential {
            Credential::Password { account, .. } => Some(account),
            _ => self.api_token_of(credential).map(|token| token.account.as_str()),
        }
    }

    /// The accounts and the API token in the chain of a valid credential.
    pub(crate) fn creator_of(&self, credential: &Credential) -> Creator {
        let parent = match credential {
            Credential::ApiToken(id) => self.api_tokens.get(id).map(|token| &token.parent),
            Credential::JoinToken(hash) => self.join_tokens.get(hash).map(|token| &token.parent),
            _ => None,
        };
        let mut creator = parent.map(|parent| self.creator_of(parent)).unwrap_or_default();
        if let Some(name) = self.account_of(credential) {
            creator.accounts.insert(name.to_owned());
            if let Some(account) = self.accounts.get(name) {
                creator.accounts.extend(account.ancestors().cloned());
            }
        }
        if let Credential::ApiToken(id) = credential {
            creator.token = Some(id.clone());
        }
        creator
    }

    /// The IDs of the API tokens that have created a join token, a waiting change or a node key that still exists.
    pub fn tokens_in_use(&self) -> BTreeSet<String> {
        let mut ids = BTreeSet::new();
        for (_, token) in self.join_tokens.iter() {
            if let Credential::ApiToken(id) = &token.parent {
                ids.insert(id.clone());
            }
        }
        for record in self.waiting_changes() {
            if record.is_open()
                && let Credential::ApiToken(id) = &record.change.credential
            {
                ids.insert(id.clone());
            }
        }
        ids.extend(self.node_keys.valid().filter_map(|(_, key)| key.creator.token.clone()));
        ids
    }

    /// Ends the tokens and admissions whose chain is broken, so that they use up no budget, and no promotion revives them.
    /// For the same reason, an API token permanently loses the rights that its chain has lost.
    pub(crate) fn remove_orphans(&mut self) {
        let before = self.clone();
        let is_intact = |credential| before.rights_of(&credential, BEFORE_ANY_EXPIRY).is_some();
        let creators = before.node_keys.valid().filter_map(|(_, key)| key.creator.token.as_ref());
        let with_nodes = BTreeSet::from_iter(creators);
        for (id, token) in before.api_tokens.iter() {
            let credential = Credential::ApiToken(id.clone());
            if let Some(rights) = before.rights_of(&credential, BEFORE_ANY_EXPIRY) {
                if rights != token.rights {
                    self.api_tokens.update(id, |token| token.rights = rights);
                }
                continue;
            }
            // Changing the password is a victim's first reaction, and must not put the thief's nodes out of reach.
            if with_nodes.contains(id) && before.accounts.contains_key(&token.account) {
                self.api_tokens.update(id, |token| token.expires = api_tokens::ENDED);
            } else {
                self.api_tokens.0.remove(id);
            }
        }
        self.join_tokens.0.retain_keys(|hash| is_intact(Credential::JoinToken(hash.to_owned())));
        self.admissions.revoke_orphans(|parent| {
            before.rights_of(&parent, BEFORE_ANY_EXPIRY) == Some(Rights::ALL)
        });
    }
}

fn rights_of_node(subcluster: &str) -> Rights {
    Rights {
        role: Role::Service,
        subclusters: SubclusterScope::Only([subcluster.to_owned()].into()),
    }
}

impl fmt::Display for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Password { .. } => f.write_str("password"),
            Self::ApiToken(id) => write!(f, "token {id}"),
            Self::NodeKey(id) => write!(f, "node key {id}"),
            Self::JoinToken(_) => f.write_str("join token"),
            Self::Host => f.write_str("host"),
            Self::Server => f.write_str("server"),
        }
    }
}
