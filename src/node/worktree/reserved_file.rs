//! A JSON file that can be replaced atomically on a full disk.
//!
//! `NAME.spare` already has its blocks. It is overwritten in place and then exchanged with the file. Freeing a reserve
//! would not do, because whatever has filled the disk would take that space too.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use ecconfigd_base::files;
use nix::libc::O_NOFOLLOW;

use crate::swap::exchange::exchange_files;

/// By how many bytes the content can grow on a full disk. A failure with its output has to fit.
const SLACK: usize = 16 << 10;

/// The caller must keep readers and other writers out during a change, because the replaced file is the next spare.
pub struct ReservedFile {
    path: PathBuf,
    spare: PathBuf,
}

impl ReservedFile {
    /// Does not access the disk.
    pub fn new(path: &Path) -> Self {
        let mut spare = path.as_os_str().to_owned();
        spare.push(".spare");
        Self { path: path.to_owned(), spare: spare.into() }
    }

    /// Allocates the space for a replacement of about `length` bytes, unless it is there.
    pub(crate) fn reserve(&self, length: usize) -> io::Result<()> {
        let size = self
            .open_spare()
            .and_then(|spare| spare.metadata())
            .map_or(0, |metadata| metadata.len());
        if size >= (length + SLACK) as u64 {
            return Ok(());
        }

        // More than the minimum, so that content that grows a little does not need a new spare each time.
        files::replace(&self.spare, &vec![b' '; length + SLACK + SLACK / 2], 0o644, None)
    }

    /// Replaces the file durably. Spaces follow the content.
    ///
    /// # Errors
    /// If it cannot be written, or the disk is full and the content has outgrown the spare.
    pub fn replace(&self, json: &[u8]) -> io::Result<()> {
        // On a full disk this can fail while the existing spare is still large enough.
        let reserved = self.reserve(json.len());
        let mut spare = self.open_spare().map_err(|error| reserved.err().unwrap_or(error))?;

        // The spaces overwrite the rest of the old content. Truncating would give up the reserved blocks.
        let mut padded = json.to_vec();
        padded.resize(json.len().max(spare.metadata()?.len() as usize), b' ');
        spare.write_all(&padded)?;

        // Otherwise a power failure after the exchange could leave the file with the spare's old content.
        spare.sync_data()?;
        match exchange_files(&self.spare, &self.path) {
            // A user's checkout may be on a file system that cannot exchange files.
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::NotFound | ErrorKind::InvalidInput | ErrorKind::Unsupported
                ) =>
            {
                fs::rename(&self.spare, &self.path)?
            }
            exchanged => exchanged?,
        }

        // Until the exchange is durable, overwriting the new spare could damage what a reboot shows as the file.
        files::sync_dir(self.path.parent().unwrap_or(&self.path))?;
        // The next replacement tries again.
        let _ = self.reserve(json.len());
        Ok(())
    }

    /// Strips most of the spaces from the file's content. A JSON parser takes longer for them than for the rest.
    pub fn trim_padding(mut content: &[u8]) -> &[u8] {
        while let Some(rest) = content.strip_suffix(&[b' '; 256]) {
            content = rest;
        }
        content
    }

    fn open_spare(&self) -> io::Result<File> {
        File::options().write(true).custom_flags(O_NOFOLLOW).open(&self.spare)
    }
}
