//! The two ways to send a change: the commit request, and extensions to git's protocol. That protocol only carries
//! text, which git prints and eccfg parses.

pub(crate) mod undo;

use std::collections::BTreeSet;
use std::fmt;

use ecconfigd_base::message::Message;
use ecconfigd_git::diff::Diff;
use ecconfigd_git::protocol::{ALLOW, Id};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    ChangeSelector, EffectiveDiff, ErrorCode, IncludedRevision, PatchWarning, Problem, Release,
    SubclusterRevision,
};

/// git's own reasons, which are sent without a code. git matches the first two exactly and turns them into advice
/// (`push_update_ref_status` in transport-helper.c).
const GIT_REASONS: [(ErrorCode, &str); 3] = [
    (ErrorCode::Stale, "fetch first"),
    (ErrorCode::Stale, "non-fast forward"),
    (ErrorCode::Rejected, "atomic push failure"),
];

/// Starts the progress line that tells the author of a push how the change will reach the nodes. All later progress
/// lines belong to that notice.
pub const ROLLOUT_NOTICE: &str = "Rollout: ";
/// The line of that notice for a change that waits behind a stop. Its wording is part of the protocol.
pub const HELD_BACK_NOTICE: &str =
    "The change is held back, because an earlier change was stopped.";
/// Starts the line of that notice for a scheduled change that will not reach the nodes at its time.
pub const DELAYED_NOTICE: &str = "At its time, the change will have to wait";

/// Starts the warning about a waiting change that a push blocks. Its wording is part of the protocol.
pub const BLOCKS_WARNING: &str = "this change blocks waiting change";
/// Like [`BLOCKS_WARNING`], for a pushed change that is blocked itself.
pub const BLOCKED_WARNING: &str = "this change is blocked";

/// Whether a rollout notice says that the change waits behind a stop.
pub fn is_held_back(notice: &str) -> bool {
    notice.lines().any(|line| line.strip_prefix(ROLLOUT_NOTICE) == Some(HELD_BACK_NOTICE))
}

/// Why a revision that a stop holds back cannot be copied to another subcluster.
pub fn stopped_source(subcluster: &str, revision: u64) -> Message {
    Message::new(format!("cannot copy revision {revision} of {subcluster}: a stop holds it back"))
        .note("nothing was changed")
        .hint(format!("to see why, run `eccfg rollout --subcluster {subcluster}`"))
}

impl Problem {
    /// The rejection of a push to a branch that has moved.
    pub fn fetch_first() -> Self {
        Self::new(ErrorCode::Stale, "fetch first")
    }

    /// The rejection of an update that was valid, but had to be applied together with one that was not.
    pub fn atomic_failure() -> Self {
        Self::new(ErrorCode::Rejected, "atomic push failure")
    }

    /// The reason for an `ng` or `ERR` line: `CODE: DETAIL`, or one of git's own. The code comes first because the
    /// detail may end in something that users copy.
    pub fn to_git_reason(&self) -> String {
        if GIT_REASONS.contains(&(self.code, &self.detail)) {
            self.detail.clone()
        } else {
            format!("{}: {}", self.code, self.detail)
        }
    }

    /// Decodes the reason of an `ng` or `ERR` line. An unknown code remains part of the detail.
    pub fn from_git_reason(reason: &str) -> Self {
        if let Some((code, detail)) = reason.split_once(": ")
            && let Ok(code) = code.parse()
        {
            return Self::new(code, detail);
        }
        match GIT_REASONS.into_iter().find(|(_, text)| *text == reason) {
            Some((code, detail)) => Self::new(code, detail),
            None => Self { detail: reason.to_owned(), ..Self::default() },
        }
    }
}

/// The line on the progress band that reports the revision of a successful push. Its wording is part of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PushNotice {
    /// The revision that the push has become.
    pub revision: u64,
}

impl PushNotice {
    /// Parses a progress line. Returns `None` if it is not a notice.
    pub fn parse(line: &str) -> Option<Self> {
        // Compares text: this line is wire format, and the original's documented output.
        let number = line.strip_prefix("Committed revision ")?.strip_suffix('.')?;
        Some(Self { revision: number.parse().ok()? })
    }
}

impl fmt::Display for PushNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Committed revision {}.", self.revision)
    }
}

/// The body of `POST /subclusters/NAME/commits`.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CommitRequest {
    /// The revision that the changes are based on; 0 if the subcluster has none. It must still be the newest.
    pub expected_revision: u64,
    /// The commit message. It is required with `changes`.
    #[serde(default)]
    pub message: String,
    /// The changes, which are applied in order.
    #[serde(default)]
    pub changes: Vec<FileOperation>,
    /// Instead of `changes`: undoes these changes, together with their halves in another repository.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo: Option<ChangeSelector>,
    /// Instead of `changes`: applies the change that has this revision of another subcluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cherry_pick: Option<SubclusterRevision>,
    /// With `cherry_pick`: applies only the changes to these files and directories.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<String>,
    /// Instead of `changes`: copies the files of this revision of another subcluster over those of this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy: Option<SubclusterRevision>,
    /// Push options, as for `git push -o`, such as `now`, `allow=blocked-mail`, `at=2027-01-31T02:00:00Z` or
    /// `force-invalid=REASON`.
    #[serde(default)]
    pub options: Vec<String>,
    /// Whether to create a proposal even if the change needs no approval.
    #[serde(default)]
    pub propose: bool,
    /// Whether to only report what would happen.
    #[serde(default)]
    pub dry_run: bool,
}

/// A change to one file. Paths are relative to the subcluster's repository.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "action", rename_all = "lowercase", deny_unknown_fields)]
pub enum FileOperation {
    /// Creates a file and its directories, or replaces its content.
    Write {
        /// The file.
        path: String,
        /// The whole new content.
        content: String,
        /// How `content` is encoded.
        #[serde(default)]
        encoding: ContentEncoding,
        /// By default, an existing file keeps its mode and a new one is not executable.
        #[serde(skip_serializing_if = "Option::is_none")]
        executable: Option<bool>,
    },
    /// Deletes a file.
    Delete {
        /// The file, which must exist.
        path: String,
    },
    /// Moves a file.
    Rename {
        /// The file, which must exist.
        path: String,
        /// Its new path, which must not exist.
        to: String,
    },
    /// Sets or clears the executable bit.
    Chmod {
        /// The file, which must exist.
        path: String,
        /// The new value.
        executable: bool,
    },
}

/// How the content of a file is written in JSON.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ContentEncoding {
    /// The text itself, which is stored as UTF-8.
    #[default]
    Text,
    /// Base64 with padding. Line breaks are ignored.
    Base64,
}

/// The response to `POST /subclusters/NAME/commits`.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct CommitResponse {
    /// What has happened to the change or, in a dry run, what would happen.
    pub outcome: CommitOutcome,
    /// Whether this request changed anything. False for a dry run, and if an earlier request had made the same change.
    pub changed: bool,
    /// The subcluster of `revision`, `commit` and `proposal`. For an undo, it may differ from that of the request.
    pub subcluster: String,
    /// The revision that has the change, if there is one.
    pub revision: Option<u64>,
    /// The revision of `global` that has the other half of the change, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub global_revision: Option<u64>,
    /// Whether the change waits behind a stop, and reaches no node until somebody ends that.
    pub held_back: bool,
    /// The commit that has the change, if the server has stored one.
    #[schemars(with = "Option<crate::ObjectIdSchema>")]
    pub commit: Option<Id>,
    /// The name of the proposal or scheduled change, if there is one.
    pub proposal: Option<String>,
    /// Whether the rules require approval for this change.
    pub needs_approval: bool,
    /// The most severe problems that the change introduces.
    pub diagnostics: Vec<CommitDiagnostic>,
    /// The codes of the risks that the change introduces. Except in a dry run, the option `allow` has to name them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub risks: BTreeSet<String>,
    /// The diagnostics and other warnings, as git would print them for a push.
    pub messages: String,
    /// The first line of each of the other warnings in `messages`. Only for the console, which runs in the server.
    #[serde(skip)]
    pub remarks: Vec<String>,
    /// How the change will reach the nodes, and what goes out with it. Absent if all of them get it alone, on their next
    /// pull.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout: Option<String>,
    /// The newest of the earlier changes that go out with this one or before it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub includes: Vec<IncludedRevision>,
    /// In a dry run, what would change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preview: Option<CommitPreview>,
}

impl CommitResponse {
    /// The push option that acknowledges the risks of this preview. A server that does not know the option lists none.
    pub fn acknowledgment(&self) -> Option<String> {
        let codes = Vec::from_iter(self.risks.iter().map(String::as_str));
        (!codes.is_empty()).then(|| format!("{ALLOW}={}", codes.join(",")))
    }
}

/// The result of a commit request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum CommitOutcome {
    /// The change is a revision.
    Committed,
    /// The change awaits approval.
    Proposed,
    /// The change waits for the time in the option `at`, and for approval if it needs that.
    Scheduled,
    /// The files already have this content.
    Unchanged,
    /// Validation has found errors. Only a dry run has this outcome; otherwise the request fails.
    Invalid,
    /// An outcome from a later version.
    #[default]
    #[serde(other)]
    Unknown,
}

/// A problem in a configuration file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CommitDiagnostic {
    /// The path as in a working copy, so a file of `global` starts with `global/`.
    pub file: String,
    /// The line, from 1.
    pub line: usize,
    /// The column in characters, from 1.
    pub column: usize,
    /// `error`, `warning` or `note`.
    pub severity: String,
    /// The kind of problem. docs/diagnostics.md lists the codes.
    pub code: String,
    /// What is wrong.
    pub message: String,
    /// A suggested fix.
    pub help: Option<String>,
    /// The subcluster in which a change to `global` causes the problem.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subcluster: Option<String>,
}

/// What a commit would change. Passwords and private keys are masked.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct CommitPreview {
    /// The newest of the revisions that would be undone, cherry-picked or copied.
    pub revisions: Vec<IncludedRevision>,
    /// The files that would change.
    pub files: Vec<PreviewedFile>,
    /// A unified diff.
    pub patch: String,
    /// False if `patch` omits, masks or escapes any content.
    pub patch_is_whole: bool,
    /// What `patch` cannot show, or a reader could overlook in it.
    pub warnings: Vec<PatchWarning>,
    /// The effective diff of the subcluster. For a change to `global`, that of each subcluster.
    pub effective: Vec<PreviewedSubcluster>,
    /// What `patch` was rendered from, for the console.
    #[serde(skip)]
    pub diff: Diff,
}

/// A file that a commit would change.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct PreviewedFile {
    /// The path as in a working copy, so a file of `global` starts with `global/`.
    pub path: String,
    /// `added`, `deleted` or `modified`.
    pub status: String,
}

/// What a commit would mean to the mail servers of one subcluster.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct PreviewedSubcluster {
    /// The subcluster.
    pub subcluster: String,
    /// The release that all nodes are assigned, with which `diff` compares. Absent if that is the newest one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stable: Option<Release>,
    /// The effective diff. Absent if it was not computed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diff: Option<EffectiveDiff>,
    /// Why `diff` is absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}
