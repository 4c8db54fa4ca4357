//! Applies committed changes to a repository.
//!
//! Refs are updated only in `write_refs`, which compares the old values and writes the new ones under the same lock.
//! Syncing is deferred (`unsynced`). `overrides` applies the per-subcluster state that administrators set.

mod apply;
pub(super) mod intent_record;
mod operations;
pub(super) mod overrides;
pub(super) mod unsynced;
pub(super) mod write_refs;

use ecconfigd_base::time::unix_now;
use git2::{Signature, Time};

use crate::{Author, Error};

pub use apply::Applied;

/// Returns the author for a server-initiated change, with the current time.
pub fn server_author() -> Author {
    let from = nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned();
    Author { who: Author::SERVER.to_owned(), from, when: unix_now() }
}

/// Converts an author to the ident used in commits and reflogs.
///
/// # Errors
/// If git does not accept the name.
pub fn signature(author: &Author) -> Result<Signature<'static>, Error> {
    let address = format!("{}@{}", author.who, author.from);
    Ok(Signature::new(&author.who, &address, &Time::new(author.when, 0))?)
}
