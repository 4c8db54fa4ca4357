//! Undoes local changes that nobody has committed, if administrators want that (`drift = restore`).

use std::time::Duration;

use crate::Error;
use crate::node_status::is_of_node;
use crate::printable::printable;
use crate::reload::{clear_pending, is_pending, set_pending};
use crate::session::Session;
use crate::settings::node_settings;
use crate::working_copy::{LocalChange, WorkingCopy, WorkingCopyLock};

/// Puts back changed and deleted files, and keeps each edit beside its file. Files that were added stay. Nothing is
/// done while somebody may still be at work: all of them must have been left alone for some time. If `reloads` is
/// set, the mail server has to reload afterwards.
///
/// # Errors
/// If the tree or a repository cannot be read or changed. What can be undone is undone all the same.
pub fn restore_files(
    session: &Session,
    working_copy: &WorkingCopy,
    reloads: bool,
) -> Result<(), Error> {
    let Some(quiet_time) = node_settings(working_copy).restore_after else { return Ok(()) };
    if !is_of_node(session, working_copy)? || undoable_changes(working_copy)?.is_empty() {
        return Ok(());
    }
    let Some((lock, working_copy)) = session.lock_unless_busy(true)? else { return Ok(()) };
    let changes = undoable_changes(&working_copy)?;
    let is_quiet = |change| is_left_alone(&working_copy, change, quiet_time);
    if changes.is_empty() || !changes.iter().all(is_quiet) {
        return Ok(());
    }
    let must_note = reloads && !is_pending(&working_copy.paths);
    if must_note {
        set_pending(&working_copy.paths)?;
    }
    let undone = changes.iter().map(|change| undo(session, &lock, &working_copy, change));
    let undone: Vec<Result<(), Error>> = undone.collect();
    if must_note && undone.iter().all(Result::is_err) {
        clear_pending(&working_copy.paths)?;
    }
    undone.into_iter().collect()
}

/// Puts one file back.
fn undo(
    session: &Session,
    lock: &WorkingCopyLock,
    working_copy: &WorkingCopy,
    change: &LocalChange,
) -> Result<(), Error> {
    let kept = working_copy.set_aside(lock, change)?;
    working_copy.revert(lock, change)?;
    let path = working_copy.path_of(change);
    let kept = kept.map_or(String::new(), |kept| format!(", and is kept in {}", printable(&kept)));
    session.output.warn(format_args!(
        "{} was changed here and not committed. The change was undone{kept}",
        printable(&path)
    ));
    Ok(())
}

/// The changes of files that were committed once: there is something to put back.
fn undoable_changes(working_copy: &WorkingCopy) -> Result<Vec<LocalChange>, Error> {
    let mut changes = working_copy.changes()?;
    changes.retain(|change| change.before.is_some());
    Ok(changes)
}

/// Whether nobody has touched a file for some time. A time in the future says nothing.
fn is_left_alone(working_copy: &WorkingCopy, change: &LocalChange, time: Duration) -> bool {
    let age = working_copy.last_touched(change).and_then(|touched| touched.elapsed().ok());
    age.is_none_or(|age| age >= time)
}
