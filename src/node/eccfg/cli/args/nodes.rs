//! The arguments of `eccfg nodes`.

use clap::{Args, Subcommand};
use ecconfigd_api::NodeHold;
use ecconfigd_base::help::examples;
use ecconfigd_base::time::parse_lifetime;

use super::OutputFormat;
use crate::cli::time::parse_timeout;

#[derive(Debug, Args)]
pub struct NodesOptions {
    /// List only failed and unhealthy nodes, and exit with status 1 if there are any.
    #[arg(long)]
    pub failed: bool,
    /// List only nodes that lack the latest revision, and exit with status 1 if there are any.
    #[arg(long)]
    pub behind: bool,
    /// Output format.
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
    pub format: OutputFormat,
    /// List the nodes of this subcluster, or show the details of this node.
    #[arg(value_name = "SUBCLUSTER|NODE")]
    pub wanted: Option<String>,
}

#[derive(Debug, Subcommand)]
pub enum NodesCommand {
    /// Wait until all nodes run a revision.
    ///
    /// Unlike `eccfg rollout wait`, this does not wait for the bake time after the last node. Offline and held nodes are
    /// skipped. Exits with status 1 if a node rejects the revision, if that is stopped or undone, and on timeout.
    #[command(after_help = examples(&["eccfg nodes wait", "eccfg nodes wait 47 west --timeout 5m"]))]
    Wait(WaitOptions),
    /// Remove a decommissioned node and revoke its key and tokens.
    ///
    /// A node that still polls with the shared password will reappear.
    #[command(alias = "forget", after_help = examples(&["eccfg nodes remove mta7"]))]
    Remove {
        /// Do not ask for confirmation if the node is still reporting.
        #[arg(short, long)]
        yes: bool,
        /// Name of the node.
        node: String,
    },
    /// Keep a node on its current files until you unhold it.
    #[command(after_help = examples(&["eccfg nodes hold mta1", "eccfg nodes hold mta1 -m maintenance --expires 2h"]))]
    Hold {
        /// Why, for the list of nodes and the audit log.
        #[arg(short = 'm', long, alias = "message", value_name = "TEXT")]
        reason: Option<String>,
        /// End the hold after this time, such as 2h or 7d [default: never].
        #[arg(long, value_name = "DURATION")]
        #[arg(value_parser = |text: &str| parse_lifetime(text, NodeHold::MAX_DAYS))]
        expires: Option<u64>,
        /// Name of the node.
        node: String,
    },
    /// Let a held node update again.
    #[command(after_help = examples(&["eccfg nodes unhold mta1"]))]
    Unhold {
        /// Name of the node.
        node: String,
    },
    /// List which nodes have their own key.
    ///
    /// Exits with status 1 if any node still depends on the shared password.
    #[command(after_help = examples(&["eccfg nodes keys"]))]
    Keys,
    /// Revoke a node's key and unused tokens on all servers.
    ///
    /// Use this if the key may have been stolen. To create a new key, run `eccfg register` on the node.
    #[command(after_help = examples(&["eccfg nodes revoke mta1"]))]
    Revoke {
        /// Name of the node.
        node: String,
    },
}

#[derive(Debug, Args)]
pub struct WaitOptions {
    /// Maximum time to wait, such as 90s or 10m.
    #[arg(long, value_name = "DURATION", value_parser = parse_timeout, default_value = "2m")]
    pub timeout: u64,
    /// Revision number, or HEAD [default: the latest revisions of the subcluster and of global].
    pub revision: Option<String>,
    /// Subcluster of the revision [default: the working copy's].
    #[arg(value_name = "SUBCLUSTER")]
    pub cluster: Option<String>,
}
