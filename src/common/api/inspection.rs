//! The responses that `eccfg eval`, `eccfg files` and `eccfg grep` print.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Evaluation;

/// The result of a query, with the revisions that it applies to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Inspection {
    /// The subcluster's revision, if known.
    pub revision: Option<u64>,
    /// The revision of `global`, if known.
    pub global_revision: Option<u64>,
    /// The files that differ from those revisions. Always empty on a server.
    pub uncommitted: Vec<String>,
    /// What had to be assumed.
    pub warnings: Vec<String>,
    /// The result.
    #[serde(flatten)]
    pub result: InspectionResult,
}

/// The result of each kind of query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum InspectionResult {
    /// The effective values in a scope.
    Values(Evaluation),
    /// The files that one node reads.
    Files(FileList),
    /// The files that no node uses.
    Unused {
        /// The files, ordered by path.
        unused: Vec<UnusedPath>,
    },
}

/// The configuration files that one node's mail server reads, and those that it installs for its services.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FileList {
    /// The node's name. Empty for any node without a directory.
    pub node: String,
    /// The directories in which it looks for files.
    pub search_path: Vec<String>,
    /// The files, in reading order. A file that is included repeatedly appears repeatedly.
    pub files: Vec<ListedFile>,
    /// The number of further files, which exceed the limit.
    pub omitted: usize,
}

/// One reading of a file, or an attempt at it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ListedFile {
    /// The path in the working copy or, if the file is not there, the path as written.
    pub path: String,
    /// The number of includes that lead to it.
    pub depth: usize,
    /// The statement that names it, as `FILE:LINE`. `None` for the main file and the files of services.
    pub included_at: Option<String>,
    /// Why its content is unknown, such as `not found`.
    pub problem: Option<String>,
}

/// A file that no node reads or refers to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UnusedPath {
    /// The path in the working copy.
    pub path: String,
    /// The file that nodes read instead.
    pub hidden_by: Option<String>,
}

/// The result of a search of committed files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SearchResults {
    /// The subclusters that the search applies to.
    pub subclusters: Vec<String>,
    /// The matches, ordered by subcluster, path and line.
    pub matches: Vec<SearchMatch>,
    /// Why there may be more matches. Empty if the result is complete.
    pub warnings: Vec<String>,
}

/// A line or a file that matches a search.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SearchMatch {
    /// The subcluster, or `global`.
    pub subcluster: String,
    /// The path in the subcluster.
    pub path: String,
    /// The line number, unless only files are listed.
    pub line: Option<usize>,
    /// That line, with keys and passwords masked. A long one is shortened to the part around the match.
    pub text: Option<String>,
}
