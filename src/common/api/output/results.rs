//! What a command has done. If it fails later, these fields accompany the error.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;

use crate::{
    CreatedJoinToken, CreatedToken, IncludedRevision, RevocationImpact, RolloutStatus,
    SubclusterRevision, TokenStatus,
};

/// Whether a command has changed anything.
#[derive(Default, Serialize, JsonSchema)]
pub struct ChangeFlag {
    /// False if there was nothing to do. Only a command that fails can omit it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changed: Option<bool>,
}

impl ChangeFlag {
    /// The result of a command that has run to its end.
    pub fn new(has_changed: bool) -> Self {
        Self { changed: Some(has_changed) }
    }

    /// Records a change.
    pub fn mark(&mut self) {
        self.changed = Some(true);
    }

    /// Records whether one step has changed anything. A step that has not proves nothing about the others.
    pub fn mark_if(&mut self, has_changed: bool) {
        if has_changed {
            self.mark();
        }
    }
}

/// What a command has done to files.
#[derive(Default, Serialize, JsonSchema)]
pub struct FilesResult {
    /// Whether anything has changed.
    #[serde(flatten)]
    pub changed: ChangeFlag,
    /// The files that have changed or conflict, and those of a diff that was shown, as with `--dry-run`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<AffectedFile>,
    /// After a pull, the revision that the working copy has of each subcluster, by name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checked_out: Option<BTreeMap<String, Option<u64>>>,
}

impl FilesResult {
    /// Records a file that the command has changed.
    pub fn record(&mut self, status: &'static str, path: &[u8]) {
        self.changed.mark();
        self.files.push(AffectedFile::new(status, path));
    }
}

/// A file, and what happens to it.
#[derive(Clone, Serialize, JsonSchema)]
pub struct AffectedFile {
    /// The path in the working copy.
    pub path: String,
    /// What happens to the file. A diff has only `added`, `deleted` and `modified`.
    #[schemars(extend("enum" = [
        "added", "deleted", "modified", "updated", "merged", "conflict", "reverted", "resolved"
    ]))]
    pub status: &'static str,
}

impl AffectedFile {
    /// Replaces the bytes of `path` that are not UTF-8.
    pub fn new(status: &'static str, path: &[u8]) -> Self {
        Self { path: String::from_utf8_lossy(path).into_owned(), status }
    }
}

/// What a command has committed or proposed.
#[derive(Default, Serialize, JsonSchema)]
pub struct CommitResult {
    /// The files that were shown or pulled.
    #[serde(flatten)]
    pub local: FilesResult,
    /// The new revision of the subcluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// The new revision of `global`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub global_revision: Option<u64>,
    /// All new revisions.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub revisions: Vec<SubclusterRevision>,
    /// Only for `eccfg put running`, which creates no revision: the new commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// True if the change is committed, but waits behind a stop. The exit status is 12.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub held_back: bool,
    /// The proposals that await approval.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub proposals: Vec<PendingProposal>,
    /// With `--at`, the scheduled changes. The exit status is 0, or 11 if they need approval.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub scheduled: Vec<ScheduledCommit>,
    /// The earlier changes that go out with this one or before it, unless `eccfg commit` has `--quiet`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub includes: Vec<IncludedRevision>,
    /// Only for `eccfg cherry-pick`: the revision to apply.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<SubclusterRevision>,
    /// Only for `eccfg secret rotate-key`: the new public key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recipient: Option<String>,
}

/// A proposal that awaits approval.
#[derive(Serialize, JsonSchema)]
pub struct PendingProposal {
    /// The name for `eccfg approve`.
    pub name: String,
    /// The number of approvals so far, or null if the server did not report it in time.
    pub approvals: Option<usize>,
    /// The number of approvals required, or null if the server did not report it in time.
    pub required: Option<usize>,
}

/// A change that waits for its time.
#[derive(Serialize, JsonSchema)]
pub struct ScheduledCommit {
    /// The name for `eccfg changes`.
    pub name: String,
    /// When it is due.
    pub at: i64,
}

/// The key for new secrets, which is created if there is none.
#[derive(Default, Serialize, JsonSchema)]
pub struct RecipientResult {
    /// Whether anything has changed.
    #[serde(flatten)]
    pub changed: ChangeFlag,
    /// The current public key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recipient: Option<String>,
}

/// How a node was set up.
#[derive(Default, Serialize, JsonSchema)]
pub struct BootstrapResult {
    /// The files that were checked out.
    #[serde(flatten)]
    pub local: FilesResult,
    /// Set once the working copy exists.
    #[serde(flatten)]
    pub node: Option<BootstrappedNode>,
}

/// A node that has a working copy.
#[derive(Serialize, JsonSchema)]
pub struct BootstrappedNode {
    /// The subcluster of the working copy.
    pub subcluster: String,
    /// The node's name, or null if it has none.
    pub node: Option<String>,
    /// Whether the node has a key.
    pub registered: bool,
}

/// Whether a server has joined a cluster.
#[derive(Default, Serialize, JsonSchema)]
pub struct JoinResult {
    /// Whether anything has changed.
    #[serde(flatten)]
    pub changed: ChangeFlag,
    /// True if this command has admitted the server.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub restart_required: bool,
}

/// A login, and the trust in its server.
#[derive(Default, Serialize, JsonSchema)]
pub struct LoginResult {
    /// Whether anything has changed.
    #[serde(flatten)]
    pub changed: ChangeFlag,
    /// Set once the token is stored.
    #[serde(flatten)]
    pub login: Option<NewLogin>,
}

/// A stored login.
#[derive(Serialize, JsonSchema)]
pub struct NewLogin {
    /// The server's address.
    pub server: String,
    /// The account that is logged in.
    pub account: String,
    /// The token's name.
    pub name: String,
    /// When the token expires.
    pub expires: i64,
}

/// A new checkout.
#[derive(Serialize, JsonSchema)]
pub struct CheckoutResult {
    /// Always true.
    pub changed: bool,
    /// The subcluster that was checked out.
    pub subcluster: String,
    /// The absolute path of the checkout.
    pub path: String,
}

/// A node that has a key.
#[derive(Serialize, JsonSchema)]
pub struct RegisterResult {
    /// False if it was already registered.
    pub changed: bool,
    /// The registered name.
    pub node: String,
}

/// The effect of a command on a rollout.
#[derive(Serialize, JsonSchema)]
pub struct RolloutResult {
    /// False if there was nothing to pause or resume.
    pub changed: bool,
    /// The status afterward.
    pub rollout: RolloutStatus,
}

/// What a command has waited for.
#[derive(Serialize, JsonSchema)]
pub struct WaitResult {
    /// The subcluster of the revision.
    pub subcluster: String,
    /// The awaited revision.
    pub revision: u64,
}

/// A change to an account.
#[derive(Default, Serialize, JsonSchema)]
pub struct AccountResult {
    /// False if there was nothing to do.
    pub changed: bool,
    /// Absent if `--if-missing` has found the account.
    #[serde(flatten)]
    pub account: Option<ChangedAccount>,
    /// After a removal or a new password, what has ended with the account or the old password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub impact: Option<RevocationImpact>,
    /// After a removal or a role change, the members that did not confirm it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missed: Option<Vec<String>>,
}

/// An account after a change.
#[derive(Serialize, JsonSchema)]
pub struct ChangedAccount {
    /// The account's name.
    pub name: String,
    /// The account's role, or null after a removal.
    pub role: Option<String>,
    /// The role before the change, or null for a new account.
    pub previous_role: Option<String>,
    /// The subclusters that the account is limited to, or null for all.
    pub subclusters: Option<Vec<String>>,
}

/// A new API token.
#[derive(Serialize, JsonSchema)]
pub struct NewTokenResult {
    /// Always true.
    pub changed: bool,
    /// The token and its secret.
    #[serde(flatten)]
    pub created: CreatedToken,
    /// The value for `ECCFG_SERVER`.
    pub server: String,
    /// The value for `ECCFG_FINGERPRINT`.
    pub fingerprint: String,
}

/// A new token for a node.
#[derive(Serialize, JsonSchema)]
pub struct NewJoinTokenResult {
    /// Always true.
    pub changed: bool,
    /// The token and its secret.
    #[serde(flatten)]
    pub created: CreatedJoinToken,
    /// The server's address.
    pub server: String,
    /// The fingerprint of the server's certificate.
    pub fingerprint: String,
    /// The bootstrap command to run on the node.
    pub command: String,
}

/// A revocation. That of a node's tokens has only `changed`.
#[derive(Default, Serialize, JsonSchema)]
pub struct RevokedTokenResult {
    /// Whether anything has changed.
    #[serde(flatten)]
    pub changed: ChangeFlag,
    /// The revoked API token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<TokenStatus>,
    /// What has ended with the token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub impact: Option<RevocationImpact>,
    /// The members that did not confirm the revocation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missed: Option<Vec<String>>,
}

/// The checks of a node. If one has failed, there is also an `error`.
#[derive(Serialize, JsonSchema)]
pub struct DoctorFindings {
    /// The result of each check.
    pub checks: Vec<DoctorFinding>,
    /// The protections that are turned off.
    pub protections_off: Vec<ProtectionOff>,
}

/// The result of one check.
#[derive(Serialize, JsonSchema)]
pub struct DoctorFinding {
    /// The name of the check.
    pub check: &'static str,
    /// How it has ended.
    #[schemars(extend("enum" = ["passed", "failed", "unknown"]))]
    pub status: &'static str,
    /// The result in one line.
    pub summary: String,
    /// Further lines.
    pub details: Vec<String>,
    /// What to do, if it has failed.
    pub fix: Option<String>,
}

/// A protection that is turned off.
#[derive(Serialize, JsonSchema)]
pub struct ProtectionOff {
    /// The name of the protection.
    pub name: &'static str,
    /// What can happen without it.
    pub consequence: &'static str,
    /// How to turn it on.
    pub fix: String,
}

/// A new backup.
#[derive(Serialize, JsonSchema)]
pub struct BackupResult {
    /// Always true.
    pub changed: bool,
    /// The file name, as it was given.
    pub file: String,
    /// Warnings about what the backup lacks.
    pub skipped: Vec<String>,
}

/// A restored backup.
#[derive(Serialize, JsonSchema)]
pub struct RestoreResult {
    /// Always true.
    pub changed: bool,
    /// The restored subclusters, by name. Absent with `--member`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subclusters: Option<BTreeMap<String, IntactSubcluster>>,
}

/// The state of a backup or a directory. If it has problems, there is also an `error`.
#[derive(Serialize, JsonSchema)]
pub struct VerifyResult {
    /// When the backup was created.
    pub created: Option<i64>,
    /// The intact subclusters, by name.
    pub subclusters: BTreeMap<String, IntactSubcluster>,
    /// What is corrupt or missing.
    pub problems: Vec<String>,
}

/// A repository that has passed its check.
#[derive(Serialize, JsonSchema)]
pub struct IntactSubcluster {
    /// The latest revision, if there is one.
    pub revision: Option<u64>,
    /// The commit of the latest revision.
    pub commit: Option<String>,
    /// The number of git references.
    pub references: usize,
    /// The number of git objects.
    pub objects: usize,
}

/// An import from Subversion.
#[derive(Serialize, JsonSchema)]
pub struct ImportResult {
    /// False for a dry run, or if there was nothing new.
    pub changed: bool,
    /// The latest revision.
    pub revision: u64,
    /// What git stores differently.
    pub report: Vec<String>,
}

/// A server that is now standalone.
#[derive(Serialize, JsonSchema)]
pub struct RecoverResult {
    /// False if it was not a member of a cluster.
    pub changed: bool,
    /// The number of lost log entries, or null if it is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_applied: Option<Option<usize>>,
}
