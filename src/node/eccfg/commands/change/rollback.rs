//! `eccfg rollback` and `eccfg revert-revision`: commit a change that undoes earlier ones, and pull it.

use ecconfigd_agent as agent;
use ecconfigd_agent::{UpdateMode, fetch_newest, pull};
use ecconfigd_api::ChangeSelector;
use ecconfigd_api::output::FilesResult;
use ecconfigd_base::message::Message;
use ecconfigd_base::print::{self, printable};
use ecconfigd_client::Remote;
use ecconfigd_git::merge::revision::tree_of;
use ecconfigd_worktree::{MergeConflict, TreeChange, WorkingCopy, WorkingCopyLock};
use git2::Oid;

use super::later_global::GlobalChanges;
use crate::Error;
use crate::cli::args::{RevertRevisionOptions, RollbackOptions, SubmitOptions};
use crate::commands::rollout::request_status;
use crate::commands::setup::checkout::create_temporary_if_needed;
use crate::commit::draft::ChangeRecipe;
use crate::commit::review::{DraftValidation, ReviewRequest};
use crate::commit::submission::CommitSubmission;
use crate::commit::undo::Undo;
use crate::commit::{PushOutcome, Submitter, finish};
use crate::history::reversal::unpulled;
use crate::history::{History, date_of, request_accepted};
use crate::host::CommandHost;
use crate::login::LoginAs;
use crate::outcome::Completion;
use crate::output::changes;
use crate::session::{Session, only_on_node};

/// What the command line asks to undo.
struct UndoRequest<'a> {
    target: UndoTarget<'a>,
    is_global: bool,
    /// Whether conflicts are written to the working copy for the user to resolve.
    is_manual: bool,
    submit: &'a SubmitOptions,
}

/// A [`ChangeSelector`] as the user has typed it.
#[derive(Clone, Copy)]
enum UndoTarget<'a> {
    Revision(&'a str),
    After(&'a str),
    Stop(&'a str),
}

pub fn roll_back(
    session: &Session,
    options: &RollbackOptions,
    submission: &mut CommitSubmission,
) -> Result<Completion, Error> {
    let RollbackOptions { global, only, submit, revision } = options;
    let target = if *only { UndoTarget::Revision(revision) } else { UndoTarget::After(revision) };
    run(session, &UndoRequest { target, is_global: *global, is_manual: false, submit }, submission)
}

pub fn revert(
    session: &mut Session,
    options: &RevertRevisionOptions,
    submission: &mut CommitSubmission,
) -> Result<Completion, Error> {
    let RevertRevisionOptions { global, stop, manual, submit, revision } = options;
    let target = match revision {
        Some(revision) => UndoTarget::Revision(revision),
        None => UndoTarget::Stop(stop.as_deref().unwrap_or_default()),
    };
    prepare_checkout(session, *manual)?;
    run(
        session,
        &UndoRequest { target, is_global: *global, is_manual: *manual, submit },
        submission,
    )
}

/// Creates a temporary checkout if `--subcluster` names another one than the working copy's.
///
/// # Errors
/// [`Error::Usage`] if `is_manual`, because the user could not resolve conflicts there.
pub fn prepare_checkout(session: &mut Session, is_manual: bool) -> Result<(), Error> {
    session.temporary_checkout = create_temporary_if_needed(session)?;
    if is_manual && session.temporary_checkout.is_some() {
        let own = session.subcluster_or_own(None)?;
        let hint = format!("run `eccfg checkout {own}`, then repeat the command in that directory");
        return Err(Error::usage(format!("--manual requires a working copy of {own}"), [&hint]));
    }
    Ok(())
}

/// Commits the undo on top of the latest revisions, and pulls it. Conflicts fail the command, and `--manual` also
/// writes them to the working copy.
fn run(
    session: &Session,
    request: &UndoRequest<'_>,
    submission: &mut CommitSubmission,
) -> Result<Completion, Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    working_copy.ensure_no_conflicts()?;
    // Revision numbers must mean the same as in `eccfg log`, which follows `--wc`.
    let (in_scope, _) = working_copy.locate_index(&working_copy.paths.scope);
    let index = if request.is_global { working_copy.checkouts.len() - 1 } else { in_scope };
    let checkout = &working_copy.checkouts[index];
    let mut remote = session.connect(&working_copy, checkout, LoginAs::Caller)?;
    let newest = fetch_newest(session.agent(), &mut remote, &working_copy)?;
    let accepted = request_accepted(&mut remote, &checkout.subcluster)?;
    let history = History::of(&working_copy, checkout)?.dated(&accepted);
    let selector = match request.target {
        UndoTarget::Revision(text) => {
            ChangeSelector::Revision(history.find_change(text)?.number as u64)
        }
        UndoTarget::After(text) => ChangeSelector::After(history.find(text)?.number as u64),
        UndoTarget::Stop(id) => ChangeSelector::Stop(id.to_owned()),
    };
    let undo = Undo::new(session, &mut remote, &working_copy, &checkout.subcluster, selector)?;
    if let Some(global) = working_copy.checkouts.get(index + 1) {
        let mut changes = || GlobalChanges::load(session, &mut remote, &working_copy, global);
        match request.target {
            UndoTarget::After(text) if date_of(text).is_some() => {
                changes()?.ensure_restored(&undo, text, history.find(text)?.number)?;
            }
            UndoTarget::Revision(text) if text.eq_ignore_ascii_case("HEAD") => {
                let head = history.find(text)?;
                if let Some(warning) = changes()?.warning_about_head(&head, &accepted)? {
                    session.output.warn(warning);
                }
            }
            _ => {}
        }
    }

    if !undo.conflicts().is_empty() {
        if !request.is_manual {
            return Err(report_conflicts(session, &undo, index != 0));
        }
        let changes = reversed_trees(&undo)?;
        drop(undo);
        ensure_at_newest(&working_copy, &newest)?;
        return merge_on_disk(
            session,
            &lock,
            working_copy,
            &changes,
            "eccfg commit",
            &mut submission.result.local,
        );
    }

    let mut submitter = Submitter::new(session, request.submit, remote, lock, submission);
    let draft = submitter.draft(ChangeRecipe::undoing(&working_copy, &undo))?;
    if undo.parts.iter().any(|part| part.selected.kept.is_some()) {
        session.output.note(
            Message::new("the settings in global/ecconfigd.conf stay as they are")
                .hint("to undo a change to them, run `eccfg revert-revision --global REVISION`"),
        );
    }
    if !draft.parts.is_empty() {
        submitter.ensure_no_local_conflicts(&working_copy, &draft, "undo")?;
        list_and_check_revisions(session, &mut submitter.remote, &working_copy, &undo, request)?;
    }
    let review = ReviewRequest {
        working_copy: &working_copy,
        question: Some("Undo these changes?"),
        // This configuration was live before, and may be needed urgently.
        validation: DraftValidation::Report,
    };
    if !submitter.review(&draft, &review)? {
        return Ok(Completion::Done);
    }

    let default = undo.selector.undo_message();
    let message = request.submit.message.as_deref().unwrap_or(&default);
    let pushed = match submitter.push(draft, message)? {
        PushOutcome::Committed(pushed) => pushed,
        PushOutcome::Proposed(proposal) => return Ok(Completion::Proposed(proposal)),
    };
    let committed = submitter.report(&pushed);
    pull_result(session, !pushed.is_empty(), &mut submission.result.local)?;
    finish(session, &request.submit.wait, &committed)
}

/// Pulls this node's assignment, unless the checkout is temporary.
pub fn pull_result(
    session: &Session,
    has_committed: bool,
    result: &mut FilesResult,
) -> Result<(), Error> {
    if session.temporary_checkout.is_some() {
        return Ok(());
    }
    let host = CommandHost::new(session, result);
    // Not `pull --now`: the newest release may contain other commits that a freeze or a pause is holding back.
    pull(host.agent(), UpdateMode::default()).map_err(Error::from).inspect_err(|error| {
        if has_committed && !matches!(error, Error::Agent(agent::Error::Reload(_))) {
            // Printed even with `--quiet`, or the error would suggest that nothing was committed.
            print::warning(
                "the new revision was committed and will reach the other nodes, but this node could not pull it",
            );
        }
    })
}

/// Lists the revisions to undo.
///
/// # Errors
/// [`Error::Refused`] if `--yes` would confirm revisions that the user may not know about.
fn list_and_check_revisions(
    session: &Session,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
    undo: &Undo<'_>,
    request: &UndoRequest<'_>,
) -> Result<(), Error> {
    let is_confirmed = request.submit.yes && !request.submit.dry_run;
    // Unlike a number or the ID of a stop, HEAD and "everything after" may include commits that have just arrived.
    let is_named = match request.target {
        UndoTarget::Revision(text) => text.trim_start_matches('r').parse::<u64>().is_ok(),
        UndoTarget::After(_) => false,
        UndoTarget::Stop(_) => true,
    };
    let mut has_unknown = false;
    for part in &undo.parts {
        let unpulled = unpulled(working_copy, part.checkout, &part.revisions()?)?;
        if !(is_confirmed && session.output.is_quiet) {
            part.description(&unpulled)?.iter().for_each(|line| session.output.print(line));
        }
        if is_confirmed
            && !is_named
            && let Some(newest) = unpulled.iter().max()
        {
            // Most nodes never get a revision whose rollout goes wrong, but `eccfg rollout` shows it.
            let status = request_status(remote, &part.checkout.subcluster)?.without_released();
            has_unknown |=
                status.completed == status.revision || status.revision < Some(*newest as u64);
        }
    }
    if has_unknown {
        return Err(Error::refused(
            Message::new("--yes cannot undo revisions that you have not pulled")
                .note("nothing was committed"),
            [
                "to review them, run the command again without --yes",
                "to pull them, run `eccfg pull --now`",
            ],
        ));
    }
    Ok(())
}

/// Lists the conflicting files and returns the error to report.
fn report_conflicts(session: &Session, undo: &Undo<'_>, is_global: bool) -> Error {
    print_conflicts(session, &undo.conflicts());
    let option = if is_global { "--global " } else { "" };
    let hints = match &undo.selector {
        ChangeSelector::Revision(revision) => vec![format!(
            "to resolve the conflicts manually, run `eccfg revert-revision --manual {option}{revision}`"
        )],
        ChangeSelector::After(_) => {
            vec!["revert those revisions first; to find them, run `eccfg log FILE`".to_owned()]
        }
        ChangeSelector::Stop(_) => {
            let retry = "to revert only the cause and roll out the rest, run `eccfg revert-revision --retry REVISION`";
            rollback_hint(session, undo).into_iter().chain([retry.to_owned()]).collect()
        }
    };
    let message = Message::new("cannot undo: later revisions changed the same lines")
        .note("nothing was changed");
    Error::Refused(message.hints(hints))
}

/// How to undo the changes together with the later ones that conflict.
fn rollback_hint(session: &Session, undo: &Undo<'_>) -> Option<String> {
    let part = undo.parts.iter().find(|part| !part.merged.conflicts.is_empty())?;
    let base = part.selected.revisions().last()?.checked_sub(1)?;
    let option = if part.index == 0 { "" } else { "--global " };
    let place = session
        .temporary_checkout
        .as_ref()
        .map(|_| format!(" in a working copy of {}", part.checkout.subcluster));
    Some(format!(
        "to undo the later revisions too, run `eccfg rollback {option}{base}`{}",
        place.unwrap_or_default()
    ))
}

pub fn print_conflicts(session: &Session, conflicts: &[MergeConflict]) {
    for conflict in conflicts {
        session.output.print(format_args!("C    {}", printable(conflict.path())));
    }
}

fn reversed_trees(undo: &Undo<'_>) -> Result<Vec<TreeChange>, Error> {
    let mut changes = Vec::new();
    for part in &undo.parts {
        for span in &part.selected.spans {
            let from = tree_of(&part.checkout.repository, span.commit)?;
            let to = tree_of(&part.checkout.repository, span.parent)?;
            changes.push(TreeChange { checkout: part.index, from, to });
        }
    }
    Ok(changes)
}

/// Merges changes into the working copy only, so that the user can resolve the conflicts and run `commit_command`.
///
/// # Errors
/// Always fails. If nothing else goes wrong, [`Error::Refused`] explains the next step.
pub fn merge_on_disk(
    session: &Session,
    lock: &WorkingCopyLock,
    mut working_copy: WorkingCopy,
    merged: &[TreeChange],
    commit_command: &str,
    result: &mut FilesResult,
) -> Result<Completion, Error> {
    let updated = working_copy.updater(lock).merge_changes(merged)?;
    result.changed.mark();
    changes::print_files(session.output, &updated, result);
    print_conflicts(session, &updated.conflicts);
    let reload =
        only_on_node(session, ", and the mail server was not reloaded").unwrap_or_default();
    Err(Error::refused(
        Message::new("the files marked C have conflicts")
            .note(format!("nothing was committed{reload}")),
        [&format!("edit the files, then run `eccfg resolve` and `{commit_command}`")],
    ))
}

/// Fails unless the commits `newest` are checked out, as `--manual` requires.
pub fn ensure_at_newest(working_copy: &WorkingCopy, newest: &[Oid]) -> Result<(), Error> {
    if working_copy.is_at(newest)? {
        return Ok(());
    }
    Err(Error::refused(
        "--manual requires the latest revision, which you have not pulled",
        ["to update the working copy, run `eccfg pull`"],
    ))
}
