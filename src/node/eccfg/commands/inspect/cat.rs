//! `eccfg cat`: prints a file at a given revision.

use std::path::Path;

use ecconfigd_base::print::printable;

use crate::Error;
use crate::cli::paths::resolve;
use crate::cli::selection::{only_revision, split_revision};
use crate::history::History;
use crate::session::Session;

pub fn run(session: &Session, revision: Option<&str>, file: &Path) -> Result<(), Error> {
    let working_copy = session.working_copy()?;
    let mut tree_path = resolve(&working_copy, file)?;
    let mut revision = revision;
    if let Some((named, path)) = split_revision(file).filter(|_| !working_copy.exists(&tree_path)) {
        tree_path = resolve(&working_copy, path)?;
        revision = only_revision(revision, Some(named))?;
    }
    let (checkout, path) = working_copy.locate(&tree_path);
    let commit = match revision {
        Some(text) => {
            History::for_argument(session, &working_copy, checkout, text)?.find(text)?.commit.id()
        }
        None => working_copy.head(checkout)?,
    };
    let files = checkout.files(Some(commit))?;
    let version = files.get(path).ok_or_else(|| {
        let revision = revision
            .map_or("the checked-out revision".to_owned(), |name| format!("revision {name}"));
        Error::refused(format!("file {} not found in {revision}", printable(&tree_path)), [])
    })?;
    let blob = checkout.repository.find_blob(version.id)?;
    session.output.print_bytes(blob.content())
}
