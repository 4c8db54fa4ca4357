//! The arguments of `eccfg rollout`.

use clap::{Args, Subcommand};
use ecconfigd_base::help::examples;

use super::OutputFormat;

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
    /// Show the progress of the latest revision (default).
    #[command(after_help = examples(&["eccfg rollout status", "eccfg rollout status --subcluster global"]))]
    Status {
        /// Output format.
        #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
        format: OutputFormat,
    },
    /// Wait until the rollout of a revision is complete.
    ///
    /// A later revision also counts. Exits with status 1 if the rollout stops, or on timeout.
    #[command(after_help = examples(&["eccfg rollout wait", "eccfg rollout wait 47 --timeout 600"]))]
    Wait {
        /// Maximum time to wait.
        #[arg(long, value_name = "SECONDS", default_value_t = 3600)]
        timeout: u64,
        /// Revision number, or HEAD [default: HEAD].
        revision: Option<String>,
    },
    /// Pause the rollout.
    #[command(after_help = examples(&["eccfg rollout pause"]))]
    Pause,
    /// Resume a paused rollout.
    #[command(after_help = examples(&["eccfg rollout resume"]))]
    Resume,
    /// Stop the rollout and revert the updated nodes.
    ///
    /// With `on_failure = stop` in the settings, updated nodes keep the revision.
    #[command(after_help = examples(&["eccfg rollout abort"]))]
    Abort,
    /// Skip the remaining waves and update all nodes.
    #[command(after_help = examples(&["eccfg rollout promote"]))]
    Promote,
    /// Retry a stopped rollout from the first wave.
    #[command(after_help = examples(&["eccfg rollout retry"]))]
    Retry,
}
