//! A pushed pack stays in quarantine until its change is applied. Readers cannot see it, and it is deleted if the
//! change is rejected.

use std::fs::{self, File};
use std::io::{self, BufRead, BufWriter};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ecconfigd_git::pack_intake::{ContentSync, PackFiles, create_incoming_dir};
use git2::{ErrorClass, Indexer, Odb, Repository};
use parking_lot::Mutex;
use tempfile::TempDir;

use super::delta_check;
use super::pack_check::{CheckedPack, write_error};
use crate::objects::large::LargeObjectGuard;
use crate::objects::pack_list::PackFile;
use crate::segments::PushedPack;
use crate::subclusters::handles::ReadLease;
use crate::subclusters::store::TEMP_PREFIX;
use crate::{Error, InlinePack, ReceiveOptions, Subcluster};

const WRITE_BUFFER: usize = 64 << 10;

/// A pack that has been received and indexed, but not published in a repository. Dropping it
/// deletes the pack.
pub struct Quarantine {
    location: Location,
    /// `None` if no pack was sent or the pack has no objects.
    pack: Option<PushedPack>,
    /// `None` if the files do not need to be synced.
    content: Option<Arc<ContentSync>>,
    /// The object directory that the pack was published to.
    published_in: Mutex<Option<PathBuf>>,
    /// Prevents the repository's packs from being removed, because they may contain this pack's delta bases.
    _lease: Option<ReadLease>,
}

/// Where the pack and its index are stored.
enum Location {
    /// In the `pack` subdirectory of an incoming directory, which is deleted with the quarantine.
    Incoming(TempDir),
    /// At this path, with the extensions `pack` and `idx`. The files are shared and must not be moved.
    Shared(PathBuf),
    /// In memory, as part of a log entry.
    Memory(InlinePack),
}

impl Quarantine {
    fn new(
        location: Location,
        pack: Option<PushedPack>,
        content: Option<Arc<ContentSync>>,
    ) -> Self {
        Self { location, pack, content, published_in: Mutex::default(), _lease: None }
    }

    pub(super) fn stored_in_inbox(stem: PathBuf, pack: PushedPack) -> Self {
        Self::new(Location::Shared(stem), Some(pack), None)
    }

    /// Wraps a pack that was embedded in a log entry.
    ///
    /// # Errors
    /// If the pack is corrupt or has a different name.
    pub fn from_inline(pack: &InlinePack, name: &str) -> Result<Self, Error> {
        pack.check(name)?;
        Ok(Self::new(Location::Memory(pack.clone()), Some(pack.pushed()), None))
    }

    /// Sets which part of the pack was pushed, as reported by the member that received the push.
    pub(super) fn with_pushed_part(mut self, pushed: PushedPack) -> Self {
        self.pack = Some(pushed);
        self
    }

    /// The path of the pack and its index without their extensions. Empty if they are in memory.
    fn stem(&self) -> PathBuf {
        match &self.location {
            Location::Incoming(dir) => {
                dir.path().join(format!("pack/pack-{}", self.pack().unwrap_or_default()))
            }
            Location::Shared(stem) => stem.clone(),
            Location::Memory(..) => PathBuf::new(),
        }
    }

    /// `extension` is `pack` or `idx`.
    pub(crate) fn file(&self, extension: &str) -> PathBuf {
        self.stem().with_added_extension(extension)
    }

    /// Receives a pack that this server has built.
    ///
    /// # Errors
    /// Same as [`Quarantine::receive`].
    pub fn receive_trusted(subcluster: &Subcluster, input: impl BufRead) -> Result<Self, Error> {
        Self::receive(subcluster, input, &ReceiveOptions::TRUSTED)
    }

    /// Receives and indexes a pack, completing a thin pack with delta bases from the repository. File content is
    /// streamed, so memory use does not grow with the pack. Connectivity is left to the push rules, because libgit2's
    /// `verify` would load every object into memory.
    ///
    /// # Errors
    /// [`Error::BadPack`] if the pack is invalid or exceeds a limit, [`Error::Cancelled`] if the client disconnects, or
    /// another error if the pack cannot be written.
    pub fn receive(
        subcluster: &Subcluster,
        input: impl BufRead,
        options: &ReceiveOptions<'_>,
    ) -> Result<Self, Error> {
        // Taken before any object is read, so that a repack waits for this push before it removes old packs.
        let lease = subcluster.handles.lease();
        let dir = create_incoming_dir(&subcluster.objects())?;
        subcluster.read(|repository| {
            Self::receive_in(dir, &repository.odb()?, input, Some(lease), options)
        })
    }

    /// Receives a self-contained pack, for a subcluster that may not exist yet.
    pub fn receive_standalone(repositories: &Path, input: impl BufRead) -> Result<Self, Error> {
        let dir = tempfile::Builder::new().prefix(TEMP_PREFIX).tempdir_in(repositories)?;
        Self::receive_in(dir, &Odb::new()?, input, None, &ReceiveOptions::HISTORY)
    }

    fn receive_in(
        dir: TempDir,
        odb: &Odb<'_>,
        input: impl BufRead,
        lease: Option<ReadLease>,
        options: &ReceiveOptions<'_>,
    ) -> Result<Self, Error> {
        let pack_dir = dir.path().join("pack");
        fs::create_dir(&pack_dir)?;
        let pack = CheckedPack::new(input, options)?;
        if pack.is_empty() {
            return Ok(Self { _lease: lease, ..Self::new(Location::Incoming(dir), None, None) });
        }

        let verifies_connectivity = false;
        let mut indexer = Indexer::new(Some(odb), &pack_dir, 0o440, verifies_connectivity)?;
        indexer.progress(|_| (options.should_continue)());
        let pushed =
            index_pack(indexer, pack, &pack_dir, odb, options).map_err(|error| match error {
                // The progress callback has stopped the indexer, so the pack is not at fault.
                Error::Git(_) if !(options.should_continue)() => Error::Cancelled,
                Error::Git(error) => corrupt_pack(error),
                other => other,
            })?;

        let stem = pack_dir.join(format!("pack-{}", pushed.pack));
        let content = Some(PackFiles::new(stem, &pushed.pack).content_sync()?.into());
        Ok(Self { _lease: lease, ..Self::new(Location::Incoming(dir), Some(pushed), content) })
    }

    /// The name of the pack, which is a hash of its content. `None` if the pack has no objects.
    pub fn pack(&self) -> Option<&str> {
        self.pack.as_ref().map(|pushed| pushed.pack.as_str())
    }

    /// The size of the pack and its index, including the delta bases that were added to a thin pack.
    pub fn stored_bytes(&self) -> io::Result<u64> {
        match &self.location {
            _ if self.pack.is_none() => Ok(0),
            Location::Memory(pack) => Ok(pack.bytes() as u64),
            _ => Ok(fs::metadata(self.file("pack"))?.len() + fs::metadata(self.file("idx"))?.len()),
        }
    }

    /// The part of the pack that was pushed.
    pub fn pushed(&self) -> Option<&PushedPack> {
        self.pack.as_ref()
    }

    /// The objects that were received, without the delta bases that were added to a thin pack.
    ///
    /// # Errors
    /// If the index cannot be read, as for a pack that came in a log entry.
    pub fn pushed_objects(&self) -> Result<Vec<git2::Oid>, Error> {
        let Some(pushed) = &self.pack else { return Ok(Vec::new()) };
        let entries = PackFile::at(self.stem())?.index()?.objects;
        let received = entries.into_iter().filter(|(_, offset)| *offset < pushed.length);
        Ok(received.map(|(id, _)| id).collect())
    }

    /// A repository without refs that contains both the quarantined objects and the subcluster's.
    pub fn repository(&self, subcluster: &Subcluster) -> Result<Repository, Error> {
        let odb = Odb::new()?;
        add_objects(&odb, &subcluster.objects())?;
        if let Location::Incoming(dir) = &self.location {
            add_objects(&odb, dir.path())?;
        }
        Ok(Repository::from_odb(odb)?)
    }

    /// A repository that contains only the quarantined objects.
    pub fn standalone_repository(&self) -> Result<Repository, Error> {
        let odb = Odb::new()?;
        if let Location::Incoming(dir) = &self.location {
            add_objects(&odb, dir.path())?;
        }
        Ok(Repository::from_odb(odb)?)
    }

    /// Starts syncing the pack and its index in the background.
    pub fn start_sync(&self) {
        if let Some(content) = &self.content {
            content.start();
        }
    }

    /// Waits until the content of the pack and its index is durable. Their directory entries are not synced.
    pub(crate) fn sync(&self) -> io::Result<()> {
        self.content.as_ref().map_or(Ok(()), |content| content.wait())
    }

    /// Durably publishes the pack to the object directory `objects`. Idempotent.
    pub(crate) fn publish(&self, objects: &Path) -> Result<(), Error> {
        if self.pack().is_none() {
            return Ok(());
        }
        // The content goes first, or a power loss could leave a published name with an empty file.
        self.sync()?;
        match &self.location {
            Location::Memory(pack) => pack.indexed().publish(objects, File::sync_all)?,
            Location::Incoming(_) | Location::Shared(_) => self.publish_unsynced(objects)?,
        }
        Ok(PackFiles::sync_names(objects)?)
    }

    /// Publishes the pack without syncing it. The published files outlive the quarantine. Idempotent.
    pub(crate) fn publish_unsynced(&self, objects: &Path) -> Result<(), Error> {
        let Some(pack) = self.pack() else { return Ok(()) };
        let mut published_in = self.published_in.lock();
        if published_in.as_deref() == Some(objects) {
            return Ok(());
        }
        let files = PackFiles::new(self.stem(), pack);
        match &self.location {
            Location::Shared(_) => files.publish_by_link(objects)?,
            Location::Incoming(_) => files.publish_by_move(objects)?,
            Location::Memory(pack) => pack.indexed().publish(objects, |_| Ok(()))?,
        }
        *published_in = Some(objects.to_owned());
        Ok(())
    }
}

/// Adds the objects in a directory to an object database.
pub fn add_objects(odb: &Odb<'_>, dir: &Path) -> Result<(), Error> {
    let dir = dir.to_str().ok_or_else(|| {
        Error::Git(git2::Error::from_str("the repository path is not valid UTF-8"))
    })?;
    Ok(odb.add_disk_alternate(dir)?)
}

fn index_pack(
    indexer: Indexer<'_>,
    pack: CheckedPack<'_, impl BufRead>,
    dir: &Path,
    odb: &Odb<'_>,
    options: &ReceiveOptions<'_>,
) -> Result<PushedPack, Error> {
    let mut large = LargeObjectGuard::default();
    let mut writer = BufWriter::with_capacity(WRITE_BUFFER, indexer);
    let (objects, length) = pack.copy_to(&mut writer, &mut large)?;
    let indexer = writer.into_inner().map_err(|error| write_error(error.into_error()))?;

    // The indexer resolves the same deltas as the check, and maps all of a thin pack to hash it again.
    large.admit_bytes(length);
    // Until the indexer has finished, the directory contains only the pack, under a temporary name.
    if let Some(file) = fs::read_dir(dir)?.next() {
        delta_check::check(&File::open(file?.path())?, &objects, odb, options, &mut large)?;
    }
    // `commit` resolves the deltas, and might never return for a pack that has not passed the check.
    Ok(PushedPack { pack: indexer.commit()?, objects: objects.len() as u32, length })
}

/// Converts a libgit2 error to [`Error::BadPack`], unless it contains a path, which clients must not see.
fn corrupt_pack(error: git2::Error) -> Error {
    match error.class() {
        ErrorClass::Indexer
        | ErrorClass::Zlib
        | ErrorClass::Odb
        | ErrorClass::Object
        | ErrorClass::Invalid
            // Compares text: libgit2 has no code for "the message names a local path".
            if !error.message().contains('/') =>
        {
            Error::BadPack(format!("corrupt pack: {}", error.message()))
        }
        _ => error.into(),
    }
}
