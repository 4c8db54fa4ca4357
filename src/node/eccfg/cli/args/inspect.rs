//! Options of the commands that show files and history.

use std::path::PathBuf;

use clap::Args;
pub use ecconfigd_base::print::OutputFormat;
use ecconfigd_validation::ReportFormat;

use crate::cli::time::TimeFilter;

#[derive(Debug, Args)]
pub struct DiffOptions {
    /// Compare a revision with the working copy, or two revisions with each other.
    #[arg(short, long, value_name = "REVISION[:REVISION]", num_args = 1)]
    pub revision: Vec<String>,
    /// Show the changes made by this revision.
    #[arg(short, long, value_name = "REVISION", conflicts_with = "revision")]
    pub change: Option<String>,
    /// Show the changes on the server that this node has not pulled.
    #[arg(long, alias = "remote", conflicts_with_all = ["revision", "change"])]
    pub server: bool,
    // Has the ID of the global --server, which is therefore not added to this command a second time.
    #[arg(id = "server_url", long = "server-url", hide = true)]
    _server_url: Option<String>,
    /// Show only the number of changed lines in each file.
    #[arg(long)]
    pub stat: bool,
    /// Show only the name and status of each changed file.
    #[arg(long, aliases = ["name-only", "summarize"], conflicts_with = "stat")]
    pub name_status: bool,
    /// Show the option values that change, and where they apply, instead of the changed lines.
    #[arg(long, conflicts_with_all = ["stat", "name_status"])]
    pub effective: bool,
    /// With --effective, show only what changes on this node.
    #[arg(long, value_name = "NODE", requires = "effective")]
    pub node: Option<String>,
    /// Output format.
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
    pub format: OutputFormat,
    // Accepted for git users and ignored: eccfg has no staging area.
    #[arg(long, alias = "cached", hide = true)]
    pub staged: bool,
    /// Files and directories to compare [default: all]. To compare two revisions or subclusters, name them first:
    /// diff 3 5 FILE.
    #[arg(value_name = "FILE")]
    pub files: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub struct CheckOptions {
    /// Check all files, not only the changed ones.
    #[arg(short, long, conflicts_with = "files")]
    pub all: bool,
    /// Output format.
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
    pub format: ReportFormat,
    /// Files and directories to check [default: the local changes]. A file outside the working copy is checked alone.
    #[arg(value_name = "FILE")]
    pub files: Vec<PathBuf>,
}

#[derive(Clone, Debug, Args)]
pub struct InspectionOptions {
    /// Node to evaluate. Uses the files that it runs, or yours if you have edits [default: this node; in a git clone,
    /// all nodes].
    #[arg(long, value_name = "NODE")]
    pub node: Option<String>,
    /// Revision to evaluate, or a time such as 'tuesday 14:00' [default: the working copy].
    #[arg(short, long, value_name = "REVISION")]
    pub revision: Option<String>,
    /// Revision of global to evaluate [default: the checked-out one].
    #[arg(long, value_name = "REVISION")]
    pub global_revision: Option<String>,
    /// Output format.
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
    pub format: OutputFormat,
}

#[derive(Debug, Args)]
pub struct EvalOptions {
    #[command(flatten)]
    pub common: InspectionOptions,
    /// Evaluate all nodes, and show where they differ.
    #[arg(long, conflicts_with = "node")]
    pub all_nodes: bool,
    /// The scope, such as `binding NAME` and `domain NAME`, and then the option [default: all that are set].
    #[arg(value_name = "SCOPE|OPTION")]
    pub words: Vec<String>,
}

#[derive(Debug, Args)]
pub struct FilesOptions {
    #[command(flatten)]
    pub common: InspectionOptions,
    /// List the files that no node reads or refers to.
    #[arg(long, conflicts_with = "node")]
    pub unused: bool,
}

#[derive(Debug, Args)]
pub struct LogOptions {
    /// Show this revision, or this range in the given order.
    #[arg(short, long, short_alias = 'c', value_name = "REVISION[:REVISION]")]
    pub revision: Option<String>,
    /// Show at most N revisions.
    #[arg(short = 'n', long, short_alias = 'l', aliases = ["limit", "max-count"], value_name = "N")]
    pub count: Option<usize>,
    /// Show one line per revision.
    #[arg(long)]
    pub oneline: bool,
    /// With --oneline, also list the changed files.
    #[arg(short, long, aliases = ["name-status", "name-only"])]
    pub verbose: bool,
    /// Also show the diff of each revision (-p).
    #[arg(long)]
    pub patch: bool,
    /// Also show the number of changed lines in each file.
    #[arg(long, conflicts_with = "patch")]
    pub stat: bool,
    /// Show only revisions whose author contains TEXT.
    #[arg(long, value_name = "TEXT")]
    pub author: Option<String>,
    /// Show only revisions whose message contains TEXT.
    #[arg(long, alias = "search", value_name = "TEXT")]
    pub grep: Option<String>,
    #[command(flatten)]
    pub time: TimeFilter,
    // Accepted for git users and ignored: this is the default behavior.
    #[arg(long, aliases = ["graph", "decorate", "all"], hide = true)]
    pub follow: bool,
    /// Output format.
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
    pub format: OutputFormat,
    /// Show only revisions that changed these files or directories, following renames.
    #[arg(value_name = "FILE")]
    pub files: Vec<PathBuf>,
}

impl LogOptions {
    /// Whether revisions are filtered by anything other than their paths.
    pub fn has_filters(&self) -> bool {
        let texts = [&self.revision, &self.author, &self.grep];
        texts.into_iter().any(Option::is_some) || self.time.is_set()
    }
}

#[derive(Debug, Args)]
pub struct BlameOptions {
    /// Show the file at this revision [default: the working copy].
    #[arg(short, long, value_name = "REVISION")]
    pub revision: Option<String>,
    /// Show only this range of lines.
    #[arg(short = 'L', long, value_name = "FIRST[,LAST]")]
    pub lines: Option<String>,
    /// File to annotate, optionally preceded by a revision: blame 3 FILE.
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub struct ListOptions {
    /// Revision to list [default: the checked-out revision].
    #[arg(short, long, value_name = "REVISION")]
    pub revision: Option<String>,
    /// List subdirectories recursively.
    #[arg(short = 'R', long)]
    pub recursive: bool,
    /// Directory to list [default: the root of the working copy].
    pub directory: Option<PathBuf>,
}
