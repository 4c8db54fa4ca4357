//! The arguments of `eccfg proposals`, `approve` and `reject`.

use clap::Args;

use super::{GoingLiveOptions, OutputFormat};

#[derive(Debug, Args)]
pub struct ProposalsOptions {
    /// For people, or for programs.
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
    pub format: OutputFormat,
    /// The proposal whose changes are shown, as NAME or SUBCLUSTER/NAME.
    pub name: Option<String>,
}

#[derive(Debug, Args)]
pub struct ApproveOptions {
    /// Do not ask.
    #[arg(short, long)]
    pub yes: bool,
    /// Refuse unless the proposal still is this commit, which you have looked at before.
    #[arg(long, value_name = "ID")]
    pub commit: Option<String>,
    #[command(flatten)]
    pub going_live: GoingLiveOptions,
    /// The proposal, as NAME or SUBCLUSTER/NAME.
    pub name: String,
}
