//! The arguments of `eccfg access`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use ecconfigd_base::help::examples;

use super::OutputFormat;

#[derive(Debug, Subcommand)]
pub enum AccessCommand {
    /// Show whether an account may change a file, and why.
    ///
    /// Shows the account's role, and the writers and approval stanzas that decide.
    /// Only administrators can ask about other accounts.
    #[command(after_help = examples(&[
        "eccfg access explain postmaster default/ecelerity.conf",
        "eccfg access explain --subcluster west postmaster default/relay.conf",
    ]))]
    Explain(ExplainOptions),
}

#[derive(Debug, Args)]
pub struct ExplainOptions {
    /// Subcluster that contains the file [default: this node's].
    #[arg(long, value_name = "NAME")]
    pub subcluster: Option<String>,
    /// Output format.
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t)]
    pub format: OutputFormat,
    /// Account that would change the file.
    pub account: String,
    /// Path in the working copy. The file need not exist.
    pub path: PathBuf,
}
