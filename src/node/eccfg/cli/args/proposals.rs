//! The arguments of `eccfg changes`, `approve` and `reject`.

use clap::{Args, Subcommand};
use ecconfigd_base::help::examples;

use super::{CommitWaitOptions, DeployOptions, OutputFormat, UndoOptions};

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct ChangesOptions {
    #[command(subcommand)]
    pub command: Option<ChangesCommand>,
    #[command(flatten)]
    pub selection: ChangeListOptions,
}

#[derive(Debug, Args)]
pub struct ChangeListOptions {
    /// Output format.
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
    pub format: OutputFormat,
    /// Change to show with its diff, as ID or SUBCLUSTER/ID.
    pub id: Option<String>,
}

#[derive(Debug, Subcommand)]
pub enum ChangesCommand {
    /// Another spelling of `eccfg undo`, which asks for confirmation only on a terminal.
    #[command(hide = true, after_help = examples(&["eccfg changes cancel 3f2a91c"]))]
    #[command(mut_arg("change", |change| change.required(true)), mut_arg("message", |message| message.alias("reason")))]
    Cancel(UndoOptions),
    /// Another spelling of `eccfg changes [ID]`.
    #[command(hide = true, alias = "show", after_help = examples(&["eccfg changes list"]))]
    List(ChangeListOptions),
}

#[derive(Debug, Args)]
pub struct ApproveOptions {
    /// Do not prompt for confirmation. Requires --digest or --commit, as does a command without a terminal.
    #[arg(short, long)]
    pub yes: bool,
    /// Approve only if the proposal is still at this commit.
    #[arg(long, value_name = "ID")]
    pub commit: Option<String>,
    /// Approve only if the changes are those that you reviewed. `eccfg changes NAME` prints their digest.
    #[arg(long, value_name = "DIGEST")]
    pub digest: Option<String>,
    /// Show the proposal and what else would go out, without approving it.
    #[arg(short = 'n', long, conflicts_with = "wait")]
    pub dry_run: bool,
    #[command(flatten)]
    pub deploy: DeployOptions,
    #[command(flatten)]
    pub wait: CommitWaitOptions,
    /// Proposal to approve, as NAME or SUBCLUSTER/NAME.
    pub name: String,
}
