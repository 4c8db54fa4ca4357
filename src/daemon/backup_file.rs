//! The file that a backup is written to, or read from.

use std::fs::{self, File};
use std::io::{self, ErrorKind, IsTerminal, Read, Write, stdin, stdout};
use std::path::{Path, PathBuf};

use ecconfigd_backup::Error;
use ecconfigd_base::files::AtomicFile;

use super::failure::Failure;

/// The name that stands for the standard input or output.
const STREAM: &str = "-";

/// Where a backup goes.
pub(super) enum BackupTarget {
    /// A temporary file beside `path`, which is renamed when it is complete.
    File { new: AtomicFile, path: PathBuf },
    /// The standard output.
    Stream(io::Stdout),
}

impl BackupTarget {
    /// Makes a temporary file beside `path` that only its owner may read.
    ///
    /// # Errors
    /// If no file can be made there, or `path` is not one that can be replaced.
    pub(super) fn open(path: &Path) -> Result<Self, Failure> {
        if path == Path::new(STREAM) {
            return match stdout().is_terminal() {
                true => Err(Failure::usage(
                    "the backup is not for a terminal: name a file, or send the standard output to another program",
                )),
                false => Ok(Self::Stream(stdout())),
            };
        }
        // A rename would replace a device.
        if fs::symlink_metadata(path).is_ok_and(|there| !there.is_file()) {
            return Err(Failure::usage(format!(
                "{} is no file that a backup could take the place of: name another one, or - for the standard output",
                path.display(),
            )));
        }
        let new = AtomicFile::create(path, 0o600).map_err(|e| Failure::cannot_write(path, &e))?;
        Ok(Self::File { new, path: path.to_owned() })
    }

    /// Renames the file, and returns when that is on disk.
    ///
    /// # Errors
    /// If the file cannot be written or renamed.
    pub(super) fn finish(self) -> Result<(), Failure> {
        let Self::File { new, path } = self else { return Ok(()) };
        new.commit().map_err(|e| Failure::cannot_write(&path, &e))
    }
}

impl Write for BackupTarget {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::File { new, .. } => new.write(bytes),
            Self::Stream(stream) => stream.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::File { new, .. } => new.flush(),
            Self::Stream(stream) => stream.flush(),
        }
    }
}

/// Opens a backup for reading.
///
/// # Errors
/// If there is no such file, or it cannot be read.
pub(super) fn open(path: &Path) -> Result<Box<dyn Read>, Failure> {
    if path == Path::new(STREAM) {
        return Ok(Box::new(stdin()));
    }
    match File::open(path) {
        Ok(file) => Ok(Box::new(file)),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            Err(Failure::usage(format!("there is no backup {}", path.display())))
        }
        Err(error) => Err(Error::Read(error).into()),
    }
}

/// Opens the backups that another one builds on.
///
/// # Errors
/// As [`open`].
pub(super) fn open_all(paths: &[PathBuf]) -> Result<Vec<Box<dyn Read>>, Failure> {
    paths.iter().map(|path| open(path)).collect()
}
