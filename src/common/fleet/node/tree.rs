//! What identifies the content of the live directory.

use ecconfigd_api::Release;
use ecconfigd_git::protocol::Id;
use serde::{Deserialize, Serialize};

/// A release with any local edits. Two releases with the same files give the same tree, as after an undo.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct NodeTree {
    /// The release that last had these files.
    pub release: Release,
    /// Identifies the committed files, with secrets as plaintext and without the settings.
    pub files: Id,
    /// The uncommitted edits, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub edits: Option<TreeEdits>,
    /// Whether `release` is from another subcluster or an earlier epoch, so that its numbers mean nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_foreign: bool,
}

/// Uncommitted edits. They keep their identity when an update merges them with another release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TreeEdits {
    /// Differs whenever somebody has edited, added or removed a file.
    pub id: Id,
    /// Whether a tracked file is among them, as opposed to only untracked ones.
    pub are_tracked: bool,
}

impl NodeTree {
    /// Whether a mail server reads the same in both trees.
    pub fn is_same(self, other: Self) -> bool {
        self.files == other.files && self.edits == other.edits
    }

    /// Whether somebody has changed a tracked file.
    pub fn is_modified(self) -> bool {
        self.edits.is_some_and(|edits| edits.are_tracked)
    }

    /// Orders the releases of one subcluster, each of which has at least the revisions of the one before it.
    pub(super) fn position(self) -> u64 {
        if self.is_foreign { 0 } else { self.release.own.revision + self.release.global.revision }
    }
}
