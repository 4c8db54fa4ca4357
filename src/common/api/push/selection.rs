//! `GET /subclusters/NAME/selection`: the whole changes that a revert, a rollback or a cherry-pick acts on.

use std::fmt;

use ecconfigd_base::message::Message;
use ecconfigd_git::protocol::Id;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{ErrorCode, NumberedCommit, Problem};

/// Names changes of one subcluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ChangeSelector {
    /// The change that has this revision. Undoing it is a revert.
    Revision(u64),
    /// All changes after this revision. Undoing them is a rollback.
    After(u64),
    /// The changes that a stop holds back. Holds at least seven digits of the stop's ID.
    Stop(String),
}

impl ChangeSelector {
    /// Parses the form in which it is displayed, such as `revision=14`.
    pub fn parse(text: &str) -> Option<Self> {
        match text.split_once('=')? {
            ("revision", number) => number.parse().ok().map(Self::Revision),
            ("after", number) => number.parse().ok().map(Self::After),
            ("stop", id) => Some(Self::Stop(id.to_owned())),
            _ => None,
        }
    }

    /// The default message of the commit that undoes the changes.
    pub fn undo_message(&self) -> String {
        match self {
            Self::Revision(number) => format!("Revert revision {number}"),
            Self::After(number) => format!("Roll back to revision {number}"),
            Self::Stop(id) => format!("Revert the changes of stop {id:.7}"),
        }
    }
}

impl fmt::Display for ChangeSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Revision(number) => write!(f, "revision={number}"),
            Self::After(number) => write!(f, "after={number}"),
            Self::Stop(id) => write!(f, "stop={id}"),
        }
    }
}

/// The revisions of the selected changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SelectedChanges {
    /// One part for each repository, with that of `global` last.
    pub parts: Vec<SelectedPart>,
    /// Whether they change only the settings, and so took effect without a rollout.
    pub is_settings_only: bool,
}

/// The selected revisions of one repository.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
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
    /// Whether the changes have two halves, and nothing of this one is left in the newest revision.
    pub is_undone_half: bool,
}

/// Consecutive revisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SelectedSpan {
    /// The number of the oldest.
    pub first: u64,
    /// The number of the newest.
    pub last: u64,
    /// The commit that they are based on; zero if there is none.
    #[schemars(with = "crate::ObjectIdSchema")]
    pub parent: Id,
    /// The commit of the newest.
    #[schemars(with = "crate::ObjectIdSchema")]
    pub commit: Id,
}

impl SelectedChanges {
    /// The part in a subcluster's repository.
    pub fn part(&self, subcluster: &str) -> Option<&SelectedPart> {
        self.parts.iter().find(|part| part.subcluster == subcluster)
    }

    /// Checks that a cherry-pick from `source` needs no copy of the change's other half, which is still in effect.
    ///
    /// # Errors
    /// If that half has been undone.
    pub fn check_other_half(&self, source: &str) -> Result<(), Problem> {
        let undone =
            self.parts.iter().find(|part| part.subcluster != source && part.is_undone_half);
        let Some(SelectedPart { subcluster, .. }) = undone else { return Ok(()) };
        let message = Message::new(format!(
            "cannot cherry-pick: the change also has a half in {subcluster}, which has been \
             undone"
        ))
        .hint(format!(
            "first revert that undo; to find it, run `eccfg log --subcluster {subcluster}`"
        ));
        Err(Problem::new(ErrorCode::Rejected, message))
    }

    /// Whether a revision of a subcluster is selected.
    pub fn contains(&self, subcluster: &str, revision: u64) -> bool {
        self.part(subcluster).is_some_and(|part| part.contains(revision))
    }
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
