//! Node keys, and the join tokens that allow registering them. Timestamps come from the member that submitted a
//! change, so that all members reach the same result.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::StateTable;

/// How long a revoked key is retained to block its registration, in seconds.
const REVOKED_KEY_RETENTION: i64 = 90 * 24 * 60 * 60;
/// How long an expired token is retained, in seconds, so that a node that missed the response can retry.
const TOKEN_RETENTION: i64 = 24 * 60 * 60;
/// Matches a node's current key, whatever it is, when replacing it.
pub const ANY_KEY: &str = "any";
const MAX_TOKENS: usize = 10_000;

/// The registration of a node's key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeKey {
    /// The name of the node, in lower case.
    pub node: String,
    /// The node's subcluster at registration, if it reported one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subcluster: Option<String>,
    /// The account that registered the key.
    pub by: String,
    /// The time of registration, in Unix time.
    pub when: i64,
    /// The time of revocation, in Unix time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revoked: Option<i64>,
}

impl NodeKey {
    /// The node's subcluster at registration. A node without a cluster.boot is in `default`.
    pub fn own_subcluster(&self) -> &str {
        self.subcluster.as_deref().unwrap_or("default")
    }
}

/// Allows registering one node once, without a password.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct JoinToken {
    node: String,
    /// The account that created the token.
    by: String,
    /// The token's expiry, in Unix time.
    until: i64,
    /// The key that was registered with the token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    used_by: Option<String>,
}

/// A join token that has neither expired nor been used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnusedToken<'a> {
    /// The node that may use the token.
    pub node: &'a str,
    /// The subcluster that the node must register for.
    pub subcluster: &'a str,
    /// The account that created the token.
    pub by: &'a str,
    /// The token's expiry, in Unix time.
    pub until: i64,
}

/// The ID of a token with this hex SHA-256 that is bound to this subcluster.
pub fn token_id(hash: &str, subcluster: &str) -> String {
    format!("{hash}/{subcluster}")
}

/// A change to the node keys or join tokens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeKeyChange {
    /// Registers a key and revokes the node's previous key.
    Register {
        /// The key ID.
        key: String,
        /// The node, the registering account and the time.
        registration: NodeKey,
        /// The ID of the key being replaced, or [`ANY_KEY`]. That key may be registered under another node name.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        replaces: Option<String>,
        /// The ID of the join token; `None` if an administrator registers the node.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        token: Option<String>,
    },
    /// Revokes a node's key, if it has one, and its unused tokens.
    Revoke {
        /// The name of the node, in lower case.
        node: String,
        /// The time of revocation, in Unix time.
        when: i64,
    },
    /// Revokes a node's unused tokens, and leaves its key valid.
    RevokeTokens {
        /// The name of the node, in lower case.
        node: String,
    },
    /// Creates a join token for a node.
    AddToken {
        /// The [`token_id`].
        hash: String,
        /// The name of the node, in lower case.
        node: String,
        /// The account that created the token.
        by: String,
        /// The token's expiry, in Unix time.
        until: i64,
    },
}

/// Why a [`NodeKeyChange`] was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum NodeKeyRejection {
    /// The join token limit has been reached.
    #[error("too many node tokens exist; wait for some to expire")]
    TooManyTokens,
    /// The join token is unknown, used or expired.
    #[error("the node token has expired or was already used")]
    InvalidToken,
    /// The tokens of this node were used or revoked while their revocation was on its way.
    #[error(
        "node {0} has no unused token\n\
         hint: if someone else has used a token, run `eccfg nodes revoke {0}` to revoke the key"
    )]
    NoUnusedToken(String),
    /// The join token was created for another node.
    #[error("the node token is for node {owner}, not {node}")]
    TokenOfOtherNode {
        /// The node that the token names.
        owner: String,
        /// The node that presented it.
        node: String,
    },
    /// A revoked key cannot be registered again.
    #[error("this key was revoked; node {node} needs a new key")]
    Revoked {
        /// The node that had the key.
        node: String,
    },
    /// The key is registered under another name.
    #[error("this key is already registered to node {owner}")]
    KeyOfOtherNode {
        /// The name that the key is registered under.
        owner: String,
    },
    /// The node has another key, which the change does not replace.
    #[error("node {node} is already registered (by {by})")]
    NodeExists {
        /// The name of the node.
        node: String,
        /// The account that registered its key.
        by: String,
    },
}

/// All keys by ID, and all tokens by [`token_id`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeKeys {
    pub(crate) keys: StateTable<NodeKey>,
    pub(crate) tokens: StateTable<JoinToken>,
}

impl NodeKeys {
    /// Whether this node has an unrevoked key.
    pub fn is_registered(&self, node: &str) -> bool {
        self.valid().any(|(_, key)| key.node == node)
    }

    /// The nodes that have a revoked key and no valid one.
    pub fn revoked_nodes(&self) -> BTreeSet<&str> {
        let revoked = self.keys.iter().filter(|(_, key)| key.revoked.is_some());
        let mut nodes: BTreeSet<&str> = revoked.map(|(_, key)| key.node.as_str()).collect();
        self.valid().for_each(|(_, key)| _ = nodes.remove(key.node.as_str()));
        nodes
    }

    /// Discards the join tokens.
    pub fn without_tokens(self) -> Self {
        Self { tokens: StateTable::default(), ..self }
    }

    /// The registration of a key, even if it was revoked.
    pub fn get(&self, key: &str) -> Option<&NodeKey> {
        self.keys.get(key)
    }

    /// The unrevoked keys, with their IDs.
    pub fn valid(&self) -> impl Iterator<Item = (&String, &NodeKey)> {
        self.keys.iter().filter(|(_, key)| key.revoked.is_none())
    }

    /// The ID of the token with this hex SHA-256, and the subcluster that it is bound to.
    pub fn find_token(&self, hash: &str) -> Option<(&str, &str)> {
        let id = self.tokens.first_key_from(hash)?;
        Some((id, id.strip_prefix(hash)?.strip_prefix('/')?))
    }

    /// The tokens that can still register a node at this time.
    pub fn unused_tokens(&self, now: i64) -> impl Iterator<Item = UnusedToken<'_>> {
        let unused = move |token: &JoinToken| token.used_by.is_none() && now <= token.until;
        self.tokens.iter().filter(move |(_, token)| unused(token)).filter_map(|(id, token)| {
            let (_, subcluster) = id.split_once('/')?;
            Some(UnusedToken { node: &token.node, subcluster, by: &token.by, until: token.until })
        })
    }

    /// Whether the token with this ID is valid at this time, or was already used for this key.
    pub fn allows(&self, id: &str, key: &str, when: i64) -> bool {
        self.tokens.get(id).is_some_and(|token| match &token.used_by {
            Some(used_by) => used_by == key,
            None => when <= token.until,
        })
    }

    pub(crate) fn apply(&mut self, change: &NodeKeyChange) -> Result<(), NodeKeyRejection> {
        match change {
            NodeKeyChange::Register { key, registration, replaces, token } => match token {
                Some(token) => self.register_with_token(key, registration, token)?,
                None => self.register(key, registration, replaces.as_deref())?,
            },
            NodeKeyChange::Revoke { node, when } => {
                self.revoke(*when, |_, key| key.node == *node);
                self.remove_unused_tokens(node);
            }
            NodeKeyChange::RevokeTokens { node } => {
                let before = self.tokens.len();
                self.remove_unused_tokens(node);
                if self.tokens.len() == before {
                    return Err(NodeKeyRejection::NoUnusedToken(node.clone()));
                }
            }
            NodeKeyChange::AddToken { hash, node, by, until } => {
                if self.tokens.len() >= MAX_TOKENS {
                    return Err(NodeKeyRejection::TooManyTokens);
                }
                if !self.tokens.contains_key(hash) {
                    let (node, by) = (node.clone(), by.clone());
                    let token = JoinToken { node, by, until: *until, used_by: None };
                    self.tokens.insert(hash.clone(), token);
                }
            }
        }
        Ok(())
    }

    fn register_with_token(
        &mut self,
        key: &str,
        registration: &NodeKey,
        hash: &str,
    ) -> Result<(), NodeKeyRejection> {
        let token = self.tokens.get(hash).filter(|_| self.allows(hash, key, registration.when));
        let mut token = token.ok_or(NodeKeyRejection::InvalidToken)?.clone();
        if token.node != registration.node {
            let (owner, node) = (token.node, registration.node.clone());
            return Err(NodeKeyRejection::TokenOfOtherNode { owner, node });
        }
        // The token's creator named this node, which authorizes replacing its previous key.
        self.register(
            key,
            &NodeKey { by: token.by.clone(), ..registration.clone() },
            Some(ANY_KEY),
        )?;
        token.used_by = Some(key.to_owned());
        self.tokens.insert(hash.to_owned(), token);
        Ok(())
    }

    fn register(
        &mut self,
        key: &str,
        registration: &NodeKey,
        replaces: Option<&str>,
    ) -> Result<(), NodeKeyRejection> {
        let name = &registration.node;
        match self.keys.get(key) {
            Some(NodeKey { revoked: Some(_), node, .. }) => {
                return Err(NodeKeyRejection::Revoked { node: node.clone() });
            }
            Some(other) if other.node != *name => {
                return Err(NodeKeyRejection::KeyOfOtherNode { owner: other.node.clone() });
            }
            Some(_) => return Ok(()),
            None => {}
        }
        if let Some((current, NodeKey { by, .. })) = self.valid().find(|(_, key)| key.node == *name)
            && replaces != Some(current)
            && replaces != Some(ANY_KEY)
        {
            return Err(NodeKeyRejection::NodeExists { node: name.clone(), by: by.clone() });
        }
        self.revoke(registration.when, |id, current| current.node == *name || Some(id) == replaces);
        self.remove_unused_tokens(name);
        self.keys.insert(key.to_owned(), registration.clone());
        Ok(())
    }

    /// Removes a node's unused tokens, which could otherwise be used to replace its next key.
    fn remove_unused_tokens(&mut self, node: &str) {
        let unused = |token: &JoinToken| token.node == node && token.used_by.is_none();
        let hashes = self.tokens.iter().filter(|(_, token)| unused(token));
        let hashes: Vec<String> = hashes.map(|(hash, _)| hash.clone()).collect();
        hashes.iter().for_each(|hash| self.tokens.remove(hash));
    }

    fn revoke(&mut self, when: i64, is_target: impl Fn(&str, &NodeKey) -> bool) {
        let found = self.valid().filter(|(id, key)| is_target(id, key));
        let found: Vec<(String, NodeKey)> =
            found.map(|(id, key)| (id.clone(), key.clone())).collect();
        for (id, key) in found {
            self.keys.insert(id, NodeKey { revoked: Some(when), ..key });
        }
    }

    pub(crate) fn remove_expired(&mut self, now: i64) {
        self.keys.retain(|key| key.revoked.is_none_or(|when| now <= when + REVOKED_KEY_RETENTION));
        self.tokens.retain(|token| now <= token.until + TOKEN_RETENTION);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: i64 = 1_795_400_000;

    fn register(key: &str, node: &str, when: i64, token: Option<&str>) -> NodeKeyChange {
        let replaces = None;
        let (node, by) = (node.to_owned(), "admin".to_owned());
        let registration = NodeKey { node, subcluster: None, by, when, revoked: None };
        NodeKeyChange::Register {
            key: key.into(),
            registration,
            replaces,
            token: token.map(str::to_owned),
        }
    }

    fn replace(key: &str, node: &str, replaces: &str) -> NodeKeyChange {
        let NodeKeyChange::Register { key, registration, token, .. } =
            register(key, node, NOW, None)
        else {
            unreachable!()
        };
        NodeKeyChange::Register { key, registration, replaces: Some(replaces.into()), token }
    }

    fn revoke(node: &str, when: i64) -> NodeKeyChange {
        NodeKeyChange::Revoke { node: node.into(), when }
    }

    fn add_token(hash: &str, node: &str) -> NodeKeyChange {
        let (hash, node, by) = (hash.into(), node.into(), "postmaster".into());
        NodeKeyChange::AddToken { hash, node, by, until: NOW + 60 }
    }

    fn valid(keys: &NodeKeys) -> Vec<(&str, &str)> {
        keys.valid().map(|(id, key)| (id.as_str(), key.node.as_str())).collect()
    }

    #[test]
    fn registering_a_new_key_revokes_the_previous_key() {
        let mut keys = NodeKeys::default();
        keys.apply(&register("a", "mta1", NOW, None)).unwrap();
        keys.apply(&register("b", "mta2", NOW, None)).unwrap();
        keys.apply(&register("c", "mta1", NOW, None)).unwrap_err();
        keys.apply(&replace("c", "mta1", "b")).unwrap_err();
        keys.apply(&replace("c", "mta1", "a")).unwrap();
        assert_eq!(valid(&keys), [("b", "mta2"), ("c", "mta1")]);
        assert!(keys.get("a").unwrap().revoked.is_some());
        keys.apply(&register("b", "mta1", NOW, None)).unwrap_err();
        keys.apply(&revoke("mta2", NOW)).unwrap();
        assert_eq!(valid(&keys), [("c", "mta1")]);
        keys.apply(&replace("d", "renamed", "c")).unwrap();
        assert_eq!(valid(&keys), [("d", "renamed")]);
        keys.apply(&replace("e", "renamed", ANY_KEY)).unwrap();
        assert_eq!(valid(&keys), [("e", "renamed")]);
    }

    #[test]
    fn repeated_registration_does_not_restore_a_revoked_key() {
        let mut keys = NodeKeys::default();
        keys.apply(&register("a", "mta1", NOW, None)).unwrap();
        keys.apply(&revoke("mta1", NOW)).unwrap();
        keys.apply(&register("a", "mta1", NOW, None)).unwrap_err();
        assert_eq!(valid(&keys), []);
        keys.remove_expired(NOW + REVOKED_KEY_RETENTION + 1);
        assert!(keys.keys.is_empty(), "the revoked key is eventually removed");
    }

    #[test]
    fn token_registers_its_node_once_before_it_expires() {
        let mut keys = NodeKeys::default();
        keys.apply(&register("a", "mta1", NOW, Some("t"))).unwrap_err();
        keys.apply(&add_token("t", "mta1")).unwrap();
        keys.apply(&register("a", "mta2", NOW, Some("t"))).unwrap_err();
        keys.apply(&register("a", "mta1", NOW + 61, Some("t"))).unwrap_err();
        assert_eq!(valid(&keys), []);
        keys.apply(&register("a", "mta1", NOW + 60, Some("t"))).unwrap();
        assert_eq!(keys.get("a").unwrap().by, "postmaster");
        keys.apply(&register("a", "mta1", NOW + 90, Some("t"))).unwrap();
        keys.apply(&register("b", "mta1", NOW, Some("t"))).unwrap_err();
        assert_eq!(valid(&keys), [("a", "mta1")]);
    }

    #[test]
    fn token_is_found_with_its_subcluster_by_its_whole_hash() {
        let mut keys = NodeKeys::default();
        keys.apply(&add_token(&token_id("aa", "west"), "mta1")).unwrap();
        keys.apply(&add_token(&token_id("bb", "east"), "mta2")).unwrap();
        assert_eq!(keys.find_token("aa"), Some(("aa/west", "west")));
        for other in ["", "a", "ab", "b", "cc"] {
            assert_eq!(keys.find_token(other), None, "{other}");
        }
        assert!(!keys.allows("aa", "a", NOW));
        let listed = keys.unused_tokens(NOW).map(|token| (token.node, token.subcluster));
        assert_eq!(Vec::from_iter(listed), [("mta1", "west"), ("mta2", "east")]);
        assert_eq!(keys.unused_tokens(NOW + 61).count(), 0);
    }

    #[test]
    fn revoking_tokens_leaves_the_key_and_other_nodes_alone() {
        let mut keys = NodeKeys::default();
        keys.apply(&register("a", "mta1", NOW - 5, None)).unwrap();
        let registered = keys.keys.clone();
        for (hash, node) in [("s", "mta1"), ("t", "mta1"), ("u", "mta2"), ("v", "mta3")] {
            keys.apply(&add_token(hash, node)).unwrap();
        }
        for node in ["mta1", "mta2"] {
            let change = NodeKeyChange::RevokeTokens { node: node.into() };
            keys.apply(&change).unwrap();
            assert_eq!(keys.apply(&change), Err(NodeKeyRejection::NoUnusedToken(node.into())));
        }
        for (hash, node) in [("s", "mta1"), ("t", "mta1"), ("u", "mta2")] {
            keys.apply(&register("b", node, NOW, Some(hash))).unwrap_err();
        }
        assert!(keys.keys.iter().eq(registered.iter()));
        keys.apply(&register("b", "mta3", NOW, Some("v"))).unwrap();
    }

    #[test]
    fn registering_or_revoking_a_node_removes_its_unused_tokens() {
        let mut keys = NodeKeys::default();
        for hash in ["s", "t", "u"] {
            keys.apply(&add_token(hash, "mta1")).unwrap();
        }
        keys.apply(&add_token("other", "mta2")).unwrap();
        keys.apply(&register("a", "mta1", NOW, Some("t"))).unwrap();
        keys.apply(&register("b", "mta1", NOW, Some("s"))).unwrap_err();
        keys.apply(&add_token("s", "mta1")).unwrap();
        keys.apply(&revoke("mta1", NOW)).unwrap();
        keys.apply(&register("b", "mta1", NOW, Some("s"))).unwrap_err();
        assert_eq!(valid(&keys), []);
        keys.apply(&register("b", "mta2", NOW, Some("other"))).unwrap();
    }
}
