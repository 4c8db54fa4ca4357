//! What the original ecconfigd has on this host, and what each part of it becomes.
//!
//! `original_site` finds it, with the help of `apache_conf`, and `rights` makes accounts and rules of its users.
//! `staging` holds the new server's files while the original still serves. `record` exchanges the two, and knows
//! the way back. The order of the steps is in `daemon/commands/takeover`.

mod apache_conf;
mod original_site;
mod record;
mod rights;
mod staging;

use std::io;
use std::path::{Path, PathBuf};

pub use original_site::{OriginalRepository, OriginalSite, SiteOptions, is_original_in_place};
pub use record::TakeoverRecord;
pub use rights::{CarriedRights, RoleSource};
pub use staging::Staging;

/// Why a step of a takeover has failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file cannot be read, written or moved.
    #[error("{}: {}", .0.display(), .1)]
    File(PathBuf, io::Error),
    /// An option names a repository or an account that the original does not have.
    #[error("unknown {kind} {name:?}\n  the original has: {known:?}")]
    UnknownName {
        /// `repository` or `account`.
        kind: &'static str,
        /// The value of the option.
        name: String,
        /// The names of this kind that exist.
        known: Vec<String>,
    },
    /// The accounts cannot be written.
    #[error(transparent)]
    Accounts(#[from] ecconfigd_accounts::Error),
    /// No certificate can be made.
    #[error(transparent)]
    Tls(#[from] ecconfigd_tls::Error),
    /// A new repository cannot be read or written.
    #[error("a repository cannot be used: {}", .0.message())]
    Git(#[from] git2::Error),
}

impl Error {
    /// Fails if one of `names` is not among those that are `known`.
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
