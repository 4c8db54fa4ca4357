//! The arguments of `eccfg proposals`, `approve` and `reject`.

use clap::Args;

use super::{DeployOptions, OutputFormat};

#[derive(Debug, Args)]
pub struct ProposalsOptions {
    /// Output format.
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
    pub format: OutputFormat,
    /// Proposal to show, as NAME or SUBCLUSTER/NAME.
    pub name: Option<String>,
}

#[derive(Debug, Args)]
pub struct ApproveOptions {
    /// Do not prompt for confirmation.
    #[arg(short, long)]
    pub yes: bool,
    /// Approve only if the proposal is still at this commit.
    #[arg(long, value_name = "ID")]
    pub commit: Option<String>,
    #[command(flatten)]
    pub deploy: DeployOptions,
    /// Proposal to approve, as NAME or SUBCLUSTER/NAME.
    pub name: String,
}
