//! `eccfg rollback` and `eccfg revert-revision`: commit a revision that undoes earlier ones, and pull it.

use ecconfigd_agent as agent;
use ecconfigd_agent::{UpdateMode, fetch_newest, pull};
use ecconfigd_base::json;
use ecconfigd_base::print::{self, printable};
use ecconfigd_client as client;
use ecconfigd_client::{PushResult, Remote};
use ecconfigd_worktree::{
    BOOT, Checkout, MergeConflict, MergeStrategy, WorkingCopy, WorkingCopyLock,
};
use git2::Oid;

use crate::Error;
use crate::cli::args::UndoOptions;
use crate::commands::rollout::{request_status, wait_for_commit};
use crate::commit::joint::{UnpushedCommit, propose_both, push_both};
use crate::commit::next_step::print_next_steps;
use crate::commit::{
    NewCommit, create_commit, must_propose, print_commit, print_result, print_revision, push_commit,
};
use crate::history::reversal::{Extent, Reversal, related_revisions};
use crate::login::LoginAs;
use crate::output::diagnostics::print_diagnostics;
use crate::output::{changes, require_confirmation};
use crate::session::{Session, only_on_node};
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
    let global = working_copy.checkouts.len() - 1;
    let first = if options.global { global } else { in_scope };
    if options.with_global.is_some() && first == global {
        return Err(Error::usage("--with-global requires a subcluster other than global", []));
    }
    let mut remote =
        session.connect(&working_copy, &working_copy.checkouts[first], LoginAs::Caller)?;
    let before = fetch_newest(session.agent(), &mut remote, &working_copy)?;
    let mut parts = Vec::new();
    for (number, named) in [(first, &options.revision)]
        .into_iter()
        .chain(options.with_global.iter().map(|named| (global, named)))
    {
        let checkout = &working_copy.checkouts[number];
        let reversal = Reversal::new(&working_copy, checkout, before[number], named, extent)?;
        let is_named =
            extent == Extent::OneRevision && named.trim_start_matches('r').parse::<u64>().is_ok();
        parts.push(Part { number, checkout, reversal, is_named });
    }
    if let Some(Part { number, reversal, .. }) =
        parts.iter().find(|part| !part.reversal.conflicts.is_empty())
    {
        // Resolving by hand ends in a separate commit, which would not be scheduled.
        if !is_manual || session.scheduled_at.get().is_some() {
            return Err(report_conflicts(session, reversal, *number != 0));
        }
        let (number, commit) = (*number, reversal.undone[0].commit.id());
        drop(parts);
        return reverse_on_disk(session, &lock, working_copy, number, &before, commit);
    }
    let message = options.message.clone().unwrap_or_else(|| parts[0].reversal.message.clone());
    parts.retain(|part| part.reversal.before != part.reversal.after);
    if parts.is_empty() {
        print_result(session.output, &working_copy.checkouts[first], None);
        drop((lock, remote));
        pull(session.agent(), UpdateMode::default())?;
        return wait_for_commit(session, &options.wait, &[]);
    }
    let mut commits = before.clone();
    for Part { number, checkout, reversal, .. } in &parts {
        let new = NewCommit { checkout, branch: BOOT, message: &message };
        commits[*number] = create_commit(session, &new, Some(before[*number]), &reversal.after)?;
    }
    ensure_no_local_conflicts(session, &working_copy, &commits, "undo")?;
    // Do not block other commands while waiting for confirmation.
    drop(lock);
    if let [only] = &parts[..] {
        warn_about_related_revisions(
            session,
            &working_copy,
            only.number,
            &only.reversal,
            &commits,
        )?;
    }
    // Validation errors do not block a rollback: this configuration was live before and may be needed urgently.
    let comparison = Comparison::of_commits(&working_copy, &before, &commits)?;
    print_diagnostics(session, &comparison, &comparison.validate_change()?);
    confirm(session, &mut remote, &working_copy, &parts, options.yes)?;
    let unpushed = parts.iter().map(|&Part { number, checkout, .. }| UnpushedCommit {
        checkout,
        parent: before[number],
        commit: commits[number],
    });
    let revisions = push(session, remote, &unpushed.collect::<Vec<_>>(), &message, options)?;
    pull_new_revision(session)?;
    wait_for_commit(session, &options.wait, &revisions)
}

/// What is undone in one repository.
struct Part<'a> {
    /// The index of the checkout.
    number: usize,
    checkout: &'a Checkout,
    reversal: Reversal<'a>,
    /// Whether the user has given the number of the only revision that is undone.
    is_named: bool,
}

/// Pushes the commits, together if there are two, and prints the result. Returns the subcluster and number of each revision.
fn push(
    session: &Session,
    mut remote: Remote,
    commits: &[UnpushedCommit<'_>],
    message: &str,
    options: &UndoOptions,
) -> Result<Vec<(String, u64)>, Error> {
    remote.push_options = options.waves.push_options();
    let mut results = Vec::new();
    if let &[own, global] = commits {
        remote.check_joint_push_access(&own.checkout.subcluster)?;
        match (!must_propose(session)).then(|| push_both(session, &mut remote, [own, global])) {
            None | Some(Err(client::Error::NeedsApproval(_))) => {
                let proposals = vec![propose_both(session, &mut remote, [own, global])?];
                return Err(Error::Proposed { proposals, options: options.waves.to_arguments() });
            }
            Some(result) => {
                results.extend(result.map_err(|error| explain_stale_push(error.into()))?)
            }
        }
    }
    let (mut revisions, mut proposals) = (Vec::new(), Vec::new());
    for (index, &UnpushedCommit { checkout, parent, commit }) in commits.iter().enumerate() {
        let new = NewCommit { checkout, branch: BOOT, message };
        let pushed = results.get(index).cloned().map(Ok);
        match pushed
            .unwrap_or_else(|| push_commit(session, &mut remote, &new, Some(parent), commit))
        {
            Ok(PushResult { revision: Some(revision), .. }) => {
                print_revision(session.output, checkout, revision);
                revisions.push((checkout.subcluster.clone(), revision));
            }
            Ok(_) => print_commit(session.output, commit),
            Err(Error::Proposed { proposals: new, .. }) => proposals.extend(new),
            Err(error) if revisions.is_empty() => return Err(explain_stale_push(error)),
            Err(error) => return Err(error),
        }
    }
    print_next_steps(session);
    match proposals.is_empty() {
        true => Ok(revisions),
        false => Err(Error::Proposed { proposals, options: options.waves.to_arguments() }),
    }
}

/// Pulls this node's assignment. The other nodes receive it even if this fails.
pub fn pull_new_revision(session: &Session) -> Result<(), Error> {
    // Not `pull --now`: the newest release may contain other commits that a freeze or a pause is holding back.
    pull(session.agent(), UpdateMode::default()).map_err(Error::from).inspect_err(|error| {
        if !matches!(error, Error::Agent(agent::Error::Reload(_))) {
            // Printed even with `--quiet`, or the error would suggest that nothing was committed.
            print::warning(
                "the new revision was committed and will reach the other nodes, but this node could not pull it",
            );
        }
    })
}

/// Fails if local changes would prevent checking out `commits` on this node.
pub fn ensure_no_local_conflicts(
    session: &Session,
    working_copy: &WorkingCopy,
    commits: &[Oid],
    verb: &str,
) -> Result<(), Error> {
    let plan = working_copy.plan(commits, MergeStrategy::Abort)?;
    if plan.conflicts.is_empty() {
        return Ok(());
    }
    changes::print_conflicts(session.output, &plan.conflicts);
    Err(Error::refused(
        format!(
            "cannot {verb}: the result conflicts with local changes\nnote: nothing was committed"
        ),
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

/// Shows what will be undone and asks for confirmation. `--yes` does not cover revisions that the user may not know
/// about.
fn confirm(
    session: &Session,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
    parts: &[Part<'_>],
    is_confirmed: bool,
) -> Result<(), Error> {
    let mut has_unknown = false;
    for Part { checkout, reversal, is_named, .. } in parts {
        let unpulled = reversal.unpulled(working_copy, checkout)?;
        for line in reversal.description(checkout, &unpulled) {
            match is_confirmed {
                true => session.output.info(line),
                false => session.output.print(line),
            }
        }
        if is_confirmed
            && !is_named
            && let Some(newest) = unpulled.iter().max()
        {
            // Most nodes never get a revision whose rollout goes wrong, but `eccfg rollout` shows it.
            let status = request_status(remote, &checkout.subcluster)?;
            has_unknown |=
                status.completed == status.revision || status.revision < Some(*newest as u64);
        }
    }
    if has_unknown {
        return Err(Error::refused(
            "--yes cannot undo revisions that you have not pulled\nnote: nothing was committed",
            [
                "to review them, run the command again without --yes",
                "to pull them, run `eccfg pull --now`",
            ],
        ));
    }
    require_confirmation(session, is_confirmed, "Undo these changes?")
}

/// Explains a push that failed because of a commit made during the confirmation prompt.
fn explain_stale_push(error: Error) -> Error {
    match error {
        Error::Remote(client::Error::Stale { subcluster }) => Error::refused(
            format!(
                "cannot undo: {subcluster} has just received a new revision\nnote: nothing was committed"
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

pub fn print_conflicts(session: &Session, conflicts: &[MergeConflict]) {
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
    ensure_at_newest(&working_copy, newest)?;
    let updated = working_copy.updater(lock).reverse(number, commit)?;
    json::changed(true);
    changes::print_files(session.output, &updated);
    print_conflicts(session, &updated.conflicts);
    let reload =
        only_on_node(session, ", and the mail server was not reloaded").unwrap_or_default();
    Err(Error::refused(
        format!("the files marked C have conflicts\nnote: nothing was committed{reload}"),
        ["edit the files, then run `eccfg resolve` and `eccfg commit`"],
    ))
}

/// Fails unless the commits `newest` are checked out, as `--manual` requires.
pub fn ensure_at_newest(working_copy: &WorkingCopy, newest: &[Oid]) -> Result<(), Error> {
    match working_copy.is_at(newest)? {
        true => Ok(()),
        false => Err(Error::refused(
            "--manual requires the latest revision, which you have not pulled",
            ["to update the working copy, run `eccfg pull`"],
        )),
    }
}
