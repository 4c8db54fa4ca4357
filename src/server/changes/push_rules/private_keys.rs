//! Keeps private keys in clear text out of the history, which every account can read and nobody may rewrite.

use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_momentum::masking::contains_private_key;
use ecconfigd_repository::{Error, LargeObjectGuard, Subcluster};
use ecconfigd_settings::ValidationAction;
use ecconfigd_validation::has_new_private_key;
use git2::{Oid, Repository};

use super::tree_rules::reject_path;
use crate::{ConfigStore, active_settings};

/// Checks a file that differs from the one at its `path` in each of the trees `bases`. `repository` includes the
/// quarantined objects.
///
/// # Errors
/// [`Error::BadPack`] if it has a key that is not committed yet, and the settings do not allow that.
pub(super) fn check(
    store: &ConfigStore,
    subcluster: &Subcluster,
    repository: &Repository,
    (path, blob): (&[u8], Oid),
    bases: &[Oid],
) -> Result<(), Error> {
    if !adds_key(repository, (path, blob), bases)? {
        return Ok(());
    }
    // An undo, a copy or a rename reveals nothing.
    let is_stored = subcluster.read(|stored| Ok::<_, Error>(stored.odb()?.header(blob).is_ok()))?;
    let active = active_settings(store)?;
    let action = active.settings.validation.of(subcluster.name().as_str()).private_keys;
    if is_stored || action != ValidationAction::Reject {
        return Ok(());
    }
    Err(reject_path(
        path,
        "has a private key in clear text; remove it from every commit, and add it with `eccfg secret add FILE`",
    ))
}

fn adds_key(
    repository: &Repository,
    (path, blob): (&[u8], Oid),
    bases: &[Oid],
) -> Result<bool, Error> {
    let mut guard = LargeObjectGuard::default();
    guard.admit(repository, blob)?;
    let new = repository.find_blob(blob)?;
    if !contains_private_key(new.content()) {
        return Ok(false);
    }
    for base in bases {
        let entry =
            repository.find_tree(*base)?.get_path(String::from_utf8_lossy(path).as_ref().as_ref());
        let Ok(entry) = entry else { continue };
        guard.admit(repository, entry.id())?;
        let old = repository.find_blob(entry.id());
        if old.is_ok_and(|old| !has_new_private_key(old.content(), new.content())) {
            return Ok(false);
        }
    }
    Ok(true)
}
