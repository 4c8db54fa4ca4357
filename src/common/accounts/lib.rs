//! Account names, roles and password hashes.
//!
//! Accounts live in the replicated state, and an [`AccountChange`] is a command in its log. The [`AccountsFile`] is a
//! copy that seeds a new log.
//!
//! Invariant: passwords are stored only as hashes.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod account;
mod edit;
mod error;
mod file;
mod htdigest;
mod last_logins;
mod original;
mod password;
mod password_cache;
mod rights;
mod role;
mod svn_access;

pub use account::{
    Account, AccountId, Password, StoredAccount, StoredAccounts, check_name, check_new_name,
};
pub use edit::{AccountChange, AccountEdit};
pub use error::Error;
pub use file::AccountsFile;
pub use htdigest::{HtDigestLine, htdigest_lines, import_htdigest};
pub use last_logins::{LastLogin, LastLogins, read as read_last_logins};
pub use original::differences;
pub use password::{
    check_password, check_strength, generate, hash as hash_password, read_new_password,
};
pub use password_cache::PasswordCache;
pub use rights::{Rights, SubclusterScope};
pub use role::Role;
pub use svn_access::{SvnAccess, SvnRight};

/// The name of the first administrator's account.
pub const ADMIN: &str = "admin";
/// The name of the account that nodes pull with, and of the Unix user that runs the service.
pub const SERVICE: &str = "ecuser";
/// The realm that browsers and git show in password prompts. htdigest digests include it.
pub const REALM: &str = "ecconfigd repo";
/// Maximum password length in bytes, which bounds the cost of hashing.
pub const MAX_PASSWORD: usize = 1024;
