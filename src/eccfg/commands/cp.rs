//! `eccfg cp`: copies the files that are under version control, and takes the copies into the next commit.

use std::path::Path;

use super::transfer::Transfer;
use crate::Error;
use crate::printable::printable;
use crate::session::Session;

pub fn run(session: &Session, source: &Path, destination: &Path) -> Result<(), Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    let Transfer { from, to, tracked } = Transfer::check(&working_copy, source, destination)?;
    if tracked.is_empty() {
        return Err(Error::Refused(format!(
            "{} is not under version control: copy it with cp",
            printable(&from)
        )));
    }
    for file in tracked {
        let copy = [&to[..], &file[from.len()..]].concat();
        if working_copy.copy(&lock, &file, &copy)? {
            session.output.info(format_args!("A    {}", printable(&copy)));
        }
    }
    Ok(())
}
