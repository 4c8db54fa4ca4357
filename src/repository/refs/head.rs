//! The newest revision of a subcluster.

use ecconfigd_git::protocol::Id;
use serde::{Deserialize, Serialize};

/// The newest revision of the live configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// The commit of the revision.
    pub commit: Id,
    /// The revision number that users see: the number of commits from the first one to this one,
    /// counted along first parents.
    pub revision: u64,
}
