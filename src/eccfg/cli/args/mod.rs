//! The definition of the command line. The comments on commands and options are what `--help` prints.

mod changing;
mod joining;
mod looking;
mod nodes;
mod proposals;
mod rollout;
mod subcluster;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};

pub use self::changing::{
    AcceptedSide, AddOptions, CommitOptions, CopyDirectoryOptions, GoingLiveOptions, PutOptions,
    ResolveOptions, RestoreOptions, UndoOptions,
};
pub use self::joining::{
    BootstrapOptions, FirstContactOptions, JoinOptions, NodeTakeoverOptions, RegisterOptions,
    VerificationOptions,
};
pub use self::looking::{
    BlameOptions, CheckOptions, DiffOptions, ListOptions, LogOptions, OutputFormat,
};
pub use self::nodes::{NodesCommand, NodesOptions, TimesOptions, WaitOptions};
pub use self::proposals::{ApproveOptions, ProposalsOptions};
pub use self::rollout::{RolloutCommand, RolloutOptions};
pub use self::subcluster::{PinOptions, SubclusterCommand};

/// The nodes' tool of the configuration server.
///
/// Works on the working copy in /opt/msys/ecelerity/etc/conf, whatever the current directory is.
/// The options of the original may be shortened while they stay unique, and written with one hyphen.
#[derive(Debug, Parser)]
#[command(name = "eccfg", version = ecconfigd_base::version::full(), args_override_self = true)]
pub struct CommandLine {
    #[command(flatten)]
    pub options: GlobalOptions,
    #[command(subcommand)]
    pub command: EccfgCommand,
}

/// The options that every command has.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Common options")]
pub struct GlobalOptions {
    /// Tell errors only.
    #[arg(short, long, global = true, conflicts_with = "debug")]
    pub quiet: bool,

    /// Tell every step and how long it took.
    #[arg(long, global = true)]
    pub debug: bool,

    /// The account to log in with [default: $ECCFG_USERNAME, the file ~/.config/eccfg/account, the
    /// account of the last login here, $USER unless that is root].
    #[arg(short, long, global = true, value_name = "NAME")]
    pub username: Option<String>,

    /// The password. Without it: the environment variable ECCFG_PASSWORD, --password-file, or the
    /// question on the terminal.
    #[arg(short, long, global = true, value_name = "PASSWORD", allow_hyphen_values = true)]
    pub password: Option<String>,

    /// A file whose first line is the password.
    #[arg(long, global = true, value_name = "FILE", conflicts_with = "password")]
    pub password_file: Option<PathBuf>,

    /// Neither use nor remember a password that was typed. Otherwise it is asked once in 15 minutes.
    #[arg(long, global = true)]
    pub no_auth_cache: bool,

    /// Sign commits with this SSH key: a private one, or the public one of a key in ssh-agent [default:
    /// $ECCFG_SIGNING_KEY].
    #[arg(long, global = true, value_name = "FILE")]
    pub signing_key: Option<PathBuf>,

    /// The working copy, or a directory in it that the command is limited to [default:
    /// /opt/msys/ecelerity/etc/conf].
    #[arg(long = "wc", alias = "working-copy", global = true, value_name = "PATH")]
    pub working_copy: Option<PathBuf>,

    /// Keep every file below DIR. Needs no privileges.
    #[arg(long, global = true, value_name = "DIR")]
    pub root: Option<PathBuf>,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub enum EccfgCommand {
    /// Check the configuration out of a server for the first time.
    Bootstrap(BootstrapOptions),
    /// Take over the working copy of Subversion, in place.
    ///
    /// It stays at its revision, with its local changes and unknown files. The original's programs and cron jobs
    /// are replaced. Running it again changes nothing.
    Takeover(NodeTakeoverOptions),
    /// Give this node a key of its own, by which the servers know it.
    ///
    /// From then on it needs no stored password, and nobody else can speak in its name. Takes an administrator,
    /// or a token. bootstrap does this too. Again, it gives the node another key, and the old one is worthless.
    Register(RegisterOptions),
    /// Make the ecconfigd of this machine a member of a cluster.
    ///
    /// Takes an administrator. bootstrap --clustername does that too. The name of this machine must stand in
    /// global/msgc_server.conf (or mbus.conf), with its address.
    Join(JoinOptions),
    /// Bring the working copy to the newest revision.
    Pull(PullOptions),
    /// Pull each change as soon as it is made, until told to stop.
    ///
    /// For a service of its own, in place of the timer: waits at the server for the next change, and
    /// does then what pull --auto does. While no server can be reached it tries again, at most once a
    /// minute.
    Watch,
    /// List which node has which revision.
    ///
    /// The exit code is 1 if any is behind.
    #[command(args_conflicts_with_subcommands = true)]
    Nodes {
        #[command(subcommand)]
        command: Option<NodesCommand>,
        #[command(flatten)]
        options: NodesOptions,
    },
    /// Show where nodes are not as their revisions say.
    ///
    /// These are files that were edited there, and options with which the mail server runs. The exit code is 1 if
    /// there are any.
    Drift {
        /// Only the nodes of this subcluster, or this node.
        #[arg(value_name = "SUBCLUSTER|NODE")]
        wanted: Option<String>,
    },
    /// Show or change how the newest revision goes out in waves.
    ///
    /// See CHANGES IN WAVES in eccfg(8).
    Rollout(RolloutOptions),
    /// Commit the local changes.
    Commit(CommitOptions),
    /// List the changes that wait for approval, or show one.
    Proposals(ProposalsOptions),
    /// Approve the change that another administrator has proposed.
    ///
    /// Shows it first, and asks on a terminal. With the last approval that it needs, it goes live.
    Approve(ApproveOptions),
    /// Delete a proposal, your own or that of another.
    Reject {
        /// The proposal, as NAME or SUBCLUSTER/NAME.
        name: String,
    },
    /// Delete files and directories here, and with the next commit.
    Delete {
        /// Files and directories.
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
    },
    /// Undo local changes, deletions included.
    Revert {
        /// Files and directories.
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
    },
    /// Bring deleted or older files back, as local changes.
    ///
    /// The next commit makes them live.
    Restore(RestoreOptions),
    /// Rename a file or directory, and keep its history.
    ///
    /// The next commit sends it. The shell's mv, followed by commit --add-all --delete-all, does the same.
    Mv {
        /// The file or directory.
        source: PathBuf,
        /// Its new name, or the directory that it is to be in.
        destination: PathBuf,
    },
    /// Copy a file or directory, and keep its history.
    ///
    /// The next commit sends it. The log of a copied file goes on with that of its source.
    Cp {
        /// The file or directory.
        source: PathBuf,
        /// The name of the copy, or the directory that it is to be in.
        destination: PathBuf,
    },
    /// Take new files into the next commit.
    ///
    /// It would otherwise ask about them.
    Add(AddOptions),
    /// End a conflict that `pull --manual` has left in a file.
    ///
    /// Without an option, what is in the file now is what the next commit takes.
    Resolve(ResolveOptions),
    /// List the local changes.
    ///
    /// M changed, A added, D deleted, ? unknown, ! missing, C in conflict.
    Status {
        // It is short without this, which git has.
        #[arg(short, long, alias = "porcelain", hide = true)]
        short: bool,
        /// For people, or for programs.
        #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
        format: OutputFormat,
        /// List the ignored files, too, with I: those of .gitignore, and what editors leave behind.
        #[arg(long)]
        ignored: bool,
        /// Files and directories [default: all].
        #[arg(value_name = "FILE")]
        files: Vec<PathBuf>,
    },
    /// Tell the subcluster, server and revision of the working copy.
    Info,
    /// Show the local changes, or what differs between revisions.
    Diff(DiffOptions),
    /// Find mistakes before they are committed.
    ///
    /// Without FILE: in the local changes, and what these break elsewhere. Asks no server. In a git clone of a
    /// subcluster, it checks that clone.
    Check(CheckOptions),
    /// Show the revisions, the newest first.
    Log(LogOptions),
    /// Show who changed each line of a file last.
    Blame(BlameOptions),
    /// List the files under version control.
    Ls(ListOptions),
    /// Print a file as it is at a revision.
    Cat {
        /// A revision: its number, or seven digits or more of a commit id [default: that of the
        /// working copy].
        #[arg(short, long, value_name = "REVISION")]
        revision: Option<String>,
        /// The file.
        file: PathBuf,
    },
    /// Go back to an earlier revision, for all nodes.
    ///
    /// Shows first which later revisions this undoes and which files change, and asks. To undo one
    /// revision and keep the later ones, use revert-revision.
    Rollback {
        #[command(flatten)]
        options: UndoOptions,
        /// Undo this revision alone, as revert-revision does.
        #[arg(long)]
        only: bool,
    },
    /// Undo one revision and keep the later ones, and pull.
    ///
    /// Shows first which files change, and asks.
    RevertRevision {
        #[command(flatten)]
        options: UndoOptions,
        /// Where later revisions have changed the same lines, leave both in the files here, with
        /// markers, and commit nothing.
        #[arg(long)]
        manual: bool,
    },
    /// Make a directory in the repository an exact copy of another.
    Clone(CopyDirectoryOptions),
    /// Copy the files of a directory in the repository into another.
    ///
    /// As clone does, but the files that only DESTINATION has are kept.
    Overlay(CopyDirectoryOptions),
    /// Put a file, or the running configuration, into the repository.
    ///
    /// Does nothing if it is there already. `put running` saves the running configuration.
    Put(PutOptions),
    /// Accept the key of a server.
    Trust(TrustOptions),
    /// Keep the service account's password on this node.
    ///
    /// `pull --auto`, `watch` and `put running` need it. Asks for it, or reads the first line of the standard input.
    StorePassword,
    /// Change the password of your account, on all servers.
    ///
    /// Asks for the new one, or reads the first line of the standard input.
    Passwd,
    /// Look at subclusters and change them at the server.
    #[command(subcommand)]
    Subcluster(SubclusterCommand),
    /// The same as `subcluster override`.
    #[command(hide = true)]
    Override(PinOptions),
    /// The same as `subcluster resume`.
    #[command(hide = true)]
    Resume(PinOptions),
}

impl EccfgCommand {
    /// Whether it can make a commit for the live configuration.
    pub fn commits(&self) -> bool {
        matches!(
            self,
            Self::Commit(_)
                | Self::Rollback { .. }
                | Self::RevertRevision { .. }
                | Self::Clone(_)
                | Self::Overlay(_)
                | Self::Put(PutOptions { destination: Some(_), .. })
        )
    }
}

#[derive(Debug, Args)]
pub struct PullOptions {
    /// For cron: as the service account, and as `autoupdate` in cluster.boot says.
    #[arg(long)]
    pub auto: bool,
    /// Where no server has what this node has, go back to the older revision that they have.
    #[arg(long)]
    pub allow_older: bool,
    /// Try the newest revision again, which the check has refused here.
    #[arg(long)]
    pub retry: bool,
    // As with Subversion's update: the answer says what to do here.
    #[arg(short, long, hide = true)]
    pub revision: Option<String>,
    /// Take the newest revision, although it goes out in waves and this node has not its turn yet.
    #[arg(long)]
    pub now: bool,
    /// Show what a pull would change here, and change nothing.
    #[arg(short = 'n', long, aliases = ["check", "preview"])]
    pub dry_run: bool,
    /// Where changes overlap, keep the local ones.
    #[arg(long, alias = "ours", conflicts_with_all = ["theirs", "manual"])]
    pub mine: bool,
    /// Where changes overlap, take the new ones.
    #[arg(long, conflicts_with = "manual")]
    pub theirs: bool,
    /// Where changes overlap, leave both in the file, with markers.
    #[arg(long)]
    pub manual: bool,
}

#[derive(Debug, Args)]
pub struct TrustOptions {
    #[command(flatten)]
    pub verification: VerificationOptions,
    /// The server [default: the one of the working copy].
    #[arg(value_name = "HOST[:PORT]")]
    pub server: Option<String>,
}
