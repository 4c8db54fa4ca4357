//! The recorded changes and the repositories, as the planner reads them.

use std::collections::{BTreeMap, BTreeSet};

use ecconfigd_api::ReleaseId;
use ecconfigd_changes::{known_nodes, secrets, unaffected_by_release};
use ecconfigd_fleet::rollout::{ChangeLog, CommittedChange};
use ecconfigd_git::merge::revision::renamed_paths;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_replication::Keyring;
use ecconfigd_settings::SETTINGS_NAME;
use ecconfigd_state::Changes;
use tokio::runtime::Handle;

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

    fn unaffected_nodes(
        &self,
        name: &str,
        from: ReleaseId,
        to: ReleaseId,
    ) -> Option<Vec<BTreeSet<String>>> {
        let mut changed = self.changed_files(name, from.own, to.own)?;
        let mut in_global = self.changed_files(GLOBAL, from.global, to.global)?;
        in_global.remove(SETTINGS_NAME);
        changed.extend(in_global.iter().map(|path| format!("{GLOBAL}/{path}")));
        let reports = Handle::current().block_on(self.app.nodes.recent());
        let nodes = known_nodes(reports.most_trusted_first(), name);
        unaffected_by_release(&self.app.store, name, from, to, &changed, &nodes)
            .inspect_err(|error| tracing::debug!("cannot evaluate {} of {name}: {error}", to.own))
            .ok()
    }
}
