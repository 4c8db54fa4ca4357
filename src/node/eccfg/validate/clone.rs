//! A plain git clone of a subcluster, as used by administrators and CI jobs.

use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use ecconfigd_accounts::SERVICE;
use ecconfigd_worktree::{GLOBAL, read_tree, store_file};
use git2::{ErrorCode, Repository, StatusOptions};
use nix::unistd::{User, geteuid};

use super::{Comparison, GLOBAL_PREFIX, Part};
use crate::Error;

/// A non-bare clone.
pub struct GitClone {
    /// The working directory.
    pub root: PathBuf,
    repository: Repository,
    /// A clone of `global` in the `global` subdirectory, mirroring the layout on a node.
    global: Option<Box<Self>>,
}

impl GitClone {
    /// The clone that contains this directory, if any.
    pub fn discover(directory: &Path) -> Option<Self> {
        let directory = directory.canonicalize().ok()?;
        let mut clone = directory.ancestors().find_map(Self::at)?;
        clone.global = Self::at(&clone.root.join(GLOBAL)).map(Box::new);
        Some(clone)
    }

    /// Whether this is root, and the directory has a `.git` of the service user, who can plant one in many places.
    pub fn is_untrusted(directory: &Path) -> bool {
        let Ok(metadata) = directory.join(".git").symlink_metadata() else { return false };
        let service = User::from_name(SERVICE).ok().flatten();
        geteuid().is_root() && service.is_some_and(|service| service.uid.as_raw() == metadata.uid())
    }

    /// Opens only `.git`, which cannot be committed. libgit2's own search would also accept a committed directory that
    /// looks like a repository, and use its configuration.
    fn at(directory: &Path) -> Option<Self> {
        if Self::is_untrusted(directory) {
            return None;
        }
        let repository = Repository::open(directory.join(".git")).ok()?;
        let root = repository.workdir()?.to_owned();
        Some(Self { root, repository, global: None })
    }

    /// The subcluster name, if this clone came from an ecconfigd server.
    pub fn subcluster(&self) -> Option<String> {
        let url = self.repository.config().ok()?.get_string("remote.origin.url").ok()?;
        let (_, name) = url.trim_end_matches('/').rsplit_once("/config/")?;
        Some(name.trim_end_matches(".git").to_owned()).filter(|name| !name.contains('/'))
    }

    /// Compares the checked-out commit with the files on disk.
    pub fn compare(&self) -> Result<Comparison<'_>, Error> {
        Ok(Comparison::new(&self.subcluster().unwrap_or_default(), &self.parts()?))
    }

    /// The checked-out commit and the files on disk, of this clone and then of the one in `global`.
    pub fn parts(&self) -> Result<Vec<Part<'_>>, Error> {
        let prefix = if self.subcluster().as_deref() == Some(GLOBAL) { GLOBAL_PREFIX } else { "" };
        let mut parts = vec![self.part(prefix)?];
        if let Some(global) = &self.global {
            parts.push(global.part(GLOBAL_PREFIX)?);
        }
        Ok(parts)
    }

    /// A warning if these parts have no file of `global`.
    pub fn missing_global(parts: &[Part<'_>]) -> Option<String> {
        let has_global = |part: &Part<'_>| {
            part.prefix == GLOBAL_PREFIX
                || part.after.keys().any(|path| path.starts_with(GLOBAL_PREFIX.as_bytes()))
        };
        (!parts.iter().any(has_global))
            .then(|| format!("this clone has no {GLOBAL} directory, so its files are missing"))
    }

    /// Reads the checked-out commit, and applies the changes on disk to it, untracked files included.
    fn part<'r>(&'r self, prefix: &'r str) -> Result<Part<'r>, Error> {
        let repository = &self.repository;
        // A read-only command must not write objects to disk.
        repository.odb()?.add_new_mempack_backend(i32::MAX)?;
        let head = match repository.head() {
            Ok(head) => Some(head.peel_to_commit()?),
            Err(error) if error.code() == ErrorCode::UnbornBranch => None,
            Err(error) => return Err(error.into()),
        };
        let before = read_tree(repository, head.as_ref().map(|commit| commit.tree_id()))?;
        let mut after = before.clone();
        let mut options = StatusOptions::new();
        // Root would otherwise leave an index that the owner of the clone cannot replace.
        options.update_index(false);
        options.include_untracked(true).recurse_untracked_dirs(true).exclude_submodules(true);
        for change in repository.statuses(Some(&mut options))?.iter() {
            let path = change.path_bytes();
            match store_file(repository, &self.root, path)? {
                Some(version) => after.insert(path.to_vec(), version),
                None => after.remove(path),
            };
        }
        Ok(Part { repository, prefix, base: head.map(|commit| commit.id()), before, after })
    }

    /// The path of a file relative to the clone, or `None` if it is missing or outside.
    pub fn locate(&self, file: &Path) -> Option<Vec<u8>> {
        let file = file.canonicalize().ok()?;
        let root = self.root.canonicalize().ok()?;
        Some(file.strip_prefix(root).ok()?.as_os_str().as_bytes().to_vec())
    }
}
