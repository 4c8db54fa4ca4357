//! The options of commands that show something.

use std::path::PathBuf;

use clap::Args;
pub use ecconfigd_base::print::OutputFormat;
use ecconfigd_validation::ReportFormat;

#[derive(Debug, Args)]
pub struct DiffOptions {
    /// Compare this revision with the files here, or two revisions with each other.
    #[arg(short, long, value_name = "REVISION[:REVISION]", num_args = 1)]
    pub revision: Vec<String>,
    /// Show what this revision changed.
    #[arg(short, long, value_name = "REVISION", conflicts_with = "revision")]
    pub change: Option<String>,
    /// Show what the server has and this node has not: what a pull would bring.
    #[arg(long, alias = "remote", conflicts_with_all = ["revision", "change"])]
    pub server: bool,
    /// Count the changed lines of each file only.
    #[arg(long)]
    pub stat: bool,
    /// List the changed files only.
    #[arg(long, aliases = ["name-only", "summarize"], conflicts_with = "stat")]
    pub name_status: bool,
    // All local changes are shown, as there is nothing between them and a commit.
    #[arg(long, alias = "cached", hide = true)]
    pub staged: bool,
    /// Files and directories [default: all]. Revisions may stand among them: diff 3 5 FILE.
    #[arg(value_name = "FILE")]
    pub files: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub struct CheckOptions {
    /// Check all files, and not only what was changed here.
    #[arg(short, long, conflicts_with = "files")]
    pub all: bool,
    /// For people, for scripts, for code scanning, or for GitHub Actions.
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
    pub format: ReportFormat,
    /// Files and directories [default: the local changes]. A file outside of the working copy is checked by itself.
    #[arg(value_name = "FILE")]
    pub files: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub struct LogOptions {
    /// Show this revision, or those from one to another, in this order.
    #[arg(short, long, short_alias = 'c', value_name = "REVISION[:REVISION]")]
    pub revision: Option<String>,
    /// Show no more than NUMBER.
    #[arg(short = 'n', long, short_alias = 'l', aliases = ["limit", "max-count"], value_name = "NUMBER")]
    pub number: Option<usize>,
    /// Show one line for each.
    #[arg(long)]
    pub oneline: bool,
    /// Show the changed files with --oneline, too.
    #[arg(short, long, aliases = ["name-status", "name-only"])]
    pub verbose: bool,
    /// Show the changed lines, too (-p).
    #[arg(long)]
    pub patch: bool,
    /// Count the changed lines of each file.
    #[arg(long, conflicts_with = "patch")]
    pub stat: bool,
    /// Only those of authors whose name holds this text.
    #[arg(long, value_name = "TEXT")]
    pub author: Option<String>,
    /// Only those whose message holds this text.
    #[arg(long, alias = "search", value_name = "TEXT")]
    pub grep: Option<String>,
    /// Only those since this time: 2026-12-31, yesterday, '2 weeks ago'.
    #[arg(long, alias = "after", value_name = "TIME")]
    pub since: Option<String>,
    /// Only those until this time.
    #[arg(long, alias = "before", value_name = "TIME")]
    pub until: Option<String>,
    // What git needs these options for is done anyway.
    #[arg(long, aliases = ["graph", "decorate", "all"], hide = true)]
    pub follow: bool,
    /// For people, or for programs.
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
    pub format: OutputFormat,
    /// Only those that changed these files and directories, under the names that they have had.
    #[arg(value_name = "FILE")]
    pub files: Vec<PathBuf>,
}

impl LogOptions {
    /// Whether a revision is left out for another reason than the files that it changed.
    pub fn is_limited(&self) -> bool {
        let texts = [&self.revision, &self.author, &self.grep, &self.since, &self.until];
        texts.into_iter().any(Option::is_some)
    }
}

#[derive(Debug, Args)]
pub struct BlameOptions {
    /// Show the file as it is at this revision [default: as it is here].
    #[arg(short, long, value_name = "REVISION")]
    pub revision: Option<String>,
    /// Only these lines.
    #[arg(short = 'L', long, value_name = "FIRST[,LAST]")]
    pub lines: Option<String>,
    /// The file. Its revision may stand beside it: blame 3 FILE.
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub struct ListOptions {
    /// The files of this revision [default: that of the working copy].
    #[arg(short, long, value_name = "REVISION")]
    pub revision: Option<String>,
    /// List what is in directories, too.
    #[arg(short = 'R', long)]
    pub recursive: bool,
    /// A directory [default: the whole working copy].
    pub directory: Option<PathBuf>,
}
