//! Keeps proposed changes out of the live tree, in copies that can be restored for further editing.
//!
//! A copy is the directory `proposals/NAME` next to the repositories. It has the proposed files in `files`, their
//! previous versions in `base`, and the plaintexts of proposed secrets in `secrets`. Until the tree has been reset, it
//! is named `NAME.pending`. It is saved before the proposal is sent, so whoever locks the working copy after a crash
//! finds it.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use ecconfigd_base::files::{if_present, remove_durably, sync_dir, sync_tree};
use ecconfigd_base::secret_path;
use ecconfigd_base::time::unix_now;
use ecconfigd_momentum::path_obstacle;
use git2::Oid;
use serde::{Deserialize, Serialize};

use crate::edit::remove_from_tree;
use crate::merge::revision::tree_of;
use crate::merge::{MergeStrategy, MergeTrees, merge};
use crate::swap::plan::CheckoutPlan;
use crate::tree_files::{FileDifference, FileVersion, TreeFiles, difference, write_tree};
use crate::{
    Checkout, Error, FileEdits, FileStatus, LocalChange, MergeConflict, TreeEditor, UpdatedFiles,
    Updater, Validators, WorkingCopy, WorkingCopyPaths, blocking_file, disk, with_edits,
};

/// Maximum number of copies. The oldest are removed first.
const MAX_COPIES: usize = 50;
/// How long an incomplete copy is left alone, because another process may be writing it.
const INCOMPLETE_RETENTION: Duration = Duration::from_secs(3600);

const PENDING: &str = "pending";
const INCOMPLETE: &str = "new";
const RECORD: &str = "proposal.json";
const SECRETS: &str = "secrets";

/// One of the two versions of a proposed file.
#[derive(Clone, Copy)]
enum Side {
    Base,
    Proposed,
}

impl Side {
    fn directory(self) -> &'static str {
        match self {
            Self::Base => "base",
            Self::Proposed => "files",
        }
    }
}

/// The local copy of a proposal.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SavedProposal {
    /// The proposal's name on the server.
    pub name: String,
    /// The subcluster of the working copy when the proposal was created.
    pub subcluster: String,
    /// The commit message.
    pub message: String,
    /// When the proposal was created, in Unix time.
    pub when: i64,
    files: Vec<ProposedFile>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct ProposedFile {
    /// The tree path.
    path: Vec<u8>,
    /// The blob ID and git mode before and after the change.
    versions: [Option<(String, u32)>; 2],
    /// Whether the change was a local edit. A rollback, for example, proposes files that are not on disk.
    is_local: bool,
    /// The permissions on disk, which git does not record.
    permissions: Option<u32>,
}

impl ProposedFile {
    fn version(&self, side: Side) -> Option<&(String, u32)> {
        let [base, proposed] = &self.versions;
        match side {
            Side::Base => base.as_ref(),
            Side::Proposed => proposed.as_ref(),
        }
    }

    fn proposed(&self) -> Option<FileVersion> {
        let (id, mode) = self.version(Side::Proposed)?;
        Some(FileVersion { id: id.parse().ok()?, mode: *mode })
    }
}

/// The result of restoring a proposal.
#[derive(Debug)]
pub enum RestoredProposal {
    /// The proposal conflicts with newer revisions or local changes, and nothing was changed.
    Conflicted(Vec<MergeConflict>),
    /// The proposal's changes are now local changes.
    Updated(UpdatedFiles),
}

impl SavedProposal {
    /// Durably saves the changes of one commit per checkout. The next [`TreeEditor::reset_proposed`]
    /// removes them from the tree, unless the copy is [discarded](Self::discard) first.
    pub fn save(
        working_copy: &WorkingCopy,
        name: &str,
        commits: &[(&Checkout, Oid)],
    ) -> Result<Self, Error> {
        let paths = &working_copy.paths;
        let new = copies(paths).join(format!("{name}.{INCOMPLETE}"));
        remove_copy(&new)?;
        let mut files = Vec::new();
        let mut message = String::new();
        for &(checkout, commit) in commits {
            let repository = &checkout.repository;
            let commit = repository.find_commit(commit)?;
            message = String::from_utf8_lossy(commit.message_bytes()).into();
            let parent = commit.parent_ids().next().unwrap_or(Oid::ZERO_SHA1);
            let before = tree_of(repository, parent.into())?;
            for (path, versions) in difference(repository, [before, commit.tree_id()])? {
                files.extend(save_file(working_copy, checkout, &new, &path, versions)?);
            }
        }
        let subcluster = working_copy.own_checkout().subcluster.clone();
        let saved = Self { name: name.to_owned(), subcluster, message, when: unix_now(), files };
        let record = serde_json::to_vec(&saved).map_err(|error| Error::file(&new)(error.into()))?;
        write_private(&new.join(RECORD), &record)?;

        // The rename allows the edits to be removed from the tree, so their copy must be durable first.
        sync_tree(&new).map_err(Error::file(&new))?;
        rename_copy(&new, &saved.pending_directory(paths))?;

        // The directory of all copies may be new.
        sync_dir(&paths.state).map_err(Error::file(&paths.state))?;
        Ok(saved)
    }

    /// Removes the copy of a proposal that the server has not stored, so that its changes stay in the tree.
    pub fn discard(self, paths: &WorkingCopyPaths) -> Result<(), Error> {
        remove_copy(&self.pending_directory(paths))
    }

    /// The copies, oldest first. Omits those whose changes may still be in the tree.
    pub fn list(paths: &WorkingCopyPaths) -> Result<Vec<Self>, Error> {
        read_copies(paths, None)
    }

    /// Whether the changes of a proposal may still be in the tree.
    pub fn is_any_pending(paths: &WorkingCopyPaths) -> bool {
        directories(paths, Some(PENDING)).is_ok_and(|found| !found.is_empty())
    }

    /// The directory that holds the proposed files.
    pub fn files_directory(&self, paths: &WorkingCopyPaths) -> PathBuf {
        self.directory(paths).join(Side::Proposed.directory())
    }

    /// The tree path of each changed file, and whether its change was a local edit.
    pub fn paths(&self) -> impl Iterator<Item = (&[u8], bool)> {
        self.files.iter().map(|file| (&file.path[..], file.is_local))
    }

    /// The tree paths of the proposed files that differ from their checked-out versions.
    pub fn edited_paths(&self, working_copy: &WorkingCopy) -> Result<Vec<Vec<u8>>, Error> {
        let committed = committed_files(working_copy)?;
        let mut edited = Vec::new();
        for ProposedFile { path, .. } in &self.files {
            if version_on_disk(working_copy, path)? != committed.get(path).copied() {
                edited.push(path.clone());
            }
        }
        Ok(edited)
    }

    fn directory(&self, paths: &WorkingCopyPaths) -> PathBuf {
        copies(paths).join(&self.name)
    }

    fn pending_directory(&self, paths: &WorkingCopyPaths) -> PathBuf {
        copies(paths).join(format!("{}.{PENDING}", self.name))
    }

    /// Puts the saved plaintexts back into the cache, from which a new tree gets them.
    fn cache_plaintexts(&self, working_copy: &WorkingCopy) -> Result<(), Error> {
        let directory = self.directory(&working_copy.paths).join(SECRETS);
        for file in &self.files {
            let Some(secret) = secret_path::decrypted(&file.path) else { continue };
            let Some(version) = file.proposed() else { continue };
            let saved = disk::join(&directory, secret);
            if let Some(plaintext) = if_present(fs::read(&saved)).map_err(Error::file(&saved))? {
                working_copy.secrets().cache().insert(version.id, &plaintext)?;
            }
        }
        Ok(())
    }

    /// Writes one side of the changes in checkout `number` to its repository, which may have been recreated since.
    fn edits(
        &self,
        working_copy: &WorkingCopy,
        number: usize,
        side: Side,
    ) -> Result<FileEdits, Error> {
        let directory = self.directory(&working_copy.paths).join(side.directory());
        let mut edits = FileEdits::new();
        for file in &self.files {
            let (position, path) = working_copy.locate_index(&file.path);
            if position != number {
                continue;
            }
            let mut version = None;
            if let Some(&(_, mode)) = file.version(side) {
                let saved = disk::join(&directory, &file.path);
                let content = fs::read(&saved).map_err(Error::file(&saved))?;
                let id = working_copy.checkouts[number].repository.blob(&content)?;
                version = Some(FileVersion { id, mode });
            }
            edits.insert(path.to_vec(), version);
        }
        Ok(edits)
    }
}

/// Writes both versions of a file into the copy at `directory`. Skips a path that cannot be in a tree.
fn save_file(
    working_copy: &WorkingCopy,
    checkout: &Checkout,
    directory: &Path,
    path: &[u8],
    versions: FileDifference,
) -> Result<Option<ProposedFile>, Error> {
    if path_obstacle(path).is_some() {
        return Ok(None);
    }
    let path = checkout.tree_path(path);
    let FileDifference { before: base, after: proposed } = versions;
    for (side, version) in [(Side::Base, base), (Side::Proposed, proposed)] {
        if let Some(version) = version {
            let blob = checkout.repository.find_blob(version.id)?;
            write_private(&disk::join(&directory.join(side.directory()), &path), blob.content())?;
        }
    }
    // The servers decrypt only revisions, so this may be the only plaintext that is left.
    if let (Some(secret), Some(version)) = (secret_path::decrypted(&path), proposed)
        && let Some(plaintext) = working_copy.secrets().cached(version.id)?
    {
        write_private(&disk::join(&directory.join(SECRETS), secret), &plaintext)?;
    }
    let is_local = version_on_disk(working_copy, &path)? == proposed;
    let on_disk = disk::file_at(&working_copy.paths.tree, &path)?;
    let permissions = on_disk.filter(|file| is_local && file.is_file());
    Ok(Some(ProposedFile {
        path,
        versions: [base, proposed]
            .map(|side| side.map(|version| (version.id.to_string(), version.mode))),
        is_local,
        permissions: permissions.map(|file| file.mode() & 0o777),
    }))
}

impl TreeEditor<'_> {
    /// Resets the files of newly saved proposals to their checked-out versions, unless they have been edited since.
    /// Returns those proposals. Can be repeated after a crash.
    ///
    /// # Errors
    /// [`Error::File`] or [`Error::Git`] if a file cannot be reset. The next call tries again.
    pub fn reset_proposed(&self) -> Result<Vec<SavedProposal>, Error> {
        let paths = &self.working_copy.paths;
        if self.working_copy.generation.is_none() || !copies(paths).exists() {
            return Ok(Vec::new());
        }
        if let Err(error) = self.prune_copies() {
            tracing::debug!("cannot remove old copies of proposals: {error}");
        }
        let pending = read_copies(paths, Some(PENDING))?;
        for saved in &pending {
            let committed = committed_files(self.working_copy)?;
            // Added files go first, because they may be in the way of deleted ones.
            let mut files = Vec::from_iter(&saved.files);
            files.sort_by_key(|file| committed.contains_key(&file.path));
            for file in files {
                self.reset_file(file, committed.get(&file.path).copied())?;
            }
            // Otherwise a power failure could bring the files back after the copy has stopped being pending.
            disk::sync_file_system(&paths.tree)?;
            rename_copy(&saved.pending_directory(paths), &saved.directory(paths))?;
        }
        Ok(pending)
    }

    fn reset_file(&self, file: &ProposedFile, before: Option<FileVersion>) -> Result<(), Error> {
        let current = version_on_disk(self.working_copy, &file.path)?;
        // An interrupted reset may have changed the file, but not the index or a secret's plaintext.
        let is_unedited = current == file.proposed() || (file.is_local && current == before);
        if !is_unedited || before == file.proposed() {
            return Ok(());
        }
        let (checkout, path) = self.working_copy.locate_index(&file.path);
        if before.is_none() {
            self.remove_saved_plaintext(file)?;
            return self.delete(std::slice::from_ref(&file.path));
        }
        let status = FileStatus::Modified;
        let path = path.to_vec();
        match self.revert(&LocalChange { status, checkout, path, before }) {
            // What is in the way is a later edit.
            Err(Error::Blocked { .. }) => Ok(()),
            reverted => reverted,
        }
    }

    /// Removes the copies whose changes have been committed, incomplete ones, and the oldest ones above the limit.
    fn prune_copies(&self) -> Result<(), Error> {
        let paths = &self.working_copy.paths;
        for directory in directories(paths, Some(INCOMPLETE))? {
            let modified = directory.metadata().and_then(|found| found.modified()).ok();
            if modified.and_then(|time| time.elapsed().ok()) > Some(INCOMPLETE_RETENTION) {
                remove_copy(&directory)?;
            }
        }
        let mut all = SavedProposal::list(paths)?;
        if all.is_empty() {
            return Ok(());
        }
        let committed = committed_files(self.working_copy)?;
        let is_committed = |saved: &mut SavedProposal| {
            saved.subcluster == self.working_copy.own_checkout().subcluster
                && saved
                    .files
                    .iter()
                    .all(|file| committed.get(&file.path).copied() == file.proposed())
        };
        let mut unneeded = Vec::from_iter(all.extract_if(.., is_committed));
        unneeded.extend(all.drain(..all.len().saturating_sub(MAX_COPIES)));
        unneeded.iter().try_for_each(|saved| remove_copy(&saved.directory(paths)))
    }

    /// Removes the unedited plaintext of an added secret. Otherwise it would be displaced with a warning, although the
    /// copy has it.
    fn remove_saved_plaintext(&self, file: &ProposedFile) -> Result<(), Error> {
        let (Some(secret), Some(version)) = (secret_path::decrypted(&file.path), file.proposed())
        else {
            return Ok(());
        };
        let secrets = self.working_copy.secrets();
        let (checkout, path) = self.working_copy.locate(secret);
        let root = checkout.root_in(&self.working_copy.paths.tree);
        if secrets.is_placed(checkout, path)?
            && secrets.cached(version.id)? == fs::read(disk::join(&root, path)).ok()
        {
            remove_from_tree(&root, path)?;
        }
        Ok(())
    }

    /// Schedules a restored file, even an ignored one, and restricts it to the permissions that it had.
    fn add_restored(&self, saved: &SavedProposal, tree_path: &[u8]) -> Result<(), Error> {
        let tree = &self.working_copy.paths.tree;
        let file = saved.files.iter().find(|file| file.path == tree_path);
        if let Some(permissions) = file.and_then(|file| file.permissions)
            && let Some(found) = disk::file_at(tree, tree_path)?.filter(fs::Metadata::is_file)
        {
            let file = disk::join(tree, tree_path);
            let mode = found.mode() & permissions;
            fs::set_permissions(&file, Permissions::from_mode(mode)).map_err(Error::file(&file))?;
        }
        let (checkout, path) = self.working_copy.locate_index(tree_path);
        let status = FileStatus::Unknown;
        let path = path.to_vec();
        self.add(&LocalChange { status, checkout, path, before: None })
    }
}

impl Updater<'_> {
    /// Atomically merges a saved proposal into the tree, as local changes. `strategy` decides what happens if it
    /// conflicts with newer revisions or other local changes.
    ///
    /// # Errors
    /// [`Error::UntrackedFile`] or [`Error::FileOrDirectory`] if something is in the way, [`Error::File`] or
    /// [`Error::Git`] if files cannot be read or written.
    pub fn restore_proposal(
        &mut self,
        saved: &SavedProposal,
        strategy: MergeStrategy,
    ) -> Result<RestoredProposal, Error> {
        let working_copy = &*self.working_copy;
        let heads: Vec<Oid> = working_copy.heads()?.into_iter().flatten().collect();
        saved.cache_plaintexts(working_copy)?;
        let mut plan = working_copy.plan(&heads, strategy)?;
        let mut added = Vec::new();
        for (number, part) in plan.checkouts.iter_mut().enumerate() {
            let checkout = &working_copy.checkouts[number];
            let tree = &working_copy.paths.tree;
            let tree_with = |side| -> Result<Oid, Error> {
                let files = with_edits(&part.base, &saved.edits(working_copy, number, side)?);
                Ok(write_tree(&checkout.repository, &files)?)
            };
            let trees = MergeTrees {
                base: tree_with(Side::Base)?,
                local: part.local_tree,
                upstream: tree_with(Side::Proposed)?,
            };
            part.merged = merge(&checkout.repository, trees, strategy)?;
            let files = &part.merged.files;
            ensure_untracked_files_survive(working_copy, checkout, part)?;

            let conflicting = part.merged.conflicting_paths();
            let is_new = |path: &&Vec<u8>| {
                !part.local_files.contains_key(*path) && !conflicting.contains(&path[..])
            };
            added.extend(files.keys().filter(is_new).map(|path| checkout.tree_path(path)));
            let conflicts = part.merged.conflicts.iter().cloned();
            if let Some(conflict) = conflicts.clone().find(|found| found.is_directory_on_one_side) {
                let path = checkout.tree_path(conflict.path());
                return Err(Error::FileOrDirectory { tree: tree.clone(), path });
            }
            plan.conflicts
                .extend(conflicts.map(|found| found.with_prefix(checkout.prefix.as_bytes())));
        }
        if strategy == MergeStrategy::Abort && !plan.conflicts.is_empty() {
            return Ok(RestoredProposal::Conflicted(plan.conflicts));
        }
        if plan.file_statuses(working_copy).is_empty() {
            return Ok(RestoredProposal::Updated(UpdatedFiles::default()));
        }

        let updated = self.apply(plan, Validators::default())?;
        let editor = TreeEditor { working_copy: self.working_copy };
        let deleted = updated.files.iter().filter(|(status, _)| *status == FileStatus::Deleted);
        editor.delete(&Vec::from_iter(deleted.map(|(_, path)| path.clone())))?;
        added.iter().try_for_each(|path| editor.add_restored(saved, path))?;
        Ok(RestoredProposal::Updated(updated))
    }
}

/// An untracked file is not part of the merge, so overwriting it would lose its content.
fn ensure_untracked_files_survive(
    working_copy: &WorkingCopy,
    checkout: &Checkout,
    plan: &CheckoutPlan,
) -> Result<(), Error> {
    let files = &plan.merged.files;
    for path in plan.scanned.untracked.keys() {
        let tree_path = checkout.tree_path(path);
        let is_overwritten = files.contains_key(path)
            && files.get(path).copied() != version_on_disk(working_copy, &tree_path)?;
        if is_overwritten || blocking_file(files, path).is_some() {
            let tree = working_copy.paths.tree.clone();
            return Err(Error::UntrackedFile { tree, path: tree_path });
        }
    }
    Ok(())
}

/// The files of the checked-out commits, by tree path.
fn committed_files(working_copy: &WorkingCopy) -> Result<TreeFiles, Error> {
    let mut all = TreeFiles::new();
    for checkout in &working_copy.checkouts {
        let files = checkout.files(checkout.head(working_copy.generation)?)?;
        all.extend(files.into_iter().map(|(path, version)| (checkout.tree_path(&path), version)));
    }
    Ok(all)
}

/// The version of the file at a tree path. The plaintext of a secret does not count.
fn version_on_disk(working_copy: &WorkingCopy, path: &[u8]) -> Result<Option<FileVersion>, Error> {
    let (checkout, within) = working_copy.locate(path);
    if working_copy.secrets().is_placed(checkout, within)? {
        return Ok(None);
    }
    disk::version_at(&working_copy.paths.tree, path)
}

fn copies(paths: &WorkingCopyPaths) -> PathBuf {
    paths.state.join("proposals")
}

/// The directories of the copies whose names have this extension.
fn directories(paths: &WorkingCopyPaths, extension: Option<&str>) -> Result<Vec<PathBuf>, Error> {
    let parent = copies(paths);
    let list = |entries: fs::ReadDir| entries.map(|entry| Ok(entry?.path())).collect();
    let found: io::Result<Vec<PathBuf>> = fs::read_dir(&parent).and_then(list);
    let mut found = if_present(found).map_err(Error::file(&parent))?.unwrap_or_default();
    found.retain(|directory| directory.extension() == extension.map(AsRef::as_ref));
    Ok(found)
}

/// Reads the copies whose names have this extension, oldest first. A damaged copy must not block updates, so it is
/// skipped.
fn read_copies(
    paths: &WorkingCopyPaths,
    extension: Option<&str>,
) -> Result<Vec<SavedProposal>, Error> {
    let mut all: Vec<SavedProposal> = Vec::new();
    for directory in directories(paths, extension)? {
        let file = directory.join(RECORD);
        let record = match fs::read(&file) {
            Err(error) if disk::is_absent(&error) => continue,
            record => record.map_err(Error::file(&file))?,
        };
        let saved = serde_json::from_slice(&record).ok();
        let is_in_place =
            |saved: &SavedProposal| directory.file_stem() == Some(saved.name.as_ref());
        all.extend(saved.filter(is_in_place));
    }
    all.sort_by(|one, other| (one.when, &one.name).cmp(&(other.when, &other.name)));
    Ok(all)
}

/// Creates a file, and any missing directories, that only the owner can read.
fn write_private(file: &Path, content: &[u8]) -> Result<(), Error> {
    let write = || {
        DirBuilder::new().recursive(true).mode(0o700).create(file.parent().unwrap_or(file))?;
        File::options().write(true).create_new(true).mode(0o600).open(file)?.write_all(content)
    };
    write().map_err(Error::file(file))
}

/// Durably renames a copy. One that has the new name is of the same commit, and is replaced.
fn rename_copy(from: &Path, to: &Path) -> Result<(), Error> {
    remove_copy(to)?;
    fs::rename(from, to).and_then(|()| sync_dir(to.parent().unwrap_or(to))).map_err(Error::file(to))
}

/// Removes a copy, if it exists. The record goes first, so that a partly removed copy is never used.
fn remove_copy(directory: &Path) -> Result<(), Error> {
    let removed = remove_durably(&directory.join(RECORD));
    removed
        .and_then(|()| if_present(fs::remove_dir_all(directory)))
        .map(drop)
        .map_err(Error::file(directory))
}
