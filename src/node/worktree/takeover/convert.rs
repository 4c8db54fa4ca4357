//! Converts a Subversion working copy to an eccfg one, and back. The files stay in place. The conversion takes effect
//! with the rename that creates `.git`, and Subversion's directories are moved aside afterwards.

use std::fs::{self, File};
use std::path::Path;

use git2::{Index, Oid};

use super::{SVN, SvnCheckout};
use crate::generation::Generation;
use crate::paths::remove_file;
use crate::recover::remove_tree::remove_tree;
use crate::scan::walk;
use crate::secrets::permissions::restrict_directory;
use crate::tree_files::{EXECUTABLE, FILE, FileVersion, TreeFiles, index_entry};
use crate::{
    Checkout, Error, GLOBAL, TreeEditor, WorkingCopy, WorkingCopyLock, WorkingCopyPaths, disk,
    store_file,
};

/// Lists the commits that correspond to the saved `.svn` directories.
const COMMITS: &str = ".commits";

/// The files whose executable bit did not match `svn:executable`.
#[derive(Default)]
pub struct ModeDifferences {
    /// Files whose mode was changed to match.
    pub changed: Vec<Vec<u8>>,
    /// Scripts and programs that stay executable as a local change, because the mail server may run them.
    pub kept: Vec<Vec<u8>>,
}

/// Records these commits, one per checkout, as the base of the files on disk.
///
/// # Errors
/// [`Error::File`] or [`Error::Git`] if reading or writing fails. The tree remains a Subversion working copy.
pub fn take_over(
    working_copy: &mut WorkingCopy,
    _lock: &WorkingCopyLock,
    bases: &[(Oid, &SvnCheckout)],
) -> Result<ModeDifferences, Error> {
    let mut trees = Vec::new();
    for (checkout, (base, svn)) in working_copy.checkouts.iter().zip(bases) {
        let files = checkout.files(Some(*base))?;
        // Before changing anything, reject a tree that could never be updated.
        checkout.scan(&working_copy.paths.tree, None, &files, &Index::new()?)?;
        trees.push((checkout, files, svn));
    }
    let mut modes = ModeDifferences::default();
    for (checkout, files, svn) in trees {
        normalize(working_copy, checkout, &files, svn, &mut modes)?;
    }

    let aside = working_copy.paths.subversion();
    remove_tree(&aside)?;
    fs::create_dir(&aside).map_err(Error::file(&aside))?;
    // Subversion keeps a copy of every file.
    restrict_directory(&aside)?;
    let commits: String = bases.iter().map(|(commit, _)| format!("{commit}\n")).collect();
    fs::write(aside.join(COMMITS), commits).map_err(Error::file(&aside))?;

    // The root checkout is converted last, because its `.git` file makes the tree a working copy.
    for (checkout, (base, svn)) in working_copy.checkouts.iter().zip(bases).rev() {
        record(working_copy, checkout, *base, svn)?;
    }
    working_copy.generation = Some(Generation::A);
    working_copy.secrets().restrict_private_keys()?;
    Ok(modes)
}

/// Removes the differences that Subversion ignores, which would count as local changes and cause
/// conflicts. Subversion sees no change, so this is safe before the conversion.
fn normalize(
    working_copy: &WorkingCopy,
    checkout: &Checkout,
    base: &TreeFiles,
    svn: &SvnCheckout,
    modes: &mut ModeDifferences,
) -> Result<(), Error> {
    let repository = &checkout.repository;
    let root = checkout.root_in(&working_copy.paths.tree);
    for (path, properties) in &svn.properties {
        let path = path.as_bytes();
        let Some(current) =
            store_file(repository, &root, path)?.filter(|version| !version.is_link())
        else {
            continue;
        };
        let normalized =
            |id: Oid| repository.find_blob(id).map(|blob| properties.normalize(blob.content()));
        let text = normalized(current.id)?;
        let id = match base.get(path) {
            Some(base) if base.id == current.id || normalized(base.id)? == text => base.id,
            _ => repository.blob(&text)?,
        };
        let is_program = text.starts_with(b"#!") || text.starts_with(b"\x7fELF");
        let mode = if properties.is_executable {
            EXECUTABLE
        } else if is_program && current.mode == EXECUTABLE {
            modes.kept.push(checkout.tree_path(path));
            EXECUTABLE
        } else {
            FILE
        };

        if (id, mode) != (current.id, current.mode) {
            TreeEditor { working_copy }.restore(checkout, path, FileVersion { id, mode })?;
        }
        if mode != current.mode {
            modes.changed.push(checkout.tree_path(path));
        }
    }
    Ok(())
}

fn record(
    working_copy: &WorkingCopy,
    checkout: &Checkout,
    base: Oid,
    svn: &SvnCheckout,
) -> Result<(), Error> {
    let root = checkout.root_in(&working_copy.paths.tree);
    let link = &working_copy.paths.staged_file;
    working_copy.paths.clear_staged_file()?;
    let mut index = Generation::A.create(
        checkout.repository.path(),
        base,
        &root,
        link,
        &checkout.subcluster,
    )?;
    let mut files = checkout.files(Some(base))?;
    files.retain(|path, _| !svn.is_deleted(path));
    for path in svn.added.iter().map(String::as_bytes) {
        if let Some(version) = store_file(&checkout.repository, &root, path)? {
            files.insert(path.to_vec(), version);
        }
    }
    files.into_iter().try_for_each(|(path, version)| index.add(&index_entry(path, version, 0)))?;
    index.write()?;

    let install = || {
        fs::create_dir_all(&root)?;

        // Otherwise a power failure could leave a `.git` file without the metadata that it names.
        nix::unistd::syncfs(File::open(&root)?)?;
        fs::rename(link, root.join(".git"))
    };
    install().map_err(Error::file(&root))
}

impl WorkingCopyPaths {
    /// The commits that were checked out at the takeover.
    ///
    /// # Errors
    /// [`Error::File`] if no takeover is pending.
    pub fn takeover_commits(&self) -> Result<Vec<Oid>, Error> {
        let file = self.subversion().join(COMMITS);
        let text = fs::read_to_string(&file).map_err(Error::file(&file))?;
        Ok(text.lines().map(Oid::from_str).collect::<Result<_, _>>()?)
    }

    /// Moves the `.svn` directories aside. Idempotent.
    pub fn set_subversion_aside(&self, _lock: &WorkingCopyLock) -> Result<(), Error> {
        move_directories(&self.tree, &self.subversion())
    }

    /// Converts the tree back to a Subversion working copy without changing its files. Idempotent.
    pub fn restore_subversion(&self, lock: &WorkingCopyLock) -> Result<(), Error> {
        move_directories(&self.subversion(), &self.tree)?;
        remove_file(&self.tree.join(".git"))?;
        remove_file(&self.tree.join(GLOBAL).join(".git"))?;
        self.remove_saved_subversion(lock)
    }

    /// Deletes the saved `.svn` directories.
    pub fn remove_saved_subversion(&self, _lock: &WorkingCopyLock) -> Result<(), Error> {
        remove_tree(&self.subversion())
    }
}

/// Moves each `.svn` directory to the same path in another tree. The top-level directory is moved last.
fn move_directories(from: &Path, to: &Path) -> Result<(), Error> {
    let mut found = walk(from, None)?.directories;
    found.retain(|path| disk::join(from, path).ends_with(SVN));
    found.sort_by_key(Vec::len);
    found.iter().rev().try_for_each(|path| {
        let target = disk::join(to, path);
        let parent = fs::create_dir_all(target.parent().unwrap_or(to));
        parent
            .and_then(|()| fs::rename(disk::join(from, path), &target))
            .map_err(Error::file(&target))
    })
}
