//! Decides whether a new backup may replace an earlier one.
//!
//! A nightly job writes to the same file whatever has happened to the server. After its disk was replaced or reverted,
//! that file may be the only copy of the site.

use std::collections::BTreeMap;
use std::io::Read;

use ecconfigd_base::layout::Layout;
use ecconfigd_git::protocol::Id;
use ecconfigd_repository::{BOOT, RepositoryFiles};
use ecconfigd_state::State;
use serde::{Deserialize, Serialize};
use tar::Archive;

use super::Error;
use super::manifest::ArchiveFormat;
use super::reader::Reader;

/// A point in the history of a site.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct BackupPosition {
    /// Identifies the log. Indexes start over in the next one.
    epoch: u64,
    index: u64,
    /// The incarnation and the newest commit of each subcluster that has one.
    heads: BTreeMap<String, (u64, Id)>,
}

impl BackupPosition {
    pub(super) fn of(state: &State) -> Self {
        let head =
            |name: &String| (name.clone(), (state.incarnation(name), state.value_of(name, BOOT)));
        let heads = state.subcluster_names().map(head).filter(|(_, (_, boot))| !boot.is_zero());
        Self { epoch: state.epoch(), index: state.history.last_index(), heads: heads.collect() }
    }
}

/// The header of the backup that a new one is to replace.
pub struct PreviousBackup(ArchiveFormat);

impl PreviousBackup {
    /// Returns `None` if the file is no backup, or one that is too old to restore.
    ///
    /// # Errors
    /// If the file cannot be read, or a newer version has written it.
    pub fn read(from: impl Read) -> Result<Option<Self>, Error> {
        match Reader::new(&mut Archive::new(from)) {
            Ok(reader) => Ok(Some(Self(reader.format))),
            Err(error @ (Error::Read(_) | Error::Newer { .. })) => Err(error),
            Err(_) => Ok(None),
        }
    }

    /// Names something that it has and the server with this state lacks. It is then from another site, or newer.
    pub fn is_ahead_of(&self, layout: &Layout, state: &State) -> Option<String> {
        let BackupPosition { epoch, index, heads } = &self.0.position;
        for (name, (incarnation, commit)) in heads {
            let was_deleted = state.incarnation(name) > *incarnation;
            let has_commit = || {
                RepositoryFiles::open(&layout.repositories().join(name))
                    .is_ok_and(|files| files.has_in_history(state.value_of(name, BOOT), *commit))
            };
            let is_accounted_for = was_deleted || (state.has_subcluster(name) && has_commit());
            if !is_accounted_for {
                return Some(format!("commit {commit:.7} of subcluster {}", name.escape_debug()));
            }
        }
        let is_later = *epoch == state.epoch() && *index > state.history.last_index();
        is_later.then(|| format!("entry {index} of the replication log"))
    }

    /// Whether it is known to lack everything that a backup with these losses lacks.
    pub fn has_losses(&self, losses: &[String]) -> bool {
        losses.iter().all(|loss| self.0.losses.contains(loss))
    }
}
