//! The header file and the manifest of an archive.

use std::collections::BTreeMap;

use ecconfigd_git::protocol::Id;
use serde::{Deserialize, Serialize};

use super::checksum::Checksum;
use super::replace::BackupPosition;

/// The header: the first file of an archive. Newer versions of the format keep these fields.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ArchiveFormat {
    /// See [`ecconfigd_base::state_format`].
    pub format: u32,
    /// The version of the program that created the archive.
    pub program: String,
    /// The creation time in Unix seconds.
    pub made: i64,
    /// Set if the server was a cluster member.
    pub member: Option<ArchivedMember>,
    /// What the server had lost by then, as the backup reported it.
    pub losses: Vec<String>,
    /// How far the server had got.
    pub(super) position: BackupPosition,
}

/// A server's cluster membership at the time of the backup.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ArchivedMember {
    /// The server's host name.
    pub name: String,
    /// The host names of all members.
    pub members: Vec<String>,
}

/// The manifest: the last file of an archive.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Manifest {
    pub(super) subclusters: BTreeMap<String, SubclusterSummary>,
    pub(super) deleted: BTreeMap<String, SubclusterSummary>,
    /// All files except the manifest, by their names in the archive.
    pub(super) files: BTreeMap<String, Checksum>,
}

/// The state of a subcluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubclusterSummary {
    /// The newest revision. `None` if the repository is empty.
    pub revision: Option<u64>,
    /// The commit of the newest revision.
    pub commit: Option<Id>,
    /// The number of references.
    pub references: usize,
    /// The number of reachable objects.
    pub objects: usize,
}
