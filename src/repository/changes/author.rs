//! Authors of changes as git records them.

use ecconfigd_base::time::unix_now;
use git2::{Signature, Time};

use crate::{Author, Error};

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
