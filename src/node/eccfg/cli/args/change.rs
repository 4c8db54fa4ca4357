//! Options of the commands that change files or create revisions.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use ecconfigd_git::protocol::{FORCE_INVALID, NOW, RETRY};

use crate::cli::time::parse_timeout;

#[derive(Clone, Debug, Args)]
pub struct CommitOptions {
    /// Add all untracked files without prompting. The combined form -am does not add them, as in git.
    #[arg(short, long)]
    pub add_all: bool,
    /// Delete all missing files without prompting.
    #[arg(long)]
    pub delete_all: bool,
    /// Create a proposal for another administrator to approve, even if no approval is required.
    #[arg(long, conflicts_with = "at")]
    pub propose: bool,
    /// With --at, follow the scheduled change ID. Edited and named files are scheduled as they are in the working copy,
    /// so naming that change's files undoes it.
    #[arg(long, value_name = "ID", requires = "at")]
    pub after: Option<String>,
    #[command(flatten)]
    pub submit: SubmitOptions,
    /// Files and directories to commit [default: all local changes]. Ignored files are committed only if named.
    #[arg(value_name = "FILE")]
    pub files: Vec<PathBuf>,
}

// The options of every command that commits.
#[derive(Clone, Debug, Args)]
pub struct SubmitOptions {
    /// Commit message [default: a summary of the change].
    #[arg(short, long, value_name = "TEXT", allow_hyphen_values = true)]
    pub message: Option<String>,
    /// Do not prompt for confirmation, and acknowledge the risks of the change.
    #[arg(short, long)]
    pub yes: bool,
    /// Only show the change, what would delay it, and which earlier changes would roll out with it.
    #[arg(short = 'n', long, conflicts_with = "wait")]
    pub dry_run: bool,
    /// Schedule the change for this time instead of deploying it now: 02:00 (the next one, in your time zone),
    /// 'saturday 02:00', 'YYYY-MM-DD 02:00', '02:00 UTC' or +90m. See `eccfg changes`.
    #[arg(long, value_name = "TIME", alias = "schedule", conflicts_with_all = ["wait", "retry"])]
    pub at: Option<String>,
    #[command(flatten)]
    pub deploy: DeployOptions,
    #[command(flatten)]
    pub wait: CommitWaitOptions,
}

#[derive(Clone, Debug, Args)]
pub struct DeployOptions {
    /// Accept the change even if it fails validation. The reason is recorded.
    #[arg(long, value_name = "REASON", value_parser = reason)]
    pub force_invalid: Option<String>,
    /// Mark the change as urgent: skip the waves, a freeze and the maintenance windows. It cannot overtake an
    /// earlier change. Use of --now is recorded.
    #[arg(long)]
    pub now: bool,
    /// If a rollout has stopped, retry its changes together with this one.
    #[arg(long)]
    pub retry: bool,
}

#[derive(Clone, Debug, Args)]
pub struct CommitWaitOptions {
    /// Wait until all nodes run the change. Exit with status 1 if its rollout stops or time runs out, and with 13 if it
    /// completes but a node lacks the change or needs a restart for it.
    #[arg(long)]
    pub wait: bool,
    /// Maximum time to wait, such as 90s or 10m.
    #[arg(long, value_name = "DURATION", value_parser = parse_timeout, default_value = "1h", requires = "wait")]
    pub timeout: u64,
}

impl SubmitOptions {
    /// Whether any option is given that only makes sense for a revision.
    pub fn needs_revision(&self) -> bool {
        self.dry_run
            || self.at.is_some()
            || self.wait.wait
            || !self.deploy.push_options().is_empty()
    }
}

impl DeployOptions {
    /// Formats these options for a suggested command, each preceded by a space.
    pub fn to_arguments(&self) -> String {
        let to_argument = |option: String| match option.split_once('=') {
            Some((name, value)) => {
                format!(" --{name} {}", shlex::try_quote(value).unwrap_or_default())
            }
            None => format!(" --{option}"),
        };
        self.push_options().into_iter().map(to_argument).collect()
    }

    /// These options in the form that `git push -o` sends.
    pub fn push_options(&self) -> Vec<String> {
        let options = [
            self.force_invalid.as_ref().map(|reason| format!("{FORCE_INVALID}={reason}")),
            self.now.then(|| NOW.to_owned()),
            self.retry.then(|| RETRY.to_owned()),
        ];
        options.into_iter().flatten().collect()
    }
}

/// Validates a reason and collapses it to one line.
fn reason(text: &str) -> Result<String, String> {
    /// Maximum number of characters that the server records.
    const MAX_REASON: usize = 200;
    let reason = text.split_whitespace().collect::<Vec<_>>().join(" ");
    match reason.chars().count() {
        0 => Err("the reason must not be empty".to_owned()),
        1..=MAX_REASON => Ok(reason),
        _ => Err(format!("the reason must be at most {MAX_REASON} characters long")),
    }
}

#[derive(Debug, Args)]
pub struct RollbackOptions {
    /// Act on `global` instead of this node's subcluster.
    #[arg(long)]
    pub global: bool,
    #[command(flatten)]
    pub submit: SubmitOptions,
    /// Revision to return to: a number, a commit ID, or a time such as 'tuesday 14:00'. A day means its start.
    pub revision: String,
}

#[derive(Debug, Args)]
pub struct UndoOptions {
    /// Act on `global` instead of this node's subcluster.
    #[arg(long)]
    pub global: bool,
    #[command(flatten)]
    pub submit: SubmitOptions,
    /// Change to undo: an ID from `eccfg changes`, or a revision from `eccfg log` [default: the stopped changes, or else
    /// the newest one].
    pub change: Option<String>,
}

#[derive(Debug, Args)]
pub struct FreezeOptions {
    /// Why, for the status and the history.
    #[arg(value_parser = reason, required_unless_present = "message")]
    pub reason: Option<String>,
    #[command(flatten)]
    pub submit: SubmitOptions,
}

#[derive(Debug, Args)]
pub struct CherryPickOptions {
    // Another spelling: `12 --from staging`.
    #[arg(long, hide = true, value_name = "SUBCLUSTER")]
    pub from: Option<String>,
    #[command(flatten)]
    pub submit: SubmitOptions,
    /// Revision to apply, such as staging:12.
    #[arg(value_name = "SUBCLUSTER:REVISION")]
    pub revision: String,
    /// Apply only the changes to these files and directories, named from the top of the working copy.
    #[arg(value_name = "FILE")]
    pub paths: Vec<String>,
}

#[derive(Debug, Args)]
pub struct CopyDirectoryOptions {
    #[command(flatten)]
    pub submit: SubmitOptions,
    /// Directory to copy, such as a node's directory.
    pub source: PathBuf,
    /// Directory to create or overwrite.
    pub destination: PathBuf,
}

#[derive(Debug, Args)]
pub struct PutOptions {
    /// Command that prints the running configuration [default: $ECCFG_RUNNING, or
    /// ec_console /tmp/2025 config showrecurse].
    #[arg(long, value_name = "COMMAND", conflicts_with = "destination")]
    pub running_command: Option<String>,
    #[command(flatten)]
    pub submit: SubmitOptions,
    /// A local file, or the word "running".
    pub source: PathBuf,
    /// Path of the file in the repository.
    pub destination: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct ResolveOptions {
    /// Keep the local side of each conflict.
    #[arg(long, alias = "ours", conflicts_with_all = ["theirs", "revert", "accept"])]
    pub mine: bool,
    /// Keep the server's side of each conflict.
    #[arg(long, conflicts_with_all = ["revert", "accept"])]
    pub theirs: bool,
    /// Discard all local changes to the file.
    #[arg(long)]
    pub revert: bool,
    /// Resolve all conflicts (the default without FILE).
    #[arg(long, conflicts_with = "files")]
    pub all: bool,
    /// Subversion's spelling of the options above.
    #[arg(long, hide = true, value_enum, conflicts_with = "revert")]
    pub accept: Option<AcceptedSide>,
    /// Conflicted files [default: all].
    #[arg(value_name = "FILE")]
    pub files: Vec<PathBuf>,
}

/// A value of Subversion's `--accept` option.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum AcceptedSide {
    /// The current contents of the file.
    Working,
    #[value(aliases = ["mine-conflict", "mine-full", "mc", "mf"])]
    Mine,
    #[value(aliases = ["theirs-conflict", "theirs-full", "tc", "tf"])]
    Theirs,
}

#[derive(Debug, Args)]
pub struct RestoreOptions {
    /// Revision to restore from [default: the checked-out revision, or for a deleted file the last revision that
    /// contains it]. Without FILE, the ID of a proposal or a scheduled change, even if it was rejected or cancelled.
    #[arg(short, long, short_alias = 's', alias = "source", value_name = "REVISION")]
    pub revision: Option<String>,
    /// Files and directories to restore.
    #[arg(required_unless_present = "revision", value_name = "FILE")]
    pub files: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub struct AddOptions {
    /// Add all untracked files (the default without FILE).
    #[arg(short = 'A', long, conflicts_with = "files")]
    pub all: bool,
    /// Files and directories to add [default: all untracked files].
    #[arg(value_name = "FILE")]
    pub files: Vec<PathBuf>,
}
