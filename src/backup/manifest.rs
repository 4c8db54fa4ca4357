//! The header file and the manifest of an archive.

use std::collections::BTreeMap;

use ecconfigd_git::protocol::Id;
use serde::{Deserialize, Serialize};

use super::checksum::Checksum;

/// The version of the format. Programs refuse archives with a newer version than they know.
pub(super) const FORMAT: u32 = 2;
/// The version of backups that build on no other one, which earlier programs can restore.
pub(super) const FULL_FORMAT: u32 = 1;

/// The header: the first file of an archive. Newer versions of the format keep these fields.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ArchiveFormat {
    /// The version of the format.
    pub format: u32,
    /// The version of the program that created the archive.
    pub program: String,
    /// The time at which the archive was created, in seconds since 1970.
    pub made: i64,
    /// The cluster of which the server was a member.
    #[serde(default)]
    pub member: Option<ArchivedMember>,
}

/// The cluster of a server.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ArchivedMember {
    /// The host name of the server.
    pub name: String,
    /// The host names of all members.
    pub members: Vec<String>,
}

/// The manifest: the last file of an archive.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Manifest {
    pub(super) subclusters: BTreeMap<String, SubclusterSummary>,
    /// All files except the manifest, by their names in the archive.
    pub(super) files: BTreeMap<String, Checksum>,
    /// The files that were left out because an earlier backup has them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) inherited: BTreeMap<String, Checksum>,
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
    /// The number of objects that the references reach.
    pub objects: usize,
}
