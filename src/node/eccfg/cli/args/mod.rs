//! The command-line definition. `--help` and eccfg(8) are generated from the doc comments and examples.

mod access;
mod account;
mod change;
mod grep;
mod inspect;
mod login;
mod nodes;
mod proposals;
mod rollout;
mod secret;
mod setup;
mod subcluster;
mod token;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use ecconfigd_base::help::{examples, exit_status};
use ecconfigd_base::json;

pub use self::access::{AccessCommand, ExplainOptions};
pub use self::account::{AccountCommand, NewAccountOptions, PasswordOptions, RevocationOptions};
pub use self::change::{
    AcceptedSide, AddOptions, CherryPickOptions, CommitOptions, CommitWaitOptions,
    CopyDirectoryOptions, DeployOptions, FreezeOptions, PutOptions, ResolveOptions, RestoreOptions,
    RollbackOptions, SubmitOptions, UndoOptions,
};
pub use self::grep::GrepOptions;
pub use self::inspect::{
    BlameOptions, CheckOptions, DiffOptions, EvalOptions, FilesOptions, InspectionOptions,
    ListOptions, LogOptions, OutputFormat,
};
pub use self::login::{CheckoutOptions, LoginOptions, LogoutOptions};
pub use self::nodes::{NodesCommand, NodesOptions, WaitOptions};
pub use self::proposals::{ApproveOptions, ChangeListOptions, ChangesCommand, ChangesOptions};
pub use self::rollout::{RolloutCommand, RolloutOptions};
pub use self::secret::{KeyOwner, RotateKeyOptions, SecretCommand};
pub use self::setup::{
    BootstrapOptions, EnrollmentOptions, JoinOptions, NodeTakeoverOptions, RegisterOptions,
    VerificationOptions,
};
pub use self::subcluster::{PinOptions, SubclusterCommand};
pub use self::token::{TokenCreateOptions, TokensCommand};
use crate::error::EXIT_CODES;

/// The commands without `--format json`: they print a file as it is, or never end.
const WITHOUT_JSON: [&str; 4] = ["cat", "helper", "secret show", "watch"];

/// Manage the configuration of a mail cluster, from a node or from your own machine.
///
/// A node is a machine with a mail server. A subcluster is a repository and the nodes that use it.
///
/// On your own machine, run `eccfg login HOST` and `eccfg checkout SUBCLUSTER`, and work in that directory. In any
/// other directory, eccfg acts on the node's working copy, /opt/msys/ecelerity/etc/conf.
#[derive(Debug, Parser)]
#[command(name = "eccfg", version = ecconfigd_base::version::full(), args_override_self = true)]
#[command(after_help = format!("{}\n\n{}", examples(&[
    "eccfg login cm1.example.com",
    "eccfg checkout default",
    "eccfg status",
    "eccfg commit -m 'Listen on the new address'",
    "eccfg nodes",
]), exit_status(&EXIT_CODES)))]
#[command(mut_subcommands = |command| json::with_format_option(command, &WITHOUT_JSON))]
pub struct CommandLine {
    #[command(flatten)]
    pub options: GlobalOptions,
    #[command(subcommand)]
    pub command: EccfgCommand,
}

#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Common options")]
pub struct GlobalOptions {
    /// Print only results and errors.
    #[arg(short, long, global = true, conflicts_with = "debug")]
    pub quiet: bool,

    /// Print each step and how long it took.
    #[arg(long, global = true)]
    pub debug: bool,

    /// Account to log in as [default: $ECCFG_USERNAME, ~/.config/eccfg/account, or $USER unless it is root].
    #[arg(short, long, global = true, value_name = "NAME")]
    pub username: Option<String>,

    /// Password [default: $ECCFG_PASSWORD, --password-file, or a prompt]. To type it only once, use `eccfg login` and
    /// `eccfg checkout`.
    #[arg(short, long, global = true, value_name = "PASSWORD", allow_hyphen_values = true)]
    pub password: Option<String>,

    /// Read the password from the first line of FILE.
    #[arg(long, global = true, value_name = "FILE", conflicts_with = "password")]
    pub password_file: Option<PathBuf>,

    /// Has no effect. Scripts that were written for Subversion pass it.
    #[arg(long, global = true, hide = true)]
    pub no_auth_cache: bool,

    /// Working copy to use, or a directory inside it to limit the command to [default: the checkout that contains the
    /// current directory, or /opt/msys/ecelerity/etc/conf].
    #[arg(long = "wc", alias = "working-copy", global = true, value_name = "PATH")]
    pub working_copy: Option<PathBuf>,

    /// Server to use without being a node [default: $ECCFG_SERVER, that of the working copy, or the last login].
    #[arg(long = "server", global = true, value_name = "HOST[:PORT]")]
    pub server_url: Option<String>,

    /// Subcluster to act on [default: the working copy's, or all for commands such as grep and freeze].
    #[arg(long, global = true, value_name = "NAME")]
    pub subcluster: Option<String>,

    /// Use DIR as the root directory for all files. Requires no privileges.
    #[arg(long, global = true, value_name = "DIR")]
    pub root: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub enum EccfgCommand {
    /// Log in to a server from your own machine.
    ///
    /// Verifies the server, asks for your password once, and stores a token for this machine in ~/.config/eccfg.
    /// Logging in again replaces the token. In CI, set ECCFG_SERVER, ECCFG_TOKEN and ECCFG_FINGERPRINT instead.
    #[command(after_help = examples(&[
        "eccfg login --username postmaster cm1.example.com",
        "eccfg login https://cm1.example.com:2027",
    ]))]
    Login(LoginOptions),
    /// Revoke and delete the token of a login.
    #[command(after_help = examples(&["eccfg logout"]))]
    Logout(LogoutOptions),
    /// Get a subcluster's files, to edit and commit them.
    ///
    /// Requires `eccfg login`, but not root. No mail server reads a checkout, and it is not listed as a node. Inside
    /// it, eccfg acts on the checkout. Its history is stored in .eccfg, next to DIR. To set up a node, use
    /// `eccfg bootstrap` instead.
    #[command(after_help = examples(&["eccfg checkout default", "eccfg checkout west ~/mail/west"]))]
    Checkout(CheckoutOptions),
    /// Make this machine a node and fetch its configuration.
    ///
    /// Files that are already in the directory stay as they are, and become local changes to commit or discard.
    /// As root, it also enables eccfg-watch.service and eccfg-put-running.timer, unless they are masked. It uses
    /// eccfg-pull.timer instead of the watch if that timer is enabled or the watch is masked.
    ///
    /// To add a node without a password, run `eccfg token create --node NAME --subcluster NAME` where you are logged
    /// in, or `ecconfigd token --node NAME` on a server. Both print the bootstrap command to run on the node.
    ///
    /// To move a node to another subcluster, change cluster_name in /opt/msys/ecelerity/etc/cluster.boot, then run
    /// `eccfg register` and `eccfg pull` on it.
    #[command(after_help = examples(&[
        "eccfg bootstrap --username admin --clustername west scmgr",
        "eccfg bootstrap --singlenode",
    ]))]
    Bootstrap(BootstrapOptions),
    /// Convert a Subversion working copy in place.
    ///
    /// The working copy keeps its revision, local changes and untracked files. The original programs and cron jobs
    /// are replaced, and the same units are enabled as by `eccfg bootstrap`. It is safe to run this command again.
    #[command(after_help = examples(&["eccfg takeover --username admin", "eccfg takeover --undo"]))]
    Takeover(NodeTakeoverOptions),
    /// Create a key for this node and register it with the servers.
    ///
    /// A registered node needs no stored password, and no other machine can impersonate it. Requires an
    /// administrator's password or a token. `eccfg bootstrap` registers the node too. Registering again replaces
    /// the key and revokes the old one. On a terminal, it asks before it takes the name or the subcluster from
    /// cluster.boot.
    #[command(after_help = examples(&[
        "eccfg register --username admin",
        "eccfg register --node-name mta2 --token - < token.txt",
    ]))]
    Register(RegisterOptions),
    /// Add this machine's ecconfigd to a cluster.
    ///
    /// Requires an administrator's password. This machine's name and address must be listed in
    /// global/msgc_server.conf (or mbus.conf).
    #[command(after_help = examples(&["eccfg join --username admin scmgr"]))]
    Join(JoinOptions),
    /// Update a checkout or a node's files from the server.
    ///
    /// Local changes are merged. If they conflict, nothing is changed unless you pass --mine, --theirs or --manual.
    /// The mail server is reloaded if any file changed. Unless `waves` is set, the first mail server to pull a change
    /// stays for the bake time, and a pull on any other waits for that verdict.
    #[command(after_help = examples(&["eccfg pull", "eccfg pull --dry-run", "eccfg pull --manual"]))]
    Pull(PullOptions),
    /// Pull each new revision as soon as it is available.
    ///
    /// Runs until it is stopped, usually as eccfg-watch.service. It waits for the server to
    /// announce a change and then does the same as `eccfg pull --auto`. If no server is reachable, it retries with
    /// a delay of up to about a minute.
    #[command(after_help = examples(&["eccfg watch"]))]
    Watch,
    /// Test whether this node behaves as eccfg assumes.
    ///
    /// Changes nothing and never reloads, so it is safe on a production node, also before the migration. Each check
    /// has passed, has failed and names a fix, or is unknown. Also lists the protections that are off. Exits with
    /// status 1 if a check has failed.
    #[command(after_help = examples(&["eccfg doctor", "eccfg doctor --bundle doctor.json"]))]
    Doctor {
        /// Also create FILE for a bug report, with the versions and the mail server's answers. Secrets are masked.
        #[arg(long, value_name = "FILE")]
        bundle: Option<PathBuf>,
    },
    /// Manage a service that is running on this node, such as Postfix.
    ///
    /// Requires root. If the repository has no files for the service, copies the host's into the working copy, with
    /// keys and passwords as secrets. Otherwise the next update installs the repository's files, and restores the
    /// host's own if they fail. Turns on eccfg-helper.socket, and eccfg-watch.service for a service that has files.
    ///
    /// Those files can name programs to run, so ecuser and whoever can commit them can become root on this node.
    #[command(after_help = examples(&["eccfg adopt postfix opendkim"]))]
    Adopt {
        /// A name for which /etc/eccfg or /usr/share/ecconfigd/services has a description, SERVICE.conf.
        #[arg(required = true, value_name = "SERVICE")]
        services: Vec<String>,
    },
    /// Run a command of this node's services as root.
    ///
    /// Updates do this by themselves. `reload` and `restart` first install the files of the working copy, including
    /// uncommitted changes, and without a check or a revert. Only ecuser and root can use it.
    #[command(after_help = examples(&["eccfg helper test"]))]
    Helper {
        /// One of check, install, reload, restart, test, listeners and metrics.
        action: String,
        /// Limit it to these services.
        #[arg(value_name = "SERVICE")]
        services: Vec<String>,
    },
    /// Show each node's revision and state, or manage nodes.
    ///
    /// With the name of a node, shows its details. Exits with status 1 if any node is behind or has not confirmed
    /// its revision.
    ///
    /// The states are ok, no-reload (up to date, but no mail server was reloaded), pending (waiting for its wave
    /// or its mail server), held, restart (the mail server needs a restart), drift, behind, conflict (several machines
    /// use the name), offline, unhealthy and failed.
    #[command(after_help = examples(&["eccfg nodes", "eccfg nodes --failed", "eccfg nodes mta1"]))]
    #[command(args_conflicts_with_subcommands = true)]
    Nodes {
        #[command(subcommand)]
        command: Option<NodesCommand>,
        #[command(flatten)]
        options: NodesOptions,
    },
    /// Show configuration drift on the nodes.
    ///
    /// Lists uncommitted changes on each node, and running options that differ from the committed files. Exits with
    /// status 1 if there is any drift.
    #[command(after_help = examples(&["eccfg drift", "eccfg drift mta1"]))]
    Drift {
        /// Show only this subcluster or node.
        #[arg(value_name = "SUBCLUSTER|NODE")]
        wanted: Option<String>,
    },
    /// Show or control rollouts.
    ///
    /// To configure waves or maintenance windows, see `eccfg help settings`.
    #[command(after_help = examples(&["eccfg rollout", "eccfg rollout pause --subcluster west"]))]
    Rollout(RolloutOptions),
    /// Commit local changes and deploy them to the nodes.
    ///
    /// The changes are validated first. A new risk needs confirmation on a terminal, or --yes. This node loads them like any other node.
    #[command(after_help = examples(&[
        "eccfg commit -m 'Listen on the new address'",
        "eccfg commit --add-all -m 'Add a relay' default",
        "eccfg commit --wait -m 'Raise the queue limit'",
        "eccfg commit --at 02:00 -m 'Switch to the new relay'",
        "eccfg commit --now -m 'Close the open relay'",
    ]))]
    Commit(CommitOptions),
    /// List the changes that have not reached all nodes, or show one.
    ///
    /// A change waits for approvals, for its scheduled time, or for a stop, a pause, a freeze or a maintenance window.
    /// The list also has the changes that are rolling out, and the blocked, rejected and cancelled ones with the
    /// reason. It covers all subclusters that you may read, or that of --subcluster.
    #[command(after_help = examples(&["eccfg changes", "eccfg changes 3f2a91c"]))]
    Changes(ChangesOptions),
    /// Like `eccfg changes`, for the changes that need approval.
    #[command(hide = true, after_help = examples(&["eccfg changes"]))]
    Proposals(ChangesOptions),
    /// Like `eccfg changes`, for the scheduled changes.
    #[command(hide = true, alias = "schedule", after_help = examples(&["eccfg changes"]))]
    Scheduled(ChangesOptions),
    /// Approve another administrator's proposal.
    ///
    /// Shows the change and, on a terminal, asks for confirmation. The proposal is committed once it has all the
    /// required approvals.
    #[command(after_help = examples(&["eccfg approve 3f2a91c"]))]
    Approve(ApproveOptions),
    /// Reject a proposal, or withdraw your own.
    #[command(after_help = examples(&["eccfg reject 3f2a91c --reason 'Opens the relay'"]))]
    Reject {
        /// Proposal to reject, as NAME or SUBCLUSTER/NAME.
        name: String,
        /// Why, for its author and the audit log.
        #[arg(short = 'm', long, alias = "message", value_name = "TEXT")]
        reason: Option<String>,
    },
    /// Delete files and schedule the deletion for the next commit.
    #[command(after_help = examples(&["eccfg delete default/old.conf"]))]
    Delete {
        /// Files and directories to delete.
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
    },
    /// Discard local changes, including deletions.
    #[command(after_help = examples(&["eccfg revert default/ecelerity.conf"]))]
    Revert {
        /// Files and directories to revert.
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
    },
    /// Restore deleted files or earlier versions as local changes.
    ///
    /// The restored files are deployed by the next commit.
    #[command(after_help = examples(&[
        "eccfg restore default/old.conf",
        "eccfg restore -r 41 default/ecelerity.conf",
        "eccfg restore -r 3f2a91c",
    ]))]
    Restore(RestoreOptions),
    /// Move or rename a file or directory, keeping its history.
    ///
    /// The change is included in the next commit. This is equivalent to the shell's mv followed by
    /// `eccfg commit --add-all --delete-all`.
    #[command(after_help = examples(&["eccfg mv mta1/relay.conf default"]))]
    Mv {
        /// File or directory to move.
        source: PathBuf,
        /// New name, or the directory to move it into.
        destination: PathBuf,
    },
    /// Copy a file or directory, keeping its history.
    ///
    /// The copy is included in the next commit. Its log includes the history of the source.
    ///
    /// To change a value on one node, do not copy the shared files, or the node misses later changes to them. Create
    /// NODE/ecelerity.conf, begin it with `include "/opt/msys/ecelerity/etc/conf/default/ecelerity.conf"`, and set the
    /// value below that.
    #[command(after_help = examples(&["eccfg cp mta1/ecelerity.conf mta2/ecelerity.conf"]))]
    Cp {
        /// File or directory to copy.
        source: PathBuf,
        /// Name of the copy, or the directory to copy it into.
        destination: PathBuf,
    },
    /// Schedule new files for the next commit.
    ///
    /// Otherwise `eccfg commit` asks about each untracked file.
    #[command(after_help = examples(&["eccfg add default/relay.conf"]))]
    Add(AddOptions),
    /// Resolve conflicts left by `eccfg pull --manual`.
    ///
    /// By default, accepts the current contents of each file.
    #[command(after_help = examples(&["eccfg resolve default/common.conf", "eccfg resolve --theirs"]))]
    Resolve(ResolveOptions),
    /// List local changes.
    ///
    /// The status letters are M (modified), A (added), D (deleted), ? (untracked), ! (missing) and C (conflicted). On a node, also warns
    /// if the node has failed, is held or is behind.
    #[command(after_help = examples(&["eccfg status", "eccfg status --ignored default"]))]
    Status {
        // Accepted for git users and ignored: the output is always short.
        #[arg(short, long, alias = "porcelain", hide = true)]
        short: bool,
        /// Output format.
        #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
        format: OutputFormat,
        /// Also list ignored files (I), such as editor backups and files that match .gitignore.
        #[arg(long)]
        ignored: bool,
        /// Files and directories to show [default: all].
        #[arg(value_name = "FILE")]
        files: Vec<PathBuf>,
    },
    /// Show the working copy's subcluster, server and revision.
    #[command(after_help = examples(&["eccfg info"]))]
    Info,
    /// Compare local edits, revisions, subclusters or nodes.
    ///
    /// With the names of two subclusters, each optionally with :REVISION, shows what would turn the first into the
    /// second. The directories of nodes that only one of them has are skipped. Secrets are compared, but never shown.
    ///
    /// With --effective and the names of two nodes, shows the values that differ between them.
    #[command(after_help = examples(&[
        "eccfg diff",
        "eccfg diff --server",
        "eccfg diff -r 41:47 default",
        "eccfg diff -r yesterday",
        "eccfg diff --effective -c 47",
        "eccfg diff --effective mta1 mta2",
        "eccfg diff production staging",
        "eccfg diff --effective production staging:12",
    ]))]
    Diff(DiffOptions),
    /// Check the configuration for errors before committing it.
    ///
    /// By default, checks the local changes and their effect on other files. Does not contact the server. Inside a
    /// git clone of a subcluster, checks that clone.
    #[command(after_help = examples(&["eccfg check", "eccfg check --all --format github"]))]
    Check(CheckOptions),
    /// Show the effective value of an option, and where it is set.
    ///
    /// Reads the files as this node's mail server does, including uncommitted changes. Without an option, lists all
    /// that are set for the scope. Needs no server. Inside a git clone of a subcluster, reads that clone.
    #[command(after_help = examples(&[
        "eccfg eval binding b1 domain example.com max_outbound_connections",
        "eccfg eval --node mta2 -r 41 binding b1",
        "eccfg eval --all-nodes message_expiration",
    ]))]
    Eval(EvalOptions),
    /// List the files that a node reads, or those that no node uses.
    ///
    /// Lists the configuration files in reading order, each indented below the one that includes it. Needs no server.
    /// Inside a git clone of a subcluster, reads that clone.
    #[command(after_help = examples(&["eccfg files", "eccfg files --node mta2", "eccfg files --unused"]))]
    Files(FilesOptions),
    /// Show the revision history, newest first.
    #[command(after_help = examples(&[
        "eccfg log -n 5",
        "eccfg log --patch --since yesterday default/ecelerity.conf",
    ]))]
    Log(LogOptions),
    /// Show who last changed each line of a file.
    #[command(after_help = examples(&["eccfg blame -L 10,20 default/ecelerity.conf"]))]
    Blame(BlameOptions),
    /// Search the committed files of all subclusters.
    ///
    /// Searches the newest revision of global and of each subcluster that you may read, or only that of --subcluster.
    /// Prints SUBCLUSTER:PATH:LINE:TEXT, and exits with status 1 if nothing matches. Keys, passwords, secrets and
    /// binary files are not searched.
    #[command(after_help = examples(&[
        "eccfg grep example.net",
        "eccfg grep -w 192.0.2.1",
        "eccfg grep -l --subcluster west throttle '*.lua'",
    ]))]
    Grep(GrepOptions),
    /// List the files under version control.
    #[command(after_help = examples(&["eccfg ls --recursive default"]))]
    Ls(ListOptions),
    /// Print a file at a given revision.
    #[command(after_help = examples(&["eccfg cat -r 41 default/ecelerity.conf"]))]
    Cat {
        /// Revision number, commit ID, or a time such as 'tuesday 14:00' [default: the checked-out revision].
        #[arg(short, long, value_name = "REVISION")]
        revision: Option<String>,
        /// File to print.
        file: PathBuf,
    },
    /// Undo a commit, or cancel a proposal or a scheduled change.
    ///
    /// Shows the effect first, and asks for confirmation. A proposal or a scheduled change is cancelled. Any other is
    /// undone by a new revision, in the subcluster and in global, and the later changes stay. That ends its stop or its
    /// rollout.
    ///
    /// The undo goes to all nodes at once if the change is still rolling out, or if it is the newest one and the nodes have
    /// run the files from before it. Otherwise it rolls out like a commit, unless you add --now. To discard uncommitted
    /// edits, use `eccfg revert`.
    #[command(alias = "revert-revision", after_help = examples(&[
        "eccfg undo",
        "eccfg undo 47",
        "eccfg undo --global 12",
        "eccfg undo 3f2a91c",
    ]))]
    Undo(UndoOptions),
    /// Undo all changes after a revision.
    ///
    /// REVISION is the last good one, and stays. To undo a bad revision, use `eccfg undo`. The halves that the changes
    /// have in global are undone too. If other files change, global/ecconfigd.conf stays. Shows the result, asks for
    /// confirmation, and commits it as a new revision. A rollback is urgent, so it skips waves, freezes and
    /// maintenance windows, unless it returns to a change that was stopped.
    #[command(after_help = examples(&["eccfg rollback 46", "eccfg rollback 'tuesday 14:00'", "eccfg rollback --global --yes 12"]))]
    Rollback(RollbackOptions),
    /// Keep new changes from rolling out until you unfreeze.
    ///
    /// Commits the setting `freeze`, for all subclusters or for that of --subcluster. Commits are still accepted, and
    /// wait. Urgent changes still go out, and a rollout that has started continues. To stop that, use
    /// `eccfg rollout abort`.
    #[command(after_help = examples(&["eccfg freeze 'Holiday mailings'", "eccfg freeze --subcluster west 'Ticket 4711'"]))]
    Freeze(FreezeOptions),
    /// End a freeze, and roll out the changes that have waited.
    ///
    /// Commits the setting `freeze`, for all subclusters or for that of --subcluster.
    #[command(after_help = examples(&["eccfg unfreeze", "eccfg unfreeze --at 'monday 08:00'"]))]
    Unfreeze(SubmitOptions),
    /// Promote one revision from another subcluster.
    ///
    /// Merges the change that has this revision into this subcluster, or into the one that --subcluster names. Shows the
    /// result, asks for confirmation, commits it, and pulls it. The commit message is that of the revision, and records the origin. Secrets are
    /// encrypted for this subcluster, provided that you may show them in both.
    #[command(after_help = examples(&[
        "eccfg cherry-pick staging:12",
        "eccfg cherry-pick --dry-run staging:12",
        "eccfg cherry-pick --subcluster production --yes --wait staging:12",
    ]))]
    CherryPick(CherryPickOptions),
    /// Make a repository directory an exact copy of another.
    #[command(after_help = examples(&["eccfg clone mta1 mta2"]))]
    Clone(CopyDirectoryOptions),
    /// Copy a repository directory's files into another one.
    ///
    /// Unlike `eccfg clone`, this keeps files that exist only in DESTINATION.
    #[command(after_help = examples(&["eccfg overlay mta1 mta2"]))]
    Overlay(CopyDirectoryOptions),
    /// Commit a single file, or save the running configuration.
    ///
    /// Does nothing if the repository already has the same contents.
    #[command(after_help = examples(&["eccfg put /tmp/relay.conf default/relay.conf", "eccfg put running"]))]
    Put(PutOptions),
    /// Show who may change a file.
    #[command(after_help = examples(&["eccfg access explain postmaster default/ecelerity.conf"]))]
    #[command(subcommand)]
    Access(AccessCommand),
    /// List, create, change and remove accounts.
    ///
    /// Changes need the password of an administrator whom no writers rule restricts. A token is not enough. On a
    /// server, root needs no account: without --username, this runs `ecconfigd users`.
    #[command(after_help = examples(&["eccfg account list", "eccfg account add --role administrator postmaster"]))]
    #[command(subcommand, aliases = ["accounts", "user", "users"])]
    Account(AccountCommand),
    /// Search the audit log.
    ///
    /// Lists who committed or changed anything, when, and from where, oldest first. It covers all subclusters, unless
    /// you add --subcluster. Only administrators can read it.
    ///
    /// Recent failed logins are on the Audit page of each server's console (port 2027).
    #[command(after_help = examples(&["eccfg audit --since yesterday", "eccfg audit --account postmaster --action commit"]))]
    Audit(crate::AuditOptions),
    /// Store keys and passwords encrypted.
    ///
    /// Only the servers can decrypt a secret. They send it to the registered nodes of its subcluster.
    #[command(after_help = examples(&["eccfg secret add default/dkim/example.com.key", "eccfg secret list"]))]
    #[command(subcommand)]
    Secret(SecretCommand),
    /// Manage the tokens of CI jobs, scripts and new nodes.
    ///
    /// On a server, root needs no account: without --username, this runs `ecconfigd token`.
    #[command(alias = "tokens", after_help = examples(&[
        "eccfg token create ci --subcluster west",
        "eccfg token revoke ci",
        "eccfg token create --node mta3 --subcluster west",
    ]))]
    #[command(subcommand)]
    Token(TokensCommand),
    /// Trust a server's key.
    #[command(after_help = examples(&["eccfg trust scmgr", "eccfg trust --ca-file /etc/pki/ca.pem scmgr"]))]
    Trust(TrustOptions),
    /// Point this node at a server that has moved or was restored.
    ///
    /// The node keeps its files, local changes and key. It stops using and trusting its previous servers, and learns
    /// the other members from the new one.
    #[command(after_help = examples(&["eccfg relocate cm4"]))]
    Relocate(RelocateOptions),
    /// Store the service account's password on this node.
    ///
    /// `eccfg pull --auto`, `eccfg watch` and `eccfg put running` need it on a node that has no key. Prompts for the
    /// password, or reads it from the first line of standard input.
    #[command(after_help = examples(&["eccfg store-password"]))]
    StorePassword,
    /// Change your password on all servers.
    ///
    /// Prompts for the new password, or reads it from the first line of standard input.
    #[command(after_help = examples(&["eccfg passwd --username admin"]))]
    Passwd,
    /// List and manage subclusters.
    #[command(after_help = examples(&["eccfg subcluster clusters", "eccfg subcluster create west"]))]
    #[command(subcommand)]
    Subcluster(SubclusterCommand),
    /// Alias for `eccfg subcluster override`.
    #[command(hide = true)]
    Override(PinOptions),
    /// Alias for `eccfg subcluster resume`.
    #[command(hide = true)]
    Resume(PinOptions),
}

impl EccfgCommand {
    /// The options of a command that can create a revision.
    pub fn submit_options(&self) -> Option<&SubmitOptions> {
        match self {
            Self::Commit(CommitOptions { submit, .. })
            | Self::Changes(ChangesOptions {
                command: Some(ChangesCommand::Cancel(UndoOptions { submit, .. })),
                ..
            })
            | Self::Rollback(RollbackOptions { submit, .. })
            | Self::Undo(UndoOptions { submit, .. })
            | Self::Freeze(FreezeOptions { submit, .. })
            | Self::Unfreeze(submit)
            | Self::CherryPick(CherryPickOptions { submit, .. })
            | Self::Clone(CopyDirectoryOptions { submit, .. })
            | Self::Overlay(CopyDirectoryOptions { submit, .. })
            | Self::Secret(SecretCommand::RotateKey(RotateKeyOptions { submit, .. }))
            | Self::Subcluster(SubclusterCommand::Copy { submit, .. })
            | Self::Put(PutOptions { submit, destination: Some(_), .. }) => Some(submit),
            _ => None,
        }
    }
}

#[derive(Debug, Args)]
pub struct PullOptions {
    /// Run unattended, as the timer does: use the node's key or the service account, and obey the `autoupdate` setting
    /// in cluster.boot.
    #[arg(long)]
    pub auto: bool,
    /// Accept an older revision if the servers have lost this node's revision.
    #[arg(long)]
    pub allow_older: bool,
    /// Retry a revision that failed on this node.
    #[arg(long)]
    pub retry: bool,
    // Accepted for Subversion users, so that the error can suggest the right command.
    #[arg(short, long, hide = true)]
    pub revision: Option<String>,
    /// Pull the latest revision even if its rollout has not reached this node.
    #[arg(long)]
    pub now: bool,
    /// Show what would change, without changing anything.
    #[arg(short = 'n', long)]
    pub dry_run: bool,
    /// Keep the local side of each conflict.
    #[arg(long, alias = "ours", conflicts_with_all = ["theirs", "manual"])]
    pub mine: bool,
    /// Keep the server's side of each conflict.
    #[arg(long, conflicts_with = "manual")]
    pub theirs: bool,
    /// Leave conflict markers in the files, to resolve manually.
    #[arg(long)]
    pub manual: bool,
}

#[derive(Debug, Args)]
pub struct TrustOptions {
    #[command(flatten)]
    pub verification: VerificationOptions,
    /// Server to trust [default: the working copy's server].
    #[arg(value_name = "HOST[:PORT]")]
    pub server: Option<String>,
}

#[derive(Debug, Args)]
pub struct RelocateOptions {
    #[command(flatten)]
    pub verification: VerificationOptions,
    /// Accept a server that lacks this node's history. To get its files, run `eccfg pull --allow-older` next.
    #[arg(long)]
    pub allow_unrelated: bool,
    /// Server to use from now on.
    #[arg(value_name = "HOST[:PORT]")]
    pub server: String,
}
