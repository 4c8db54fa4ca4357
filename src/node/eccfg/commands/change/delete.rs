//! `eccfg delete`: schedules files for deletion by the next commit.

use std::collections::BTreeSet;
use std::path::PathBuf;

use ecconfigd_api::output::FilesResult;
use ecconfigd_base::print::printable;
use ecconfigd_worktree::{FileStatus, WorkingCopy};

use crate::Error;
use crate::cli::paths::{is_within, resolve_unambiguous, versioned_path};
use crate::output::changes::print_file;
use crate::session::Session;

pub fn run(session: &Session, files: &[PathBuf], result: &mut FilesResult) -> Result<(), Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    let mut paths = BTreeSet::new();
    for file in files {
        let path = versioned_path(&working_copy, resolve_unambiguous(&working_copy, file)?)?;
        paths.extend(files_to_delete(&working_copy, &path)?);
    }
    let paths: Vec<Vec<u8>> = paths.into_iter().collect();
    working_copy.editor(&lock).delete(&paths)?;
    for path in paths {
        print_file(session.output, FileStatus::Deleted, &path, result);
    }
    Ok(())
}

/// The tracked files at or below a path. Fails if deleting them would lose uncommitted changes.
fn files_to_delete(working_copy: &WorkingCopy, path: &[u8]) -> Result<Vec<Vec<u8>>, Error> {
    let name = printable(path);
    if path.is_empty() {
        return Err(Error::refused("cannot delete the entire working copy", []));
    }
    let tracked = working_copy.tracked_files()?;
    let files: Vec<_> = tracked.into_iter().filter(|file| is_within(file, path)).collect();
    if files.is_empty() {
        return Err(Error::refused(
            format!("{name} is not under version control"),
            ["to delete an untracked file, use rm"],
        ));
    }
    for change in working_copy.changes()? {
        let changed = working_copy.path_of(&change);
        let would_be_lost = !matches!(change.status, FileStatus::Missing | FileStatus::Deleted);
        if would_be_lost && is_within(&changed, path) {
            let changed = printable(&changed);
            return Err(Error::refused(
                format!("cannot delete {name}: {changed} has uncommitted changes"),
                ["revert or remove the file first"],
            ));
        }
    }
    Ok(files)
}
