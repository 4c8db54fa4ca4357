//! Account errors.

use std::io;
use std::path::PathBuf;

/// Why accounts could not be read or changed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file cannot be read or written.
    #[error("cannot {action} {}: {source}", path.display())]
    File {
        /// "read" or "write".
        action: &'static str,
        /// The affected file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A line of the accounts file is malformed.
    #[error("{} line {line}: invalid account\n\
         hint: remove the line, and recreate the account with `ecconfigd users add NAME`", path.display())]
    BadLine {
        /// The accounts file.
        path: PathBuf,
        /// The line number, starting at 1.
        line: usize,
    },
    /// The name is empty, too long, or contains a forbidden character.
    #[error(
        "invalid account name \"{0}\"\nhint: use 1 to 64 letters, digits or the characters . _ @ -"
    )]
    BadName(String),
    /// The name cannot be given to a new account.
    #[error(
        "the account name \"{0}\" is reserved\nnote: the audit log uses it for commands that run on a server"
    )]
    ReservedName(String),
    /// No account has this name.
    #[error("account \"{0}\" does not exist\nhint: to list the accounts, run `eccfg account list`")]
    NoAccount(String),
    /// The name of a new account is in use.
    #[error(
        "account \"{0}\" already exists\nhint: to change its password, run `eccfg account password {0}`"
    )]
    Exists(String),
    /// The password is empty, too long, or contains control characters.
    #[error("the password must be 1 to {max} bytes long and contain no control characters", max = super::MAX_PASSWORD)]
    BadPassword,
    /// The password is among the first that an attacker would try.
    #[error(
        "the password is too easy to guess ({0})\nhint: choose a longer password, such as four unrelated words"
    )]
    WeakPassword(String),
    /// Random numbers are unavailable, or hashing failed.
    #[error("cannot hash the password: {0}")]
    Hash(String),
}
