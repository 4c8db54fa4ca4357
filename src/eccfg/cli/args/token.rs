//! The arguments of `eccfg token`.

use clap::{ArgGroup, Args, Subcommand};
use ecconfigd_accounts::Role;
use ecconfigd_api::MAX_TOKEN_DAYS;
use ecconfigd_base::help::examples;
use ecconfigd_base::time::parse_lifetime;

#[derive(Debug, Subcommand)]
pub enum TokensCommand {
    /// Create a token for CI, or to add a node without a password.
    ///
    /// With NAME, creates an API token that acts for your account, in eccfg (ECCFG_TOKEN), as git's password or as a
    /// bearer token. This requires your password. The token never has more rights than your account, cannot approve
    /// proposals, and ends when your password changes.
    ///
    /// With --node, creates a join token, and shows the `eccfg bootstrap` command to run on the new node. It can be
    /// used once.
    ///
    /// Prints only the token on standard output. It cannot be shown again.
    #[command(alias = "add", after_help = examples(&[
        "eccfg token create ci --subcluster west",
        "eccfg token create monitoring --role reader --expires 365d",
        "eccfg token create --node mta3 --subcluster west",
    ]))]
    Create(TokenCreateOptions),
    /// List the tokens, and when each was last used.
    ///
    /// An administrator whom no writers rule restricts sees the tokens of all accounts.
    #[command(alias = "ls", after_help = examples(&["eccfg token list", "eccfg token list --nodes"]))]
    List {
        /// List the unused join tokens of nodes instead of API tokens.
        #[arg(long)]
        nodes: bool,
    },
    /// Revoke a token on all servers.
    ///
    /// Revoking an API token requires your password. Exits with status 1 if a server could not be reached, which
    /// accepts the token for reading until it reconnects.
    #[command(aliases = ["delete", "remove", "rm"], after_help = examples(&[
        "eccfg token revoke ci",
        "eccfg token revoke postmaster/laptop",
        "eccfg token revoke --node mta3",
    ]))]
    #[command(group = ArgGroup::new("token").args(["name", "node"]).required(true))]
    Revoke {
        /// API token to revoke, as NAME, ACCOUNT/NAME or ID.
        name: Option<String>,
        /// Revoke the unused join tokens of this node. If it has a key, that stays valid.
        #[arg(long, value_name = "NAME")]
        node: Option<String>,
    },
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("token").args(["name", "node"]).required(true))]
pub struct TokenCreateOptions {
    /// Name of the new API token, such as ci.
    pub name: Option<String>,
    /// Create a join token for this node instead of an API token.
    #[arg(long, alias = "node-name", value_name = "NAME")]
    pub node: Option<String>,
    /// Limit the API token to this subcluster, and to reading global. Can be repeated [default: all]. With --node, the
    /// subcluster to join [default: the node's current one, or default].
    #[arg(id = "subcluster", long = "subcluster", alias = "clustername", value_name = "NAME")]
    pub subclusters: Vec<String>,
    /// Limit the API token to a role: administrator (can deploy), service or reader [default: your account's].
    #[arg(long, value_name = "ROLE", conflicts_with = "node")]
    pub role: Option<Role>,
    /// How long the token is valid, such as 12h or 30d [default: 90d, at most 365d; with --node 1h, at most 30d].
    #[arg(long, aliases = ["ttl", "expires-in"], value_name = "TIME")]
    #[arg(value_parser = |text: &str| parse_lifetime(text, MAX_TOKEN_DAYS))]
    pub expires: Option<u64>,
}
