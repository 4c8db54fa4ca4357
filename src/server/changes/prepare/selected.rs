//! The revisions that an undo or a cherry-pick acts on.

use ecconfigd_api::NumberedCommit;
use ecconfigd_git::protocol::Id;

/// The revisions of the selected changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangeSelection {
    /// One part for each repository, with that of `global` last.
    pub parts: Vec<SelectedPart>,
    /// Whether they change only the settings, and so took effect without a rollout.
    pub is_settings_only: bool,
    /// What the change that undoes them has to record: the last commit of each part that still exists.
    pub ids: Vec<Id>,
}

/// The selected revisions of one repository.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SelectedPart {
    /// The subcluster whose repository has the revisions, which may be `global`.
    pub subcluster: String,
    /// The newest revision of that repository.
    pub newest: NumberedCommit,
    /// The selected revisions, newest first. Empty if the changes only touch `kept`.
    pub spans: Vec<SelectedSpan>,
    /// A file that the changes touch, but that undoing them leaves alone: the settings in `global`.
    pub kept: Option<String>,
    /// The secrets that the changes touch, and that later revisions have only encrypted again.
    pub reencrypted: Vec<String>,
}

/// Consecutive revisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SelectedSpan {
    /// The number of the oldest.
    pub first: u64,
    /// The number of the newest.
    pub last: u64,
    /// The commit that they are based on; zero if there is none.
    pub parent: Id,
    /// The commit of the newest.
    pub commit: Id,
}

impl SelectedPart {
    /// Whether a revision of this repository is selected.
    pub fn contains(&self, revision: u64) -> bool {
        self.spans.iter().any(|span| (span.first..=span.last).contains(&revision))
    }

    /// The numbers of the selected revisions, newest first.
    pub fn revisions(&self) -> impl Iterator<Item = u64> {
        self.spans.iter().flat_map(|span| (span.first..=span.last).rev())
    }

    /// The parent and the last commit of each span.
    pub fn commits(&self) -> impl Iterator<Item = [Id; 2]> {
        self.spans.iter().map(|span| [span.parent, span.commit])
    }
}
