//! How a request names the changes to undo.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Names changes of one subcluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ChangeSelector {
    /// The change that has this revision.
    Revision(u64),
    /// All changes after this revision. Undoing them is a rollback.
    After(u64),
    /// The changes that a stop holds back. Holds at least seven digits of the stop's ID.
    Stop(String),
}

impl ChangeSelector {
    /// The default message of the commit that undoes the changes.
    pub fn undo_message(&self) -> String {
        match self {
            Self::Revision(number) => format!("Undo revision {number}"),
            Self::After(number) => format!("Roll back to revision {number}"),
            Self::Stop(id) => format!("Undo the changes of stop {id:.7}"),
        }
    }
}

/// The response to `GET /subclusters/NAME/undo`: what `eccfg undo` acts on if no change is named.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UndoTarget {
    /// Where to send the commit request, which may be `global`.
    pub subcluster: String,
    /// The `undo` of that request.
    pub undo: ChangeSelector,
}

/// The response to `GET /subclusters/NAME/effect`: why a revision may never show on the nodes, although they get a
/// higher number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RevisionEffect {
    /// Whether it changes nothing but the settings, which take effect without a rollout.
    pub is_settings_only: bool,
    /// Whether nothing of it is left in the later revision, after an undo or an edit.
    pub is_undone: bool,
}
