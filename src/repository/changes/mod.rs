//! How a committed change is applied to a repository.
//!
//! References move only in `write_refs`, which compares their old values under the lock that writes the
//! new ones, and does not wait for the disk (`unsynced`). Overrides, which administrators set beside the
//! content, are applied in `overrides`.

mod apply;
pub(super) mod early_visibility;
pub(super) mod journal;
mod operations;
pub(super) mod overrides;
pub(super) mod pack_batch;
pub(super) mod unsynced;
pub(super) mod write_refs;

use ecconfigd_base::time::unix_now;
use git2::{Signature, Time};

use crate::{Author, Error};

pub use apply::Applied;

/// This server as the author of a change that it makes now.
pub fn server_author() -> Author {
    let from = nix::unistd::gethostname().unwrap_or_default().to_string_lossy().into_owned();
    Author { who: Author::SERVER.to_owned(), from, when: unix_now() }
}

/// An author in the form that git uses in commits and reference logs.
pub(crate) fn signature(author: &Author) -> Result<Signature<'static>, Error> {
    let address = format!("{}@{}", author.who, author.from);
    Ok(Signature::new(&author.who, &address, &Time::new(author.when, 0))?)
}
