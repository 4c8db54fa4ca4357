//! Rebases a pushed commit onto revisions that were committed concurrently.

use std::collections::BTreeSet;
use std::path::Path;

use ecconfigd_git::protocol::RefCommand;
use ecconfigd_repository::{BOOT, Error, Quarantine, Subcluster, changed_between, new_objects};
use git2::build::TreeUpdateBuilder;
use git2::{Commit, Oid, Repository};

/// Maximum number of revisions to rebase across.
const MAX_REVISIONS: usize = 1_000;

/// Rebases a validated push onto the newest revision. Returns `None` unless the push is a single plain commit on an
/// older revision and no later revision touches its files. Blocks.
///
/// # Errors
/// If an object cannot be read or written.
pub fn rebase(
    subcluster: &Subcluster,
    command: &RefCommand,
    pushed: &Quarantine,
    spool_dir: &Path,
) -> Result<Option<(RefCommand, Quarantine)>, Error> {
    let newer =
        subcluster.snapshot().head.map(|head| head.commit).filter(|head| *head != command.old);
    let Some(head) =
        newer.filter(|_| command.name == BOOT && subcluster.revision_of(command.old).is_some())
    else {
        return Ok(None);
    };
    let repository = new_objects::in_memory(pushed.repository(subcluster)?)?;
    let (commit, parent) =
        (repository.find_commit(command.new.into())?, repository.find_commit(head.into())?);
    // Any further header, such as a signature, would be lost.
    let is_plain = commit.raw_header_bytes().split_inclusive(|&byte| byte == b'\n').count() == 4;
    let (Ok(message), true) =
        (commit.message_raw(), is_plain && commit.parent_ids().eq([Oid::from(command.old)]))
    else {
        return Ok(None);
    };
    let Some(tree) = rebased_tree(&repository, &commit, &parent)? else { return Ok(None) };
    let new = repository.commit(
        None,
        &commit.author(),
        &commit.committer(),
        message,
        &repository.find_tree(tree)?,
        &[&parent],
    )?;
    let quarantine =
        new_objects::quarantine(subcluster, &repository, new, Some(parent.id()), spool_dir)?;
    Ok(Some((RefCommand { name: BOOT.into(), old: head, new: new.into() }, quarantine)))
}

fn rebased_tree(
    repository: &Repository,
    commit: &Commit<'_>,
    head: &Commit<'_>,
) -> Result<Option<Oid>, Error> {
    let own = changed_between(repository, commit.parent_id(0)?, commit.id())?;
    let Some(concurrent) = touched_since(repository, commit.parent_id(0)?, head.id())? else {
        return Ok(None);
    };
    let all: BTreeSet<&Path> = own.iter().chain(&concurrent).map(Path::new).collect();
    let replaces_directory =
        all.iter().any(|path| path.ancestors().skip(1).any(|above| all.contains(above)));
    if replaces_directory || all.len() < own.len() + concurrent.len() {
        return Ok(None);
    }
    let (tree, mut update) = (commit.tree()?, TreeUpdateBuilder::new());
    for path in own {
        match tree.get_path(path.as_ref()) {
            Ok(entry) => update.upsert(path, entry.id(), new_objects::blob_mode(entry.filemode())),
            Err(error) if error.code() == git2::ErrorCode::NotFound => update.remove(path),
            Err(error) => return Err(error.into()),
        };
    }
    Ok(Some(update.create_updated(repository, &head.tree()?)?))
}

/// The paths touched by any revision after `base`, including changes that were later reverted. Otherwise a retried
/// push could reapply a change that has been reverted.
fn touched_since(
    repository: &Repository,
    base: Oid,
    mut head: Oid,
) -> Result<Option<BTreeSet<String>>, Error> {
    let mut paths = BTreeSet::new();
    for _ in 0..MAX_REVISIONS {
        let Some(parent) = repository.find_commit(head)?.parent_ids().next() else { break };
        paths.extend(changed_between(repository, parent, head)?);
        if parent == base {
            return Ok(Some(paths));
        }
        head = parent;
    }
    Ok(None)
}
