//! The arguments of `eccfg rollout`.

use clap::{Args, Subcommand};
use ecconfigd_base::help::examples;

use crate::cli::time::parse_timeout;

#[derive(Debug, Args)]
pub struct RolloutOptions {
    /// Subcluster to act on [default: the working copy's].
    #[arg(long, value_name = "NAME", global = true)]
    pub subcluster: Option<String>,
    #[command(subcommand)]
    pub command: Option<RolloutCommand>,
}

#[derive(Clone, Debug, Subcommand)]
pub enum RolloutCommand {
    /// Show the current rollout and what it waits for (default).
    ///
    /// After a stop, shows the failed nodes with their output, and the commands that end the stop. With
    /// `--subcluster global`, shows the combined state of all subclusters.
    #[command(after_help = examples(&["eccfg rollout status", "eccfg rollout status --subcluster global"]))]
    Status,
    /// List past rollouts and their outcomes, newest first.
    #[command(after_help = examples(&["eccfg rollout history", "eccfg rollout history --format json"]))]
    History,
    /// Wait until all nodes run a change.
    ///
    /// A later release that contains the change also counts. Nodes that are held, offline or updated only by hand are
    /// skipped. Exits with status 1 if the change is stopped, held back by a stop or undone, or on timeout. Exits with
    /// status 13 if the rollout is complete, but a node lacks the change or needs a restart for it.
    #[command(after_help = examples(&["eccfg rollout wait", "eccfg rollout wait 47 --timeout 10m"]))]
    Wait {
        /// Maximum time to wait, such as 90s or 10m.
        #[arg(long, value_name = "DURATION", value_parser = parse_timeout, default_value = "1h")]
        timeout: u64,
        /// Revision number, or HEAD [default: the latest revisions of the subcluster and of global].
        revision: Option<String>,
    },
    /// Pause the rollout.
    ///
    /// Nodes that have not fetched the release do not get it, and later commits wait. The others keep it; to revert
    /// them, use abort. A failure still stops the rollout.
    #[command(after_help = examples(&["eccfg rollout pause"]))]
    Pause(RolloutTarget),
    /// Resume a paused rollout.
    #[command(after_help = examples(&["eccfg rollout resume"]))]
    Resume(RolloutTarget),
    /// Stop the rollout and revert the updated nodes.
    #[command(after_help = examples(&["eccfg rollout abort", "eccfg rollout abort 47"]))]
    Abort(RolloutTarget),
    /// Send all pending changes to all nodes together.
    ///
    /// Lists the changes, and asks for confirmation unless you name their newest revisions. A stopped rollout has to be
    /// retried first.
    #[command(after_help = examples(&["eccfg rollout promote", "eccfg rollout promote 47"]))]
    Promote {
        #[command(flatten)]
        target: RolloutTarget,
        /// Fail unless the newest change to global is this revision.
        #[arg(long, value_name = "REVISION", requires = "revision")]
        global_revision: Option<u64>,
    },
    /// Restart a stopped rollout from the first wave.
    ///
    /// That includes the stopped change and all commits since, which are listed. Without a stop, it has the nodes
    /// try again what has failed on them.
    #[command(after_help = examples(&["eccfg rollout retry", "eccfg rollout retry 48", "eccfg rollout retry --accept"]))]
    Retry {
        #[command(flatten)]
        target: RolloutTarget,
        /// Accept the effect on mail for which the SMTP probe or a gate has stopped the rollout. The stopped
        /// changes roll out by themselves while both only report, and later commits follow as usual.
        #[arg(long)]
        accept: bool,
        /// Discard the files of nodes that keep a release which the servers have lost, as after a restore. To
        /// bring them back instead, run `eccfg commit --retry` on one of those nodes.
        #[arg(long, conflicts_with = "accept")]
        allow_older: bool,
    },
}

#[derive(Clone, Debug, Args)]
pub struct RolloutTarget {
    /// Fail unless the command applies to this revision [default: the one that `eccfg rollout` shows].
    pub revision: Option<String>,
}
