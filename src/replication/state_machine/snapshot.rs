//! The form in which snapshots are sent: the whole replicated state, without the objects of the
//! repositories. Those are fetched from another member before the snapshot is installed.

use std::sync::Arc;

use ecconfigd_accounts::StoredAccounts;
use ecconfigd_base::audit::AuditRecord;
use ecconfigd_repository::{Overrides, Ref, Snapshot, Store, SubclusterName};
use serde::{Deserialize, Serialize};

use crate::membership::Admissions;
use crate::state_machine::StateTable;
use crate::state_machine::node_keys::NodeKeys;
use crate::state_machine::outbox::Outbox;
use crate::state_machine::pushers::Pushers;

/// The newest version of this form.
pub(crate) const VERSION: u32 = 2;

/// The replicated state but for the members, whom openraft sends beside it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotManifest {
    pub(crate) version: u32,
    pub(crate) subclusters: Vec<SubclusterState>,
    pub(super) accounts: StoredAccounts,
    #[serde(rename = "roster")]
    pub(super) admissions: Admissions,
    #[serde(default, skip_serializing_if = "StateTable::is_empty")]
    pub(super) audit: StateTable<AuditRecord>,
    #[serde(default, skip_serializing_if = "Pushers::is_empty")]
    pub(super) pushers: Pushers,
    #[serde(default, skip_serializing_if = "NodeKeys::is_empty")]
    pub(super) node_keys: NodeKeys,
    #[serde(default, skip_serializing_if = "Outbox::is_empty")]
    pub(super) outbox: Outbox,
}

/// The references and overrides of a subcluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SubclusterState {
    pub(crate) name: String,
    pub(crate) refs: Vec<Ref>,
    #[serde(rename = "orders")]
    pub(crate) overrides: Overrides,
}

/// The subclusters of a server that stands alone, when it begins a cluster.
pub(crate) fn subcluster_states_of(store: &Store) -> Vec<SubclusterState> {
    let of = |(name, snapshot): (SubclusterName, Arc<Snapshot>)| {
        let refs = snapshot.refs().iter().map(|r| (r.name.clone(), r.target)).collect();
        SubclusterState { name: name.to_string(), refs, overrides: snapshot.overrides.clone() }
    };
    store.snapshots().into_iter().map(of).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Members of neighbouring versions exchange this form.
    const SENT: &str = r#"{"version":2,"subclusters":[{"name":"default","refs":[["refs/heads/boot","86c149105d4a2b0fa0a4a01fe85c5e5a7e1c5b11"]],"orders":{"conflict":null,"master":"m2"}}],"accounts":{"jane":{"role":"reader","hash":"$argon2id$v=19$m=19456,t=2,p=1$c2FsdA$aGFzaA"}},"roster":{"m2":{"key":"sha256//AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=","id":7}}}"#;

    #[test]
    fn a_snapshot_has_the_form_that_it_has_always_had() {
        let read: SnapshotManifest = serde_json::from_str(SENT).unwrap();
        assert_eq!(serde_json::to_string(&read).unwrap(), SENT);
    }
}
