//! `eccfg rollback` and `eccfg revert-revision`: commit a revision that undoes earlier ones, and pull it.

use ecconfigd_base::print::{self, printable};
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
use crate::commit::next_step::print_delay;
use crate::commit::{NewCommit, PushedCommit, create_commit, print_result, push_commit};
use crate::history::reversal::{Extent, Reversal, related_revisions};
use crate::login::LoginAs;
use crate::output::diagnostics::print_diagnostics;
use crate::output::{changes, require_confirmation};
use crate::session::Session;
use crate::validate::Comparison;

/// With `is_manual`, conflicts are written to the working copy for the user to resolve.
pub fn run(
    session: &Session,
    options: &UndoOptions,
    extent: Extent,
    is_manual: bool,
) -> Result<(), Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    working_copy.ensure_no_conflicts()?;
    // Revision numbers must mean the same as in `eccfg log`, which follows `--wc`.
    let (in_scope, _) = working_copy.locate_index(&working_copy.paths.scope);
    let number = if options.global { working_copy.checkouts.len() - 1 } else { in_scope };
    let checkout = &working_copy.checkouts[number];
    let mut remote = session.connect(&working_copy, checkout, LoginAs::Caller)?;
    let mut commits = fetch_newest(session, &mut remote, &working_copy)?;
    let newest = commits[number];
    let reversal = Reversal::new(&working_copy, checkout, newest, &options.revision, extent)?;
    if !reversal.conflicts.is_empty() {
        if !is_manual {
            return Err(report_conflicts(session, &reversal, number != 0));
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
    ensure_no_local_conflicts(session, &working_copy, &commits)?;
    // Do not block other commands while waiting for confirmation.
    drop(lock);
    warn_about_related_revisions(session, &working_copy, number, &reversal, &commits)?;
    // Validation errors do not block a rollback: this configuration was live before and may be needed urgently.
    let comparison = Comparison::of_commits(&working_copy, &before, &commits)?;
    print_diagnostics(session, &comparison, &comparison.validate_change()?);
    confirm(session, &working_copy, checkout, &reversal, options.yes)?;
    let revision = push_commit(session, &mut remote, &new, Some(newest), commit);
    let revision = revision.map_err(|error| explain_stale_push(error, checkout))?.revision;
    let pushed = PushedCommit { commit, before: reversal.before, revision, is_rebased: false };
    print_result(session.output, checkout, Some(&pushed));
    match revision {
        Some(revision) => print_delay(session, remote, &checkout.subcluster, revision, false),
        None => drop(remote),
    }
    pull_new_revision(session)
}

/// Pulls the new revision. The other nodes receive it even if this fails.
fn pull_new_revision(session: &Session) -> Result<(), Error> {
    // As with a commit, the author's node does not wait for its wave.
    session.skips_waves.set(true);
    pull(session, UpdateMode::default()).inspect_err(|error| {
        if !matches!(error, Error::Reload(_)) {
            // Printed even with `--quiet`, or the error would suggest that nothing was committed.
            print::warning(
                "the new revision was committed and will reach the other nodes, but this node could not pull it",
            );
        }
    })
}

/// Fails if local changes would prevent checking out `commits` on this node.
fn ensure_no_local_conflicts(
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
        "cannot undo: the result conflicts with local changes\nnote: nothing was committed",
        ["commit the local changes, or discard them with `eccfg revert FILE`"],
    ))
}

/// Warns about revisions in the other repository that were committed together with the undone ones.
fn warn_about_related_revisions(
    session: &Session,
    working_copy: &WorkingCopy,
    number: usize,
    reversal: &Reversal<'_>,
    commits: &[Oid],
) -> Result<(), Error> {
    let others = working_copy.checkouts.iter().zip(commits).enumerate();
    for (_, (other, newest)) in others.filter(|(other, _)| *other != number) {
        for revision in related_revisions(&reversal.undone, other, *newest)? {
            let (name, option) = (&other.subcluster, if number == 0 { "--global " } else { "" });
            session.output.warn(format_args!(
                "revision {revision} of {name} was part of the same change and will not be undone\n\
                 hint: to undo it too, run `eccfg revert-revision {option}{revision}`"
            ));
        }
    }
    Ok(())
}

/// Shows what will be undone and asks for confirmation. With `--yes`, only revisions that this node has pulled can be
/// undone, because the user may not know about newer ones.
fn confirm(
    session: &Session,
    working_copy: &WorkingCopy,
    checkout: &Checkout,
    reversal: &Reversal<'_>,
    is_confirmed: bool,
) -> Result<(), Error> {
    let unpulled = reversal.unpulled(working_copy, checkout)?;
    for line in reversal.description(checkout, &unpulled) {
        match is_confirmed {
            true => session.output.info(line),
            false => session.output.print(line),
        }
    }
    if is_confirmed && !unpulled.is_empty() {
        return Err(Error::refused(
            "--yes cannot undo revisions that this node has not pulled\nnote: nothing was committed",
            [
                "to review them, run the command again without --yes",
                "to pull them, run `eccfg pull --now`",
            ],
        ));
    }
    require_confirmation(session, is_confirmed, "Undo these changes?")
}

/// Explains a push that failed because of a commit made during the confirmation prompt.
fn explain_stale_push(error: Error, checkout: &Checkout) -> Error {
    match error {
        Error::Remote(client::Error::Stale { .. }) => Error::refused(
            format!(
                "cannot undo: {} has just received a new revision\nnote: nothing was committed",
                checkout.subcluster
            ),
            ["run the command again to see what it would undo now"],
        ),
        error => error,
    }
}

/// Lists the conflicting files and returns the error to report.
fn report_conflicts(session: &Session, reversal: &Reversal<'_>, is_global: bool) -> Error {
    print_conflicts(session, &reversal.conflicts);
    let (option, revision) = (if is_global { "--global " } else { "" }, reversal.undone[0].number);
    Error::refused(
        "cannot undo: later revisions changed the same lines\nnote: nothing was changed",
        [&format!(
            "to resolve the conflicts manually, run `eccfg revert-revision --manual {option}{revision}`"
        )],
    )
}

fn print_conflicts(session: &Session, conflicts: &[MergeConflict]) {
    for conflict in conflicts {
        session.output.print(format_args!("C    {}", printable(conflict.path())));
    }
}

/// Undoes `commit` in the working copy only, so that the user can resolve the conflicts. `newest` lists the latest
/// commits, which must be checked out.
///
/// # Errors
/// Always fails. If nothing else goes wrong, [`Error::Refused`] explains the next step.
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
            "--manual requires the latest revision, which this node does not have",
            ["to update the working copy, run `eccfg pull`"],
        ));
    }
    let updated = working_copy.updater(lock).reverse(number, commit)?;
    changes::print_files(session.output, &updated);
    print_conflicts(session, &updated.conflicts);
    Err(Error::refused(
        "the files marked C have conflicts\nnote: nothing was committed, and the mail server was not reloaded",
        ["edit the files, then run `eccfg resolve` and `eccfg commit`"],
    ))
}
