//! Takes proposed changes out of the working copy, so that the mail server cannot load them before they are approved.

use ecconfigd_agent::expire_scan;
use ecconfigd_api::output::FilesResult;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::print::{self, printable, printable_truncated_list};
use ecconfigd_worktree::{SavedProposal, WorkingCopy, WorkingCopyLock};

use crate::Error;
use crate::host::CommandHost;
use crate::session::Session;

const MAX_LISTED: usize = 10;

/// Resets the files of all proposals that are still in the working copy, and reports all but `own_proposal`.
pub fn reset_proposed(
    session: &Session,
    lock: &WorkingCopyLock,
    working_copy: &WorkingCopy,
    own_proposal: Option<&str>,
) -> Result<(), Error> {
    for saved in working_copy.editor(lock).reset_proposed()? {
        expire_scan(working_copy);
        if own_proposal != Some(saved.name.as_str()) {
            let is_confirmed = false;
            report(session, working_copy, &saved, is_confirmed)?;
        }
    }
    Ok(())
}

/// Resets the files of the proposal that this command has sent, and reports the result. `is_confirmed` is whether the
/// server has confirmed it. The working copy must not be locked.
pub fn finish(
    session: &Session,
    saved: &SavedProposal,
    is_confirmed: bool,
    result: &mut FilesResult,
) {
    let mut host = CommandHost::new(session, result);
    host.own_proposal = Some(&saved.name);
    // Taking the lock resets the files.
    let finished = match ecconfigd_agent::lock::acquire(host.agent()) {
        Ok((_lock, working_copy)) => report(session, &working_copy, saved, is_confirmed),
        Err(error) => Err(error.into()),
    };
    if let Err(error) = finished {
        session.output.error(
            Message::new("cannot remove the proposed changes from the working copy")
                .detail(error.to_cause())
                .note("it cannot be updated until they are removed")
                .hint("fix the problem, then run `eccfg pull`"),
        );
    }
}

/// Lists the files of a proposal that were reset, and warns about those that were not. Unless the server has just
/// confirmed the proposal, the reset itself is a warning too.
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
        print::warning(
            Message::new(format!(
                "saved and reverted the local changes that were sent as proposal {name}"
            ))
            .detail(printable_truncated_list(&reset, MAX_LISTED))
            .hint("to see whether the server has the proposal, run `eccfg changes`")
            .hint(format!("to get the changes back, run `eccfg changes restore {name}`")),
        );
    }
    if !edited.is_empty() {
        let note = "the next reload on this node loads them without approval";
        let summary =
            format!("these files of proposal {name} have other edits and were not reverted");
        print::warning(
            Message::new(summary)
                .detail(printable_truncated_list(&edited, MAX_LISTED))
                .notes(session.user.is_none().then_some(note))
                .hint("to review them, run `eccfg diff`"),
        );
    }
    Ok(())
}
