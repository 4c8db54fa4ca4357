//! `eccfg add`: schedules new files for the next commit.

use std::path::PathBuf;

use ecconfigd_api::output::FilesResult;
use ecconfigd_worktree::{FileStatus, LocalChange};

use crate::Error;
use crate::cli::args::AddOptions;
use crate::cli::paths::resolve;
use crate::cli::selection::selected_changes;
use crate::output::changes::print_file;
use crate::session::Session;

pub fn run(session: &Session, options: &AddOptions, result: &mut FilesResult) -> Result<(), Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    let mut changes = selected_changes(&working_copy, &options.files)?;
    let resolve = |file: &PathBuf| resolve(&working_copy, file);
    let named: Vec<Vec<u8>> = options.files.iter().map(resolve).collect::<Result<_, _>>()?;
    let is_named = |change: &LocalChange| named.contains(&working_copy.path_of(change));
    changes.extend(working_copy.ignored_files()?.into_iter().filter(is_named));
    changes.retain(|change| matches!(change.status, FileStatus::Unknown | FileStatus::Ignored));
    working_copy.secrets().ensure_no_plaintext(&changes)?;
    for change in &changes {
        working_copy.editor(&lock).add(change)?;
        let path = working_copy.path_of(change);
        print_file(session.output, FileStatus::Added, &path, result);
    }
    session.output.info(if changes.is_empty() {
        "Nothing to add. `eccfg commit` always includes changes to tracked files."
    } else {
        "To commit the new files, run `eccfg commit`."
    });
    Ok(())
}
