//! What a change means for proposals and scheduled changes: the records that it creates, and those that it blocks.

use ecconfigd_api::{AuditAction, BLOCKED_WARNING, BLOCKS_WARNING};
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::time::utc;
use ecconfigd_changes::proposals::{ForecastInput, ProposalAncestry};
use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_policy::access::Action;
use ecconfigd_policy::approval::PROPOSALS;
use ecconfigd_policy::schedule::check_time;
use ecconfigd_replication::Submission;

use ecconfigd_state::{
    AuditEvent, CANCELLED, ChangeOptions, ChangeTransition, ProposalPush, State, TransitionStep,
    WaitingChange,
};

use super::submit::{NewChange, PartUpdates};
use crate::login::token::AuthenticatedToken;
use crate::{Error, rollouts};

/// Maximum number of blocked changes that are reported to the author of a change.
const MAX_WARNINGS: usize = 10;

/// Adds a transition for each proposal that the change pushes or deletes. `branches` receives, for each part, the
/// further updates that those need. Blocks.
pub(super) fn add_transitions(
    change: &NewChange<'_>,
    recorded: &ChangeOptions,
    submission: &mut Submission,
    branches: &mut [Vec<RefCommand>],
) -> Result<(), Error> {
    let state = change.app.log.state();
    // The other part of a joint push is for the same branch.
    let first = &change.parts[0];
    for command in first.commands.iter().filter(|command| command.old != command.new) {
        // Deleting the branch of a cancelled change withdraws its content from readers.
        if let Some(name) = command.name.strip_prefix(CANCELLED)
            && let Some(record) = state.changes.named(first.name(), name)
        {
            if record.change.parts.len() > 1 {
                let text = format!("cannot delete cancelled/{name}: the change has another half");
                return Err(Error::Rejected(text.into()));
            }
            submission.transitions.push(record.transition(TransitionStep::Expire));
        }

        let Some(name) = command.name.strip_prefix(PROPOSALS) else { continue };
        let existing = state.changes.named(first.name(), name);
        let existing = existing.filter(|record| record.is_open() && !command.old.is_zero());
        if let Some(record) = existing {
            let is_movable = record.check_is_movable(first.name());
            is_movable.map_err(|rejection| Error::Rejected(rejection.to_message()))?;
        }
        if !command.new.is_zero() {
            let push = describe_push(change, recorded, &state, name, submission)?;
            submission.transitions.push(ChangeTransition::Push(push.into()));
            for (part, branches) in change.parts.iter().zip(branches.iter_mut()) {
                branches.extend(reuse_name(&state, part, name));
            }
        } else if let Some(record) = existing {
            let reason = format!("deleted by {}", change.caller.label());
            let step = TransitionStep::Cancel { reason, is_deployed: false };
            let updates = record.branch_updates(&state, first.name(), &step);
            // The push itself already deletes the proposal's branch.
            branches[0].extend(updates.into_iter().filter(|update| update.name != command.name));
            submission.transitions.push(record.transition(step));
        }
    }
    Ok(())
}

/// Deletes the branch of a cancelled change with this name, if there is one.
fn reuse_name(state: &State, part: &PartUpdates<'_>, name: &str) -> Option<RefCommand> {
    let name = format!("{CANCELLED}{name}");
    let old = state.value_of(part.name(), &name);
    (!old.is_zero()).then_some(RefCommand { name, old, new: Id::ZERO })
}

fn describe_push(
    change: &NewChange<'_>,
    recorded: &ChangeOptions,
    state: &State,
    name: &str,
    submission: &mut Submission,
) -> Result<ProposalPush, Error> {
    let NewChange { app, caller, options, .. } = *change;
    let subclusters: Vec<&str> = change.parts.iter().map(PartUpdates::name).collect();
    rollouts::prepare_for_change(app, caller, &subclusters, recorded)?;
    let mut push = ProposalPush {
        name: name.to_owned(),
        // The validation before its commit decides what the gates have to expect.
        options: ChangeOptions { expects_worse_mail: false, ..recorded.clone() },
        at: options.at,
        ..ProposalPush::default()
    };

    let branch = format!("{PROPOSALS}{name}");
    for part in &change.parts {
        let PartUpdates { subcluster, quarantine, commands } = *part;
        let Some(command) = commands.iter().find(|command| command.name == branch) else {
            continue;
        };
        let ancestry = ProposalAncestry::of(
            state,
            subcluster,
            quarantine,
            &caller.account().name,
            command.new,
        )?;
        push.contributions.extend(ancestry.contributions);

        if let Some(at) = options.at {
            push.builds_on.extend(ancestry.predecessor);
            check_schedule(change, state, &push, at)?;
            let subcluster = part.name();
            let commit = command.new;
            let what = format!(
                "scheduled change {name} to {subcluster} for {} (commit {commit})",
                utc(at)
            );
            let event = AuditEvent::in_subcluster(AuditAction::Schedule, subcluster, what);
            submission.intent.push(event);
        }
    }
    Ok(push)
}

fn check_schedule(
    change: &NewChange<'_>,
    state: &State,
    push: &ProposalPush,
    at: i64,
) -> Result<(), Error> {
    let reject = |reason: Message| {
        let summary = format!("cannot schedule a change for {}", utc(at));
        Error::Rejected(Message::new(summary).because(reason))
    };
    check_time(at, change.app.now()).map_err(|error| reject(error.to_string().into()))?;

    // A change ends with a program's token, so it could never be deployed.
    let deadline = change.caller.token().and_then(AuthenticatedToken::deadline);
    if let Some(expires) = deadline.filter(|deadline| *deadline <= at) {
        return Err(reject(
            Message::new(format!("the token expires earlier, at {}", utc(expires)))
                .hint("use a token that is valid for longer"),
        ));
    }

    // A change cannot be deployed before the one that it builds on.
    for earlier in &push.builds_on {
        let record = state.changes.named(&earlier.subcluster, &earlier.name);
        if let Some(due) = record.and_then(|record| record.conditions.at).filter(|due| *due > at) {
            return Err(reject(
                Message::new(format!(
                    "it builds on change {}, which is scheduled for {}",
                    earlier.name,
                    utc(due)
                ))
                .hint("choose a later time, or base the change on the newest revision"),
            ));
        }
    }
    Ok(())
}

/// A message for each waiting change that has a conflict because of `change`. `before` is the state before it was
/// applied, and `None` in a dry run. These are only warnings, so a failure omits them. Blocks.
pub(super) fn newly_blocked(change: &NewChange<'_>, before: Option<&State>) -> Vec<Message> {
    let NewChange { app, caller, .. } = *change;
    let is_relevant = |part: &&PartUpdates<'_>| {
        part.boot().is_some() || part.commands.iter().any(|moved| moved.name.starts_with(PROPOSALS))
    };
    let after = app.log.state();
    let mut affected: Vec<&WaitingChange> = Vec::new();
    for part in change.parts.iter().filter(is_relevant) {
        affected.extend(after.changes.with_part_in(part.name()));
    }
    affected.retain(|record| {
        record.is_open() && caller.may(app, Action::ReadFiles(record.subcluster()))
    });
    // A joint change is found through both of its parts.
    affected.sort_by_key(|record| record.version);
    affected.dedup_by_key(|record| record.version);
    if affected.is_empty() {
        return Vec::new();
    }

    let mut input = ForecastInput::of(&after, app.now());
    for part in &change.parts {
        // Even after a commit, because the state may be published after the response.
        if let Some(boot) = part.boot() {
            input.assume(part.name(), boot, part.quarantine.filter(|_| before.is_none()));
        }
    }
    let before = before.unwrap_or(&after);
    let earlier = ForecastInput::of(before, app.now()).forecast(&app.store);
    let (Ok(earlier), Ok(current)) = (earlier, input.forecast(&app.store)) else {
        return Vec::new();
    };

    let message = |record: &&WaitingChange| {
        let conflict = current.conflict(record).filter(|_| earlier.conflict(record).is_none())?;
        let known = before.changes.named(record.subcluster(), &record.name);
        // This push has created the record, so it is the blocked change and not the cause.
        if known.is_none_or(|known| known.version != record.version) {
            return Some(Message::new(BLOCKED_WARNING).detail(conflict));
        }
        let name = &record.name;
        let authors = record.proposed_by().join(" and ");
        Some(
            Message::new(format!("{BLOCKS_WARNING} {name} by {authors}"))
                .detail(conflict.summary())
                .hint(format!("to see it, run `eccfg changes {name}`")),
        )
    };
    affected.iter().filter_map(message).take(MAX_WARNINGS).collect()
}
