//! The journal of a repository: one entry for a change of several references, from before the first
//! of them is written until after the last one. The next start completes a change that was
//! interrupted.

use std::path::Path;
use std::{fs, io};

use ecconfigd_base::files;
use serde::{Deserialize, Serialize};

use crate::{Author, Error, FILE_MODE, RefTransaction};

/// The name of the journal in the repository.
pub(crate) const FILE: &str = "ecconfigd-entry.json";

/// The change that is being written.
#[derive(Serialize, Deserialize)]
pub(crate) struct JournalEntry {
    #[serde(flatten)]
    pub(crate) change: RefTransaction,
    #[serde(flatten)]
    pub(crate) author: Author,
}

/// Writes the entry durably.
pub(crate) fn write(repository: &Path, entry: &JournalEntry) -> Result<(), Error> {
    let content = serde_json::to_vec(entry).expect("a journal entry is text and numbers");
    Ok(files::replace(&repository.join(FILE), &content, FILE_MODE, None)?)
}

/// The entry of a change that was interrupted, if there is one.
pub(crate) fn read(repository: &Path) -> Result<Option<JournalEntry>, Error> {
    match fs::read(repository.join(FILE)) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(e) => Err(e.into()),
        Ok(content) => Ok(Some(serde_json::from_slice(&content).map_err(io::Error::from)?)),
    }
}

/// Removes the entry of a change that is complete.
pub(super) fn clear(repository: &Path) -> io::Result<()> {
    files::remove_durably(&repository.join(FILE))
}
