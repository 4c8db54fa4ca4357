//! The arguments of `eccfg proposals`, `approve`, `reject` and `scheduled`.

use clap::{Args, Subcommand};
use ecconfigd_base::help::examples;

use super::{DeployOptions, OutputFormat};

#[derive(Debug, Args)]
pub struct ProposalsOptions {
    /// Output format.
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
    pub format: OutputFormat,
    /// Proposal to show, as NAME or SUBCLUSTER/NAME.
    pub name: Option<String>,
}

#[derive(Debug, Subcommand)]
pub enum ProposalsCommand {
    /// List the saved copies of this node's proposals.
    ///
    /// A copy is kept after a rejection, and removed once this node has pulled the approved change.
    #[command(after_help = examples(&["eccfg proposals saved"]))]
    Saved,
    /// Restore a saved proposal as local changes, to edit it again.
    ///
    /// The changes are merged with newer revisions and with other local changes. If they conflict, nothing is changed.
    /// The proposal on the server is not affected.
    #[command(after_help = examples(&["eccfg proposals restore 3f2a91c"]))]
    Restore {
        /// Write conflicts into the files, to be resolved in an editor.
        #[arg(long)]
        manual: bool,
        /// Name of the proposal.
        name: String,
    },
}

#[derive(Debug, Args)]
pub struct ApproveOptions {
    /// Do not prompt for confirmation.
    #[arg(short, long)]
    pub yes: bool,
    /// Approve only if the proposal is still at this commit.
    #[arg(long, value_name = "ID")]
    pub commit: Option<String>,
    /// Approve only if the changes still have this digest, which `eccfg proposals NAME` prints.
    #[arg(long, value_name = "DIGEST")]
    pub digest: Option<String>,
    #[command(flatten)]
    pub deploy: DeployOptions,
    /// Proposal to approve, as NAME or SUBCLUSTER/NAME.
    pub name: String,
}

#[derive(Debug, Args)]
pub struct ScheduledOptions {
    /// Output format.
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
    pub format: OutputFormat,
    /// Change to show, as NAME or SUBCLUSTER/NAME.
    pub name: Option<String>,
}

#[derive(Debug, Subcommand)]
pub enum ScheduledCommand {
    /// Cancel a scheduled change.
    ///
    /// Any administrator may cancel any change. It stays in the list for 30 days.
    #[command(after_help = examples(&["eccfg scheduled cancel 3f2a91c"]))]
    Cancel {
        /// Change to cancel, as NAME or SUBCLUSTER/NAME.
        name: String,
    },
    /// Another spelling of `eccfg scheduled [NAME]`.
    #[command(hide = true, alias = "show", after_help = examples(&["eccfg scheduled list"]))]
    List(ScheduledOptions),
}
