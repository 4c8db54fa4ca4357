//! Deleted subclusters, whose repositories are retained for a while so that they can be restored.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ecconfigd_base::files::sync_dir;
use ecconfigd_base::time::{format_utc, unix_now};

use crate::{Error, Store, Subcluster, SubclusterName};

/// How many days the repository of a deleted subcluster is retained.
pub const RETENTION_DAYS: u64 = 30;

/// The directory for deleted repositories ([`ecconfigd_base::layout::Layout::removed`]), a sibling of the repositories
/// directory. Each deletion gets a subdirectory named with its timestamp.
const DIR: &str = "removed";
/// The fallback for [`DIR`], inside the repositories directory. Used if that directory is a separate file system.
const SAME_DISK_DIR: &str = ".removed";

impl Store {
    /// Stops serving a subcluster, if it exists, and retains its repository for [`RETENTION_DAYS`] days.
    ///
    /// # Errors
    /// If the repository cannot be moved.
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
            move_aside(self, &name)?;
        }
        self.slots_mut().remove(&name);
        Ok(())
    }

    /// Opens the most recently deleted repository with this name.
    ///
    /// # Errors
    /// [`Error::NotFound`] if none is retained, [`Error::Unreadable`] if it cannot be read.
    pub fn open_removed(&self, name: &SubclusterName) -> Result<Subcluster, Error> {
        let newest = newest_removal(self, name).ok_or_else(|| {
            Error::NotFound(format!("this server has no copy of a deleted subcluster \"{name}\""))
        })?;
        self.open_at(name, newest.join(name.as_str()))
    }

    /// Deletes the repositories whose retention period has expired.
    pub(super) fn delete_expired(&self) {
        const LIMIT: Duration = Duration::from_secs(RETENTION_DAYS * 24 * 60 * 60);
        let is_expired = |removal: &PathBuf| {
            let removed = removal.metadata().and_then(|metadata| metadata.modified());
            removed.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > LIMIT))
        };
        for removal in removals(self).into_iter().filter(is_expired) {
            if let Err(error) = fs::remove_dir_all(&removal) {
                tracing::warn!(
                    "cannot remove {}, which contains a subcluster deleted over {RETENTION_DAYS} days ago: {error}",
                    removal.display(),
                );
            }
        }
    }
}

/// The directory with the most recently deleted repository of this name, if one is retained.
pub fn newest_removal(store: &Store, name: &SubclusterName) -> Option<PathBuf> {
    let mut candidates = removals(store);
    candidates.retain(|removal| removal.join(name.as_str()).is_dir());
    candidates.into_iter().max_by_key(|removal| removal.file_name().map(ToOwned::to_owned))
}

fn move_aside(store: &Store, name: &SubclusterName) -> io::Result<()> {
    let time = format_utc("%F-%H%M%S", unix_now());
    let [sibling, same_disk] = retention_dirs(store).map(|parent| new_directory(&parent, &time));
    match move_into(&store.path(name), &sibling) {
        Err(error) if error.kind() == ErrorKind::CrossesDevices => {
            move_into(&store.path(name), &same_disk)?;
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

/// The directories of deleted repositories, one per deletion.
fn removals(store: &Store) -> Vec<PathBuf> {
    let entries = retention_dirs(store).into_iter().filter_map(|parent| fs::read_dir(parent).ok());
    entries.flatten().flatten().map(|entry| entry.path()).collect()
}

fn retention_dirs(store: &Store) -> [PathBuf; 2] {
    [store.dir().with_file_name(DIR), store.dir().join(SAME_DISK_DIR)]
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

/// The names of the deleted subclusters that can still be restored.
pub fn removed_names(store: &Store) -> impl Iterator<Item = String> {
    let entries = removals(store).into_iter().flat_map(fs::read_dir).flatten().flatten();
    entries.filter_map(|entry| entry.file_name().into_string().ok())
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn same_name_can_be_deleted_repeatedly() {
        let dir = tempfile::tempdir().unwrap();
        let repositories = dir.path().join("repo");
        for count in 1..=3 {
            git2::Repository::init_bare(repositories.join("west")).unwrap();
            let store = Store::open(repositories.clone(), |_| Ok(Default::default())).unwrap();
            store.remove("west").unwrap();
            assert_eq!(removals(&store).len(), count);
        }
    }

    #[test]
    fn deleted_repository_is_retained_for_30_days() {
        let dir = tempfile::tempdir().unwrap();
        let repositories = dir.path().join("repo");
        for name in ["west", "east"] {
            git2::Repository::init_bare(repositories.join(name)).unwrap();
        }
        let store = Store::open(repositories.clone(), |_| Ok(Default::default())).unwrap();
        store.remove("west").unwrap();
        store.remove("west").unwrap();
        File::create(repositories.join("own")).unwrap();
        store.remove("own").unwrap();
        assert!(repositories.join("own").exists());
        let names: Vec<String> = store.names().iter().map(ToString::to_string).collect();
        assert_eq!(names, ["east"]);
        assert!(!repositories.join("west").exists());
        let west = SubclusterName::new("west").unwrap();
        store.delete_expired();
        assert!(store.open_removed(&west).is_ok());
        let removal = &removals(&store)[0];
        let long_ago = SystemTime::now() - Duration::from_secs((RETENTION_DAYS * 24 + 1) * 60 * 60);
        File::open(removal).unwrap().set_modified(long_ago).unwrap();
        store.delete_expired();
        assert!(matches!(store.open_removed(&west), Err(Error::NotFound(_))));
    }
}
