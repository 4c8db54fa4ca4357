//! The formats that this version supports, and the format number of a state directory.
//!
//! One number covers everything that a server stores, its backups and its messages to other members. It belongs to
//! the cluster, not to the program, and the directory has a copy. Every program checks that copy before it writes, so
//! that data in an unsupported format is never misread or overwritten.

use std::env;
use std::fs::File;
use std::io::{self, Read};
use std::path::PathBuf;

use serde::{Deserialize, Deserializer, de};

use crate::files;
use crate::layout::Layout;
use crate::message::{Message, ToMessage};

/// The oldest format that this version reads and writes.
pub const OLDEST_FORMAT: u32 = 1;
/// The newest format that this version reads and writes. Programs use [`newest_format`].
pub const NEWEST_FORMAT: u32 = 2;
/// The format from which the protections apply without settings. Older members would decide otherwise.
pub const SAFE_DEFAULTS_FORMAT: u32 = 2;
/// The format of version 1.0.0-rc.1, after which the numbers began again. Only its backups can be read, and no later
/// format may have this number.
pub const RC_1_FORMAT: u32 = 14;

/// An environment variable for tests. If it is set, the program acts as a later version with one more format, so that
/// a single build can go through an upgrade.
pub const NEXT_VERSION_VARIABLE: &str = "ECCONFIGD_TEST_NEXT_VERSION";

/// Names that exist only once a server has run or a backup was restored. Both record the format first. Repositories,
/// accounts and certificates are not listed, because an administrator or a takeover may supply them before the first
/// start.
const SERVER_FILES: [&str; 8] = [
    "cluster/log",
    "cluster/journal-1",
    "cluster/journal-2",
    "logins",
    "node-keys",
    "nodes",
    "secret-keys",
    ".restored",
];

/// Maximum number of bytes that are read from the format file.
const MAX_LENGTH: u64 = 32;

/// Why this version must not use a state directory.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant and its fields")]
#[error("{}", self.to_message())]
pub enum StateFormatError {
    Older { state: PathBuf, format: u32 },
    Newer { state: PathBuf, format: u32 },
    Unreadable { file: PathBuf, source: io::Error },
}

impl ToMessage for StateFormatError {
    fn to_message(&self) -> Message {
        match self {
            Self::Older { state, format: RC_1_FORMAT } => {
                Message::new(format!("{} was written by ecconfigd 1.0.0-rc.1", state.display()))
                    .note("nothing was changed")
                    .hint("without a current backup, install that version again, and run `ecconfigd backup FILE`")
                    .hint("with this version, move the directory's contents aside, and run `ecconfigd restore FILE`")
            }
            Self::Older { state, format } => Message::new(format!(
                "{} is in an older format ({format}), which this version cannot read",
                state.display()
            ))
            .note("nothing was changed")
            .hint("install and start each version in between"),
            Self::Newer { state, format } => Message::new(format!(
                "{} was written by a newer ecconfigd (format {format})",
                state.display()
            ))
            .note("nothing was changed")
            .note(format!("its repositories in {}/repo are plain git", state.display()))
            .hint("reinstall the newer version"),
            Self::Unreadable { file, source } => {
                Message::new(format!("cannot read the format number in {}", file.display()))
                    .because(source)
                    .note("nothing was changed")
                    .hint(format!(
                        "if this version wrote the directory, run `echo {NEWEST_FORMAT} >{}`",
                        file.display()
                    ))
            }
        }
    }
}

/// The newest format that this process supports. A new server starts with it.
pub fn newest_format() -> u32 {
    if env::var_os(NEXT_VERSION_VARIABLE).is_some() { NEWEST_FORMAT + 1 } else { NEWEST_FORMAT }
}

/// Checks that the state directory has a supported format, or that no server has used it yet. Writes nothing.
///
/// # Errors
/// If it has another format, or the format file is missing or unreadable.
pub fn check(layout: &Layout) -> Result<(), StateFormatError> {
    let state = layout.state();
    let file = layout.state_format();
    // In this order, because a server that is starting for the first time writes the number before those files.
    let is_used = SERVER_FILES.iter().any(|name| state.join(name).exists());
    if !is_used && !file.exists() {
        return Ok(());
    }
    match read(layout) {
        Ok(format) if format < OLDEST_FORMAT || format == RC_1_FORMAT => {
            Err(StateFormatError::Older { state, format })
        }
        Ok(format) if format > newest_format() => Err(StateFormatError::Newer { state, format }),
        Ok(_) => Ok(()),
        Err(source) => Err(StateFormatError::Unreadable { file, source }),
    }
}

fn read(layout: &Layout) -> io::Result<u32> {
    let text = io::read_to_string(File::open(layout.state_format())?.take(MAX_LENGTH))?;
    text.trim().parse().map_err(io::Error::other)
}

/// The format of a directory that has passed [`check`]. It is the newest if no server has used the directory yet.
pub fn current(layout: &Layout) -> io::Result<u32> {
    Ok(files::if_present(read(layout))?.unwrap_or_else(newest_format))
}

/// Durably records a format in a directory that has passed [`check`]. The caller must hold the server's lock.
pub fn record(layout: &Layout, format: u32) -> io::Result<()> {
    // A server must be able to start on a full disk.
    if read(layout).is_ok_and(|recorded| recorded == format) {
        return Ok(());
    }
    files::replace(&layout.state_format(), &format!("{format}\n"), 0o644, None)
}

/// Deserializes a format number, and fails if it is too new. The entry or snapshot that contains it is then as
/// unreadable as an unknown command, so this version never stores, acknowledges or applies it.
pub fn deserialize_known<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u32, D::Error> {
    let format = u32::deserialize(deserializer)?;
    if format > newest_format() {
        return Err(de::Error::custom(format!("format {format} needs a newer ecconfigd")));
    }
    Ok(format)
}
