//! Account names, roles and password hashes.
//!
//! Accounts are stored in a file ([`AccountsFile`]) that commands such as `ecconfigd passwd` and the server change
//! under a lock. A running server holds a snapshot ([`Accounts`]), which it replaces when the file changes. In a
//! cluster, the file is a copy of the accounts in the replicated log, and a change made on one member waits in a
//! second file ([`AccountChange`]) until it is committed.
//!
//! Invariant: the file holds passwords only as hashes, and changes only under its lock.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod changes;
mod edit;
mod error;
mod file;
mod htdigest;
mod in_memory;
mod last_logins;
mod original;
mod password;
mod role;
mod svn_access;

pub use changes::AccountChange;
pub use edit::AccountEdit;
pub use error::Error;
pub use file::{AccountsFile, LockedAccounts, StoredAccount, StoredAccounts, check_name};
pub use htdigest::{HtDigestLine, htdigest_lines, htdigest_names};
pub use in_memory::{Account, Accounts, ClusterAccounts, CurrentAccounts};
pub use last_logins::{LastLogin, LastLogins, read as read_last_logins};
pub use original::differences;
pub use password::{check_password, check_strength, generate, read_new_password, salt_of};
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
