//! What becomes of `eccfg revert-revision` where later revisions have changed the same lines.

use git2::Oid;

use crate::printable::printable;
use crate::session::Session;
use crate::working_copy::{MergeConflict, WorkingCopy, WorkingCopyLock};
use crate::{Error, update_messages};

/// Lists the files in which that is so, and returns the error that says what to do.
pub fn refuse_conflicts(session: &Session, conflicts: &[MergeConflict]) -> Error {
    print_conflicts(session, conflicts);
    Error::Refused(
        "nothing was changed, because later revisions have changed the same lines: with eccfg \
         revert-revision --manual you decide in the files"
            .to_owned(),
    )
}

fn print_conflicts(session: &Session, conflicts: &[MergeConflict]) {
    for conflict in conflicts {
        session.output.print(format_args!("C    {}", printable(conflict.path())));
    }
}

/// Undoes the revision `commit` in the files on disk alone, for the person to decide about conflicts.
/// `newest` are the newest revisions, which must be checked out.
///
/// # Errors
/// Always: [`Error::Refused`] tells the person what to do next, if nothing else fails.
pub fn reverse_on_disk(
    session: &Session,
    lock: &WorkingCopyLock,
    mut working_copy: WorkingCopy,
    number: usize,
    newest: &[Oid],
    commit: Oid,
) -> Result<(), Error> {
    if !working_copy.is_at(newest)? {
        return Err(Error::Refused(
            "nothing was changed, because this node does not have the newest revision: eccfg pull \
             brings it here"
                .to_owned(),
        ));
    }
    let updated = working_copy.reverse(lock, number, commit)?;
    update_messages::print_files(session.output, &updated);
    print_conflicts(session, &updated.conflicts);
    Err(Error::Refused(
        "nothing was committed: edit the files with C until they are right, then run eccfg resolve and \
         eccfg commit; the mail server was not told to reload"
            .to_owned(),
    ))
}
