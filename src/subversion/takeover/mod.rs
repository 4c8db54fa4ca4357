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

pub use original_site::{OriginalRepository, OriginalSite, SiteOptions, is_original_in_place};
pub use record::TakeoverRecord;
pub use rights::{MigratedRights, RoleSource};
pub use staging::Staging;

/// Why a takeover step failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file cannot be read, written or moved.
    #[error("{}: {}", .0.display(), .1)]
    File(PathBuf, io::Error),
    /// An option names a repository or account that does not exist on the original server.
    #[error("unknown {kind} {name:?}\nnote: the original has {known:?}")]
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
    #[error("cannot access a repository: {}", .0.message())]
    Git(#[from] git2::Error),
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
