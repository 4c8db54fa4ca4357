//! `eccfg rollback` and `eccfg revert-revision`: undo revisions with a new one, and pull.

use ecconfigd_base::print::printable;
use ecconfigd_client as client;
use ecconfigd_worktree::{
    BOOT, Checkout, MergeConflict, MergeStrategy, WorkingCopy, WorkingCopyLock,
};
use git2::Oid;

use crate::Error;
use crate::agent::heads::fetch_newest;
use crate::agent::pull::pull;
use crate::agent::update::UpdateMode;
use crate::cli::args::UndoOptions;
use crate::commit::{NewCommit, PushedCommit, create_commit, print_result, push_commit};
use crate::history::reversal::{Extent, Reversal, other_half};
use crate::login::LoginAs;
use crate::output::diagnostics::tell_mistakes;
use crate::output::{changes, require_consent};
use crate::session::Session;
use crate::validate::Comparison;

/// With `is_manual`, conflicts are left to the person, in the files on disk.
pub fn run(
    session: &Session,
    options: &UndoOptions,
    extent: Extent,
    is_manual: bool,
) -> Result<(), Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    working_copy.ensure_no_conflicts()?;
    let number = if options.global { working_copy.checkouts.len() - 1 } else { 0 };
    let checkout = &working_copy.checkouts[number];
    let mut remote = session.connect(&working_copy, checkout, LoginAs::Caller)?;
    let mut commits = fetch_newest(session, &mut remote, &working_copy)?;
    let newest = commits[number];
    let reversal = Reversal::new(&working_copy, checkout, newest, &options.revision, extent)?;
    if !reversal.conflicts.is_empty() {
        if !is_manual {
            return Err(ensure_no_conflicts(session, &reversal.conflicts));
        }
        let commit = reversal.undone[0].commit.id();
        drop(reversal);
        return reverse_on_disk(session, &lock, working_copy, number, &commits, commit);
    }
    if reversal.before == reversal.after {
        print_result(session.output, checkout, None);
        drop((lock, remote));
        return pull(session, UpdateMode::default());
    }
    let before = commits.clone();
    let message = options.message.as_deref().unwrap_or(&reversal.message);
    let new = NewCommit { checkout, branch: BOOT, message };
    let commit = create_commit(session, &new, Some(newest), &reversal.after)?;
    commits[number] = commit;
    refuse_local_overlaps(session, &working_copy, &commits)?;
    // Other commands need not wait while a person reads.
    drop(lock);
    tell_of_other_half(session, &working_copy, number, &reversal, &commits)?;
    // What was live before is never refused: it may be needed again at once.
    let comparison = Comparison::of_commits(&working_copy, &before, &commits)?;
    tell_mistakes(session, &comparison, &comparison.judge_change()?);
    confirm(session, &working_copy, checkout, &reversal, options.yes)?;
    let revision = push_commit(session, &mut remote, &new, Some(newest), commit);
    let revision = revision.map_err(|error| overtaken(error, checkout))?.revision;
    let pushed = PushedCommit { commit, before: reversal.before, revision, is_rebased: false };
    print_result(session.output, checkout, Some(&pushed));
    drop(remote);
    pull_new_revision(session)
}

/// Brings the new revision here. Whatever hinders that, the other nodes get it.
fn pull_new_revision(session: &Session) -> Result<(), Error> {
    // As after a commit, whoever has made it has it first.
    session.skips_waves.set(true);
    pull(session, UpdateMode::default()).inspect_err(|error| {
        if !matches!(error, Error::Reload(_)) {
            session.output.error(
                "the new revision is committed and goes live on the other nodes; only this node does \
                 not have it yet, because:",
            );
        }
    })
}

/// Refuses to go on if the new revision could not be checked out here because of local changes.
/// `commits` are those to check out.
fn refuse_local_overlaps(
    session: &Session,
    working_copy: &WorkingCopy,
    commits: &[Oid],
) -> Result<(), Error> {
    let plan = working_copy.plan(commits, MergeStrategy::Abort)?;
    if plan.conflicts.is_empty() {
        return Ok(());
    }
    changes::print_conflicts(session.output, &plan.conflicts);
    Err(Error::refused(
        "nothing was committed, because local changes are in the way",
        ["commit them, or undo them with eccfg revert FILE"],
    ))
}

/// Names the revisions of the other repositories that were committed together with those that are undone.
fn tell_of_other_half(
    session: &Session,
    working_copy: &WorkingCopy,
    number: usize,
    reversal: &Reversal<'_>,
    commits: &[Oid],
) -> Result<(), Error> {
    let others = working_copy.checkouts.iter().zip(commits).enumerate();
    for (_, (other, newest)) in others.filter(|(other, _)| *other != number) {
        for revision in other_half(&reversal.undone, other, *newest)? {
            let (name, option) = (&other.subcluster, if number == 0 { "--global " } else { "" });
            session.output.warn(format_args!(
                "revision {revision} of {name} was committed together with this, and stays as it is; to undo it, \
                 too: eccfg revert-revision {option}{revision}"
            ));
        }
    }
    Ok(())
}

/// Shows what is undone, and asks. With `--yes` nobody looks at it: then only revisions are undone that
/// this node has, because whoever gives the command cannot know of others.
fn confirm(
    session: &Session,
    working_copy: &WorkingCopy,
    checkout: &Checkout,
    reversal: &Reversal<'_>,
    is_agreed: bool,
) -> Result<(), Error> {
    let unknown_here = reversal.unknown_here(working_copy, checkout)?;
    for line in reversal.description(checkout, &unknown_here) {
        match is_agreed {
            true => session.output.info(line),
            false => session.output.print(line),
        }
    }
    if is_agreed && !unknown_here.is_empty() {
        return Err(Error::refused(
            "nothing was committed, because this would undo revisions that this node does not have yet",
            ["eccfg pull --now brings them here, or leave out --yes to be asked"],
        ));
    }
    require_consent(session, is_agreed, "Undo this?")
}

/// Somebody else may have committed while the question was open.
fn overtaken(error: Error, checkout: &Checkout) -> Error {
    match error {
        Error::Remote(client::Error::Stale { .. }) => Error::refused(
            format!(
                "nothing was committed, because somebody has just committed to {}",
                checkout.subcluster
            ),
            ["repeat the command to see what it would undo now"],
        ),
        error => error,
    }
}

/// Lists the files in which that is so, and returns the error that says what to do.
pub fn ensure_no_conflicts(session: &Session, conflicts: &[MergeConflict]) -> Error {
    print_conflicts(session, conflicts);
    Error::refused(
        "nothing was changed, because later revisions have changed the same lines",
        ["with eccfg revert-revision --manual you decide in the files"],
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
        return Err(Error::refused(
            "nothing was changed, because this node does not have the newest revision",
            ["eccfg pull brings it here"],
        ));
    }
    let updated = working_copy.updater(lock).reverse(number, commit)?;
    changes::print_files(session.output, &updated);
    print_conflicts(session, &updated.conflicts);
    Err(Error::refused(
        "nothing was committed",
        [
            "edit the files with C until they are right, then run eccfg resolve and eccfg commit; the mail \
             server was not told to reload",
        ],
    ))
}
