//! `/accounts/NAME/impact` and `/tokens/ID/impact`: what depends on a credential.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::RegisteredKey;

/// The query parameter with which a removal or a revocation also revokes the keys of [`RevocationImpact::nodes`].
pub const REVOKE_NODES: &str = "revoke_nodes";

const MAX_NAMED_NODES: usize = 100;

/// What ends with an account, a password or a token, and what does not.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RevocationImpact {
    /// The API tokens and logins that end, as `ACCOUNT/NAME`.
    pub tokens: Vec<String>,
    /// The nodes whose unused join tokens end.
    pub join_tokens: Vec<String>,
    /// The proposals and scheduled changes that can no longer go live, as `SUBCLUSTER/NAME`.
    pub changes: Vec<String>,
    /// The proposals that lose an approval, as `SUBCLUSTER/NAME`.
    pub approvals: Vec<String>,
    /// The accounts that have got their passwords from this one, directly or through others. They stay valid.
    pub accounts: Vec<String>,
    /// The nodes that the credential, or one of those accounts, has registered. Their keys stay valid unless they are
    /// revoked too.
    pub nodes: Vec<RegisteredKey>,
    /// The nodes of each subcluster to which the credential has committed, or all nodes for `global`. A committed
    /// script could have copied their keys, which stay valid unless they are already revoked. Nodes that never had a
    /// key are not listed.
    pub exposed_nodes: Vec<String>,
    /// The servers that the account, or one of those accounts, has admitted. They stay members.
    #[serde(default)]
    pub servers: Vec<String>,
    /// The secrets that the credential could read, directly or through a node.
    pub secrets: Vec<ReadableSecrets>,
}

impl RevocationImpact {
    /// A label and a list for each kind of thing that ends. Empty lists are omitted.
    pub fn ended(&self) -> Vec<(&'static str, String)> {
        let lists = [
            ("Ends the API tokens", &self.tokens),
            ("Ends the join tokens for", &self.join_tokens),
            ("Ends the waiting changes", &self.changes),
            ("Ends the approvals of", &self.approvals),
        ];
        let lists = lists.into_iter().filter(|(_, list)| !list.is_empty());
        lists.map(|(label, list)| (label, list.join(", "))).collect()
    }

    /// Like [`Self::ended`], for the accounts, the nodes, and the secrets of each subcluster.
    pub fn remaining(&self) -> Vec<(&'static str, String)> {
        let mut facts = Vec::new();
        if !self.accounts.is_empty() {
            facts.push(("Has set up the accounts", self.accounts.join(", ")));
        }
        if !self.nodes.is_empty() {
            facts.push(("Has registered the nodes", self.node_names()));
        }
        if !self.exposed_nodes.is_empty() {
            facts.push(("Has committed files for the nodes", self.exposed_nodes.join(", ")));
        }
        if !self.servers.is_empty() {
            facts.push(("Has admitted the servers", self.servers.join(", ")));
        }
        facts.extend(
            self.secrets.iter().map(|secrets| ("Could read the secrets", secrets.describe())),
        );
        facts
    }

    /// The names of the nodes, separated by commas. Of a whole fleet, only those registered last are named.
    pub fn node_names(&self) -> String {
        let mut keys = Vec::from_iter(&self.nodes);
        keys.sort_by_key(|key| key.when);
        let older = keys.len().saturating_sub(MAX_NAMED_NODES);
        let names = Vec::from_iter(keys[older..].iter().map(|key| key.node.as_str())).join(", ");
        if older == 0 { names } else { format!("{names} and {older} older ones") }
    }
}

impl ReadableSecrets {
    fn describe(&self) -> String {
        let Self { subcluster, count, paths } = self;
        let listed = paths.join(", ");
        match count.map(|count| count.saturating_sub(paths.len())) {
            None => format!("all of {subcluster}, whose repository cannot be read"),
            Some(0) => format!("{listed} in {subcluster}"),
            Some(more) => format!("{listed} and {more} more in {subcluster}"),
        }
    }
}

/// The secrets in the newest revision of one subcluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReadableSecrets {
    /// The name of the subcluster.
    pub subcluster: String,
    /// How many secrets it has; `None` if the server cannot read its repository.
    pub count: Option<usize>,
    /// The first 100 paths.
    pub paths: Vec<String>,
}
