//! The arguments of `eccfg login`, `logout` and `checkout`.

use std::path::PathBuf;

use clap::Args;

use super::VerificationOptions;

#[derive(Debug, Args)]
pub struct LoginOptions {
    #[command(flatten)]
    pub verification: VerificationOptions,
    /// Server to log in to, as HOST, HOST:PORT or a URL [default: that of the checkout or of the last login].
    #[arg(value_name = "SERVER")]
    pub url: Option<String>,
}

#[derive(Debug, Args)]
pub struct LogoutOptions {
    /// Delete the stored token even if it cannot be revoked.
    #[arg(long)]
    pub force: bool,
    /// Server to log out of [default: that of the checkout or of the last login].
    #[arg(value_name = "SERVER")]
    pub url: Option<String>,
}

#[derive(Debug, Args)]
pub struct CheckoutOptions {
    /// Subcluster to check out. Without it, the subclusters are listed.
    #[arg(value_name = "SUBCLUSTER")]
    pub name: Option<String>,
    /// Directory to create [default: the name of the subcluster].
    #[arg(value_name = "DIR")]
    pub directory: Option<PathBuf>,
}
