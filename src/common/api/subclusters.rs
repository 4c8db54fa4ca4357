//! `/subclusters`, `/changes` and `/config`: revisions, changes that wait, and files.

use std::collections::BTreeMap;

use ecconfigd_git::diff::{Diff, PatchNote};
use ecconfigd_git::protocol::Id;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use crate::{Assignment, is_default};

/// The latest revision of a subcluster, or the revision assigned to the polling node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SubclusterHead {
    /// The name of the subcluster.
    pub name: String,
    /// The revision number; `None` in an empty repository.
    pub revision: Option<u64>,
    /// The commit of `revision`.
    #[schemars(with = "Option<crate::ObjectIdSchema>")]
    pub commit: Option<Id>,
    /// Whether the subcluster is in CONFLICT.
    #[serde(default)]
    pub conflict: bool,
    /// The polling node's assignment. Only present for the node's own subcluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assignment: Option<Assignment>,
    /// If the query has `manual`: what the pull has to wait for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pull_wait: Option<crate::PullWait>,
    /// For the commits in the query: the account that pushed each, if that is not the author or it needed approval.
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(with = "Option<BTreeMap<crate::ObjectIdSchema, String>>")]
    pub pushed_by: Option<BTreeMap<Id, String>>,
    /// For the commits in the query: the accounts that approved each.
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(with = "BTreeMap<crate::ObjectIdSchema, Vec<String>>")]
    pub approved_by: BTreeMap<Id, Vec<String>>,
    /// For the commits in the query: the reason given for `force-invalid`.
    #[serde(default, skip_serializing_if = "is_default")]
    #[schemars(with = "Option<BTreeMap<crate::ObjectIdSchema, String>>")]
    pub forced: Option<BTreeMap<Id, String>>,
    /// If the query has `accepted`: when the recorded changes were accepted, oldest first.
    #[serde(default, skip_serializing_if = "is_default")]
    pub accepted: Vec<AcceptedCommits>,
    /// Why the repository cannot be read. If set, the other fields are empty.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// When commits became revisions. With `git push`, an approval or a schedule, that is later than their own dates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AcceptedCommits {
    /// Orders the changes of all subclusters. Both halves of a change have the same number.
    pub number: u64,
    /// The commit of the change's last revision.
    #[schemars(with = "crate::ObjectIdSchema")]
    pub commit: Id,
    /// How many revisions the change has.
    pub revisions: u64,
    /// The time in Unix seconds.
    pub time: i64,
}

/// Who stands behind a revision, as every view shows it: `postmaster (via token ci/deploy), approved by admin`.
///
/// A commit can claim any author, so "via" names the account or token that really pushed it, unless that is the author.
pub fn attribution(author: &str, pushed_by: Option<&str>, approved_by: &[String]) -> String {
    let mut text = author.to_owned();
    if let Some(pusher) = pushed_by.filter(|pusher| !pusher.eq_ignore_ascii_case(author)) {
        text += &format!(" (via {pusher})");
    }
    if !approved_by.is_empty() {
        text += &format!(", approved by {}", approved_by.join(" and "));
    }
    text
}

/// The response to `DELETE /subclusters/NAME`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct SubclusterDeletion {
    /// The number of days during which the subcluster can be undeleted.
    pub days_kept: u64,
}

/// The body of `POST /subclusters/NAME/copy`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object with \"to\"")]
pub struct CopyRequest {
    /// The subcluster to create.
    pub to: String,
}

/// The body of `PUT` and `DELETE /subclusters/NAME/override`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, expecting = "an object with \"node\"")]
pub struct OverrideRequest {
    /// The host name of a member.
    pub node: String,
}

/// The response to `GET /subclusters/NAME/leader`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Leader {
    /// The host name of the member that accepts commits. A standalone server returns its own name.
    pub leader: String,
    /// Whether an administrator has pinned the leader.
    pub r#override: bool,
}

/// The response to `GET /subclusters/NAME/followers`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Followers {
    /// The host names of the other reachable members.
    pub followers: Vec<String>,
    /// Each follower's lag in log entries.
    #[serde(default, skip_serializing_if = "is_default")]
    pub behind: BTreeMap<String, u64>,
}

/// A change that awaits approval: an element of `GET /subclusters/NAME/proposals`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ProposalStatus {
    /// The target subcluster.
    pub subcluster: String,
    /// The branch name, without `proposals/`.
    pub name: String,
    /// The newest commit on the branch.
    #[schemars(with = "crate::ObjectIdSchema")]
    pub commit: Id,
    /// The newest commit on the branch in `global`, if the proposal changes `global` too.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<crate::ObjectIdSchema>")]
    pub global_commit: Option<Id>,
    /// Identifies what the proposal would change now.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    /// Whether the proposal now makes a change that an earlier patch of the same commit did not show.
    #[serde(default, skip_serializing_if = "is_default")]
    pub base_moved: bool,
    /// The author of `commit`.
    pub author: String,
    /// The message of `commit`.
    pub message: String,
    /// The number of changed files.
    pub files: usize,
    /// The accounts that have pushed to the branch.
    pub proposed_by: Vec<String>,
    /// The accounts whose approvals count.
    pub approved_by: Vec<String>,
    /// The approvals that no longer count.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lapsed: Vec<LapsedApproval>,
    /// Why the change is blocked. For a scheduled change, this assumes that the earlier ones are deployed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The total number of approvals required.
    pub required: usize,
    /// The resulting revision. Set only in the response to the final approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// The resulting revision of `global`, if the proposal changes both.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub global_revision: Option<u64>,
    /// How the change will reach the nodes, in the words of a push. `None` if all of them get it on their next pull.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout: Option<String>,
    /// A unified diff; only present if a single proposal was requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub patch: Option<String>,
    /// False if `patch` omits or escapes any content.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub patch_is_whole: Option<bool>,
    /// What `patch` cannot show, or a reviewer could overlook in it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<PatchWarning>,
    /// The short form of the effective diff, which accompanies `patch`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub effective_changes: Vec<String>,
    /// Set if this is a scheduled change, which no approval deploys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<ScheduleStatus>,
    /// What the author has asked for, as for `git push -o`. The digest covers it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub options: Vec<String>,
    /// Set if this is a proposal that was rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rejected: Option<ScheduleCancellation>,
}

/// Starts the line with which the server confirms a push with the option `at`.
pub const SCHEDULED_NOTICE: &str = "Scheduled change ";

/// When and how a scheduled change is deployed.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ScheduleStatus {
    /// When the change is due, in Unix seconds.
    pub at: i64,
    /// The options of its rollout, as for `git push -o`.
    pub options: Vec<String>,
    /// Set if the change will not be deployed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cancelled: Option<ScheduleCancellation>,
}

/// When and why a scheduled change was cancelled, or a proposal rejected.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ScheduleCancellation {
    /// The time in Unix seconds.
    pub time: i64,
    /// The reason, for people.
    pub reason: String,
}

impl ProposalStatus {
    /// The commit of its half in a subcluster, if it has one.
    pub fn commit_in(&self, subcluster: &str) -> Option<Id> {
        if subcluster == self.subcluster {
            Some(self.commit)
        } else {
            self.global_commit.filter(|_| subcluster == ecconfigd_momentum::GLOBAL)
        }
    }

    /// Set if the change was rejected or cancelled.
    pub fn cancellation(&self) -> Option<&ScheduleCancellation> {
        self.rejected.as_ref().or_else(|| self.schedule.as_ref()?.cancelled.as_ref())
    }

    /// The subclusters that the proposal changes, such as `west` or `west and global`.
    pub fn target(&self) -> String {
        if self.global_commit.is_some() {
            format!("{} and global", self.subcluster)
        } else {
            self.subcluster.clone()
        }
    }
}

/// The response to `GET /changes`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct ChangeList {
    /// The committed changes, oldest first. Then the proposals, the scheduled changes with the next one first, and
    /// the rejected and cancelled ones with the newest first.
    pub changes: Vec<ListedChange>,
    /// What is missing from the list, for people.
    pub warnings: Vec<String>,
}

/// A change that has not reached all nodes.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ListedChange {
    /// The name of a proposal or scheduled change, which it keeps. For any other change, the first 7 digits of its last commit.
    pub id: String,
    /// The subcluster that it changes, followed by `global` if it changes both.
    pub subclusters: Vec<String>,
    /// Who has proposed or committed it.
    pub author: String,
    /// The first line of its message, masked.
    pub subject: String,
    /// What it waits for, or why it has ended.
    pub wait: ChangeWait,
    /// The revisions of a committed change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub revisions: Vec<RevisionSpan>,
    /// The masked diff of a committed change; only present if it was requested by its ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub patch: Option<String>,
    /// The details of a change that is not committed. They include its patch if it was requested by its ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proposal: Option<ProposalStatus>,
}

/// The revisions that one change has added to a repository.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RevisionSpan {
    /// The subcluster whose repository has them, which may be `global`.
    pub subcluster: String,
    /// The oldest revision.
    pub first: u64,
    /// The newest revision.
    pub last: u64,
}

/// What a change waits for, or why it has ended.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ChangeWait {
    /// The state, for programs.
    pub state: ChangeState,
    /// The details on one line, for people.
    pub reason: String,
    /// When a scheduled change is due or the maintenance window opens, or when the change has ended, in Unix seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<i64>,
    /// The subcluster whose rollout a committed change waits for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout: Option<String>,
}

/// The state of a change. If a change to `global` has different states in the subclusters, the first one counts.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    IntoStaticStr,
    JsonSchema,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum ChangeState {
    /// Its own rollout has stopped.
    Stopped,
    /// It waits until the stop of another change ends.
    Queued,
    /// It cannot be committed or rolled out until something changes.
    Blocked,
    /// It waits until an administrator resumes the rollout.
    Paused,
    /// It waits until a freeze ends.
    Frozen,
    /// It waits until a maintenance window opens.
    Window,
    /// It is being rolled out.
    Running,
    /// It waits for approvals.
    Unapproved,
    /// It waits for its time.
    Scheduled,
    /// A proposal that will not be committed.
    Rejected,
    /// A scheduled change that will not be committed.
    Cancelled,
    /// A state from a later version.
    #[serde(other)]
    Unknown,
}

impl ChangeState {
    /// Whether the change no longer waits for anything.
    pub fn has_ended(self) -> bool {
        matches!(self, Self::Rejected | Self::Cancelled)
    }
}

impl ListedChange {
    /// The subclusters that it changes, such as `west` or `west and global`.
    pub fn target(&self) -> String {
        self.subclusters.join(" and ")
    }
}

/// An approval that no longer counts.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct LapsedApproval {
    /// The approver.
    pub account: String,
    /// Why it has lapsed, for people.
    pub reason: String,
}

/// A warning to the reviewers of a proposal.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct PatchWarning {
    /// The kind of warning, for programs. docs/json.md lists the codes.
    pub code: String,
    /// The file, as the patch names it; `None` if the warning is about several files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// The complete warning, for people.
    pub message: String,
}

impl PatchWarning {
    /// A warning for each note of a diff.
    pub fn all_of(diff: &Diff) -> Vec<Self> {
        let warning = |note: &PatchNote| Self {
            code: note.code.name().to_owned(),
            path: note.path.clone(),
            message: note.message.clone(),
        };
        diff.notes.iter().map(warning).collect()
    }
}

/// The body of `POST /subclusters/NAME/proposals/PROPOSAL`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ApprovalRequest {
    /// The commit that the administrator has reviewed.
    #[schemars(with = "crate::ObjectIdSchema")]
    pub commit: Id,
    /// The [digest](ProposalStatus::digest) that came with the reviewed patch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    /// Push options, as for `git push -o`.
    #[serde(default)]
    pub options: Vec<String>,
    /// Whether to record nothing, and only report how the change would reach the nodes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// The response to `PUT /config/NAME/running/NODE/FILE`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct SavedCommit {
    /// The new commit; `None` if the content was unchanged.
    #[schemars(with = "Option<crate::ObjectIdSchema>")]
    pub commit: Option<Id>,
}

/// An element of a directory listing below `/config/`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct IndexEntry {
    /// The entry's name, relative to the directory.
    pub name: String,
    /// The entry's type. Subclusters and branches are listed as directories.
    pub kind: IndexKind,
    /// The size in bytes; `None` for a directory.
    pub size: Option<u64>,
    /// The git object ID, if any.
    #[schemars(with = "Option<crate::ObjectIdSchema>")]
    pub id: Option<Id>,
}

/// The type of an [`IndexEntry`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum IndexKind {
    /// Mode 040000.
    Directory,
    /// Mode 100755.
    Executable,
    /// Mode 120000.
    Link,
    /// Mode 100644, or a type from a later version.
    #[serde(other)]
    File,
}
