//! `eccfg resolve`: ends the conflicts that `eccfg pull --manual` has left.

use ecconfigd_base::print::printable;
use ecconfigd_worktree::{ConflictSide, FileStatus, LocalChange, WorkingCopy};

use crate::Error;
use crate::cli::args::{AcceptedSide, ResolveOptions};
use crate::cli::selection::selected_changes;
use crate::session::Session;

/// The first line of a conflict in a file.
const MARKER: &[u8] = b"<<<<<<< local";

pub fn run(session: &Session, options: &ResolveOptions) -> Result<(), Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    let mut changes = selected_changes(&working_copy, &options.files)?;
    changes.retain(|change| change.status == FileStatus::Conflict);
    if changes.is_empty() {
        session.output.info(
            "No file is marked as in conflict. If a pull was refused because changes overlap, repeat it \
             with --mine, --theirs or --manual.",
        );
    }
    if side(options).is_none() && !options.revert {
        // Before anything is resolved: half of it would be taken for all.
        changes.iter().try_for_each(|change| refuse_markers(&working_copy, change))?;
    }
    for change in changes {
        match side(options) {
            _ if options.revert => working_copy.editor(&lock).revert(&change)?,
            Some(side) => working_copy.editor(&lock).resolve_with(&change, side)?,
            None => working_copy.editor(&lock).resolve(&change)?,
        }
        let path = working_copy.path_of(&change);
        session.output.info(format_args!("Resolved conflict of {}", printable(&path)));
    }
    Ok(())
}

/// Refuses a file in which a person has not decided yet.
fn refuse_markers(working_copy: &WorkingCopy, change: &LocalChange) -> Result<(), Error> {
    let content = working_copy.content(change)?.unwrap_or_default();
    if !content.split(|&byte| byte == b'\n').any(|line| line.starts_with(MARKER)) {
        return Ok(());
    }
    let path = working_copy.path_of(change);
    Err(Error::refused(
        format!("{0} still has the markers of the conflict", printable(&path)),
        [&format!(
            "edit it until it is right and resolve it again, or take one side of what overlaps with eccfg \
             resolve --mine {0} or --theirs {0}",
            printable(&path)
        )],
    ))
}

/// The side that the command line names.
fn side(options: &ResolveOptions) -> Option<ConflictSide> {
    match options {
        ResolveOptions { mine: true, .. }
        | ResolveOptions { accept: Some(AcceptedSide::Mine), .. } => Some(ConflictSide::Local),
        ResolveOptions { theirs: true, .. }
        | ResolveOptions { accept: Some(AcceptedSide::Theirs), .. } => Some(ConflictSide::Upstream),
        _ => None,
    }
}
