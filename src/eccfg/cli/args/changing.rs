//! The options of commands that change files, here or for all nodes.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use ecconfigd_git::protocol::{BAKE, FORCE_INVALID, NOW, WAVES};

#[derive(Debug, Args)]
pub struct CommitOptions {
    /// Add all unknown files without asking.
    #[arg(short, long)]
    pub add_all: bool,
    /// Delete all missing files without asking.
    #[arg(long)]
    pub delete_all: bool,
    /// Why [default without a terminal: the names of the files].
    #[arg(short, long, value_name = "TEXT", allow_hyphen_values = true)]
    pub message: Option<String>,
    /// Have the change wait until another administrator approves it, even if the settings do not demand that.
    #[arg(long)]
    pub propose: bool,
    #[command(flatten)]
    pub going_live: GoingLiveOptions,
    /// Files and directories [default: all local changes]. An ignored file is sent only if it is named.
    #[arg(value_name = "FILE")]
    pub files: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub struct GoingLiveOptions {
    /// Send the configuration although the mail server cannot read it. The reason is recorded.
    #[arg(long, value_name = "REASON", value_parser = reason)]
    pub force_invalid: Option<String>,
    /// Let all nodes have the change at once, although revisions go out in waves. It is recorded.
    #[arg(long, conflicts_with_all = ["waves", "bake"])]
    pub now: bool,
    /// The waves in which this change goes out: groups and shares of the nodes, such as canary,10%,50%. It is
    /// recorded.
    #[arg(long, value_name = "LIST")]
    pub waves: Option<String>,
    /// How long each wave of this change is watched. It is recorded.
    #[arg(long, value_name = "SECONDS")]
    pub bake: Option<u32>,
}

impl GoingLiveOptions {
    /// These options for a command line, each behind a blank.
    pub fn as_typed(&self) -> String {
        let typed = |option: String| match option.split_once('=') {
            Some((name, value)) => {
                format!(" --{name} {}", shlex::try_quote(value).unwrap_or_default())
            }
            None => format!(" --{option}"),
        };
        self.push_options().into_iter().map(typed).collect()
    }

    /// The same as `git push -o` says it.
    pub fn push_options(&self) -> Vec<String> {
        let options = [
            self.force_invalid.as_ref().map(|reason| format!("{FORCE_INVALID}={reason}")),
            self.now.then(|| NOW.to_owned()),
            self.waves.as_ref().map(|waves| format!("{WAVES}={waves}")),
            self.bake.map(|seconds| format!("{BAKE}={seconds}")),
        ];
        options.into_iter().flatten().collect()
    }
}

/// A reason, on one line.
fn reason(text: &str) -> Result<String, String> {
    /// Maximum number of characters that a server records.
    const MAX_REASON: usize = 200;
    let reason = text.split_whitespace().collect::<Vec<_>>().join(" ");
    match reason.chars().count() {
        0 => Err("say why: it is recorded".to_owned()),
        1..=MAX_REASON => Ok(reason),
        _ => Err(format!("use at most {MAX_REASON} characters")),
    }
}

#[derive(Debug, Args)]
pub struct UndoOptions {
    /// Do not ask. Refused if this would undo a revision that this node does not have yet.
    #[arg(short, long)]
    pub yes: bool,
    /// Why.
    #[arg(short, long, value_name = "TEXT", allow_hyphen_values = true)]
    pub message: Option<String>,
    /// A revision of `global`, and not of the subcluster.
    #[arg(long)]
    pub global: bool,
    /// The revision: its number, or seven digits or more of its commit id.
    pub revision: String,
}

#[derive(Debug, Args)]
pub struct CopyDirectoryOptions {
    /// Do not ask, even if DESTINATION is there.
    #[arg(short, long)]
    pub yes: bool,
    /// Why.
    #[arg(short, long, value_name = "TEXT", allow_hyphen_values = true)]
    pub message: Option<String>,
    /// A directory of the working copy, such as that of a node.
    pub source: PathBuf,
    /// Another one, which need not be there.
    pub destination: PathBuf,
}

#[derive(Debug, Args)]
pub struct PutOptions {
    /// Why.
    #[arg(short, long, value_name = "TEXT", allow_hyphen_values = true)]
    pub message: Option<String>,
    /// The command that prints the running configuration [default: the variable ECCFG_RUNNING, or
    /// ec_console /tmp/2025 config showrecurse].
    #[arg(long, value_name = "COMMAND")]
    pub running_command: Option<String>,
    /// A file of this machine, or the word running.
    pub source: PathBuf,
    /// The path in the repository, for a file.
    pub destination: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct ResolveOptions {
    /// Where changes overlap, keep the local ones.
    #[arg(long, alias = "ours", conflicts_with_all = ["theirs", "revert", "accept"])]
    pub mine: bool,
    /// Where changes overlap, take those of the server.
    #[arg(long, conflicts_with_all = ["revert", "accept"])]
    pub theirs: bool,
    /// Give up all local changes of the file.
    #[arg(long)]
    pub revert: bool,
    /// End all conflicts, as without a FILE.
    #[arg(long, conflicts_with = "files")]
    pub all: bool,
    /// The words that Subversion has for this.
    #[arg(long, hide = true, value_enum, conflicts_with = "revert")]
    pub accept: Option<AcceptedSide>,
    /// Files in conflict [default: all].
    #[arg(value_name = "FILE")]
    pub files: Vec<PathBuf>,
}

/// A value of Subversion's option `--accept`.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum AcceptedSide {
    /// What is in the file now.
    Working,
    #[value(aliases = ["mine-conflict", "mine-full", "mc", "mf"])]
    Mine,
    #[value(aliases = ["theirs-conflict", "theirs-full", "tc", "tf"])]
    Theirs,
}

#[derive(Debug, Args)]
pub struct RestoreOptions {
    /// The revision to take them from [default: that of the working copy, and of files that it does
    /// not have, the last that has them].
    #[arg(short, long, short_alias = 's', alias = "source", value_name = "REVISION")]
    pub revision: Option<String>,
    /// Files and directories.
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub struct AddOptions {
    /// All new files, as without a FILE.
    #[arg(short = 'A', long, conflicts_with = "files")]
    pub all: bool,
    /// New files and directories [default: all].
    #[arg(value_name = "FILE")]
    pub files: Vec<PathBuf>,
}
