//! A pack and its index on their way into a repository.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use ecconfigd_base::files::{Owner, sync_dir};

use super::{ContentSync, INCOMING_PREFIX, create_incoming_dir};

/// The files of a pack, in the order in which they are published. git and libgit2 look for the
/// index first, so the pack must be there before it.
const PUBLISH_ORDER: [&str; 2] = ["pack", "idx"];

/// A pack and its index that lie outside of `objects/pack`.
pub struct PackFiles<'a> {
    stem: PathBuf,
    name: &'a str,
}

impl<'a> PackFiles<'a> {
    /// The two files whose path is `stem` with the extension `pack` or `idx`. `name` is the name of
    /// the pack: 40 hexadecimal digits.
    pub fn new(stem: PathBuf, name: &'a str) -> Self {
        Self { stem, name }
    }

    /// Opens both files, so that their content can be synced.
    ///
    /// # Errors
    /// If a file cannot be opened.
    pub fn content_sync(&self) -> io::Result<ContentSync> {
        ContentSync::new(PUBLISH_ORDER.map(|extension| self.stem.with_added_extension(extension)))
    }

    /// Gives both files to this owner.
    ///
    /// # Errors
    /// If this process may not change the owner.
    pub fn give_to(&self, owner: Owner) -> io::Result<()> {
        PUBLISH_ORDER.iter().try_for_each(|extension| {
            owner.chown(&File::open(self.stem.with_added_extension(extension))?)
        })
    }

    /// Publishes both files in the repository whose objects lie in `objects` by moving them there.
    /// A file that has been moved already is passed over. Durable after [`PackFiles::sync_names`].
    ///
    /// # Errors
    /// If a file cannot be renamed.
    pub fn publish_by_move(&self, objects: &Path) -> io::Result<()> {
        self.publish(objects, |file, published| match file.exists() {
            true => fs::rename(file, published),
            false => Ok(()),
        })
    }

    /// Like [`PackFiles::publish_by_move`], but both files stay where they are too.
    ///
    /// # Errors
    /// If a link cannot be created.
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
    ///
    /// # Errors
    /// If the directory cannot be synced.
    pub fn sync_names(objects: &Path) -> io::Result<()> {
        sync_dir(&objects.join("pack"))
    }
}

/// Writes a pack and its index, and publishes them. `sync` is called for each file before.
///
/// # Errors
/// If a file cannot be written, or `sync` fails.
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
    for (file, published) in written {
        // A durable file must not give way to one that is not.
        if published.exists() {
            file.as_file().sync_all()?;
        }
        file.persist(published)?;
    }
    Ok(())
}

/// Links `name` to a file. Another file of that name is replaced: a loss of power may have emptied
/// it.
fn link_over(file: &Path, name: &Path, objects: &Path) -> io::Result<()> {
    match fs::hard_link(file, name) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
        linked => return linked,
    }
    let inode = |path| fs::metadata(path).map(|found| (found.dev(), found.ino()));
    if inode(file)? == inode(name)? {
        return Ok(());
    }
    let beside = create_incoming_dir(objects)?;
    let new = beside.path().join("new");
    fs::hard_link(file, &new)?;
    fs::rename(new, name)
}
