//! `eccfg undo` and `eccfg rollback`: name the changes that the server is to undo.

use ecconfigd_api::output::CommitResult;
use ecconfigd_api::{ChangeSelector, CommitRequest, ListedChange, UndoTarget};
use ecconfigd_client::{Remote, percent_encode};
use ecconfigd_worktree::GLOBAL;

use crate::Error;
use crate::cli::args::{RollbackOptions, SubmitOptions, UndoOptions};
use crate::commands::promote::find_revision;
use crate::commands::{changes, proposals};
use crate::commit::Submitter;
use crate::commit::request::RequestedChange;
use crate::commit::submission::CommitSubmission;
use crate::connection::subcluster::chosen_subcluster;
use crate::history::plain_number;
use crate::login::LoginAs;
use crate::outcome::Completion;
use crate::output::require_confirmation;
use crate::session::Session;

pub fn undo(
    session: &Session,
    options: &UndoOptions,
    submission: &mut CommitSubmission,
) -> Result<Completion, Error> {
    let UndoOptions { global, submit, change } = options;
    let (mut remote, _) = session.connect_to_any(LoginAs::Caller)?;
    let name = || subcluster(session, *global);
    let target = match change.as_deref() {
        None => remote.get(&undo_path(&name()?))?,
        Some(text) if plain_number(text).is_some() => {
            find_in_history(session, &mut remote, name()?, text)?
        }
        Some(id) => match changes::find(session, &mut remote, id)? {
            Some(listed) => {
                // An account that is limited to another subcluster can give its own change the ID of one here.
                if let Ok(name) = name()
                    && proposals::split_name(id).0.is_none()
                    && !listed.subclusters.iter().any(|other| *other == name || other == GLOBAL)
                    && find_committed(session, &mut remote, name, id).is_ok()
                {
                    return Err(changes::ambiguous(id));
                }
                match listed.revisions.first() {
                    Some(span) => UndoTarget {
                        subcluster: span.subcluster.clone(),
                        undo: ChangeSelector::Revision(span.last),
                    },
                    None => return cancel(session, &listed, submit, &mut submission.result),
                }
            }
            None => {
                let prefix = proposals::split_name(id).0;
                let name = prefix.map_or_else(name, |prefix| Ok(prefix.to_owned()))?;
                find_committed(session, &mut remote, name, id)?
            }
        },
    };
    submit_undo(Submitter::new(session, submit, remote, None, submission), &target)
}

fn undo_path(subcluster: &str) -> String {
    format!("/subclusters/{}/undo", percent_encode(subcluster))
}

/// The change of the subcluster `name` or of `global` that has waited under this ID, or has such a commit.
fn find_committed(
    session: &Session,
    remote: &mut Remote,
    name: String,
    id: &str,
) -> Result<UndoTarget, Error> {
    let wanted = percent_encode(proposals::split_name(id).1);
    match remote.get(&format!("{}?id={wanted}", undo_path(&name)))? {
        Some(target) => Ok(target),
        None => find_in_history(session, remote, name, id),
    }
}

fn find_in_history(
    session: &Session,
    remote: &mut Remote,
    name: String,
    text: &str,
) -> Result<UndoTarget, Error> {
    let mut find = |subcluster: String| -> Result<UndoTarget, Error> {
        let number = find_revision(session, remote, &subcluster, text, |history, text| {
            history.find_change(text)
        })?;
        Ok(UndoTarget { subcluster, undo: ChangeSelector::Revision(number) })
    };
    // A commit ID may also be one of `global`.
    let is_id = text.bytes().all(|byte| byte.is_ascii_hexdigit());
    find(name)
        .or_else(|error| if is_id { find(GLOBAL.to_owned()).or(Err(error)) } else { Err(error) })
}

pub fn roll_back(
    session: &Session,
    options: &RollbackOptions,
    submission: &mut CommitSubmission,
) -> Result<Completion, Error> {
    let RollbackOptions { global, submit, revision } = options;
    let (mut remote, _) = session.connect_to_any(LoginAs::Caller)?;
    let subcluster = subcluster(session, *global)?;
    let revision = find_revision(session, &mut remote, &subcluster, revision, |history, text| {
        history.find(text)
    })?;
    let target = UndoTarget { subcluster, undo: ChangeSelector::After(revision) };
    submit_undo(Submitter::new(session, submit, remote, None, submission), &target)
}

fn submit_undo(submitter: Submitter<'_>, target: &UndoTarget) -> Result<Completion, Error> {
    let build = |_: &mut Remote, expected_revision| {
        Ok(CommitRequest {
            expected_revision,
            undo: Some(target.undo.clone()),
            ..CommitRequest::default()
        })
    };
    submitter.request(&RequestedChange {
        subcluster: &target.subcluster,
        build: &build,
        question: Some("Undo these changes?"),
        unchanged: &format!("Nothing to undo: the newest revision of {} no longer has that change.\nTo see what the nodes run, use `eccfg rollout`.", target.subcluster),
        pulls: true,
    })
}

/// Withdraws a proposal, or cancels a scheduled change.
fn cancel(
    session: &Session,
    change: &ListedChange,
    options: &SubmitOptions,
    result: &mut CommitResult,
) -> Result<Completion, Error> {
    if options.at.is_some() {
        return Err(Error::usage(
            format!(
                "cannot schedule the undo of change {}, because it is not committed yet",
                change.id
            ),
            [&format!(
                "to schedule a change after it, run `eccfg commit --at TIME --after {} FILE`",
                change.id
            )],
        ));
    }
    if !change.wait.state.has_ended() && (options.dry_run || !options.yes) {
        changes::show(session.output, change)?;
        if options.dry_run {
            session.output.info("Dry run: the change was not cancelled.");
            return Ok(Completion::Done);
        }
        require_confirmation(session, false, "Cancel this change, so that it is never deployed?")?;
    }
    let name = format!("{}/{}", change.subclusters.first().map_or("", String::as_str), change.id);
    result.local.changed = proposals::reject(session, &name, options.message.as_deref())?;
    Ok(Completion::Done)
}

/// The repository that revision numbers refer to. As in `eccfg log`, `--wc` can select `global`.
fn subcluster(session: &Session, is_global: bool) -> Result<String, Error> {
    if is_global {
        return Ok(GLOBAL.to_owned());
    }
    match session.working_copy_for_names() {
        Ok(own) if session.options.subcluster.is_none() => {
            chosen_subcluster(session, own.locate(&own.paths.scope).0)
        }
        _ => session.subcluster_or_own(None),
    }
}
