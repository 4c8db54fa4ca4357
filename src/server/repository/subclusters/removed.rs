//! Deleted subclusters, whose repositories are retained for a while so that they can be restored.

use std::cmp::Reverse;
use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use ecconfigd_base::files::sync_dir;
use ecconfigd_base::time::{format_utc, unix_now};
use ecconfigd_git::protocol::Id;
use ecconfigd_state::Overrides;

use super::create::create_repository;
use super::store::TEMP_PREFIX;
use crate::{
    Error, Quarantine, Ref, RefUpdate, Store, Subcluster, SubclusterName, repair, server_author,
};

/// The directory for deleted repositories ([`ecconfigd_base::layout::Layout::removed`]), a sibling of the repositories
/// directory. Each deletion gets a subdirectory named with its timestamp.
const DIR: &str = "removed";
/// The fallback for [`DIR`], inside the repositories directory. Used if that directory is a separate file system.
const SAME_DISK_DIR: &str = ".removed";

impl Store {
    /// Stops serving a subcluster, if it exists, and retains its repository until [`RemovedRepository::delete`].
    pub fn remove(&self, name: &str) -> Result<(), Error> {
        let Some(name) = SubclusterName::new(name) else { return Ok(()) };
        let _guard = self.lock_list();
        // A file that has this name but is not a subcluster must not be moved.
        if !self.slots().contains_key(&name) {
            return Ok(());
        }
        let known = self.last_opened(name.as_str());
        // Wait for a write in progress.
        let _writer = known.as_ref().map(|known| known.writer());
        if self.path(&name).symlink_metadata().is_ok() {
            move_aside(self, &name, &self.path(&name))?;
        }
        self.slots_mut().remove(&name);
        Ok(())
    }
}

/// A retained repository. It may be outdated, because a member can miss the last commits before a deletion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemovedRepository {
    /// The name that its subcluster had.
    pub name: SubclusterName,
    /// Its directory.
    pub path: PathBuf,
    /// When it was put there, in Unix seconds by this host's clock.
    pub since: i64,
}

impl RemovedRepository {
    /// All retained repositories that belong to this directory of live ones, newest first.
    pub fn all(repositories: &Path) -> Vec<Self> {
        let entries = |dir: PathBuf| fs::read_dir(dir).into_iter().flatten().flatten();
        let mut all = Vec::new();
        for removal in retention_dirs(repositories).into_iter().flat_map(entries) {
            let Ok(metadata) = removal.metadata() else { continue };
            for entry in entries(removal.path()) {
                let name = entry.file_name().to_str().and_then(SubclusterName::new);
                all.extend(name.map(|name| Self {
                    name,
                    path: entry.path(),
                    since: metadata.mtime(),
                }));
            }
        }
        all.sort_by_key(|removed| Reverse((removed.since, removed.path.clone())));
        all
    }

    /// The intact repository of this name that has exactly these refs, which must be sorted by name. Reads all of it.
    pub fn find(store: &Store, name: &str, refs: &[Ref]) -> Option<Self> {
        let has_refs = |opened: Subcluster| {
            let snapshot = opened.snapshot();
            snapshot
                .refs()
                .iter()
                .map(|value| (value.name.clone(), value.target))
                .eq(refs.iter().cloned())
                && repair::check(&opened).is_ok()
        };
        let mut all = Self::all(store.dir()).into_iter();
        all.find(|removed| removed.name.as_str() == name && removed.open(store).is_ok_and(has_refs))
    }

    /// Retains a repository with these refs, whose objects another member has sent.
    ///
    /// # Errors
    /// If the name is invalid, an object is missing, or the repository cannot be written.
    pub fn create(
        store: &Store,
        name: &str,
        refs: &[Ref],
        overrides: &Overrides,
        objects: &Quarantine,
    ) -> Result<(), Error> {
        let name = SubclusterName::parse(name)?;
        let creation = |(name, id): &Ref| RefUpdate { name: name.clone(), old: Id::ZERO, new: *id };
        let updates = Vec::from_iter(refs.iter().map(creation));
        let temporary = tempfile::Builder::new().prefix(TEMP_PREFIX).tempdir_in(store.dir())?;
        let path = temporary.path().join(name.as_str());
        create_repository(&path, &name, &updates, overrides, &server_author(), Some(objects))?;
        Ok(move_aside(store, &name, &path)?)
    }

    /// Opens it for reading.
    pub fn open(&self, store: &Store) -> Result<Subcluster, Error> {
        store.open_at(&self.name, self.path.clone())
    }

    /// Deletes it permanently.
    pub fn delete(&self) -> io::Result<()> {
        fs::remove_dir_all(&self.path)?;
        // This fails harmlessly if the directory has other repositories.
        let _ = self.path.parent().map(fs::remove_dir);
        Ok(())
    }
}

fn move_aside(store: &Store, name: &SubclusterName, path: &Path) -> io::Result<()> {
    let time = format_utc("%F-%H%M%S", unix_now());
    let [sibling, same_disk] =
        retention_dirs(store.dir()).map(|parent| new_directory(&parent, &time));
    match move_into(path, &sibling) {
        Err(error) if error.kind() == ErrorKind::CrossesDevices => {
            move_into(path, &same_disk)?;
        }
        // Do not fail, or later changes would be blocked until the repository is unmounted.
        Err(error) if error.kind() == ErrorKind::ResourceBusy => {
            tracing::error!(
                subcluster = %name,
                "cannot move the repository of deleted subcluster {name} because it is a mount point; \
                 unmount it and remove the directory",
            );
        }
        moved => moved?,
    }
    sync_dir(store.dir())
}

fn retention_dirs(repositories: &Path) -> [PathBuf; 2] {
    [repositories.with_file_name(DIR), repositories.join(SAME_DISK_DIR)]
}

/// Returns an unused path in this directory. Several subclusters may be deleted within one second.
fn new_directory(parent: &Path, time: &str) -> PathBuf {
    let mut directory = parent.join(time);
    let mut number = 1;
    while directory.exists() {
        number += 1;
        directory = parent.join(format!("{time}-{number}"));
    }
    directory
}

/// Moves a repository into a new directory, durably.
fn move_into(repository: &Path, removal: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o750).create(removal)?;
    let name = repository.file_name().expect("a repository has a name");
    let moved = fs::rename(repository, removal.join(name));
    if moved.is_err() {
        // This fails harmlessly if the directory is not empty.
        let _ = fs::remove_dir(removal);
    }
    moved?;
    sync_dir(removal)?;
    removal.parent().map_or(Ok(()), sync_dir)
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::*;

    #[test]
    fn same_name_can_be_deleted_repeatedly() {
        let dir = tempfile::tempdir().unwrap();
        let repositories = dir.path().join("repo");
        for count in 1..=3 {
            git2::Repository::init_bare(repositories.join("west")).unwrap();
            let store = Store::open(repositories.clone()).unwrap();
            store.remove("west").unwrap();
            assert_eq!(RemovedRepository::all(&repositories).len(), count);
        }
    }

    #[test]
    fn deleted_repository_is_found_only_with_its_refs() {
        let dir = tempfile::tempdir().unwrap();
        let repositories = dir.path().join("repo");
        for name in ["west", "east"] {
            git2::Repository::init_bare(repositories.join(name)).unwrap();
        }
        let store = Store::open(repositories.clone()).unwrap();
        store.remove("west").unwrap();
        store.remove("west").unwrap();
        File::create(repositories.join("own")).unwrap();
        store.remove("own").unwrap();
        assert!(repositories.join("own").exists());
        let names: Vec<String> = store.names().iter().map(ToString::to_string).collect();
        assert_eq!(names, ["east"]);
        assert!(!repositories.join("west").exists());
        let newer = [(crate::BOOT.to_owned(), Id::from_bytes([1; 20]))];
        assert_eq!(RemovedRepository::find(&store, "west", &newer), None);
        RemovedRepository::find(&store, "west", &[]).unwrap().delete().unwrap();
        assert_eq!(RemovedRepository::all(&repositories), []);
    }
}
