//! Creates a subcluster from the history of another.

use std::io::BufReader;
use std::path::Path;

use ecconfigd_git::protocol::{FetchRequest, Id};
use ecconfigd_policy::approval::PROPOSALS;
use ecconfigd_repository::{Error, Quarantine, RUNNING, RefUpdate, RefValue, Store, Subcluster};
use ecconfigd_state::{CANCELLED, Origin};

use crate::PreparedChange;

/// Prepares a new subcluster with the branches and tags of `source`. Proposals are left out, and so is `running`, which
/// describes nodes that do not belong to the new subcluster. A large pack is spooled to `spool_dir`.
///
/// # Errors
/// If `source` has no revision, is in CONFLICT or cannot be read.
pub fn copy(store: &Store, source: &Subcluster, spool_dir: &Path) -> Result<PreparedChange, Error> {
    source.check_not_in_conflict()?;
    source.head()?;
    prepare_with_refs(store, source, spool_dir, |RefValue { name, .. }| {
        name != RUNNING && !name.starts_with(PROPOSALS) && !name.starts_with(CANCELLED)
    })
}

/// Prepares to recreate a deleted subcluster with all its refs. A large pack is spooled to `spool_dir`.
pub fn restore(
    store: &Store,
    removed: &Subcluster,
    spool_dir: &Path,
) -> Result<PreparedChange, Error> {
    let mut prepared = prepare_with_refs(store, removed, spool_dir, |_| true)?;
    prepared.change.origin = Some(Origin::Undeleted);
    Ok(prepared)
}

fn prepare_with_refs(
    store: &Store,
    source: &Subcluster,
    spool_dir: &Path,
    include: impl Fn(&RefValue) -> bool,
) -> Result<PreparedChange, Error> {
    let snapshot = source.snapshot();
    let included = snapshot.refs().iter().filter(|reference| include(reference));
    let created = |reference: &RefValue| RefUpdate {
        name: reference.name.clone(),
        old: Id::ZERO,
        new: reference.target,
    };
    let updates: Vec<RefUpdate> = included.map(created).collect();
    let wants = updates.iter().map(|update| update.new).collect();
    let clone = FetchRequest { wants, done: true, ..FetchRequest::default() };
    let pack = loop {
        match source.fetch(&clone, None, spool_dir, &|| true) {
            Err(Error::InProgress(in_progress)) => in_progress.wait(),
            response => break response?.pack,
        }
    };
    let pack = pack.expect("a fetch with `done` always returns a pack");
    let quarantine = Quarantine::receive_standalone(store.dir(), BufReader::new(pack.reader()))?;
    let mut prepared = PreparedChange::new(updates, quarantine);
    prepared.change.origin = Some(Origin::CopiedFrom(source.name().to_string()));
    Ok(prepared)
}
