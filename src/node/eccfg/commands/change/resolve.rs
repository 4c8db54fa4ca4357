//! `eccfg resolve`: resolves the conflicts left by `eccfg pull --manual`.

use ecconfigd_api::output::FilesResult;
use ecconfigd_base::print::{printable, shell_quoted};
use ecconfigd_worktree::{ConflictSide, FileStatus, LocalChange, WorkingCopy};

use crate::Error;
use crate::cli::args::{AcceptedSide, ResolveOptions};
use crate::cli::selection::selected_changes;
use crate::session::Session;

/// The marker that opens a conflict.
const MARKER: &[u8] = b"<<<<<<< local";

pub fn run(
    session: &Session,
    options: &ResolveOptions,
    result: &mut FilesResult,
) -> Result<(), Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    let mut changes = selected_changes(&working_copy, &options.files)?;
    changes.retain(|change| change.status == FileStatus::Conflict);
    if changes.is_empty() {
        session.output.info(
            "No conflicts to resolve. If a pull was aborted by a conflict, run it again with --mine, \
             --theirs or --manual.",
        );
    }
    if side(options).is_none() && !options.revert {
        // Check all files first, so that a partial result is not mistaken for a complete one.
        changes.iter().try_for_each(|change| ensure_no_markers(&working_copy, change))?;
    }
    for change in changes {
        let editor = working_copy.editor(&lock);
        if options.revert {
            editor.revert(&change)?;
        } else if let Some(side) = side(options) {
            editor.resolve_with(&change, side)?;
        } else {
            editor.resolve(&change)?;
        }
        let path = working_copy.path_of(&change);
        session.output.info(format_args!("Resolved conflict in {}", printable(&path)));
        result.record("resolved", &path);
    }
    Ok(())
}

fn ensure_no_markers(working_copy: &WorkingCopy, change: &LocalChange) -> Result<(), Error> {
    let content = working_copy.content(change)?.unwrap_or_default();
    if !content.split(|&byte| byte == b'\n').any(|line| line.starts_with(MARKER)) {
        return Ok(());
    }
    let path = working_copy.path_of(change);
    Err(Error::refused(
        format!("{} still contains conflict markers", printable(&path)),
        [
            &format!("edit the file, then run `eccfg resolve {}`", shell_quoted(&path)),
            "to keep one side instead, add `--mine` or `--theirs`",
        ],
    ))
}

fn side(options: &ResolveOptions) -> Option<ConflictSide> {
    match options {
        ResolveOptions { mine: true, .. }
        | ResolveOptions { accept: Some(AcceptedSide::Mine), .. } => Some(ConflictSide::Local),
        ResolveOptions { theirs: true, .. }
        | ResolveOptions { accept: Some(AcceptedSide::Theirs), .. } => Some(ConflictSide::Upstream),
        _ => None,
    }
}
