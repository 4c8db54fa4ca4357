//! The arguments of `eccfg rollout`.

use clap::{Args, Subcommand};

use super::OutputFormat;

#[derive(Debug, Args)]
pub struct RolloutOptions {
    /// The subcluster [default: the one of the working copy].
    #[arg(long, value_name = "NAME", global = true)]
    pub subcluster: Option<String>,
    #[command(subcommand)]
    pub command: Option<RolloutCommand>,
}

#[derive(Clone, Debug, Subcommand)]
pub enum RolloutCommand {
    /// Tell how far the newest revision is. This is the default.
    Status {
        /// For people, or for programs.
        #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
        format: OutputFormat,
    },
    /// Wait until a revision, or a later one, is for all nodes.
    ///
    /// The exit code is 1 if it has stopped, and when the time is over.
    Wait {
        /// How long to wait at most.
        #[arg(long, value_name = "SECONDS", default_value_t = 3600)]
        timeout: u64,
        /// The number of the revision, or HEAD [default: the newest].
        revision: Option<String>,
    },
    /// Let no further node have the revision for now.
    Pause,
    /// Go on after a pause.
    Resume,
    /// Stop, and have the nodes go back that have the revision.
    Abort,
    /// Let all nodes have the revision at once.
    Promote,
    /// Begin again with the first wave after it has stopped.
    Retry,
}
