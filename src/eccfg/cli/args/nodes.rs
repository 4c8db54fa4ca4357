//! The arguments of `eccfg nodes`.

use clap::{Args, Subcommand};

use super::OutputFormat;

#[derive(Debug, Args)]
pub struct NodesOptions {
    /// Only nodes whose last update or reload has failed. The exit code is 1 if there is one.
    #[arg(long)]
    pub failed: bool,
    /// Only nodes that do not have the newest revision. The exit code is 1 if there is one.
    #[arg(long)]
    pub behind: bool,
    /// For people, or for programs.
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
    pub format: OutputFormat,
    /// Only the nodes of this subcluster, or this node.
    #[arg(value_name = "SUBCLUSTER|NODE")]
    pub wanted: Option<String>,
}

#[derive(Debug, Subcommand)]
pub enum NodesCommand {
    /// Wait until all nodes run a revision, or a later one.
    ///
    /// Nodes that are gone are not waited for. The exit code is 1 as soon as a node has refused the revision or
    /// has taken it back, and when the time is over. Those that do not run it are listed then.
    Wait(WaitOptions),
    /// Show how long the last revisions took from the server to the nodes.
    ///
    /// The time ends when the mail server of a node has taken the revision.
    Times(TimesOptions),
    /// Have all servers forget a node that is there no more, and its key. One that still asks with the nodes'
    /// shared password appears again.
    Forget {
        /// Its name, as the list has it.
        node: String,
    },
    /// Have a node keep the revisions that it has, whatever goes out to the others.
    Hold {
        /// Its name, as the list has it.
        node: String,
    },
    /// Let a node that was held have the newest revisions again.
    Unhold {
        /// Its name, as the list has it.
        node: String,
    },
    /// List which nodes have a key of their own, and which need the password that all share.
    ///
    /// The exit code is 1 if any needs it.
    Keys,
    /// Have all servers refuse the key of a node, which may have been stolen. eccfg register gives it another.
    Revoke {
        /// Its name, as the list has it.
        node: String,
    },
}

#[derive(Debug, Args)]
pub struct TimesOptions {
    /// For people, or for programs.
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
    pub format: OutputFormat,
    /// The subcluster [default: the one of the working copy].
    #[arg(value_name = "SUBCLUSTER")]
    pub cluster: Option<String>,
}

#[derive(Debug, Args)]
pub struct WaitOptions {
    /// How long to wait at most.
    #[arg(long, value_name = "SECONDS", default_value_t = 120)]
    pub timeout: u64,
    /// The number of the revision, or HEAD [default: the newest].
    pub revision: Option<String>,
    /// The subcluster that it is of [default: the one of the working copy].
    #[arg(value_name = "SUBCLUSTER")]
    pub cluster: Option<String>,
}
