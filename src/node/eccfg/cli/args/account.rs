//! The arguments of `eccfg account` and `ecconfigd users`.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use ecconfigd_accounts::Role;
use ecconfigd_base::help::examples;

/// What to do with the accounts.
#[derive(Clone, Debug, Subcommand)]
pub enum AccountCommand {
    /// List the accounts with their roles.
    ///
    /// The last login is that to the server which responds.
    #[command(after_help = examples(&["eccfg account list"]))]
    List,
    /// Create an account.
    ///
    /// Prompts for the new password, or reads it from standard input. While approvals are required,
    /// only root on a server can create an administrator who has a password.
    #[command(alias = "create", after_help = examples(&[
        "eccfg account add monitoring",
        "eccfg account add --role administrator postmaster",
        "eccfg account add --role administrator --subcluster west --no-password ci",
    ]))]
    Add(NewAccountOptions),
    /// Change an account's role or its subclusters.
    ///
    /// While approvals are required, only root on a server can promote an account to administrator.
    #[command(alias = "set-role", after_help = examples(&[
        "eccfg account role postmaster reader",
        "eccfg account role postmaster administrator --subcluster west",
    ]))]
    Role {
        /// Name of the account.
        name: String,
        /// New role.
        #[arg(value_parser = roles())]
        role: Role,
        /// Limit the account to this subcluster, and to reading global. Can be repeated [default: unchanged].
        #[arg(id = "subcluster", long = "subcluster", value_name = "NAME")]
        subclusters: Vec<String>,
        /// Lift the account's limit to subclusters.
        #[arg(long, conflicts_with = "subcluster")]
        all_subclusters: bool,
    },
    /// Reset an account's password.
    ///
    /// Prompts for the new password, or reads it from standard input. The account's tokens, waiting changes and
    /// approvals end. While approvals are required, only root on a server can reset an administrator's
    /// password. To change your own, run `eccfg passwd`.
    #[command(alias = "passwd", after_help = examples(&["eccfg account password postmaster"]))]
    Password(PasswordOptions),
    /// Remove an account, and end all that it has created.
    ///
    /// First shows the tokens, waiting changes and approvals that end, the nodes that the account has registered, and
    /// the secrets that it could read. The last administrator cannot be removed.
    #[command(aliases = ["delete", "rm", "del"], after_help = examples(&[
        "eccfg account remove postmaster",
        "eccfg account remove --revoke-nodes postmaster",
    ]))]
    Remove {
        /// Name of the account.
        name: String,
        /// How to treat what depends on it.
        #[command(flatten)]
        options: RevocationOptions,
    },
}

/// The properties of a new account.
#[derive(Clone, Debug, Default, Args)]
pub struct NewAccountOptions {
    /// Role of the account. A service account can read, and save running configurations [default: reader].
    #[arg(long, value_parser = roles())]
    pub role: Option<Role>,
    /// Limit the account to this subcluster, and to reading global. Can be repeated [default: all].
    #[arg(id = "subcluster", long = "subcluster", value_name = "NAME")]
    pub subclusters: Vec<String>,
    /// Create an account for a program, such as CI. It acts only through tokens, and never approves.
    #[arg(long)]
    pub no_password: bool,
    /// Do nothing if the account exists. Its password is neither read nor changed.
    #[arg(long)]
    pub if_missing: bool,
    /// Accept a password that is easy to guess. Only for root on a server.
    #[arg(long, conflicts_with = "no_password")]
    pub force: bool,
    /// Name of the account.
    pub name: String,
}

/// The account that gets a new password.
#[derive(Clone, Debug, Args)]
pub struct PasswordOptions {
    /// Also change the account's role.
    #[arg(long, value_parser = roles())]
    pub role: Option<Role>,
    /// Accept a password that is easy to guess. Only for root on a server.
    #[arg(long)]
    pub force: bool,
    /// Name of the account.
    pub name: String,
}

/// How to treat what depends on an account or a token that ends.
#[derive(Clone, Copy, Debug, Args)]
pub struct RevocationOptions {
    /// Also revoke the keys of the nodes that it has registered. They get no updates until they register again.
    #[arg(long)]
    pub revoke_nodes: bool,
    /// Do not ask for confirmation on a terminal.
    #[arg(short, long)]
    pub yes: bool,
}

fn roles() -> impl TypedValueParser<Value = Role> {
    let names = [Role::Administrator, Role::Service, Role::Reader].map(Role::as_str);
    PossibleValuesParser::new(names).try_map(|name| name.parse::<Role>())
}
