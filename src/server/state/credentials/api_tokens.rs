//! API tokens, stored as hashes.

use std::collections::BTreeSet;

use ecconfigd_accounts::Rights;
use ecconfigd_api::TokenPermission;
use ecconfigd_base::message::{Message, ToMessage};
use serde::{Deserialize, Serialize};

use crate::{Credential, Rejection, State, StateTable};

/// Maximum number of unexpired tokens per account.
const MAX_TOKENS_PER_ACCOUNT: usize = 100;
/// The expiry of a token that has ended, and is kept only so that it can be revoked. It has passed on every clock.
pub(super) const ENDED: i64 = 0;

/// An API token without its secret. Times are Unix seconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiToken {
    /// The hex SHA-256 of the secret.
    pub hash: String,
    /// The account that the token acts for.
    pub account: String,
    /// The [`password_id`](ecconfigd_accounts::StoredAccount::password_id) that the account must still have.
    pub password_id: u64,
    /// The password that has created the token, or root. If the account has no password, it is another account's.
    pub parent: Credential,
    /// Unique among the account's valid tokens.
    pub name: String,
    /// Whether the token stands for a person at their own machine, rather than for a program.
    pub is_login: bool,
    /// The most that the token may do.
    pub rights: Rights,
    /// What a program's token may do besides reading, committing and controlling rollouts.
    pub permissions: BTreeSet<TokenPermission>,
    /// The time of creation.
    pub created: i64,
    /// The first moment at which the token is no longer valid.
    pub expires: i64,
    /// The most recent use that a member has recorded.
    pub last_used: Option<i64>,
}

impl ApiToken {
    /// The account that has created the token, if it is not the one that the token acts for.
    pub fn other_creator(&self) -> Option<&str> {
        match &self.parent {
            Credential::Password { account, .. } if *account != self.account => Some(account),
            _ => None,
        }
    }
}

/// A change to the API tokens. Each variant has their public IDs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the variants describe their fields")]
pub enum ApiTokenChange {
    /// Adds a token, whose parent must be the sender. A login replaces the account's login of the same name.
    Create { id: String, token: Box<ApiToken> },
    /// Makes a token expire now, at its holder's request. It can still be revoked while anything depends on it.
    LogOut { id: String },
    /// Ends tokens, their [namesakes](ApiTokens::namesakes) and all that they have created. Nodes keep their keys
    /// unless `revokes_nodes` is set.
    Revoke { ids: BTreeSet<String>, revokes_nodes: bool },
    /// Records a request at the Unix time `when`.
    RecordUse { id: String, when: i64 },
}

/// Why a token was not created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[expect(missing_docs, reason = "the message of each variant documents it")]
#[error("{}", self.to_message())]
pub enum ApiTokenRejection {
    NameInUse { account: String, name: String },
    TooMany { account: String },
}

impl ToMessage for ApiTokenRejection {
    fn to_message(&self) -> Message {
        match self {
            Self::NameInUse { account, name } => {
                Message::new(format!("a token named {name} already exists"))
                    .hint(format!("to replace it, first run `eccfg token revoke {account}/{name}`"))
            }
            Self::TooMany { account } => Message::new(format!(
                "account {account} has reached its limit of {MAX_TOKENS_PER_ACCOUNT} API tokens"
            ))
            .hint("to find tokens that are no longer used, run `eccfg token list`"),
        }
    }
}

/// The API tokens by ID. Only [`State::rights_of`] says whether one is valid.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiTokens(pub(crate) StateTable<ApiToken>);

impl ApiTokens {
    /// The token with this ID, which may be invalid.
    pub fn get(&self, id: &str) -> Option<&ApiToken> {
        self.0.get(id)
    }

    /// All tokens with their IDs, including invalid ones.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &ApiToken)> {
        self.0.iter()
    }

    /// These IDs, and those of all tokens with the same account and name. People know a token by that name, and a new
    /// one must not hide what its predecessors have created.
    pub fn namesakes(&self, ids: &BTreeSet<String>) -> BTreeSet<String> {
        let tokens = ids.iter().filter_map(|id| self.get(id));
        let names = BTreeSet::from_iter(tokens.map(|token| (&token.account, &token.name)));
        let same = self.iter().filter(|(_, other)| names.contains(&(&other.account, &other.name)));
        same.map(|(id, _)| id).chain(ids).cloned().collect()
    }

    pub(super) fn update(&mut self, id: &str, change: impl FnOnce(&mut ApiToken)) {
        if let Some(mut token) = self.get(id).cloned() {
            change(&mut token);
            self.0.insert(id.to_owned(), token);
        }
    }
}

/// Applies a change at this Unix time.
pub(crate) fn apply(
    state: &mut State,
    change: &ApiTokenChange,
    sender: &Credential,
    now: i64,
) -> Result<(), Rejection> {
    match change {
        ApiTokenChange::Create { id, token } => create(state, id, token, sender)?,
        ApiTokenChange::LogOut { id } => log_out(state, id),
        ApiTokenChange::Revoke { ids, revokes_nodes } => {
            let ids = state.api_tokens.namesakes(ids);
            state.api_tokens.0.retain_keys(|id| !ids.contains(id));
            if *revokes_nodes {
                state.node_keys.revoke(now, |key| key.creator.is_among_tokens(&ids));
            }
            state.remove_orphans();
        }
        ApiTokenChange::RecordUse { id, when } => {
            state.api_tokens.update(id, |token| token.last_used = token.last_used.max(Some(*when)));
        }
    }
    Ok(())
}

fn create(
    state: &mut State,
    id: &str,
    new: &ApiToken,
    sender: &Credential,
) -> Result<(), Rejection> {
    // A token that could create tokens could renew itself forever.
    let may_be_parent =
        matches!(sender, Credential::Password { .. } | Credential::Host | Credential::Server);
    if new.parent != *sender || !may_be_parent {
        return Err(Rejection::WrongParent);
    }
    let account = new.account.clone();
    if state.accounts.get(&account).is_none_or(|owner| owner.password_id() != new.password_id) {
        return Err(Rejection::StaleAccount(account));
    }

    let tokens = state.api_tokens.clone();
    let mut count = 0;
    for (other_id, other) in tokens.iter().filter(|(_, other)| other.account == account) {
        if other.expires <= new.created {
            continue;
        }
        if other.name != new.name {
            count += 1;
        } else if other.is_login && new.is_login {
            log_out(state, other_id);
        } else {
            let name = new.name.clone();
            return Err(Rejection::ApiToken(ApiTokenRejection::NameInUse { account, name }));
        }
    }
    if count >= MAX_TOKENS_PER_ACCOUNT {
        return Err(Rejection::ApiToken(ApiTokenRejection::TooMany { account }));
    }
    state.api_tokens.0.insert(id.to_owned(), new.clone());
    Ok(())
}

fn log_out(state: &mut State, id: &str) {
    if state.tokens_in_use().contains(id) {
        state.api_tokens.update(id, |token| token.expires = ENDED);
    } else {
        state.api_tokens.0.remove(id);
    }
}

/// Deletes expired tokens. One stays while anything that it has created exists, so that it can still be revoked.
pub(crate) fn remove_expired(state: &mut State, now: i64) {
    let tokens = state.api_tokens.clone();
    let mut expired = tokens.iter().filter(|(_, token)| token.expires <= now).peekable();
    // Finding the tokens in use scans several tables.
    if expired.peek().is_none() {
        return;
    }
    let in_use = state.tokens_in_use();
    for (id, _) in expired {
        if !in_use.contains(id) {
            state.api_tokens.0.remove(id);
        }
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_accounts::{AccountEdit, Password};

    use super::*;
    use crate::tests::fixtures::{api_token, password, registration, send, with_accounts};
    use crate::{Command, NodeKeyChange};

    fn add(state: &mut State, id: &str, token: ApiToken) -> Result<(), Rejection> {
        let sender = token.parent.clone();
        apply(state, &ApiTokenChange::Create { id: id.into(), token: token.into() }, &sender, 0)
    }

    #[test]
    fn name_is_free_again_after_revocation_or_expiry() {
        let mut state = with_accounts(&["admin"]);
        let token = ApiToken { expires: 100, ..api_token(&state, "admin", "ci") };
        add(&mut state, "a", token.clone()).unwrap();
        let rights_at = |now| state.rights_of(&Credential::ApiToken("a".into()), now);
        assert!(rights_at(99).is_some() && rights_at(100).is_none());
        add(&mut state, "b", token.clone()).unwrap_err();
        let revocation = ApiTokenChange::Revoke { ids: ["a".into()].into(), revokes_nodes: false };
        apply(&mut state, &revocation, &Credential::Host, 0).unwrap();
        add(&mut state, "b", token.clone()).unwrap();
        add(&mut state, "c", ApiToken { created: 100, expires: 200, ..token }).unwrap();
        assert_eq!(state.api_tokens.iter().count(), 2, "the time of a creation deletes nothing");
        remove_expired(&mut state, 100);
        assert_eq!(state.api_tokens.iter().count(), 1);
    }

    #[test]
    fn budget_rejects_only_its_account_and_leaves_room_to_log_in_again() {
        let mut state = with_accounts(&["admin", "postmaster"]);
        let login = ApiToken { is_login: true, ..api_token(&state, "admin", "laptop") };
        add(&mut state, "first", login.clone()).unwrap();
        for id in (1..MAX_TOKENS_PER_ACCOUNT).map(|number| number.to_string()) {
            let token = api_token(&state, "admin", &id);
            add(&mut state, &id, token).unwrap();
        }
        let token = api_token(&state, "admin", "a");
        let too_many = ApiTokenRejection::TooMany { account: "admin".into() };
        assert_eq!(add(&mut state, "a", token), Err(Rejection::ApiToken(too_many)));
        add(&mut state, "second", login).unwrap();
        assert_eq!(state.api_tokens.get("first"), None);
        let token = api_token(&state, "postmaster", "a");
        add(&mut state, "a", token).unwrap();
    }

    #[test]
    fn revocation_reaches_what_an_ended_namesake_has_created() {
        for is_login in [true, false] {
            let mut state = with_accounts(&["admin"]);
            let token = ApiToken { is_login, ..api_token(&state, "admin", "laptop") };
            add(&mut state, "stolen", token).unwrap();
            let registration = NodeKeyChange::Register(registration("key", "mta1"));
            let stolen = Credential::ApiToken("stolen".into());
            send(&mut state, &stolen, Command::ChangeNodeKeys(registration), 0).unwrap();
            apply(&mut state, &ApiTokenChange::LogOut { id: "stolen".into() }, &stolen, 0).unwrap();
            let password = Password::set_by_root("new".into());
            let edit = AccountEdit::SetPassword { password, role: None };
            let change = edit.plan("admin", state.accounts.get("admin")).unwrap();
            send(&mut state, &Credential::Host, Command::ChangeAccount(change), 0).unwrap();
            remove_expired(&mut state, 1);
            let token = ApiToken { is_login, ..api_token(&state, "admin", "laptop") };
            add(&mut state, "new", token).unwrap();
            let revocation =
                ApiTokenChange::Revoke { ids: ["new".into()].into(), revokes_nodes: true };
            apply(&mut state, &revocation, &Credential::Host, 1).unwrap();
            assert!(!state.node_keys.is_registered("mta1"));
            assert_eq!(state.api_tokens.iter().count(), 0);
        }
    }

    #[test]
    fn parent_is_the_sender_and_never_a_token() {
        let mut state = with_accounts(&["admin"]);
        let token = api_token(&state, "admin", "ci");
        let other_token = Credential::ApiToken("a".into());
        let senders =
            [(Credential::Host, password(&state, "admin")), (other_token.clone(), other_token)];
        for (parent, sender) in senders {
            let result = create(&mut state, "b", &ApiToken { parent, ..token.clone() }, &sender);
            assert_eq!(result, Err(Rejection::WrongParent));
        }
    }
}
