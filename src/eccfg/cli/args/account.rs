//! The arguments of `eccfg account`.

use clap::Subcommand;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use ecconfigd_accounts::Role;
use ecconfigd_base::help::examples;

#[derive(Debug, Subcommand)]
pub enum AccountCommand {
    /// List the accounts with their roles.
    ///
    /// The last login is that to the server which responds.
    #[command(after_help = examples(&["eccfg account list"]))]
    List,
    /// Create an account.
    ///
    /// Prompts for the new password, or reads it from standard input. While approvals or signatures are required,
    /// only root on a server can create an administrator.
    #[command(alias = "create", after_help = examples(&[
        "eccfg account add monitoring",
        "eccfg account add --role administrator postmaster",
    ]))]
    Add {
        /// Role of the account.
        #[arg(long, default_value = "reader", value_parser = roles())]
        role: Role,
        /// Name of the account.
        name: String,
    },
    /// Change an account's role.
    ///
    /// While approvals or signatures are required, only root on a server can promote an account to administrator.
    #[command(alias = "set-role", after_help = examples(&["eccfg account role postmaster reader"]))]
    Role {
        /// Name of the account.
        name: String,
        /// New role.
        #[arg(value_parser = roles())]
        role: Role,
    },
    /// Reset an account's password.
    ///
    /// Prompts for the new password, or reads it from standard input. The account's tokens and approvals become invalid.
    /// While approvals or signatures are required, only root on a server can reset an administrator's password. To
    /// change your own, run `eccfg passwd`.
    #[command(alias = "passwd", after_help = examples(&["eccfg account password postmaster"]))]
    Password {
        /// Name of the account.
        name: String,
    },
    /// Remove an account.
    ///
    /// Its tokens and approvals become invalid. The last administrator cannot be removed.
    #[command(alias = "delete", after_help = examples(&["eccfg account remove postmaster"]))]
    Remove {
        /// Name of the account.
        name: String,
    },
}

fn roles() -> impl TypedValueParser<Value = Role> {
    let names = [Role::Administrator, Role::Service, Role::Reader].map(Role::as_str);
    PossibleValuesParser::new(names).try_map(|name| name.parse::<Role>())
}
