//! Who may use the server: names, roles, and hashes of passwords.
//!
//! The accounts are in a file ([`AccountsFile`]), which `ecconfigd passwd` and the server change
//! under a lock. A running server has them in memory as [`Accounts`], replaced as a whole when the
//! file changes. In a cluster the file is a copy of the accounts that the cluster's log has. A
//! change that is made on one member is pending in a file beside it ([`AccountChange`]) until it
//! has been committed to the log.
//!
//! Invariant: the file has passwords only as hashes, and is changed only under its lock.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod changes;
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
pub use error::Error;
pub use file::{AccountsFile, LockedAccounts, StoredAccount, StoredAccounts, check_name};
pub use htdigest::{HtDigestLine, htdigest_lines, htdigest_names};
pub use in_memory::{Account, Accounts, ClusterAccounts, CurrentAccounts};
pub use last_logins::{LastLogin, LastLogins, read as read_last_logins};
pub use original::differences;
pub use password::{check_password, check_strength, generate, read_new_password};
pub use role::Role;
pub use svn_access::{SvnAccess, SvnRight};

/// The name of the first administrator's account.
pub const ADMIN: &str = "admin";
/// The name of the account with which nodes pull, and of the user that the service runs as.
pub const SERVICE: &str = "ecuser";
/// The realm that browsers and git show when they ask for a password. It is a part of the digests
/// in an htdigest file.
pub const REALM: &str = "ecconfigd repo";
/// Maximum length of a password in bytes. Hashing longer ones would only cost time.
pub const MAX_PASSWORD: usize = 1024;
