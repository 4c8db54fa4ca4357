//! Join tokens, each of which lets one node register its key once.

use serde::{Deserialize, Serialize};

use crate::{Credential, NodeKeyRejection, Rejection, State, StateTable};

/// How long an expired token is retained, in seconds, so that a node that missed the response can retry.
const RETENTION: i64 = 24 * 60 * 60;
/// Maximum number of retained tokens per account. Root counts as one more account.
pub(crate) const MAX_TOKENS_PER_ACCOUNT: usize = 5_000;

/// A join token without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinToken {
    /// The name of the node that may use the token, in lower case.
    pub node: String,
    /// The subcluster that the node must register for.
    pub subcluster: String,
    /// The password or API token that has created the token, or root.
    pub parent: Credential,
    /// The creator's name in the audit log.
    pub by: String,
    /// The last moment at which the token can be used, in Unix seconds.
    pub expires: i64,
    /// The ID of the key that was registered with the token.
    pub used_by: Option<String>,
}

/// A change to the join tokens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinTokenChange {
    /// Adds a token, whose parent must be the sender.
    Create {
        /// The hex SHA-256 of the secret.
        hash: String,
        /// The token.
        token: JoinToken,
    },
    /// Revokes a node's unused tokens, and leaves its key valid.
    Revoke {
        /// The name of the node, in lower case.
        node: String,
    },
}

/// The join tokens by their hex SHA-256. Only [`State::rights_of`] says whether one is valid.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinTokens(pub(crate) StateTable<JoinToken>);

impl JoinTokens {
    /// The token with this hash, which may be invalid.
    pub fn get(&self, hash: &str) -> Option<&JoinToken> {
        self.0.get(hash)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&String, &JoinToken)> {
        self.0.iter()
    }

    /// Removes a node's unused tokens, and returns whether it had any.
    pub(crate) fn remove_unused(&mut self, node: &str) -> bool {
        let before = self.0.len();
        self.0.retain(|token| token.node != node || token.used_by.is_some());
        self.0.len() < before
    }

    pub(crate) fn remove_expired(&mut self, now: i64) {
        self.0.retain(|token| now <= token.expires + RETENTION);
    }
}

impl State {
    /// The join tokens that can still register a node at this Unix time, with their hashes.
    pub fn unused_join_tokens(&self, now: i64) -> impl Iterator<Item = (&String, &JoinToken)> {
        self.join_tokens.iter().filter(move |(hash, token)| {
            let credential = Credential::JoinToken((*hash).clone());
            token.used_by.is_none() && self.rights_of(&credential, now).is_some()
        })
    }
}

pub(crate) fn apply(
    state: &mut State,
    change: &JoinTokenChange,
    sender: &Credential,
) -> Result<(), Rejection> {
    match change {
        JoinTokenChange::Create { hash, token } => create(state, hash, token, sender),
        JoinTokenChange::Revoke { node } => {
            if !state.join_tokens.remove_unused(node) {
                return Err(Rejection::NodeKey(NodeKeyRejection::NoUnusedToken(node.clone())));
            }
            Ok(())
        }
    }
}

fn create(
    state: &mut State,
    hash: &str,
    new: &JoinToken,
    sender: &Credential,
) -> Result<(), Rejection> {
    if new.parent != *sender || matches!(sender, Credential::JoinToken(_) | Credential::NodeKey(_))
    {
        return Err(Rejection::WrongParent);
    }
    if !state.has_subcluster(&new.subcluster) {
        return Err(Rejection::NoSubcluster(new.subcluster.clone()));
    }
    let account = state.account_of(sender);
    let is_own = |(_, token): &(&String, &JoinToken)| state.account_of(&token.parent) == account;
    // The first test avoids a scan of the table while no account can be at its limit.
    if state.join_tokens.0.len() >= MAX_TOKENS_PER_ACCOUNT
        && state.join_tokens.iter().filter(is_own).count() >= MAX_TOKENS_PER_ACCOUNT
    {
        let account = account.unwrap_or("root").to_owned();
        return Err(Rejection::NodeKey(NodeKeyRejection::TooManyTokens { account }));
    }
    // Replacing a token would make a used one usable again.
    if !state.join_tokens.0.contains_key(hash) {
        state.join_tokens.0.insert(hash.to_owned(), new.clone());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::fixtures::{join_token, password, with_accounts};

    #[test]
    fn budget_rejects_only_its_account() {
        let mut state = with_accounts(&["admin", "postmaster"]);
        let admin = password(&state, "admin");
        for number in 0..MAX_TOKENS_PER_ACCOUNT {
            create(&mut state, &number.to_string(), &join_token(&admin, "mta1"), &admin).unwrap();
        }
        create(&mut state, "a", &join_token(&admin, "mta2"), &admin).unwrap_err();
        for other in [password(&state, "postmaster"), Credential::Host] {
            create(&mut state, &other.to_string(), &join_token(&other, "mta2"), &other).unwrap();
        }
    }

    #[test]
    fn revoking_leaves_other_nodes_alone_and_reports_that_nothing_was_left() {
        let mut state = with_accounts(&[]);
        for (hash, node) in [("s", "mta1"), ("t", "mta1"), ("u", "mta2")] {
            let token = join_token(&Credential::Host, node);
            create(&mut state, hash, &token, &Credential::Host).unwrap();
        }
        let revocation = JoinTokenChange::Revoke { node: "mta1".into() };
        apply(&mut state, &revocation, &Credential::Host).unwrap();
        apply(&mut state, &revocation, &Credential::Host).unwrap_err();
        assert_eq!(Vec::from_iter(state.unused_join_tokens(0).map(|(hash, _)| hash)), ["u"]);
    }
}
