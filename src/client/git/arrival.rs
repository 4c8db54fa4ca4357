//! A pack on its way into the working copy's repository: seen by nobody before it is whole.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use ecconfigd_base::files::Owner;
use ecconfigd_git::pack_intake::{
    INCOMING_PREFIX, PackFiles, create_incoming_dir, remove_abandoned,
};
use git2::{ErrorClass, Indexer, Odb, Repository};
use nix::unistd::geteuid;
use tempfile::TempDir;

use crate::Error;

/// What a killed process has left is deleted after this time.
const LEFT_OVER: Duration = Duration::from_secs(24 * 60 * 60);
/// A pack without objects: the head and the hash behind it.
const EMPTY: usize = 12 + 20;
const DOING: &str = "storing what the server sent";

/// Dropping it deletes what has come.
pub(crate) struct Arrival<'a> {
    dir: TempDir,
    objects: PathBuf,
    indexer: Indexer<'a>,
    bytes: usize,
}

impl<'a> Arrival<'a> {
    /// `known` holds the objects that need not come; none if all must. Objects that the pack's lead
    /// to must be in one of the two.
    pub(crate) fn begin(
        repository: &Repository,
        known: Option<&Odb<'a>>,
        mut tell: impl FnMut(git2::Progress<'_>) + 'a,
    ) -> Result<Self, Error> {
        let objects = repository.commondir().join("objects");
        if let Err(error) = remove_abandoned(&objects, INCOMING_PREFIX, &objects, LEFT_OVER) {
            // The next fetch tries again.
            tracing::debug!("cannot remove what an interrupted fetch left: {error}");
        }
        let dir = create_incoming_dir(&objects).map_err(|e| Error::io(DOING, e))?;
        let indexer = Indexer::new(known, dir.path(), 0o444, true);
        let mut indexer = indexer.map_err(|e| Error::git(DOING, e))?;
        indexer.progress(move |progress| {
            tell(progress);
            true
        });
        Ok(Self { dir, objects, indexer, bytes: 0 })
    }

    pub(crate) fn write(&mut self, content: &[u8]) -> Result<(), Misfit> {
        self.bytes += content.len();
        self.indexer.write_all(content).map_err(|error| match error.downcast() {
            Ok(error) => misfit(error),
            Err(error) => Misfit::Failed(Error::io(DOING, error)),
        })
    }

    /// Makes the objects part of the repository, durably.
    pub(crate) fn take_in(self) -> Result<(), Misfit> {
        if self.bytes == EMPTY {
            return Ok(());
        }
        let name = self.indexer.commit().map_err(misfit)?;
        publish(self.dir.path(), &self.objects, &name)
            .map_err(|error| Misfit::Failed(Error::io(DOING, error)))
    }
}

/// Why a pack cannot be taken.
pub(crate) enum Misfit {
    /// It is damaged, or leads to objects that are not here.
    Damaged(String),
    /// This machine's side failed.
    Failed(Error),
}

fn misfit(error: git2::Error) -> Misfit {
    let message = error.message();
    match error.class() {
        ErrorClass::Indexer | ErrorClass::Zlib | ErrorClass::Odb | ErrorClass::Object
            // Compares text: libgit2 keeps errno only as its strerror(3) text.
            if !message.contains("No space left") =>
        {
            Misfit::Damaged(message.to_owned())
        }
        _ => Misfit::Failed(Error::git(DOING, error)),
    }
}

/// Publishes a pack durably. Root gives it to the owner of the repository.
pub(crate) fn publish(from: &Path, objects: &Path, name: &str) -> io::Result<()> {
    let files = PackFiles::new(from.join(format!("pack-{name}")), name);
    if geteuid().is_root() {
        files.give_to(Owner::of(&fs::metadata(objects.join("pack"))?))?;
    }
    files.content_sync()?.wait()?;
    files.publish_by_move(objects)?;
    PackFiles::sync_names(objects)
}
