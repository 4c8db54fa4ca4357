//! Migrates the original ecconfigd's data on this host.
//!
//! `original_site` locates the data using `apache_conf`, and `rights` converts the original's users to accounts and
//! rules. `staging` holds the new server's files while the original is still serving. `record` swaps the old and new
//! files and can undo the swap. `daemon/commands/takeover` runs the steps in order.

mod apache_conf;
mod original_site;
mod record;
mod rights;
mod staging;

use std::io;
use std::path::{Path, PathBuf};

use ecconfigd_base::message::{Message, ToMessage};

pub use original_site::{OriginalRepository, OriginalSite, SiteOptions, is_original_in_place};
pub use record::TakeoverRecord;
pub use rights::{MigratedRights, RoleSource};
pub use staging::Staging;

/// Why a takeover step failed.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.to_message())]
pub enum Error {
    /// A file cannot be read, written or moved.
    File(PathBuf, io::Error),
    /// An option names a repository or account that does not exist on the original server.
    UnknownName {
        /// `repository` or `account`.
        kind: &'static str,
        /// The value of the option.
        name: String,
        /// The valid names.
        known: Vec<String>,
    },
    /// The accounts cannot be written.
    #[error(transparent)]
    Accounts(#[from] ecconfigd_accounts::Error),
    /// A certificate cannot be created.
    #[error(transparent)]
    Tls(#[from] ecconfigd_tls::Error),
    /// A new repository cannot be read or written.
    Git(#[from] git2::Error),
}

impl ToMessage for Error {
    fn to_message(&self) -> Message {
        match self {
            Self::File(path, source) => Message::new(path.display().to_string()).because(source),
            Self::UnknownName { kind, name, known } => {
                Message::new(format!("unknown {kind} {name:?}"))
                    .note(format!("the original has {known:?}"))
            }
            Self::Accounts(error) => error.to_message(),
            Self::Tls(ecconfigd_tls::Error::Owner(error)) => error.to_message(),
            Self::Tls(error) => Message::new(error.to_string()),
            Self::Git(error) => {
                Message::new(format!("cannot access a repository: {}", error.message()))
            }
        }
    }
}

impl Error {
    /// Fails if any of `names` is not in `known`.
    fn check_names<'a>(
        kind: &'static str,
        mut names: impl Iterator<Item = &'a String>,
        known: Vec<String>,
    ) -> Result<(), Self> {
        match names.find(|name| !known.contains(name)) {
            Some(name) => Err(Self::UnknownName { kind, name: name.clone(), known }),
            None => Ok(()),
        }
    }

    fn file(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::File(path.to_owned(), source)
    }
}
