//! What the planner knows about a change: its commits, what its author has asked for, and which other changes that
//! covers.

use ecconfigd_git::protocol::Id;
use serde::{Deserialize, Serialize};

use super::plan::PlanRequest;

/// The commits of a change in one repository.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangePart {
    /// The subcluster whose repository has the commits, which may be `global`.
    pub subcluster: String,
    /// The revision that the commits are based on; zero if there is none.
    pub parent: Id,
    /// The last commit.
    pub commit: Id,
}

/// What the author of a change has asked for. It names other changes by the last commit of any of their parts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ChangeOptions {
    /// Whether to skip the waves, a freeze and the maintenance windows.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub now: bool,
    /// Overrides of the plan.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plan: Option<PlanRequest>,
    /// The newest waiting change that the author has confirmed. `now` and `plan` also cover it and the earlier ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub includes: Option<Id>,
    /// The stop that this change retries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retries: Option<StopId>,
    /// The changes that this change undoes completely.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reverts: Vec<Id>,
}

/// Identifies a stop.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopId {
    /// The subcluster that it applies to; `global` if it applies to all.
    pub subcluster: String,
    /// See [`ecconfigd_api::RolloutStop::change`].
    pub change: Id,
}

/// A change whose commits are on `boot`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedChange {
    /// Orders the changes of all subclusters.
    pub number: u64,
    /// One part, or that of a subcluster followed by that of `global`.
    pub parts: Vec<ChangePart>,
    /// What its author has asked for.
    pub options: ChangeOptions,
}
