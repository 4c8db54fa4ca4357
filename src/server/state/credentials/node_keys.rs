//! The keys with which nodes authenticate.

use std::collections::BTreeSet;

use ecconfigd_api::{ANY_KEY, RegisteredKey};
use ecconfigd_base::message::{Message, ToMessage};
use serde::{Deserialize, Serialize};

use super::join_tokens::MAX_TOKENS_PER_ACCOUNT;
use crate::{Authority, Creator, Credential, JoinToken, Rejection, State, StateTable};

/// How long a revoked key is retained to block its registration, in seconds.
const REVOKED_KEY_RETENTION: i64 = 90 * 24 * 60 * 60;
/// Maximum number of retained keys that one account has registered. Root counts as one more account.
const MAX_KEYS_PER_ACCOUNT: usize = 20_000;
/// The subcluster of a node without a cluster.boot.
const DEFAULT_SUBCLUSTER: &str = "default";

/// The registration of a node's key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeKey {
    /// The name of the node, in lower case.
    pub node: String,
    /// The node's subcluster at registration, if it reported one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subcluster: Option<String>,
    /// Who registered the key or created its join token, as named in the audit log.
    pub by: String,
    /// The credentials behind `by`.
    pub creator: Creator,
    /// The time of registration, in Unix time.
    pub when: i64,
    /// The time of revocation, in Unix time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revoked: Option<i64>,
}

impl NodeKey {
    /// The node's subcluster at registration. A node without a cluster.boot is in `default`.
    pub fn own_subcluster(&self) -> &str {
        self.subcluster.as_deref().unwrap_or(DEFAULT_SUBCLUSTER)
    }
}

impl From<NodeKey> for RegisteredKey {
    fn from(NodeKey { node, subcluster, by, when, .. }: NodeKey) -> Self {
        Self { node, subcluster, by, when }
    }
}

/// A request to register a key. It revokes the node's previous key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRegistration {
    /// The key ID.
    pub key: String,
    /// The name of the node, in lower case.
    pub node: String,
    /// The subcluster that the node reports, if any.
    pub subcluster: Option<String>,
    /// The ID of the key being replaced, or [`ANY_KEY`]. That key may be registered under another node name.
    pub replaces: Option<String>,
}

impl NodeRegistration {
    /// The subcluster that the key is for.
    pub fn own_subcluster(&self) -> &str {
        self.subcluster.as_deref().unwrap_or(DEFAULT_SUBCLUSTER)
    }
}

/// A change to the node keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeKeyChange {
    /// Registers a key. If the sender is a join token, that is used up.
    Register(NodeRegistration),
    /// Revokes a node's key, if it has one, and its unused join tokens.
    Revoke {
        /// The name of the node, in lower case.
        node: String,
        /// The ID of the key that the sender may revoke, or [`ANY_KEY`]. `None` if the node had no key.
        key: Option<String>,
    },
}

/// Why a change to the node keys or join tokens was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[expect(missing_docs, reason = "the message of each variant documents it")]
#[error("{}", self.to_message())]
pub enum NodeKeyRejection {
    TooManyTokens { account: String },
    TooManyKeys { by: String },
    InvalidToken,
    NoUnusedToken(String),
    TokenOfOtherNode { owner: String, node: String },
    Revoked { node: String },
    KeyOfOtherNode { owner: String },
    NodeExists { node: String, by: String },
    KeyChanged { node: String },
}

impl ToMessage for NodeKeyRejection {
    fn to_message(&self) -> Message {
        match self {
            Self::TooManyTokens { account } => Message::new(format!(
                "{account} has reached its limit of {MAX_TOKENS_PER_ACCOUNT} join tokens"
            ))
            .note("a token counts until a day after it expires")
            .hint("to find tokens that can be revoked, run `eccfg token list --nodes`"),
            Self::TooManyKeys { by } => Message::new(format!(
                "{by} has reached its limit of {MAX_KEYS_PER_ACCOUNT} node keys"
            ))
            .note("a key counts until 90 days after it is revoked")
            .hint("to list the keys, run `eccfg nodes keys`"),
            Self::InvalidToken => Message::new("the node token has expired or was already used"),
            Self::NoUnusedToken(node) => Message::new(format!("node {node} has no unused token"))
                .hint(format!(
                    "if someone else has used a token, run `eccfg nodes revoke {node}` to revoke \
                     the key"
                )),
            Self::TokenOfOtherNode { owner, node } => {
                Message::new(format!("the node token is for node {owner}, not {node}"))
            }
            Self::Revoked { node } => {
                Message::new(format!("this key was revoked; node {node} needs a new key"))
            }
            Self::KeyOfOtherNode { owner } => {
                Message::new(format!("this key is already registered to node {owner}"))
            }
            Self::NodeExists { node, by } => {
                Message::new(format!("node {node} is already registered (by {by})"))
            }
            Self::KeyChanged { node } => {
                Message::new(format!("node {node} has just registered another key"))
                    .note("nothing was changed; try again")
            }
        }
    }
}

/// All keys by ID.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeKeys(pub(crate) StateTable<NodeKey>);

impl NodeKeys {
    /// Whether this node has an unrevoked key.
    pub fn is_registered(&self, node: &str) -> bool {
        self.of_node(node).is_some()
    }

    /// The unrevoked key of a node, with its ID.
    pub fn of_node(&self, node: &str) -> Option<(&String, &NodeKey)> {
        self.valid().find(|(_, key)| key.node == node)
    }

    /// The nodes that have a revoked key and no valid one.
    pub fn revoked_nodes(&self) -> BTreeSet<&str> {
        let revoked = self.0.iter().filter(|(_, key)| key.revoked.is_some());
        let mut nodes: BTreeSet<&str> = revoked.map(|(_, key)| key.node.as_str()).collect();
        for (_, key) in self.valid() {
            nodes.remove(key.node.as_str());
        }
        nodes
    }

    /// The IDs of the revoked keys whose nodes have a new one.
    pub fn replaced(&self) -> BTreeSet<&str> {
        let without_key = self.revoked_nodes();
        let revoked = self.iter().filter(|(_, key)| key.revoked.is_some());
        revoked
            .filter(|(_, key)| !without_key.contains(&*key.node))
            .map(|(id, _)| id.as_str())
            .collect()
    }

    /// The registration of a key, even if it was revoked.
    pub fn get(&self, key: &str) -> Option<&NodeKey> {
        self.0.get(key)
    }

    /// All keys with their IDs, including revoked ones.
    pub fn iter(&self) -> impl Iterator<Item = (&String, &NodeKey)> {
        self.0.iter()
    }

    /// The unrevoked keys, with their IDs.
    pub fn valid(&self) -> impl Iterator<Item = (&String, &NodeKey)> {
        self.0.iter().filter(|(_, key)| key.revoked.is_none())
    }

    pub(crate) fn revoke(&mut self, now: i64, is_target: impl Fn(&NodeKey) -> bool) {
        let before = self.clone();
        for (id, key) in before.valid().filter(|(_, key)| is_target(key)) {
            self.0.insert(id.clone(), NodeKey { revoked: Some(now), ..key.clone() });
        }
    }

    pub(crate) fn remove_expired(&mut self, now: i64) {
        self.0.retain(|key| key.revoked.is_none_or(|when| now <= when + REVOKED_KEY_RETENTION));
    }

    /// Adds a key, unless it is already registered. Returns whether it was new.
    fn add(
        &mut self,
        id: &str,
        new: NodeKey,
        replaces: Option<&str>,
    ) -> Result<bool, NodeKeyRejection> {
        match self.get(id) {
            Some(NodeKey { revoked: Some(_), node, .. }) => {
                return Err(NodeKeyRejection::Revoked { node: node.clone() });
            }
            Some(other) if other.node != new.node => {
                return Err(NodeKeyRejection::KeyOfOtherNode { owner: other.node.clone() });
            }
            Some(_) => return Ok(false),
            None => {}
        }
        if let Some((current, NodeKey { by, .. })) = self.of_node(&new.node)
            && replaces != Some(current)
            && replaces != Some(ANY_KEY)
        {
            return Err(NodeKeyRejection::NodeExists { node: new.node, by: by.clone() });
        }

        let is_own = |(_, key): &(&String, &NodeKey)| key.creator.accounts == new.creator.accounts;
        // The first test avoids a scan of the table while no account can be at its limit.
        if self.0.len() >= MAX_KEYS_PER_ACCOUNT
            && self.iter().filter(is_own).count() >= MAX_KEYS_PER_ACCOUNT
        {
            return Err(NodeKeyRejection::TooManyKeys { by: new.by });
        }

        let replaced = replaces.and_then(|id| self.get(id)).cloned();
        self.revoke(new.when, |key| key.node == new.node || Some(key) == replaced.as_ref());
        self.0.insert(id.to_owned(), new);
        Ok(true)
    }
}

/// Applies a change at this Unix time.
pub(crate) fn apply(
    state: &mut State,
    change: &NodeKeyChange,
    sender: &Authority,
    now: i64,
) -> Result<(), Rejection> {
    match change {
        NodeKeyChange::Register(registration) => {
            // A key for a name that is not in use would belong to whichever subcluster gets that name.
            let subcluster = registration.own_subcluster();
            if !state.has_subcluster(subcluster) {
                return Err(Rejection::NoSubcluster(subcluster.to_owned()));
            }
            register(state, registration, sender, now).map_err(Rejection::NodeKey)
        }
        NodeKeyChange::Revoke { node, key: allowed } => {
            // The sender was authorized for one key. A newer one may belong to another subcluster.
            if let Some((current, _)) = state.node_keys.of_node(node)
                && !allowed.as_ref().is_some_and(|allowed| allowed == current || allowed == ANY_KEY)
            {
                return Err(Rejection::NodeKey(NodeKeyRejection::KeyChanged {
                    node: node.clone(),
                }));
            }
            state.node_keys.revoke(now, |key| key.node == *node);
            state.join_tokens.remove_unused(node);
            Ok(())
        }
    }
}

fn register(
    state: &mut State,
    registration: &NodeRegistration,
    sender: &Authority,
    now: i64,
) -> Result<(), NodeKeyRejection> {
    let mut replaces = registration.replaces.as_deref();
    let mut key = NodeKey {
        node: registration.node.clone(),
        subcluster: registration.subcluster.clone(),
        by: sender.who.clone(),
        creator: state.creator_of(&sender.credential),
        when: now,
        revoked: None,
    };
    if let Credential::JoinToken(hash) = &sender.credential {
        key.by = use_token(state, hash, registration)?.by;
        // The token's creator named this node, which authorizes replacing its previous key.
        replaces = Some(ANY_KEY);
    }
    if state.node_keys.add(&registration.key, key, replaces)? {
        // They could otherwise be used to replace the new key.
        state.join_tokens.remove_unused(&registration.node);
    }
    Ok(())
}

fn use_token(
    state: &mut State,
    hash: &str,
    registration: &NodeRegistration,
) -> Result<JoinToken, NodeKeyRejection> {
    let mut token = state.join_tokens.get(hash).ok_or(NodeKeyRejection::InvalidToken)?.clone();
    // The same key may use the token again, because its node may have missed the response.
    let used_by = token.used_by.get_or_insert_with(|| registration.key.clone());
    if *used_by != registration.key || token.subcluster != registration.own_subcluster() {
        return Err(NodeKeyRejection::InvalidToken);
    }
    if token.node != registration.node {
        let node = registration.node.clone();
        return Err(NodeKeyRejection::TokenOfOtherNode { owner: token.node, node });
    }
    state.join_tokens.0.insert(hash.to_owned(), token.clone());
    Ok(token)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::fixtures::{join_token, password, registration, send, with_accounts};
    use crate::{Command, JoinTokenChange};

    fn register(key: &str, node: &str) -> Command {
        Command::ChangeNodeKeys(NodeKeyChange::Register(registration(key, node)))
    }

    fn replace(key: &str, node: &str, replaces: &str) -> Command {
        let replaces = Some(replaces.to_owned());
        let registration = NodeRegistration { replaces, ..registration(key, node) };
        Command::ChangeNodeKeys(NodeKeyChange::Register(registration))
    }

    fn revoke(node: &str, key: Option<&str>) -> Command {
        let key = key.map(str::to_owned);
        Command::ChangeNodeKeys(NodeKeyChange::Revoke { node: node.into(), key })
    }

    fn as_root(state: &mut State, command: Command) -> Result<(), Rejection> {
        send(state, &Credential::Host, command, 0)
    }

    fn add_token(state: &mut State, hash: &str, node: &str) -> Credential {
        let token = JoinToken { expires: 60, ..join_token(&Credential::Host, node) };
        let change = JoinTokenChange::Create { hash: hash.into(), token };
        as_root(state, Command::ChangeJoinTokens(change)).unwrap();
        Credential::JoinToken(hash.into())
    }

    fn valid(state: &State) -> Vec<(&str, &str)> {
        state.node_keys.valid().map(|(id, key)| (id.as_str(), key.node.as_str())).collect()
    }

    #[test]
    fn registering_a_new_key_revokes_the_previous_key() {
        let state = &mut with_accounts(&[]);
        as_root(state, register("a", "mta1")).unwrap();
        as_root(state, register("b", "mta2")).unwrap();
        as_root(state, register("c", "mta1")).unwrap_err();
        as_root(state, replace("c", "mta1", "b")).unwrap_err();
        as_root(state, replace("c", "mta1", "a")).unwrap();
        assert_eq!(state.node_keys.replaced(), ["a"].into());
        assert_eq!(valid(state), [("b", "mta2"), ("c", "mta1")]);
        as_root(state, register("b", "mta1")).unwrap_err();
        as_root(state, revoke("mta2", Some(ANY_KEY))).unwrap();
        assert_eq!(valid(state), [("c", "mta1")]);
        as_root(state, replace("d", "renamed", "c")).unwrap();
        assert_eq!(valid(state), [("d", "renamed")]);
        as_root(state, replace("e", "renamed", ANY_KEY)).unwrap();
        assert_eq!(valid(state), [("e", "renamed")]);
    }

    #[test]
    fn revocation_spares_a_key_that_it_was_not_authorized_for() {
        let state = &mut with_accounts(&[]);
        as_root(state, register("b", "mta1")).unwrap();
        as_root(state, revoke("mta1", Some("a"))).unwrap_err();
        as_root(state, revoke("mta1", None)).unwrap_err();
        as_root(state, revoke("mta1", Some("b"))).unwrap();
    }

    #[test]
    fn repeated_registration_does_not_restore_a_revoked_key() {
        let state = &mut with_accounts(&[]);
        as_root(state, register("a", "mta1")).unwrap();
        as_root(state, revoke("mta1", Some(ANY_KEY))).unwrap();
        as_root(state, register("a", "mta1")).unwrap_err();
        assert_eq!(valid(state), []);
        state.node_keys.remove_expired(REVOKED_KEY_RETENTION + 1);
        assert_eq!(state.node_keys.iter().count(), 0, "the revoked key is eventually removed");
    }

    #[test]
    fn token_registers_its_node_once_before_it_expires() {
        let state = &mut with_accounts(&[]);
        send(state, &Credential::JoinToken("t".into()), register("a", "mta1"), 0).unwrap_err();
        let token = add_token(state, "t", "mta1");
        send(state, &token, register("a", "mta2"), 0).unwrap_err();
        let elsewhere = NodeRegistration { subcluster: None, ..registration("a", "mta1") };
        let elsewhere = Command::ChangeNodeKeys(NodeKeyChange::Register(elsewhere));
        send(state, &token, elsewhere, 0).unwrap_err();
        send(state, &token, register("a", "mta1"), 61).unwrap_err();
        assert_eq!(valid(state), []);
        send(state, &token, register("a", "mta1"), 60).unwrap();
        assert_eq!(state.node_keys.get("a").unwrap().by, "postmaster");
        send(state, &token, register("a", "mta1"), 90).unwrap();
        send(state, &token, register("b", "mta1"), 0).unwrap_err();
        assert_eq!(valid(state), [("a", "mta1")]);
    }

    #[test]
    fn registering_or_revoking_a_node_removes_its_unused_tokens() {
        let state = &mut with_accounts(&[]);
        let first = add_token(state, "s", "mta1");
        let second = add_token(state, "t", "mta1");
        let other = add_token(state, "other", "mta2");
        send(state, &second, register("a", "mta1"), 0).unwrap();
        send(state, &first, register("b", "mta1"), 0).unwrap_err();
        let third = add_token(state, "u", "mta1");
        as_root(state, revoke("mta1", Some(ANY_KEY))).unwrap();
        send(state, &third, register("b", "mta1"), 0).unwrap_err();
        assert_eq!(valid(state), []);
        send(state, &other, register("b", "mta2"), 0).unwrap();
    }

    #[test]
    fn budget_counts_revoked_keys_and_rejects_only_its_account() {
        let state = &mut with_accounts(&["admin"]);
        as_root(state, register("a", "mta1")).unwrap();
        let revoked = NodeKey { revoked: Some(0), ..state.node_keys.get("a").unwrap().clone() };
        for number in 1..MAX_KEYS_PER_ACCOUNT {
            state.node_keys.0.insert(number.to_string(), revoked.clone());
        }
        as_root(state, register("b", "mta2")).unwrap_err();
        let admin = password(state, "admin");
        send(state, &admin, register("b", "mta2"), 0).unwrap();
        as_root(state, revoke("mta1", Some(ANY_KEY))).unwrap();
    }
}
