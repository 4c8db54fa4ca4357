//! Account errors.

use std::io;
use std::path::PathBuf;

use ecconfigd_base::message::{Message, ToMessage};

/// Why accounts could not be read or changed.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.to_message())]
pub enum Error {
    /// The file cannot be read or written.
    File {
        /// "read" or "write".
        action: &'static str,
        /// The affected file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A line of the accounts file is malformed.
    BadLine {
        /// The accounts file.
        path: PathBuf,
        /// The line number, starting at 1.
        line: usize,
    },
    /// The name is empty, too long, or contains a forbidden character.
    BadName(String),
    /// The name cannot be given to a new account.
    ReservedName(String),
    /// No account has this name.
    NoAccount(String),
    /// The name of a new account is in use.
    Exists(String),
    /// The password is empty, too long, or contains control characters.
    BadPassword,
    /// The password is among the first that an attacker would try.
    WeakPassword(String),
    /// Random numbers are unavailable, or hashing failed.
    Hash(String),
}

impl ToMessage for Error {
    fn to_message(&self) -> Message {
        match self {
            Self::File { action, path, source } => {
                Message::new(format!("cannot {action} {}", path.display())).because(source)
            }
            Self::BadLine { path, line } => {
                Message::new(format!("{} line {line}: invalid account", path.display())).hint(
                    "remove the line, and recreate the account with `ecconfigd users add NAME`",
                )
            }
            Self::BadName(name) => Message::new(format!("invalid account name \"{name}\""))
                .hint("use 1 to 64 letters, digits or the characters . _ @ -"),
            Self::ReservedName(name) => {
                Message::new(format!("the account name \"{name}\" is reserved"))
                    .note("the audit log uses it for commands that run on a server")
            }
            Self::NoAccount(name) => Message::new(format!("account \"{name}\" does not exist"))
                .hint("to list the accounts, run `eccfg account list`"),
            Self::Exists(name) => Message::new(format!("account \"{name}\" already exists"))
                .hint(format!("to change its password, run `eccfg account password {name}`")),
            Self::BadPassword => Message::new(format!(
                "the password must be 1 to {} bytes long and contain no control characters",
                super::MAX_PASSWORD
            )),
            Self::WeakPassword(reason) => {
                Message::new(format!("the password is too easy to guess ({reason})"))
                    .hint("choose a longer password, such as four unrelated words")
            }
            Self::Hash(cause) => Message::new(format!("cannot hash the password: {cause}")),
        }
    }
}
