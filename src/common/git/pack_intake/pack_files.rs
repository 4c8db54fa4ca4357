//! Publishes a pack and its index to a repository.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use ecconfigd_base::files::{Owner, sync_dir};

use super::{ContentSync, INCOMING_PREFIX, create_incoming_dir};

/// git and libgit2 discover a pack through its index, so the pack must be published first.
const PUBLISH_ORDER: [&str; 2] = ["pack", "idx"];

/// A pack and its index that are not yet in `objects/pack`.
pub struct PackFiles<'a> {
    stem: PathBuf,
    name: &'a str,
}

impl<'a> PackFiles<'a> {
    /// `stem` is the path of both files without the extension. `name` is the pack's 40-digit checksum.
    pub fn new(stem: PathBuf, name: &'a str) -> Self {
        Self { stem, name }
    }

    /// Opens both files, so that their content can be synced.
    pub fn content_sync(&self) -> io::Result<ContentSync> {
        ContentSync::new(PUBLISH_ORDER.map(|extension| self.stem.with_added_extension(extension)))
    }

    /// Changes the owner of both files.
    ///
    /// # Errors
    /// If this process may not change the owner.
    pub fn chown(&self, owner: Owner) -> io::Result<()> {
        PUBLISH_ORDER.iter().try_for_each(|extension| {
            owner.chown(&File::open(self.stem.with_added_extension(extension))?)
        })
    }

    /// Moves both files into the object directory `objects`, skipping any that was already moved. The result is durable
    /// after [`PackFiles::sync_names`].
    pub fn publish_by_move(&self, objects: &Path) -> io::Result<()> {
        self.publish(
            objects,
            |file, published| if file.exists() { fs::rename(file, published) } else { Ok(()) },
        )
    }

    /// Like [`PackFiles::publish_by_move`], but creates hard links.
    pub fn publish_by_link(&self, objects: &Path) -> io::Result<()> {
        self.publish(objects, |file, published| link_over(file, published, objects))
    }

    fn publish(
        &self,
        objects: &Path,
        publish_file: impl Fn(&Path, &Path) -> io::Result<()>,
    ) -> io::Result<()> {
        PUBLISH_ORDER.iter().try_for_each(|extension| {
            let published = objects.join(format!("pack/pack-{}.{extension}", self.name));
            publish_file(&self.stem.with_added_extension(extension), &published)
        })
    }

    /// Makes the names of all packs published so far durable.
    pub fn sync_names(objects: &Path) -> io::Result<()> {
        sync_dir(&objects.join("pack"))
    }
}

/// Writes and publishes a pack and its index, calling `sync` on each file first.
pub fn publish_from_memory(
    objects: &Path,
    name: &str,
    contents: [&[u8]; 2],
    sync: fn(&File) -> io::Result<()>,
) -> io::Result<()> {
    let mut written = Vec::new();
    for (extension, content) in PUBLISH_ORDER.into_iter().zip(contents) {
        let published = format!("pack-{name}.{extension}");
        let file = tempfile::Builder::new()
            .prefix(INCOMING_PREFIX)
            .suffix(&published)
            .permissions(Permissions::from_mode(0o440))
            .tempfile_in(objects)?;
        file.as_file().write_all(content)?;
        sync(file.as_file())?;
        written.push((file, objects.join("pack").join(published)));
    }

    // Both are written before either is published, so that `remove_abandoned` finds the index after a crash in between.
    for (file, published) in written {
        // Never replace a durable file with an unsynced one.
        if published.exists() {
            file.as_file().sync_all()?;
        }
        file.persist(published)?;
    }
    Ok(())
}

/// Hard-links `name` to `file`. An existing file is replaced, because a power loss may have emptied it.
fn link_over(file: &Path, name: &Path, objects: &Path) -> io::Result<()> {
    match fs::hard_link(file, name) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
        linked => return linked,
    }
    let inode = |path| fs::metadata(path).map(|found| (found.dev(), found.ino()));
    if inode(file)? == inode(name)? {
        return Ok(());
    }
    // A link cannot replace a file, and removing that first would hide the pack from readers.
    let temporary = create_incoming_dir(objects)?;
    let new = temporary.path().join("new");
    fs::hard_link(file, &new)?;
    fs::rename(new, name)
}
