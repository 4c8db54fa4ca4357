//! The subcommands of `eccfg subcluster`.

use clap::{Args, Subcommand};
use ecconfigd_base::help::examples;

use super::SubmitOptions;

#[derive(Debug, Args)]
pub struct PinOptions {
    /// Name of the subcluster.
    pub cluster: String,
    /// Host name of a server.
    pub node: String,
}

#[derive(Debug, Subcommand)]
pub enum SubclusterCommand {
    /// List the subclusters, marking those in CONFLICT with !.
    #[command(after_help = examples(&["eccfg subcluster clusters"]))]
    Clusters,
    /// Put a subcluster in CONFLICT, blocking pulls and commits.
    #[command(after_help = examples(&["eccfg subcluster conflict west"]))]
    Conflict {
        /// Name of the subcluster.
        cluster: String,
    },
    /// Copy a subcluster.
    ///
    /// If DESTINATION exists, the latest files of SOURCE are copied over its files. Otherwise eccfg asks whether to
    /// create it. Changes to existing files are shown before the question. Secrets are encrypted for DESTINATION,
    /// provided that you may show them in both. To copy a single change, use `eccfg cherry-pick`.
    #[command(after_help = examples(&[
        "eccfg subcluster copy --with-history default west",
        "eccfg subcluster copy --dry-run staging west",
        "eccfg subcluster copy staging west",
    ]))]
    Copy {
        /// Create DESTINATION with the full history of SOURCE. DESTINATION must not exist.
        #[arg(long)]
        with_history: bool,
        #[command(flatten)]
        submit: SubmitOptions,
        /// Subcluster to copy.
        source: String,
        /// Subcluster to create or overwrite.
        destination: String,
    },
    /// Create a subcluster from the packaged templates.
    #[command(after_help = examples(&[
        "eccfg subcluster create west",
        "eccfg subcluster create --no-templates postfix",
        "eccfg subcluster create --empty imported",
    ]))]
    Create {
        /// Start without Momentum's files, for another mail server such as Postfix.
        #[arg(long)]
        no_templates: bool,
        /// Start without any revision, so that you can push an existing git history to the branch boot.
        #[arg(long, conflicts_with = "no_templates")]
        empty: bool,
        /// Do nothing if the subcluster exists.
        #[arg(long)]
        if_missing: bool,
        /// Name of the new subcluster.
        cluster: String,
    },
    /// Delete a subcluster on all servers.
    ///
    /// Asks you to confirm by typing the name. `eccfg subcluster undelete` can restore the subcluster for 30 days.
    /// Its nodes keep their current files.
    #[command(after_help = examples(&["eccfg subcluster delete west"]))]
    Delete {
        /// Do not prompt for confirmation.
        #[arg(short, long)]
        yes: bool,
        /// Name of the subcluster.
        cluster: String,
    },
    /// Restore a deleted subcluster with its history.
    #[command(after_help = examples(&["eccfg subcluster undelete west"]))]
    Undelete {
        /// Name of the deleted subcluster.
        cluster: String,
    },
    /// Print the host name of the leader.
    #[command(after_help = examples(&["eccfg subcluster master"]))]
    Master {
        /// Name of the subcluster [default: default].
        cluster: Option<String>,
    },
    /// Pin the leader to a server, even across restarts.
    #[command(after_help = examples(&["eccfg subcluster override default scmgr"]))]
    Override(PinOptions),
    /// Resume leader elections, starting with NODE as leader.
    #[command(after_help = examples(&["eccfg subcluster resume default scmgr"]))]
    Resume(PinOptions),
    /// Try to take a subcluster out of CONFLICT.
    #[command(after_help = examples(&["eccfg subcluster resolve west"]))]
    Resolve {
        /// Name of the subcluster.
        cluster: String,
    },
    /// List the reachable followers.
    #[command(after_help = examples(&["eccfg subcluster slaves --verbose"]))]
    Slaves {
        /// Print one line per follower, with the number of changes that it is behind.
        #[arg(long)]
        verbose: bool,
        /// Name of the subcluster [default: default].
        cluster: Option<String>,
    },
}
