//! `eccfg delete`: schedules files for deletion by the next commit.

use std::collections::BTreeSet;
use std::path::PathBuf;

use ecconfigd_base::print::printable;
use ecconfigd_worktree::{FileStatus, WorkingCopy};

use crate::Error;
use crate::cli::paths::{is_within, resolve_to_change};
use crate::session::Session;

pub fn run(session: &Session, files: &[PathBuf]) -> Result<(), Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    let mut paths = BTreeSet::new();
    for file in files {
        let path = resolve_to_change(&working_copy, file)?;
        paths.extend(files_to_delete(&working_copy, &path)?);
    }
    let paths: Vec<Vec<u8>> = paths.into_iter().collect();
    working_copy.editor(&lock).delete(&paths)?;
    for path in paths {
        session.output.info(format_args!("D    {}", printable(&path)));
    }
    Ok(())
}

/// The tracked files at or below a path. Fails if a file there holds something that no revision
/// has.
fn files_to_delete(working_copy: &WorkingCopy, path: &[u8]) -> Result<Vec<Vec<u8>>, Error> {
    let refuse = |why: &str| Err(Error::refused(format!("{} {why}", printable(path)), []));
    if path.is_empty() {
        return refuse("the whole working copy cannot be deleted");
    }
    let tracked = working_copy.tracked_files()?;
    let files: Vec<_> = tracked.into_iter().filter(|file| is_within(file, path)).collect();
    if files.is_empty() {
        return refuse("is not under version control: remove it with rm");
    }
    for change in working_copy.changes()? {
        let changed = working_copy.path_of(&change);
        let would_be_lost = !matches!(change.status, FileStatus::Missing | FileStatus::Deleted);
        if would_be_lost && is_within(&changed, path) {
            return refuse(&format!(
                "is not deleted: {} has changes that no revision has; revert or remove it first",
                printable(&changed)
            ));
        }
    }
    Ok(files)
}
