//! Deleted subclusters. Their repositories are kept for a while, so that they can be brought back.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ecconfigd_base::files::sync_dir;
use ecconfigd_base::time::{format_utc, unix_now};

use crate::{Error, Store, Subcluster, SubclusterName};

/// How many days the repository of a deleted subcluster is kept.
pub const DAYS_KEPT: u64 = 30;

/// The directory of the deleted repositories ([`ecconfigd_base::layout::Layout::removed`]), beside that of the
/// others. Each is in a directory of its own there, whose name begins with the time of the deletion.
const DIR: &str = "removed";
/// The same where the repositories lie on another disk than the directory above them.
const DIR_ON_THE_SAME_DISK: &str = ".removed";

impl Store {
    /// Takes a subcluster out of service and keeps its repository for [`DAYS_KEPT`]. Does nothing if
    /// there is none.
    ///
    /// # Errors
    /// If the repository cannot be moved.
    pub fn remove(&self, name: &str) -> Result<(), Error> {
        let Some(name) = SubclusterName::new(name) else { return Ok(()) };
        let _one_at_a_time = self.lock_list();
        // Whatever else has this name is somebody's own.
        if !self.slots().contains_key(&name) {
            return Ok(());
        }
        let known = self.last_opened(name.as_str());
        // Whoever writes into the repository finishes first.
        let _writer = known.as_ref().map(|known| known.writer());
        if self.path(&name).symlink_metadata().is_ok() {
            move_away(self, &name)?;
        }
        self.slots_mut().remove(&name);
        Ok(())
    }

    /// Opens the repository that the last deleted subcluster of this name had.
    ///
    /// # Errors
    /// [`Error::NotFound`] if none is kept, [`Error::Unreadable`] if it cannot be read.
    pub fn open_removed(&self, name: &SubclusterName) -> Result<Subcluster, Error> {
        let mut kept = removals(self);
        kept.retain(|removal| removal.join(name.as_str()).is_dir());
        let newest =
            kept.into_iter().max_by_key(|removal| removal.file_name().map(ToOwned::to_owned));
        let newest = newest.ok_or_else(|| {
            Error::NotFound(format!("no deleted subcluster {name} is kept on this server"))
        })?;
        self.open_at(name, newest.join(name.as_str()))
    }

    /// Deletes the repositories that have been kept for long enough.
    pub(super) fn delete_expired(&self) {
        const LIMIT: Duration = Duration::from_secs(DAYS_KEPT * 24 * 60 * 60);
        let is_expired = |removal: &PathBuf| {
            let removed = removal.metadata().and_then(|metadata| metadata.modified());
            removed.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > LIMIT))
        };
        for removal in removals(self).into_iter().filter(is_expired) {
            if let Err(error) = fs::remove_dir_all(&removal) {
                tracing::warn!(
                    "{} has what was deleted {DAYS_KEPT} days ago, and cannot be removed: {error}",
                    removal.display(),
                );
            }
        }
    }
}

fn move_away(store: &Store, name: &SubclusterName) -> io::Result<()> {
    let time = format_utc("%F-%H%M%S", unix_now());
    let [beside, on_the_same_disk] = places(store).map(|place| new_directory(&place, &time));
    match move_into(&store.path(name), &beside) {
        Err(error) if error.kind() == ErrorKind::CrossesDevices => {
            move_into(&store.path(name), &on_the_same_disk)?;
        }
        // Later changes must not wait until somebody has unmounted it.
        Err(error) if error.kind() == ErrorKind::ResourceBusy => {
            tracing::error!(
                subcluster = %name,
                "the repository of the deleted subcluster {name} is a mount point and stays where it is: unmount it and remove the directory",
            );
        }
        moved => moved?,
    }
    sync_dir(store.dir())
}

/// The directories with the repositories of deleted subclusters, one for each deletion.
fn removals(store: &Store) -> Vec<PathBuf> {
    let entries = places(store).into_iter().filter_map(|place| fs::read_dir(place).ok());
    entries.flatten().flatten().map(|entry| entry.path()).collect()
}

fn places(store: &Store) -> [PathBuf; 2] {
    [store.dir().with_file_name(DIR), store.dir().join(DIR_ON_THE_SAME_DISK)]
}

/// A name in this directory that nothing has yet: several subclusters may be deleted within a second.
fn new_directory(place: &Path, time: &str) -> PathBuf {
    let mut directory = place.join(time);
    let mut number = 1;
    while directory.exists() {
        number += 1;
        directory = place.join(format!("{time}-{number}"));
    }
    directory
}

/// Moves a repository into a new directory, durably.
fn move_into(repository: &Path, removal: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o750).create(removal)?;
    let name = repository.file_name().expect("a repository has a name");
    let moved = fs::rename(repository, removal.join(name));
    if moved.is_err() {
        // Unless there is something else in it.
        let _ = fs::remove_dir(removal);
    }
    moved?;
    sync_dir(removal)?;
    removal.parent().map_or(Ok(()), sync_dir)
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn one_name_can_be_deleted_again_at_once() {
        let dir = tempfile::tempdir().unwrap();
        let repositories = dir.path().join("repo");
        for count in 1..=3 {
            git2::Repository::init_bare(repositories.join("west")).unwrap();
            let store = Store::open(repositories.clone()).unwrap();
            store.remove("west").unwrap();
            assert_eq!(removals(&store).len(), count);
        }
    }

    #[test]
    fn what_was_deleted_is_kept_for_a_month() {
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
        let west = SubclusterName::new("west").unwrap();
        store.delete_expired();
        assert!(store.open_removed(&west).is_ok());
        let removal = &removals(&store)[0];
        let long_ago = SystemTime::now() - Duration::from_secs((DAYS_KEPT * 24 + 1) * 60 * 60);
        File::open(removal).unwrap().set_modified(long_ago).unwrap();
        store.delete_expired();
        assert!(matches!(store.open_removed(&west), Err(Error::NotFound(_))));
    }
}
