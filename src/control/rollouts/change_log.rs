//! The recorded changes and the repositories, as the planner reads them.

use std::collections::{BTreeMap, BTreeSet};

use ecconfigd_changes::secrets;
use ecconfigd_fleet::rollout::{ChangeLog, CommittedChange};
use ecconfigd_git::merge::revision::renamed_paths;
use ecconfigd_git::protocol::Id;
use ecconfigd_replication::Keyring;
use ecconfigd_state::Changes;

use crate::App;

/// Its methods block.
pub(crate) struct RecordedChanges<'a> {
    pub(crate) app: &'a App,
    pub(crate) changes: &'a Changes,
}

impl ChangeLog for RecordedChanges<'_> {
    fn changes(&self, subcluster: &str, base: Id, head: Id) -> Vec<CommittedChange> {
        self.changes.between(subcluster, base, head)
    }

    fn changed_files(&self, name: &str, from: Id, to: Id) -> Option<BTreeSet<String>> {
        let subcluster = self.app.store.get_if_open(name)?.ok()?;
        let keys = || Keyring::of(&self.app.log).private_keys(name);
        let files = secrets::changed_plaintexts(&subcluster, from, to, keys);
        files.inspect_err(|error| tracing::debug!("cannot compare {to} of {name}: {error}")).ok()
    }

    fn renames(&self, name: &str, from: Id, to: Id) -> Option<BTreeMap<String, String>> {
        let subcluster = self.app.store.get_if_open(name)?.ok()?;
        subcluster.read(|repository| Ok(renamed_paths(repository, from, to)?)).ok()
    }
}
