//! API tokens, stored as hashes.

use ecconfigd_accounts::{AccountChange, Role, StoredAccount, salt_of};
use serde::{Deserialize, Serialize};

use crate::StateTable;

/// Maximum number of tokens per account.
const MAX_TOKENS_PER_ACCOUNT: usize = 100;
/// Maximum number of tokens in a cluster.
const MAX_TOKENS: usize = 10_000;

/// An API token without its secret. Times are Unix seconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiToken {
    /// The hex SHA-256 of the secret.
    pub hash: String,
    /// The account that the token acts for.
    pub account: String,
    /// The salt of the account's password. The token is valid only while that password is, so it is not inherited by a
    /// new account with the same name.
    pub salt: String,
    /// Unique among the account's valid tokens.
    pub name: String,
    /// The highest role that the token can have.
    pub role: Role,
    /// The subclusters that the token is limited to. Empty means all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subclusters: Vec<String>,
    /// The time of creation.
    pub created: i64,
    /// The first moment at which the token is no longer valid.
    pub expires: i64,
    /// The most recent use that a member has recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_used: Option<i64>,
}

impl ApiToken {
    /// Whether the token is valid at this time, if its account has this password hash.
    pub fn is_valid(&self, password_hash: &str, now: i64) -> bool {
        now < self.expires && salt_of(password_hash) == Some(&self.salt)
    }
}

/// A change to the API tokens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ApiTokenChange {
    /// Adds a token.
    Create {
        /// The token's public ID.
        id: String,
        /// The token.
        token: ApiToken,
    },
    /// Revokes a token, if it exists.
    Revoke {
        /// The token's public ID.
        id: String,
    },
    /// Records a use of a token, if it exists.
    RecordUse {
        /// The token's public ID.
        id: String,
        /// The time of the request.
        when: i64,
    },
}

/// Why a token was not created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ApiTokenRejection {
    /// The account has a valid token with this name.
    #[error(
        "a token named {0} already exists\n\
         hint: to replace it, first run `eccfg token revoke {0}`"
    )]
    NameInUse(String),
    /// The account or the cluster has reached its limit.
    #[error(
        "too many API tokens (the limit is {MAX_TOKENS_PER_ACCOUNT} per account and {MAX_TOKENS} in total)\n\
         hint: to find tokens that are no longer used, run `eccfg token list`"
    )]
    TooMany,
}

/// The API tokens by ID.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiTokens(pub(crate) StateTable<ApiToken>);

impl ApiTokens {
    /// Whether there are no tokens, not even invalid ones.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The token with this ID, which may be invalid.
    pub fn get(&self, id: &str) -> Option<&ApiToken> {
        self.0.get(id)
    }

    /// All tokens with their IDs, including invalid ones.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &ApiToken)> {
        self.0.iter()
    }

    pub(crate) fn apply(&mut self, change: &ApiTokenChange) -> Result<(), ApiTokenRejection> {
        match change {
            ApiTokenChange::Create { id, token } => self.create(id, token)?,
            ApiTokenChange::Revoke { id } => self.0.remove(id),
            ApiTokenChange::RecordUse { id, when } => {
                self.update(id, |token| token.last_used = token.last_used.max(Some(*when)));
            }
        }
        Ok(())
    }

    /// Removes the tokens that were bound to a password that this change ends.
    pub(crate) fn account_changed(&mut self, change: &AccountChange) {
        fn salt(account: &Option<StoredAccount>) -> Option<&str> {
            salt_of(&account.as_ref()?.hash)
        }
        if let Some(old) = salt(&change.from).filter(|old| salt(&change.account) != Some(old)) {
            self.0.retain(|token| token.account != change.name || token.salt != old);
        }
    }

    fn create(&mut self, id: &str, new: &ApiToken) -> Result<(), ApiTokenRejection> {
        let own = Vec::from_iter(self.iter().filter(|(_, token)| token.account == new.account));
        let is_valid = |token: &ApiToken| new.created < token.expires && token.salt == new.salt;
        if own.iter().any(|(_, token)| is_valid(token) && token.name == new.name) {
            return Err(ApiTokenRejection::NameInUse(new.name.clone()));
        }
        if own.len() >= MAX_TOKENS_PER_ACCOUNT {
            let expired =
                own.into_iter().find(|(_, token)| !is_valid(token)).map(|(id, _)| id.clone());
            self.0.remove(&expired.ok_or(ApiTokenRejection::TooMany)?);
        }
        if self.0.len() >= MAX_TOKENS {
            return Err(ApiTokenRejection::TooMany);
        }
        self.0.insert(id.to_owned(), new.clone());
        Ok(())
    }

    fn update(&mut self, id: &str, change: impl FnOnce(&mut ApiToken)) {
        if let Some(mut token) = self.get(id).cloned() {
            change(&mut token);
            self.0.insert(id.to_owned(), token);
        }
    }

    pub(crate) fn remove_expired(&mut self, now: i64) {
        self.0.retain(|token| now < token.expires);
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    const HASH: &str = "$argon2id$salt$output";

    pub(crate) fn create(id: &str, name: &str, created: i64) -> ApiTokenChange {
        let token = ApiToken {
            hash: id.into(),
            account: "admin".into(),
            salt: "salt".into(),
            name: name.into(),
            role: Role::Reader,
            subclusters: Vec::new(),
            created,
            expires: created + 100,
            last_used: None,
        };
        ApiTokenChange::Create { id: id.into(), token }
    }

    #[test]
    fn name_is_free_again_after_revocation_or_expiry() {
        let mut tokens = ApiTokens::default();
        tokens.apply(&create("a", "ci", 0)).unwrap();
        let valid_at = |now| tokens.get("a").unwrap().is_valid(HASH, now);
        assert!(valid_at(99) && !valid_at(100));
        assert!(tokens.apply(&create("b", "ci", 1)).is_err());
        tokens.apply(&ApiTokenChange::Revoke { id: "a".into() }).unwrap();
        tokens.apply(&create("b", "ci", 3)).unwrap();
        tokens.apply(&create("c", "ci", 103)).unwrap();
        assert_eq!(tokens.iter().count(), 2, "the time of a creation deletes nothing");
        tokens.remove_expired(103);
        assert_eq!(tokens.iter().count(), 1);
    }

    #[test]
    fn revoking_makes_room_but_does_not_grow_the_table() {
        let mut tokens = ApiTokens::default();
        for id in (0..MAX_TOKENS_PER_ACCOUNT).map(|number| number.to_string()) {
            tokens.apply(&create(&id, &id, 0)).unwrap();
        }
        assert_eq!(tokens.apply(&create("a", "a", 0)), Err(ApiTokenRejection::TooMany));
        tokens.apply(&ApiTokenChange::Revoke { id: "7".into() }).unwrap();
        tokens.apply(&create("a", "a", 0)).unwrap();
        assert_eq!(tokens.iter().count(), MAX_TOKENS_PER_ACCOUNT);
    }

    #[test]
    fn tokens_end_with_the_password_but_survive_a_demotion() {
        let account = |hash: &str| StoredAccount { role: Role::Reader, hash: hash.into() };
        for (new, survives) in [
            (Some("$argon2id,keyid=x$salt$output"), true),
            (Some("$a$new$b"), false),
            (None, false),
        ] {
            let mut tokens = ApiTokens::default();
            tokens.apply(&create("a", "ci", 0)).unwrap();
            assert_eq!(tokens.get("a").unwrap().is_valid(new.unwrap_or(""), 0), survives);
            let (name, from) = ("admin".into(), Some(account(HASH)));
            tokens.account_changed(&AccountChange { name, from, account: new.map(account) });
            assert_eq!(tokens.get("a").is_some(), survives);
        }
    }
}
