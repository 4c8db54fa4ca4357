//! The tag `svn-import`. It marks the last revision from Subversion, and lists the empty directories, which git cannot
//! store.

use std::collections::BTreeSet;

use ecconfigd_momentum::LiveDirectory;
use git2::{ErrorCode, Oid, Repository};

use super::Error;

/// Marks the last revision that came from Subversion.
pub const IMPORT_TAG: &str = "refs/tags/svn-import";
const REVISION: &str = "Imported from Subversion up to revision ";
const LIVE_DIRECTORY: &str = "Live directory: ";
const EMPTY_DIRECTORY: &str = "Empty directory: ";

pub struct ImportTag {
    pub revision: u64,
    pub commit: Oid,
    pub live: LiveDirectory,
    pub empty_directories: BTreeSet<String>,
}

impl ImportTag {
    /// Reads the tag. Returns `None` if nothing was imported into this repository.
    pub fn read(repository: &Repository) -> Result<Option<Self>, Error> {
        let tag = match repository.refname_to_id(IMPORT_TAG).and_then(|id| repository.find_tag(id))
        {
            Err(error) if error.code() == ErrorCode::NotFound => return Ok(None),
            tag => tag?,
        };
        let message = String::from_utf8_lossy(tag.message_bytes().unwrap_or_default());
        let values = |start| message.lines().filter_map(move |line| line.strip_prefix(start));
        let revision = values(REVISION).find_map(|number| number.parse().ok());
        let live = values(LIVE_DIRECTORY).find_map(|path| path.parse().ok()).unwrap_or_default();
        let empty_directories = values(EMPTY_DIRECTORY).map(str::to_owned).collect();
        Ok(revision.map(|revision| Self {
            revision,
            commit: tag.target_id(),
            live,
            empty_directories,
        }))
    }

    /// Serializes the tag object.
    pub fn encode(&self, tagger: &str) -> String {
        let Self { revision, commit, live, empty_directories } = self;
        let mut lines = String::new();
        if *live != LiveDirectory::default() {
            lines += &format!("{LIVE_DIRECTORY}{live}\n");
        }
        for path in empty_directories {
            lines += &format!("{EMPTY_DIRECTORY}{path}\n");
        }
        format!(
            "object {commit}\ntype commit\ntag svn-import\ntagger {tagger}\n\n{REVISION}{revision}\n\n{lines}"
        )
    }
}
