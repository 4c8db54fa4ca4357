//! Receives a pack into the working copy's repository. The pack is not visible until it is complete.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use ecconfigd_base::files::Owner;
use ecconfigd_git::pack_format::{HASH, HEADER};
use ecconfigd_git::pack_intake::{
    INCOMING_PREFIX, PackFiles, create_incoming_dir, remove_abandoned,
};
use git2::{ErrorClass, Indexer, Odb, Repository};
use nix::unistd::geteuid;
use tempfile::TempDir;

use crate::Error;

/// Files left behind by a killed process are deleted after this long.
const MAX_LEFTOVER_AGE: Duration = Duration::from_secs(24 * 60 * 60);
/// The size of a pack without objects: header and trailing hash.
const EMPTY_PACK_BYTES: usize = HEADER + HASH;
const ACTION: &str = "store the fetched objects";

/// Dropping this deletes the partial pack.
pub(crate) struct IncomingPack<'a> {
    dir: TempDir,
    objects: PathBuf,
    indexer: Indexer<'a>,
    bytes: usize,
}

impl<'a> IncomingPack<'a> {
    /// Every object that the pack references must be in the pack or in `known`.
    pub(crate) fn begin(
        repository: &Repository,
        known: Option<&'a Odb<'a>>,
        mut on_progress: impl FnMut(git2::Progress<'_>) + 'a,
    ) -> Result<Self, Error> {
        let objects = repository.commondir().join("objects");
        if let Err(error) = remove_abandoned(&objects, INCOMING_PREFIX, &objects, MAX_LEFTOVER_AGE)
        {
            // The next fetch tries again.
            tracing::debug!("cannot clean up after an interrupted fetch: {error}");
        }
        let dir = create_incoming_dir(&objects).map_err(|error| Error::io(ACTION, error))?;
        let verifies_connectivity = true;
        let indexer = Indexer::new(known, dir.path(), 0o444, verifies_connectivity);
        let mut indexer = indexer.map_err(|error| Error::git(ACTION, error))?;
        indexer.progress(move |progress| {
            on_progress(progress);
            true
        });
        Ok(Self { dir, objects, indexer, bytes: 0 })
    }

    pub(crate) fn write(&mut self, content: &[u8]) -> Result<(), PackError> {
        self.bytes += content.len();
        self.indexer.write_all(content).map_err(|error| match error.downcast() {
            Ok(error) => pack_error(error),
            Err(error) => PackError::Failed(Error::io(ACTION, error)),
        })
    }

    /// Adds the objects to the repository durably.
    pub(crate) fn finish(self) -> Result<(), PackError> {
        if self.bytes == EMPTY_PACK_BYTES {
            return Ok(());
        }
        let name = self.indexer.commit().map_err(pack_error)?;
        publish(self.dir.path(), &self.objects, &name)
            .map_err(|error| PackError::Failed(Error::io(ACTION, error)))
    }
}

/// Why a pack cannot be stored.
pub(crate) enum PackError {
    /// The pack is corrupt, or references missing objects.
    Corrupt(String),
    /// A local failure.
    Failed(Error),
}

fn pack_error(error: git2::Error) -> PackError {
    let message = error.message();
    match error.class() {
        ErrorClass::Indexer | ErrorClass::Zlib | ErrorClass::Odb | ErrorClass::Object
            // Compares text: libgit2 keeps errno only as its strerror(3) text.
            if !message.contains("No space left") =>
        {
            PackError::Corrupt(message.to_owned())
        }
        _ => PackError::Failed(Error::git(ACTION, error)),
    }
}

/// Publishes a pack durably. When run as root, chowns it to the repository's owner.
pub(crate) fn publish(from: &Path, objects: &Path, name: &str) -> io::Result<()> {
    let files = PackFiles::new(from.join(format!("pack-{name}")), name);
    if geteuid().is_root() {
        files.chown(Owner::of(&fs::metadata(objects.join("pack"))?))?;
    }
    // The content goes first, or a power loss could leave a published name with an empty file.
    files.content_sync()?.wait()?;
    files.publish_by_move(objects)?;
    PackFiles::sync_names(objects)
}
