//! The keys by which nodes are known, and the tokens with which they may be registered: a part of the
//! replicated state. Times are those of the member that submitted a change, so that all members come to the
//! same result.

use serde::{Deserialize, Serialize};

use crate::StateTable;

/// How long a revoked key is remembered, in seconds: 90 days. It cannot be registered again meanwhile.
const REVOKED_KEPT: i64 = 90 * 24 * 60 * 60;
/// How long a token is remembered after its end, in seconds: a node that missed the answer asks again.
const TOKEN_KEPT: i64 = 24 * 60 * 60;
/// Stands for whatever key a node has when another one is to take its place.
pub const ANY_KEY: &str = "any";
/// Maximum number of tokens.
const MAX_TOKENS: usize = 10_000;

/// The key of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeKey {
    /// The name of the node, in lower case.
    pub node: String,
    /// The subcluster that the node had when it was registered, if it said so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subcluster: Option<String>,
    /// Who has registered it.
    pub by: String,
    /// When, in seconds since 1970.
    pub when: i64,
    /// When it was revoked, in seconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revoked: Option<i64>,
}

impl NodeKey {
    /// The subcluster with which the node was registered. One without a cluster.boot has `default`.
    pub fn own_subcluster(&self) -> &str {
        self.subcluster.as_deref().unwrap_or("default")
    }
}

/// Lets somebody without a password register a node, once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct JoinToken {
    node: String,
    /// Who has made it.
    by: String,
    /// Its end, in seconds since 1970.
    until: i64,
    /// The key that was registered with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    used_by: Option<String>,
}

/// A change of the nodes' keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeKeyChange {
    /// A node is known by this key from now on, and by no earlier one.
    Register {
        /// The id of the key.
        key: String,
        /// Whose key it is, who registers it, and when.
        of: NodeKey,
        /// The id of the key whose place it takes, or [`ANY_KEY`]. The node may have had another name.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        replaces: Option<String>,
        /// The SHA-256 of the token that allows this, in hexadecimal digits; none for an administrator.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        token: Option<String>,
    },
    /// The key of this node opens nothing any more.
    Revoke {
        /// The name of the node, in lower case.
        node: String,
        /// Seconds since 1970.
        when: i64,
    },
    /// Whoever has the token may register this node.
    AddToken {
        /// The SHA-256 of the token, in hexadecimal digits.
        hash: String,
        /// The name of the node, in lower case.
        node: String,
        /// Who has made the token.
        by: String,
        /// Seconds since 1970.
        when: i64,
        /// The end of the token, in seconds since 1970.
        until: i64,
    },
}

/// Why a [`NodeKeyChange`] was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum NodeKeyRejection {
    /// The limit of join tokens has been reached.
    #[error("there are too many tokens that nobody has used")]
    TooManyTokens,
    /// The join token is unknown, used or expired.
    #[error("this token was used already, or its time is over")]
    InvalidToken,
    /// The join token was created for another node.
    #[error("this token is for the node {owner}, not for {node}")]
    TokenOfOtherNode {
        /// The node that the token names.
        owner: String,
        /// The node that has presented it.
        node: String,
    },
    /// A revoked key cannot be registered again.
    #[error("this key of {node} was revoked: the node must make another one")]
    Revoked {
        /// The node that had the key.
        node: String,
    },
    /// The key is registered under another name.
    #[error("this is the key of another node, {owner}")]
    KeyOfOtherNode {
        /// That name.
        owner: String,
    },
    /// The node has another key, which the change does not replace.
    #[error("there is a node {node} already, which {by} has registered")]
    NodeExists {
        /// The name of the node.
        node: String,
        /// The account that registered its key.
        by: String,
    },
}

/// All keys by their ids, and all tokens by their hashes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeKeys {
    pub(crate) keys: StateTable<NodeKey>,
    #[serde(default)]
    pub(crate) tokens: StateTable<JoinToken>,
}

impl NodeKeys {
    /// Whether the node of this name has a key that is not revoked.
    pub fn is_registered(&self, node: &str) -> bool {
        self.valid().any(|(_, key)| key.node == node)
    }

    /// The keys alone.
    pub fn without_tokens(self) -> Self {
        Self { tokens: StateTable::default(), ..self }
    }

    /// Whose key this is, even if it was revoked.
    pub fn get(&self, key: &str) -> Option<&NodeKey> {
        self.keys.get(key)
    }

    /// The keys that are not revoked, with their ids.
    pub fn valid(&self) -> impl Iterator<Item = (&String, &NodeKey)> {
        self.keys.iter().filter(|(_, key)| key.revoked.is_none())
    }

    /// Whether a token with this hash can be used at this time, or has been used for this key.
    pub fn allows(&self, hash: &str, key: &str, when: i64) -> bool {
        self.tokens.get(hash).is_some_and(|token| match &token.used_by {
            Some(used_by) => used_by == key,
            None => when <= token.until,
        })
    }

    /// Makes a change. One that is made again changes nothing.
    pub(crate) fn apply(&mut self, change: &NodeKeyChange) -> Result<(), NodeKeyRejection> {
        match change {
            NodeKeyChange::Register { key, of, replaces, token } => {
                match token {
                    Some(token) => self.register_with_token(key, of, token)?,
                    None => self.register(key, of, replaces.as_deref())?,
                }
                self.forget_old(of.when);
            }
            NodeKeyChange::Revoke { node, when } => {
                self.revoke(*when, |_, key| key.node == *node);
                self.end_tokens(node);
                self.forget_old(*when);
            }
            NodeKeyChange::AddToken { hash, node, by, when, until } => {
                self.forget_old(*when);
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
        of: &NodeKey,
        hash: &str,
    ) -> Result<(), NodeKeyRejection> {
        let token = self.tokens.get(hash).filter(|_| self.allows(hash, key, of.when));
        let mut token = token.ok_or(NodeKeyRejection::InvalidToken)?.clone();
        if token.node != of.node {
            let (owner, node) = (token.node, of.node.clone());
            return Err(NodeKeyRejection::TokenOfOtherNode { owner, node });
        }
        // Whoever made the token has named the node, so an earlier key has had its time.
        self.register(key, &NodeKey { by: token.by.clone(), ..of.clone() }, Some(ANY_KEY))?;
        token.used_by = Some(key.to_owned());
        self.tokens.insert(hash.to_owned(), token);
        Ok(())
    }

    fn register(
        &mut self,
        key: &str,
        of: &NodeKey,
        replaces: Option<&str>,
    ) -> Result<(), NodeKeyRejection> {
        let name = &of.node;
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
        if let Some((present, NodeKey { by, .. })) = self.valid().find(|(_, it)| it.node == *name)
            && replaces != Some(present)
            && replaces != Some(ANY_KEY)
        {
            return Err(NodeKeyRejection::NodeExists { node: name.clone(), by: by.clone() });
        }
        self.revoke(of.when, |id, present| present.node == *name || Some(id) == replaces);
        self.end_tokens(name);
        self.keys.insert(key.to_owned(), of.clone());
        Ok(())
    }

    /// Ends the tokens for a node that nobody has used: with one of them its next key could be pushed out.
    fn end_tokens(&mut self, node: &str) {
        let unused = |token: &JoinToken| token.node == node && token.used_by.is_none();
        let ended = self.tokens.iter().filter(|(_, token)| unused(token));
        let ended: Vec<String> = ended.map(|(hash, _)| hash.clone()).collect();
        ended.iter().for_each(|hash| self.tokens.remove(hash));
    }

    fn revoke(&mut self, when: i64, is_meant: impl Fn(&str, &NodeKey) -> bool) {
        let found = self.valid().filter(|(id, key)| is_meant(id, key));
        let found: Vec<(String, NodeKey)> =
            found.map(|(id, key)| (id.clone(), key.clone())).collect();
        for (id, key) in found {
            self.keys.insert(id, NodeKey { revoked: Some(when), ..key });
        }
    }

    fn forget_old(&mut self, now: i64) {
        let is_old = |key: &NodeKey| key.revoked.is_some_and(|when| when + REVOKED_KEPT < now);
        let old: Vec<String> =
            self.keys.iter().filter(|(_, key)| is_old(key)).map(|(id, _)| id.clone()).collect();
        old.iter().for_each(|id| self.keys.remove(id));
        let over = self.tokens.iter().filter(|(_, token)| token.until + TOKEN_KEPT < now);
        let over: Vec<String> = over.map(|(hash, _)| hash.clone()).collect();
        over.iter().for_each(|hash| self.tokens.remove(hash));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: i64 = 1_795_400_000;

    fn register(key: &str, node: &str, when: i64, token: Option<&str>) -> NodeKeyChange {
        let replaces = None;
        let (node, by) = (node.to_owned(), "admin".to_owned());
        let of = NodeKey { node, subcluster: None, by, when, revoked: None };
        NodeKeyChange::Register { key: key.into(), of, replaces, token: token.map(str::to_owned) }
    }

    fn replace(key: &str, node: &str, replaces: &str) -> NodeKeyChange {
        let NodeKeyChange::Register { key, of, token, .. } = register(key, node, NOW, None) else {
            unreachable!()
        };
        NodeKeyChange::Register { key, of, replaces: Some(replaces.into()), token }
    }

    fn revoke(node: &str, when: i64) -> NodeKeyChange {
        NodeKeyChange::Revoke { node: node.into(), when }
    }

    fn add_token(hash: &str, node: &str) -> NodeKeyChange {
        let (hash, node, by) = (hash.into(), node.into(), "jane".into());
        NodeKeyChange::AddToken { hash, node, by, when: NOW, until: NOW + 60 }
    }

    fn valid(keys: &NodeKeys) -> Vec<(&str, &str)> {
        keys.valid().map(|(id, key)| (id.as_str(), key.node.as_str())).collect()
    }

    #[test]
    fn a_node_has_one_key_and_an_earlier_one_is_revoked() {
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
    fn a_revoked_key_does_not_come_back_with_a_repeated_entry() {
        let mut keys = NodeKeys::default();
        keys.apply(&register("a", "mta1", NOW, None)).unwrap();
        keys.apply(&revoke("mta1", NOW)).unwrap();
        keys.apply(&register("a", "mta1", NOW, None)).unwrap_err();
        assert_eq!(valid(&keys), []);
        keys.apply(&revoke("mta2", NOW + REVOKED_KEPT + 1)).unwrap();
        assert!(keys.keys.is_empty(), "it is forgotten in the end");
    }

    #[test]
    fn a_token_registers_its_node_once_and_in_time() {
        let mut keys = NodeKeys::default();
        keys.apply(&register("a", "mta1", NOW, Some("t"))).unwrap_err();
        keys.apply(&add_token("t", "mta1")).unwrap();
        keys.apply(&register("a", "mta2", NOW, Some("t"))).unwrap_err();
        keys.apply(&register("a", "mta1", NOW + 61, Some("t"))).unwrap_err();
        assert_eq!(valid(&keys), []);
        keys.apply(&register("a", "mta1", NOW + 60, Some("t"))).unwrap();
        assert_eq!(keys.get("a").unwrap().by, "jane");
        keys.apply(&register("a", "mta1", NOW + 90, Some("t"))).unwrap();
        keys.apply(&register("b", "mta1", NOW, Some("t"))).unwrap_err();
        assert_eq!(valid(&keys), [("a", "mta1")]);
    }

    #[test]
    fn other_tokens_for_a_node_end_when_it_is_registered_or_revoked() {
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
