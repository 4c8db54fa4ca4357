//! The documents of commands that only report. They never have an `error`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;

use super::AffectedFile;
use crate::SubclusterRevision;

/// A working copy and its revision.
#[derive(Serialize, JsonSchema)]
pub struct WorkingCopyInfo {
    /// The absolute path of the working copy.
    pub path: String,
    /// Its subcluster.
    pub subcluster: String,
    /// The address of its server.
    pub server: String,
    /// The URL of the repository.
    pub url: String,
    /// The checked-out revision.
    pub revision: usize,
    /// The commit of the checked-out revision.
    pub commit: String,
    /// The author of that revision.
    pub author: String,
    /// When it was committed.
    pub time: i64,
}

/// A local change.
#[derive(Serialize, JsonSchema)]
pub struct StatusEntry {
    /// The path in the working copy.
    pub path: String,
    /// How the file differs from the checked-out revision.
    #[schemars(extend("enum" = [
        "added", "conflict", "deleted", "ignored", "missing", "modified", "unknown"
    ]))]
    pub status: &'static str,
}

/// A revision in the history.
#[derive(Serialize, JsonSchema)]
pub struct LoggedRevision {
    /// Its number.
    pub revision: usize,
    /// Its commit.
    pub commit: String,
    /// Its author.
    pub author: String,
    /// The account that pushed it, if that is not the author or the revision needed approval. Null if no server was
    /// reachable.
    pub pushed_by: Option<String>,
    /// The accounts that approved it. Empty if no server was reachable.
    pub approved_by: Vec<String>,
    /// The reason given with `--force-invalid`.
    pub forced: Option<String>,
    /// When it was committed.
    pub time: i64,
    /// The commit message.
    pub message: String,
    /// The files that it changes.
    pub changes: Vec<LoggedPath>,
}

/// A file that a revision changes.
#[derive(Serialize, JsonSchema)]
pub struct LoggedPath {
    /// The path in the working copy.
    pub path: String,
    /// What happened to the file.
    #[schemars(extend("enum" = ["added", "deleted", "modified"]))]
    pub status: &'static str,
    /// The previous name of a renamed file.
    pub from: Option<String>,
}

/// A line, and who last changed it.
#[derive(Serialize, JsonSchema)]
pub struct BlamedLine<'a> {
    // Keep the fields in alphabetical order: `eccfg blame` prints them without sorting the keys.
    /// Who last changed the line, or null if it is uncommitted.
    pub author: Option<&'a str>,
    /// The line number, starting at 1.
    pub line: usize,
    /// The revision that last changed the line, or null if it is uncommitted.
    pub revision: Option<usize>,
    /// The line without its newline.
    pub text: String,
}

/// The differences between two sets of files.
#[derive(Serialize, JsonSchema)]
pub struct FilesDiff {
    /// The files that differ.
    pub files: Vec<AffectedFile>,
    /// The text of the diff.
    pub patch: String,
}

/// The differences between two subclusters.
#[derive(Serialize, JsonSchema)]
pub struct SubclustersDiff {
    /// The files and the patch.
    #[serde(flatten)]
    pub diff: FilesDiff,
    /// The old side.
    pub from: SubclusterRevision,
    /// The new side.
    pub to: SubclusterRevision,
    /// The directories of nodes that only one side has.
    pub omitted_directories: Vec<String>,
    /// The secrets that the server has refused to compare.
    pub uncompared_secrets: Vec<String>,
}

/// The result of a validation.
#[derive(Serialize, JsonSchema)]
pub struct CheckFindings {
    /// The problems. Of very many, only the most severe are listed.
    pub diagnostics: Vec<CheckFinding>,
    /// The number of errors.
    pub errors: usize,
    /// The number of warnings.
    pub warnings: usize,
    /// The number of notes.
    pub notes: usize,
}

/// A diagnostic. Lines and columns start at 1, and columns count characters.
#[derive(Serialize, JsonSchema)]
pub struct CheckFinding {
    /// The path of the file.
    pub file: String,
    /// The line where the problem starts.
    pub line: usize,
    /// The column where it starts.
    pub column: usize,
    /// The line where it ends.
    pub end_line: usize,
    /// The column after its end.
    pub end_column: usize,
    /// How serious it is.
    #[schemars(extend("enum" = ["error", "warning", "note"]))]
    pub severity: &'static str,
    /// Identifies the kind of diagnostic.
    pub code: &'static str,
    /// What is wrong.
    pub message: String,
    /// A suggested fix.
    pub help: Option<String>,
    /// Other relevant positions in the file.
    pub related: Vec<RelatedPosition>,
}

/// A position that helps to explain a diagnostic.
#[derive(Serialize, JsonSchema)]
pub struct RelatedPosition {
    /// Its line.
    pub line: usize,
    /// Its column.
    pub column: usize,
    /// Why it is relevant.
    pub message: String,
}

/// A node that differs from its revision.
#[derive(Serialize, JsonSchema)]
pub struct DriftedNode {
    /// The node's name.
    pub node: String,
    /// Its subcluster.
    pub subcluster: String,
    /// The files with uncommitted changes, as in `eccfg nodes`.
    pub uncommitted: Option<String>,
    /// The changed running options, as in `eccfg nodes`.
    pub drift: Option<String>,
    /// The diffs.
    pub details: String,
}

/// Whether a node has a key.
#[derive(Serialize, JsonSchema)]
pub struct ListedNodeKey {
    /// The node's name.
    pub node: String,
    /// When the key was registered. Null for a node without a key.
    pub registered: Option<i64>,
    /// Who registered the key. Null for a node without a key.
    pub by: Option<String>,
}

/// A secret in the working copy.
#[derive(Serialize, JsonSchema)]
pub struct ListedSecret {
    /// The path in the working copy, without `.age`.
    pub path: String,
    /// `added`, `modified`, `deleted` or `conflict` if the encrypted file has uncommitted changes; `edited` or
    /// `missing` if the decrypted file was changed directly; `encrypted` if this working copy does not have the
    /// plaintext.
    #[schemars(extend("enum" = [
        "ok", "added", "modified", "deleted", "conflict", "edited", "missing", "encrypted"
    ]))]
    pub status: &'static str,
}

/// A subcluster on the server.
#[derive(Serialize, JsonSchema)]
pub struct ListedSubcluster {
    /// Its name.
    pub name: String,
    /// Its latest revision, if it has one.
    pub revision: Option<u64>,
    /// Whether it is in CONFLICT.
    pub conflict: bool,
    /// Why it cannot be read.
    pub problem: Option<String>,
}

/// The leader of a subcluster.
#[derive(Serialize, JsonSchema)]
pub struct LeaderName {
    /// The member's name.
    pub leader: String,
}

/// The followers of a subcluster.
#[derive(Serialize, JsonSchema)]
pub struct FollowerList {
    /// Their names.
    pub followers: Vec<String>,
    /// How many changes each is behind, by name.
    pub behind: BTreeMap<String, u64>,
}

/// The state of the server on this host.
#[derive(Serialize, JsonSchema)]
pub struct ServerReadiness {
    /// The address that was checked.
    pub address: String,
    /// Whether the server is ready.
    pub ready: bool,
    /// `ok`, or the reason why it is degraded or not ready.
    pub status: String,
}
