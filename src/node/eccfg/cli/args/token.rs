//! The arguments of `eccfg token` and `ecconfigd token`.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{ArgGroup, Args, Subcommand};
use ecconfigd_accounts::Role;
use ecconfigd_api::{MAX_TOKEN_DAYS, TokenPermission};
use ecconfigd_base::help::examples;
use ecconfigd_base::time::parse_lifetime;

use super::RevocationOptions;

/// What to do with the tokens.
#[derive(Clone, Debug, Subcommand)]
pub enum TokensCommand {
    /// Create a token for CI, or to add a node without a password.
    ///
    /// With NAME, creates an API token, which works in eccfg (ECCFG_TOKEN), as git's password and as a bearer token.
    /// It can read, commit and control rollouts, within the rights of its account. It cannot approve proposals.
    /// Creating it requires your password, and it ends when that changes.
    ///
    /// With --node, creates a join token, and shows the `eccfg bootstrap` command to run on the new node. It can be
    /// used once.
    ///
    /// Prints only the token on standard output. It cannot be shown again.
    #[command(alias = "add", after_help = examples(&[
        "eccfg token create deploy --account ci --subcluster west",
        "eccfg token create provisioning --account ci --allow register-nodes",
        "eccfg token create monitoring --role reader --expires 365d",
        "eccfg token create --node mta3 --subcluster west",
    ]))]
    Create(TokenCreateOptions),
    /// List the tokens, and when each was last used.
    ///
    /// An administrator whom no writers rule restricts sees the tokens of all accounts.
    #[command(alias = "ls", after_help = examples(&["eccfg token list", "eccfg token list --nodes"]))]
    List {
        /// List only the unused join tokens of nodes. Without it, JSON output has only the API tokens.
        #[arg(long)]
        nodes: bool,
    },
    /// Revoke a token on all servers.
    ///
    /// First shows what ends with an API token, the nodes that it has registered, and the secrets that it could read.
    /// Revoking one requires your password. Fails if a server could not be reached, which accepts the token for reading
    /// until it reconnects.
    #[command(aliases = ["delete", "remove", "rm"], after_help = examples(&[
        "eccfg token revoke ci/deploy",
        "eccfg token revoke --revoke-nodes ci/provisioning",
        "eccfg token revoke --node mta3",
    ]))]
    #[command(group = ArgGroup::new("token").args(["name", "node"]).required(true))]
    Revoke {
        /// API token to revoke, as NAME, ACCOUNT/NAME or ID. If no API token has this name, the node of a join token.
        name: Option<String>,
        /// Revoke the unused join tokens of this node. If it has a key, that stays valid.
        #[arg(long, value_name = "NAME", conflicts_with = "revoke_nodes")]
        node: Option<String>,
        /// How to treat what depends on it.
        #[command(flatten)]
        options: RevocationOptions,
    },
}

/// The properties of a new token.
#[derive(Clone, Debug, Default, Args)]
#[command(group = ArgGroup::new("token").args(["name", "node"]).required(true))]
pub struct TokenCreateOptions {
    /// Name of the new API token, such as ci.
    pub name: Option<String>,
    /// Create a join token for this node instead of an API token.
    #[arg(long, alias = "node-name", value_name = "NAME")]
    pub node: Option<String>,
    /// Limit the API token to this subcluster, and to reading global. Can be repeated [default: as its account]. With
    /// --node, the subcluster to join [default: the node's current one, or default].
    #[arg(id = "subcluster", long = "subcluster", alias = "clustername", value_name = "NAME")]
    pub subclusters: Vec<String>,
    /// Create the API token for this account without a password [default: your own account].
    #[arg(long, value_name = "NAME", conflicts_with = "node")]
    pub account: Option<String>,
    /// Grant the API token a permission. Can be repeated. A node can read the secrets of its subcluster and of global,
    /// so register-nodes gives those too.
    #[arg(long = "allow", value_name = "PERMISSION", conflicts_with = "node")]
    #[arg(value_parser = permissions())]
    pub permissions: Vec<TokenPermission>,
    /// Limit the API token to a role: administrator (can deploy), service or reader [default: your account's].
    #[arg(long, value_name = "ROLE", conflicts_with = "node")]
    pub role: Option<Role>,
    /// How long the token is valid, such as 12h or 30d [default: 90d, at most 365d; with --node 1h, at most 30d].
    #[arg(long, alias = "ttl", value_name = "DURATION")]
    #[arg(value_parser = |text: &str| parse_lifetime(text, MAX_TOKEN_DAYS))]
    pub expires: Option<u64>,
}

fn permissions() -> impl TypedValueParser<Value = TokenPermission> {
    let names = TokenPermission::ALL.map(TokenPermission::as_str);
    PossibleValuesParser::new(names).try_map(|name| name.parse::<TokenPermission>())
}
