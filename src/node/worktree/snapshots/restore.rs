//! Swaps a snapshot in, and puts the replaced tree away. Every step after the first rename can be repeated.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

use ecconfigd_base::message::{Message, log_warning};

use super::contents::{TreeContents, TreeId};
use super::slot::SnapshotSlot;
use super::{LIVE, live_snapshot, rename, slot};
use crate::disk::PathState;
use crate::generation::Generation;
use crate::paths::remove_file;
use crate::recover::concurrent_edits::is_same_inode;
use crate::recover::remove_tree::{discard_other_tree, remove_tree};
use crate::recover::replaced::remove_plaintexts;
use crate::scan::walk;
use crate::secrets::placed::{self, PlacedPaths};
use crate::swap::exchange::{ensure_no_mount_points, exchange_files, sync_exchange};
use crate::swap::new_file::{OWNER_ONLY, copy_metadata};
use crate::{
    Error, PlaintextState, SavedEdits, WorkingCopy, WorkingCopyPaths, disk, parent_directories,
};

/// The result of [`super::Snapshots::restore`].
pub enum RestoreOutcome {
    /// The snapshot is live. If the replaced tree had edits that the snapshot lacks, it has been kept.
    Restored(Option<SavedEdits>),
    /// There is no such snapshot, or somebody has written to it. Nothing has changed.
    Unavailable,
}

pub(super) fn restore(working_copy: &mut WorkingCopy, id: TreeId) -> Result<RestoreOutcome, Error> {
    let paths = working_copy.paths.clone();
    if live_snapshot(working_copy)? == Some(id) {
        return Ok(RestoreOutcome::Restored(None));
    }
    let snapshot = slot(&paths, id);
    let Some(record) = snapshot.record().filter(|record| record.is_intact(&snapshot.tree())) else {
        return Ok(RestoreOutcome::Unavailable);
    };
    ensure_no_mount_points(&paths.tree)?;

    // An interrupted revert leaves links to ignored files behind, which may have been replaced since.
    let recorded = record.paths();
    for (path, _) in walk(&snapshot.tree(), None)?.files {
        if !recorded.contains(&path[..]) && path != b"global/.git" {
            remove_file(&disk::join(&snapshot.tree(), &path))?;
        }
    }
    // A mail server that starts right after the swap needs them, as after a power failure.
    let carried = TreeContents::of(working_copy)?.carried;
    for path in &carried {
        carry(&paths.tree, &snapshot.tree(), path, |old, new| fs::hard_link(old, new));
    }

    let generation = working_copy.next_generation();
    for checkout in &working_copy.checkouts {
        generation.write_link(checkout, &paths.tree, &snapshot.tree())?;
        // Gone before the intent record exists, so that a recovery finds only the snapshot's metadata here.
        remove_tree(&generation.directory(checkout.repository.path()))?;
    }
    let restoring = restoring(&paths, generation);
    rename(&snapshot.0, &restoring.0)?;
    let parents = carried.iter().flat_map(|path| parent_directories(path));
    let mut written =
        BTreeSet::from_iter(parents.map(|parent| disk::join(&restoring.tree(), parent)));
    written.extend([paths.snapshots(), restoring.0.clone(), restoring.tree()]);
    for (number, checkout) in working_copy.checkouts.iter().enumerate() {
        written.extend([
            checkout.root_in(&restoring.tree()).join(".git"),
            checkout.repository.path().join("worktrees"),
        ]);
        rename(&restoring.git_metadata(number), &generation.directory(checkout.repository.path()))?;
        // If this fails on a full disk, eccfg still refuses to commit the plaintexts, and the mail comes first.
        let _ = working_copy.secrets().exclude(checkout, placed::read(checkout, Some(generation))?);
    }
    disk::sync_all(&Vec::from_iter(written))?;
    exchange_files(&restoring.tree(), &paths.tree).map_err(Error::file(&paths.tree))?;

    // The snapshot may belong to another subcluster.
    *working_copy = WorkingCopy::open(&paths)?.ok_or_else(|| Error::Foreign(paths.tree.clone()))?;
    // The mail server has to load the snapshot even if this fails, so the next command then tries again.
    let finished = finish(working_copy, generation);
    let edits = finished.inspect_err(|error| tracing::debug!("cannot finish the revert: {error}"));
    Ok(RestoreOutcome::Restored(edits.unwrap_or_default()))
}

/// The generation that an unfinished revert gives the live tree.
pub(crate) fn interrupted_restore(paths: &WorkingCopyPaths) -> Option<Generation> {
    [Generation::A, Generation::B]
        .into_iter()
        .find(|generation| restoring(paths, *generation).0.exists())
}

/// Finishes an interrupted revert if the trees were swapped, and otherwise puts the snapshot back.
pub(crate) fn recover_restore(working_copy: &WorkingCopy) -> Result<(), Error> {
    let Some(generation) = interrupted_restore(&working_copy.paths) else { return Ok(()) };
    if working_copy.generation != Some(generation) {
        return put_back(working_copy, &restoring(&working_copy.paths, generation), generation);
    }
    if let Some(SavedEdits { directory, .. }) = finish(working_copy, generation)? {
        let note = format!("they are in {}", directory.display());
        log_warning(Message::new("an interrupted revert has removed local edits").note(note));
    }
    Ok(())
}

fn restoring(paths: &WorkingCopyPaths, generation: Generation) -> SnapshotSlot {
    slot(paths, format_args!("restoring-{}", generation.name()))
}

/// Puts the replaced tree away: as the snapshot that it still is, as edits to keep, or into the trash.
fn finish(working_copy: &WorkingCopy, generation: Generation) -> Result<Option<SavedEdits>, Error> {
    let paths = &working_copy.paths;
    sync_exchange(paths)?;
    let restoring = restoring(paths, generation);
    let previous = slot(paths, LIVE);
    let mut saved = None;
    if let Some(replaced) =
        WorkingCopy::open(&WorkingCopyPaths { tree: restoring.tree(), ..paths.clone() })?
    {
        let contents = TreeContents::of(&replaced)?;
        let mut edits = contents.carried.clone();
        edits.retain(|path| {
            !carry(&restoring.tree(), &paths.tree, path, |old, new| fs::rename(old, new))
        });

        if edits.is_empty() && live_snapshot(&replaced)?.is_some() {
            rename(&restoring.tree(), &previous.tree())?;
        } else {
            edits.extend(lost_edits(&replaced, &contents, working_copy)?);
            if edits.is_empty() {
                discard_other_tree(paths)?;
                rename(&restoring.tree(), &paths.other_tree)?;
            } else {
                let directory = SavedEdits::new_directory(paths);
                remove_plaintexts(&restoring.tree(), &edits)?;
                rename(&restoring.tree(), &directory)?;
                saved = Some(SavedEdits { directory, paths: edits });
            }
        }
    }
    if previous.tree().exists() {
        put_back(working_copy, &previous, generation.other())?;
    }
    for checkout in &working_copy.checkouts {
        // Drops the plaintexts of the replaced tree, which may be ordinary files in this one. That needs disk space.
        let _ = working_copy.secrets().exclude(checkout, PlacedPaths::new());
    }
    remove_tree(&previous.0)?;
    rename(&restoring.0, &previous.0)?;
    discard_other_tree(paths)?;
    Ok(saved)
}

/// Makes a slot that has its tree a snapshot again, with the metadata of this generation.
fn put_back(
    working_copy: &WorkingCopy,
    slot: &SnapshotSlot,
    generation: Generation,
) -> Result<(), Error> {
    let Some(record) = slot.record() else { return remove_tree(&slot.0) };
    for (number, checkout) in working_copy.checkouts.iter().enumerate() {
        if !slot.git_metadata(number).exists() {
            rename(&generation.directory(checkout.repository.path()), &slot.git_metadata(number))?;
        }
    }
    let snapshot = super::slot(&working_copy.paths, record.id);
    remove_tree(&snapshot.0)?;
    rename(&slot.0, &snapshot.0)
}

/// The local changes of the replaced tree that the live one lacks, including edited plaintexts of secrets.
fn lost_edits(
    replaced: &WorkingCopy,
    contents: &TreeContents,
    live: &WorkingCopy,
) -> Result<Vec<Vec<u8>>, Error> {
    let mut edited: Vec<_> =
        replaced.changes()?.iter().map(|change| replaced.path_of(change)).collect();
    let secrets = replaced.secrets().list()?.into_iter();
    edited.extend(
        secrets
            .filter(|secret| secret.plaintext == PlaintextState::Edited)
            .map(|secret| secret.path),
    );
    edited.retain(|path| {
        disk::version_at(&live.paths.tree, path).ok()
            != Some(contents.files.get(path).map(|file| file.version))
    });
    Ok(edited)
}

/// Links or moves an ignored file to another tree, unless its place is taken. Returns whether it is there now.
fn carry(
    from: &Path,
    to: &Path,
    path: &[u8],
    transfer: fn(&Path, &Path) -> io::Result<()>,
) -> bool {
    let old = disk::join(from, path);
    let new = disk::join(to, path);
    match disk::path_state(to, path) {
        Ok(PathState::Free) => {
            copy_parents(from, to, path).and_then(|()| transfer(&old, &new)).is_ok()
        }
        Ok(PathState::Occupied(found))
            if old.symlink_metadata().is_ok_and(|old| is_same_inode(&old, &found)) =>
        {
            // Linked before the swap. If this name stays, the next revert to its tree removes it.
            let _ = fs::remove_file(&old);
            true
        }
        _ => false,
    }
}

/// Creates the missing directories of a path with their permissions, which may be all that keeps the file private.
fn copy_parents(from: &Path, to: &Path, path: &[u8]) -> io::Result<()> {
    for parent in parent_directories(path).filter(|parent| !disk::join(to, parent).exists()) {
        let old = disk::join(from, parent);
        let new = disk::join(to, parent);
        let before = old.symlink_metadata()?;
        fs::create_dir(&new)?;
        copy_metadata(&new, &old, &before, before.mode() | OWNER_ONLY)?;
    }
    Ok(())
}
