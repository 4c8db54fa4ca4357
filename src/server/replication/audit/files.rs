//! The directory with the files of the audit log. [`AuditIndex`] says what they must contain.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read};
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::PathBuf;

use ecconfigd_base::files::{file_names, if_present, sync_dir};
use ecconfigd_state::{AuditFile, AuditIndex};
use parking_lot::Mutex;

/// All methods block.
pub(crate) struct AuditFiles {
    dir: PathBuf,
    unsynced: Mutex<Unsynced>,
}

#[derive(Default)]
struct Unsynced {
    files: BTreeMap<String, File>,
    has_new_file: bool,
}

impl AuditFiles {
    pub(crate) fn new(dir: PathBuf) -> Self {
        Self { dir, unsynced: Mutex::default() }
    }

    /// A name may come from another member or from a backup.
    fn path(&self, name: &str) -> io::Result<PathBuf> {
        if !AuditIndex::is_file_name(name) {
            return Err(io::Error::other(format!("invalid name of an audit file: {name:?}")));
        }
        Ok(self.dir.join(name))
    }

    /// Writes at an offset, creating the file if necessary. The content is durable after [`Self::sync`].
    pub(crate) fn write(&self, name: &str, offset: u64, content: &[u8]) -> io::Result<()> {
        let path = self.path(name)?;
        let write = || {
            DirBuilder::new().recursive(true).mode(0o700).create(&self.dir)?;
            let file =
                File::options().write(true).create(true).truncate(false).mode(0o600).open(&path)?;
            file.write_all_at(content, offset).map(|()| file)
        };
        let file = write().map_err(|error| {
            io::Error::new(error.kind(), format!("cannot write {}: {error}", path.display()))
        })?;
        let mut unsynced = self.unsynced.lock();
        unsynced.files.insert(name.to_owned(), file);
        unsynced.has_new_file |= offset == 0;
        Ok(())
    }

    /// Makes all writes so far durable. Only a checkpoint may call this: a second, concurrent caller would find nothing
    /// left to sync, and return before the files are durable.
    pub(crate) fn sync(&self) -> io::Result<()> {
        let Unsynced { files, has_new_file } = std::mem::take(&mut *self.unsynced.lock());
        files.values().try_for_each(File::sync_data)?;
        if has_new_file {
            // The parent too, because `write` may have created the directory along with the file.
            for dir in self.dir.ancestors().take(2) {
                if_present(sync_dir(dir))?;
            }
        }
        Ok(())
    }

    /// Reads up to `length` bytes. Whatever cannot be read is missing, which [`AuditFile::matches`] detects.
    pub(crate) fn read(&self, name: &str, length: u64) -> Vec<u8> {
        let mut content = Vec::new();
        let opened = self.path(name).and_then(File::open);
        if let Err(error) = opened.and_then(|file| file.take(length).read_to_end(&mut content)) {
            tracing::debug!("cannot read audit file {name}: {error}");
        }
        content
    }

    /// Builds the index for a new log that does not inherit one.
    pub(crate) fn scan(&self) -> io::Result<AuditIndex> {
        let summarize = |name: String| {
            let content = fs::read(self.dir.join(&name))?;
            Ok((name, AuditFile::of(&content)))
        };
        self.names()?.into_iter().map(summarize).collect()
    }

    /// Deletes the files that have expired, which are those before the first one in the index.
    pub(crate) fn remove_expired(&self, index: &AuditIndex) -> io::Result<()> {
        let Some((first, _)) = index.files().next() else { return Ok(()) };
        for name in self.names()? {
            if name < *first {
                fs::remove_file(self.dir.join(name))?;
            }
        }
        Ok(())
    }

    /// The names of the audit files on disk, in no particular order.
    fn names(&self) -> io::Result<Vec<String>> {
        let mut names = file_names(&self.dir)?;
        names.retain(|name| AuditIndex::is_file_name(name));
        Ok(names)
    }
}
