//! The recorded changes and the repositories, as the planner reads them.

use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ecconfigd_api::ReleaseId;
use ecconfigd_changes::{FileReaders, known_nodes, readers_in_release, secrets};
use ecconfigd_fleet::rollout::{ChangeLog, CommittedChange, PendingChange, pending_changes};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_replication::Keyring;
use ecconfigd_settings::SETTINGS_NAME;
use ecconfigd_state::Changes;
use tokio::runtime::Handle;

use crate::App;

/// After this time a result is computed again, because there may be new nodes, or files that have become readable.
const MAX_CACHE_AGE: Duration = Duration::from_secs(60);
/// Maximum number of results of each kind in a [`ComparisonCache`].
const MAX_CACHED: usize = 256;

/// Its methods block.
pub(crate) struct RecordedChanges<'a> {
    pub(crate) app: &'a App,
    pub(crate) changes: &'a Changes,
    pub(crate) cache: &'a ComparisonCache,
}

/// Recent comparisons of releases. Each reads the repositories, and every planning step repeats them.
#[derive(Default)]
pub(crate) struct ComparisonCache {
    pending: CachedComparisons<[PendingChange]>,
    unaffected: CachedComparisons<BTreeSet<String>>,
}

/// A subcluster and two of its releases.
type ReleasePair = (String, ReleaseId, ReleaseId);
type CachedComparisons<T> = RefCell<HashMap<ReleasePair, (Instant, Arc<T>)>>;

impl ComparisonCache {
    /// Called after a commit, which leaves the lists of pending changes unused. They can be long.
    pub(super) fn forget_pending(&mut self) {
        self.pending.get_mut().clear();
    }
}

fn cached<T: ?Sized>(
    cache: &CachedComparisons<T>,
    key: ReleasePair,
    compute: impl FnOnce() -> Arc<T>,
) -> Arc<T> {
    let mut cache = cache.borrow_mut();
    cache.retain(|_, (computed, _)| computed.elapsed() < MAX_CACHE_AGE);
    if cache.len() > MAX_CACHED {
        cache.clear();
    }
    cache.entry(key).or_insert_with(|| (Instant::now(), compute())).1.clone()
}

impl RecordedChanges<'_> {
    /// The known nodes of a subcluster, and which of them read the files that differ between two releases. `None` if
    /// the files cannot be read.
    pub(crate) fn readers(
        &self,
        name: &str,
        from: ReleaseId,
        to: ReleaseId,
    ) -> Option<(BTreeSet<String>, Vec<FileReaders>)> {
        let mut changed = self.changed_files(name, from.own, to.own)?;
        let mut in_global = self.changed_files(GLOBAL, from.global, to.global)?;
        in_global.remove(SETTINGS_NAME);
        changed.extend(in_global.iter().map(|path| format!("{GLOBAL}/{path}")));
        let reports = Handle::current().block_on(self.app.nodes.recent());
        let nodes = known_nodes(reports.most_trusted_first(), name);
        let readers = readers_in_release(&self.app.store, name, from, to, &changed, &nodes)
            .inspect_err(|error| tracing::debug!("cannot evaluate {} of {name}: {error}", to.own))
            .ok()?;
        Some((nodes.into_iter().map(|node| node.name).collect(), readers))
    }
}

impl ChangeLog for RecordedChanges<'_> {
    fn changes(&self, subcluster: &str, base: Id, head: Id) -> Vec<CommittedChange> {
        self.changes.between(subcluster, base, head)
    }

    fn revision(&self, name: &str, commit: Id) -> Option<u64> {
        self.app.store.get(name).ok()?.revision_of(commit)
    }

    fn changed_files(&self, name: &str, from: Id, to: Id) -> Option<BTreeSet<String>> {
        let subcluster = self.app.store.get(name).ok()?;
        let keys = || Keyring::of(&self.app.log).private_keys(name);
        let files = secrets::changed_plaintexts(&subcluster, None, from, to, keys);
        files.inspect_err(|error| tracing::debug!("cannot compare {to} of {name}: {error}")).ok()
    }

    fn unaffected_nodes(
        &self,
        name: &str,
        from: ReleaseId,
        to: ReleaseId,
    ) -> Arc<BTreeSet<String>> {
        cached(&self.cache.unaffected, (name.to_owned(), from, to), || {
            let (mut nodes, files) = self.readers(name, from, to).unwrap_or_default();
            nodes.retain(|node| !files.iter().any(|file| file.nodes.contains(node)));
            nodes.into()
        })
    }

    fn pending(&self, name: &str, stable: ReleaseId, release: ReleaseId) -> Arc<[PendingChange]> {
        if stable == release {
            return Arc::default();
        }
        let compute = || pending_changes(self, name, stable, release).into();
        cached(&self.cache.pending, (name.to_owned(), stable, release), compute)
    }
}
