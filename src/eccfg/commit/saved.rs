//! Takes proposed changes out of the working copy, so that the mail server cannot load them before they are approved.

use ecconfigd_agent::expire_scan;
use ecconfigd_base::print::{self, printable, printable_truncated_list};
use ecconfigd_client as client;
use ecconfigd_worktree::{SavedProposal, WorkingCopy, WorkingCopyLock};

use super::push::UnpushedCommit;
use crate::Error;
use crate::session::Session;

const MAX_LISTED: usize = 10;

/// Saves a copy of the proposal `name`, and calls `push` to send it. Unless the server has certainly not stored it,
/// the next process that locks the working copy resets the proposed files. Every reload needs that lock.
///
/// # Errors
/// The error from `push`, or [`Error::Worktree`] if the copy cannot be saved. Nothing is sent in that case.
pub fn with_saved_copy<T>(
    session: &Session,
    name: &str,
    commits: &[UnpushedCommit<'_>],
    push: impl FnOnce() -> Result<T, client::Error>,
) -> Result<T, Error> {
    let working_copy = session.working_copy()?;
    let commits: Vec<_> = commits.iter().map(|half| (half.checkout, half.commit)).collect();
    let saved = SavedProposal::save(&working_copy, name, &commits)?;
    let pushed = push();
    match &pushed {
        Err(error) if !error.is_outcome_unknown() => saved.discard(&working_copy.paths)?,
        _ => session.saved_proposals.borrow_mut().push(saved),
    }
    Ok(pushed?)
}

/// Resets the files of all proposals that are still in the working copy, and reports those of other processes.
///
/// # Errors
/// [`Error::Worktree`] if a file cannot be reset.
pub fn reset_proposed(
    session: &Session,
    lock: &WorkingCopyLock,
    working_copy: &WorkingCopy,
) -> Result<(), Error> {
    for saved in working_copy.editor(lock).reset_proposed()? {
        expire_scan(working_copy);
        if !session.saved_proposals.borrow().iter().any(|own| own.name == saved.name) {
            report(session, working_copy, &saved, false)?;
        }
    }
    Ok(())
}

/// Resets the files of the proposals that this command has sent, and reports the result. `is_confirmed` is whether the
/// server has confirmed the proposals. The working copy must not be locked.
pub fn finish(session: &Session, is_confirmed: bool) {
    if session.saved_proposals.borrow().is_empty() {
        return;
    }
    let finished = session.lock_working_copy().and_then(|(_lock, working_copy)| {
        let mut all = session.saved_proposals.take().into_iter();
        all.try_for_each(|saved| report(session, &working_copy, &saved, is_confirmed))
    });
    if let Err(error) = finished {
        session.output.error(format_args!(
            "cannot remove the proposed changes from the working copy\n  {error}\n\
             note: it cannot be updated until they are removed\n\
             hint: fix the problem, then run `eccfg pull`"
        ));
    }
}

fn report(
    session: &Session,
    working_copy: &WorkingCopy,
    saved: &SavedProposal,
    is_confirmed: bool,
) -> Result<(), Error> {
    let name = &saved.name;
    let edited = saved.edited_paths(working_copy)?;
    let reset = saved
        .paths()
        .filter(|&(path, is_local)| is_local && !edited.iter().any(|other| other == path));
    let reset: Vec<Vec<u8>> = reset.map(|(path, _)| path.to_vec()).collect();
    if is_confirmed && !reset.is_empty() {
        for path in &reset {
            session.output.info(format_args!("{:<15}{}", "Reverted", printable(path)));
        }
        session.output.info(format_args!(
            "Saved a copy of the changes in {}.",
            saved.files_directory(&working_copy.paths).display()
        ));
        if session.user.is_none() {
            let reload = "If the mail server on this node has already loaded them, reload it.";
            session.output.info(reload);
        }
    } else if !reset.is_empty() {
        // Printed even with `--quiet`, like the next one, because the files are not what the user expects.
        print::warning(format_args!(
            "saved and reverted the local changes that were sent as proposal {name}\n  {}\n\
             hint: to see whether the server has the proposal, run `eccfg changes`\n\
             hint: to get the changes back, run `eccfg changes restore {name}`",
            printable_truncated_list(&reset, MAX_LISTED)
        ));
    }
    if !edited.is_empty() {
        let note = match session.user {
            None => "note: the next reload on this node loads them without approval\n",
            Some(_) => "",
        };
        print::warning(format_args!(
            "these files of proposal {name} have other edits and were not reverted\n  {}\n{note}\
             hint: to review them, run `eccfg diff`",
            printable_truncated_list(&edited, MAX_LISTED)
        ));
    }
    Ok(())
}
