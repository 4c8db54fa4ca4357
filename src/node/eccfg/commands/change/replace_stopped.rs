//! Lets `eccfg commit` put the local edits in the place of stopped changes. After a stop, nodes return to the stable
//! release, so that is what the user has edited and tested.

use ecconfigd_api::ChangeSelector;
use ecconfigd_base::message::ToMessage;
use ecconfigd_worktree::WorkingCopy;

use crate::Error;
use crate::commands::rollout::{request_status, revert_command};
use crate::commit::draft::{ChangeRecipe, DraftChange};
use crate::commit::undo::Undo;
use crate::commit::{PushOutcome, Submitter};
use crate::history::History;
use crate::outcome::CreatedProposal;

const QUESTION: &str = "Revert the stopped changes, and commit your edits in their place?";

/// The undo of the stopped changes, if the working copy has none of them and a person is there to decide.
pub fn find<'a>(submitter: &mut Submitter<'_>, working_copy: &'a WorkingCopy) -> Option<Undo<'a>> {
    let options = submitter.options;
    let is_decided = options.dry_run || submitter.must_propose() || options.deploy.retry;
    // The edits may repeat the stopped change, so they have to follow the configured plan.
    if is_decided || options.deploy.now || !submitter.session.output.can_prompt() {
        return None;
    }
    // Without the offer, the commit waits behind the stop, with a warning.
    try_find(submitter, working_copy).unwrap_or_else(|error| {
        tracing::debug!("cannot offer to revert the stopped changes: {error}");
        None
    })
}

/// Returns `None` if there is no stop, if a stopped revision is checked out, or if the undo has conflicts.
fn try_find<'a>(
    submitter: &mut Submitter<'_>,
    working_copy: &'a WorkingCopy,
) -> Result<Option<Undo<'a>>, Error> {
    let Submitter { session, remote, .. } = submitter;
    let subcluster = &working_copy.own_checkout().subcluster;
    let Some(stop) = request_status(remote, subcluster)?.stop else { return Ok(None) };
    let selector = ChangeSelector::Stop(stop.change.to_string());
    let undo = Undo::new(session, remote, working_copy, subcluster, selector)?;
    for part in &undo.parts {
        let checked_out = History::of(working_copy, part.checkout)?.checked_out()?.number;
        if part.selected.revisions().any(|revision| revision <= checked_out as u64) {
            return Ok(None);
        }
    }
    Ok(undo.conflicts().is_empty().then_some(undo))
}

/// Drafts the commit, on top of any stopped changes that were not reverted.
pub fn draft<'a>(
    submitter: &mut Submitter<'_>,
    working_copy: &WorkingCopy,
    recipe: ChangeRecipe<'a>,
) -> Result<DraftChange<'a>, Error> {
    submitter.draft(recipe).map_err(|error| with_hint(submitter, working_copy, error))
}

/// Reverts the stopped changes if the user agrees. If that needs approval, returns the proposal, and the edits in
/// `recipe` have to wait.
pub fn offer_revert<'a>(
    submitter: &mut Submitter<'_>,
    working_copy: &'a WorkingCopy,
    recipe: &ChangeRecipe<'a>,
    undo: &'a Undo<'a>,
) -> Result<Option<CreatedProposal>, Error> {
    let mut preview = submitter.draft(ChangeRecipe::undoing(working_copy, undo))?;
    // One diff for both would hide an edit that repeats a stopped line.
    preview.append(recipe)?;
    let output = submitter.session.output;
    output.print("A rollout has stopped, and your working copy does not have the stopped changes.");
    for part in &undo.parts {
        part.description(&[])?.iter().for_each(|line| output.print(line));
    }
    if submitter.offer(&preview, QUESTION)? {
        revert(submitter, working_copy, undo)
    } else {
        Ok(None)
    }
}

/// Commits the undo as a change of its own, so that undoing the edits later does not bring back the stopped changes.
fn revert<'a>(
    submitter: &mut Submitter<'_>,
    working_copy: &'a WorkingCopy,
    undo: &'a Undo<'a>,
) -> Result<Option<CreatedProposal>, Error> {
    let session = submitter.session;
    // The options on the command line are for the edits.
    let options = std::mem::take(&mut submitter.remote.push_options);
    let draft = submitter.draft(ChangeRecipe::undoing(working_copy, undo))?;
    let outcome = submitter.push(draft, &undo.selector.undo_message());
    if !matches!(outcome, Ok(PushOutcome::Committed(_))) {
        session.output.note("your edits were not committed, because the revert has to come first");
    }
    if let PushOutcome::Proposed(proposal) = outcome? {
        return Ok(Some(proposal));
    }
    submitter.remote.push_options = options;
    // The notice for the edits describes the rollout of both.
    submitter.messages.next_steps.clear();
    Ok(None)
}

/// A pull does not help with edits that overlap stopped changes, because it does not get those.
fn with_hint(submitter: &mut Submitter<'_>, working_copy: &WorkingCopy, error: Error) -> Error {
    let Error::Refused(message) = error else { return error };
    let subcluster = &working_copy.own_checkout().subcluster;
    if let Ok(status) = request_status(&mut submitter.remote, subcluster)
        && let Some(command) = revert_command(&status, Some(subcluster))
    {
        let revert = format!("to revert the stopped changes first, {command}");
        let first_hint = message.own_hints().into_iter().next();
        return Error::Refused(message.to_cause().hint(revert).hints(first_hint));
    }
    Error::Refused(message)
}
