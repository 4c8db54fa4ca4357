//! Scheduled changes: proposals that the leader deploys at a set time, as their authors.
//! [`ecconfigd_policy::schedule`] decides whether it does. The same task removes old cancelled and rejected changes.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::{AuditAction, ErrorCode, Problem, ProposalStatus};
use ecconfigd_base::message::Message;
use ecconfigd_base::time::utc;
use ecconfigd_base::tunable::Tunable;
use ecconfigd_changes::active_settings;
use ecconfigd_changes::proposals::{MergeOutcome, Review};
use ecconfigd_policy::access::{self, Action};
use ecconfigd_policy::schedule::{
    CancelReason, CancelledChange, ScheduleDecision, ScheduleFacts, expiry_times,
};
use ecconfigd_replication::Submission;
use ecconfigd_repository as repository;
use ecconfigd_repository::Subcluster;
use ecconfigd_state::{
    AuditEvent, ChangePart, Conditions, Predecessor, State, TransitionStep, WaitingChange,
};
use tokio::task;
use tokio::time::sleep;

use crate::push::{PushOptions, submit_step};
use crate::subclusters::Administrator;
use crate::{App, Caller, Error, approval, notifications};

/// The longest sleep, in seconds, so that a step of the system clock is noticed.
const MAX_SLEEP: i64 = 10;
/// The backoff after a failure that may be temporary.
const BACKOFF: Duration = Duration::from_secs(2);
/// Maximum length of the reason that the server gives for a cancellation, in bytes.
const MAX_REASON: usize = 500;
/// How far the scheduler is ahead of the clock.
static HEAD_START: Tunable = Tunable::new("SCHEDULE_HEAD_START", Duration::ZERO);

/// Rejects deleting a subcluster with a pending change, which would otherwise vanish without a notification, and
/// return with the subcluster. In CONFLICT nothing can be cancelled, so that is no obstacle.
pub(crate) fn require_none_pending(app: &App, subcluster: &Subcluster) -> Result<(), Error> {
    let name = subcluster.name();
    let state = app.log.state();
    let open =
        state.changes.with_part_in(name.as_str()).into_iter().filter(|record| record.is_open());
    let pending = open.filter_map(|record| Some((record.conditions.at?, &record.name))).min();
    let Some((at, change)) = pending.filter(|_| subcluster.check_not_in_conflict().is_ok()) else {
        return Ok(());
    };
    let message = Message::new(format!(
        "cannot delete subcluster {name}: change {change} is scheduled for {}",
        utc(at)
    ))
    .hint(format!("to cancel it, run `eccfg undo {name}/{change}`"));
    Err(Problem::new(ErrorCode::Rejected, message).into())
}

/// Deploys, cancels and expires changes while this member is the leader. It is idle while there are none.
pub(crate) async fn run(app: Arc<App>) {
    let mut records = app.log.watch_waiting_changes();
    let mut logged = BTreeSet::new();
    loop {
        // Before the state is read, so that a record that changes afterward ends the sleep.
        records.mark_unchanged();
        let next = agenda(&app.log.state()).first().map(|item| item.time - now(&app));
        // A new or partitioned leader may not have the latest cancellations, accounts and rules.
        if next.is_some_and(|seconds| seconds <= 0)
            && app.log.is_leader()
            && app.log.catch_up().await.is_ok()
        {
            let worker = app.clone();
            let failures = task::spawn_blocking(move || process_due(&worker)).await;
            let failures = failures.unwrap_or_else(|error| BTreeSet::from([error.to_string()]));
            failures.difference(&logged).for_each(|failure| tracing::warn!("{failure}"));
            if !failures.is_empty() {
                sleep(BACKOFF).await;
            }
            logged = failures;
        }
        let seconds = next.unwrap_or_default().clamp(1, MAX_SLEEP).unsigned_abs();
        tokio::select! {
            _ = records.changed() => {}
            () = sleep(Duration::from_secs(seconds)), if next.is_some() => {}
        }
    }
}

fn now(app: &App) -> i64 {
    app.now().saturating_add_unsigned(HEAD_START.get().as_secs())
}

/// A change that will be due, or a cancelled one that will expire.
struct AgendaItem<'a> {
    time: i64,
    record: &'a WaitingChange,
}

/// In the order of their times. The forecast of conflicts assumes the same order.
fn agenda(state: &State) -> Vec<AgendaItem<'_>> {
    let mut items = Vec::new();
    for subcluster in state.subcluster_names() {
        let records = state.changes.listed_in(subcluster);
        let cancelled = records.iter().filter_map(|record| {
            let account = record.account.as_deref().unwrap_or_default();
            Some(CancelledChange { time: record.cancellation()?.time, name: &record.name, account })
        });
        let expiry = expiry_times(cancelled.collect());
        for record in &records {
            let due =
                if is_from_before_loss(state, record) { Some(0) } else { record.conditions.at };
            let time = expiry.get(record.name.as_str()).copied().or(due);
            items.extend(time.map(|time| AgendaItem { time, record }));
        }
    }
    items.sort_by_key(|item| (item.time, item.record.version));
    items
}

fn is_from_before_loss(state: &State, record: &WaitingChange) -> bool {
    let Conditions { at, timeline, .. } = record.conditions;
    at.is_some() && timeline != state.timeline(record.subcluster())
}

/// Returns a message for each change that has to be retried. Blocks.
fn process_due(app: &Arc<App>) -> BTreeSet<String> {
    let state = app.log.state();
    let due = agenda(&state).into_iter().take_while(|item| item.time <= now(app));
    let mut failures = BTreeSet::new();
    for AgendaItem { record, .. } in due {
        if let Err(error) = approval::retry_if_stale(|| process(app, record)) {
            let name = &record.name;
            let subcluster = record.subcluster();
            let cause = error.chain();
            failures.insert(format!(
                "cannot process scheduled change {name} for {subcluster}, will retry: {cause}"
            ));
        }
    }
    failures
}

fn process(app: &Arc<App>, due: &WaitingChange) -> Result<(), Error> {
    // A leader whose clock is wrong would deploy the change early, or cancel it as overdue.
    if !app.log.time().is_confirmed {
        return Err(Error::Unavailable(
            "no majority of the servers agrees on the time (see `ecconfigd members`)".into(),
        ));
    }

    // The change may have been replaced or cancelled since the agenda was read.
    let state = app.log.state();
    let record = state.changes.named(due.subcluster(), &due.name);
    let is_same = |record: &&WaitingChange| {
        record.version == due.version && record.is_open() == due.is_open()
    };
    let Some(record) = record.filter(is_same) else { return Ok(()) };
    let Some(at) = record.conditions.at.filter(|_| record.is_open()) else {
        return submit_step(app, record, TransitionStep::Expire, Submission::by_server());
    };

    let author = authorized_author(app, &state, record)?;
    let review = Review::of(&app.store, record)?;
    let mut status = approval::status_of(app, &state, &review)?;
    let outcome = review.merge_outcome()?;
    let is_pending = |earlier: &Predecessor| {
        let current = state.changes.named(&earlier.subcluster, &earlier.name);
        current.is_some_and(|current| current.version == earlier.version && current.is_open())
    };
    let facts = ScheduleFacts {
        at,
        is_from_before_loss: is_from_before_loss(&state, record),
        is_authorized: author.is_some(),
        has_pending_predecessor: record.conditions.builds_on.iter().any(is_pending),
        is_deployed: outcome == MergeOutcome::Unchanged,
        conflict: match outcome {
            MergeOutcome::Conflict(conflict) => Some(conflict.one_line()),
            MergeOutcome::Changed | MergeOutcome::Unchanged => None,
        },
        approvals: status.approved_by.len(),
        required: status.required,
    };

    let reason = match (facts.decide(now(app)), author) {
        (ScheduleDecision::Cancel(reason), _) => reason,
        (ScheduleDecision::Deploy, Some(author)) => {
            match deploy(&Administrator::check(app, &author)?, &state, &review, at, &mut status) {
                Err(error) if is_final(&error) => CancelReason::Rejected(error.chain()),
                result => return result,
            }
        }
        _ => return Ok(()),
    };
    record_cancellation(app, record, &reason, facts.is_deployed)
}

/// The author as a caller, if the credential that has scheduled the change may still commit it.
fn authorized_author(
    app: &App,
    state: &State,
    record: &WaitingChange,
) -> Result<Option<Caller>, Error> {
    let grant = approval::submitter_grant(app, state, record);
    let author = grant
        .and_then(|grant| Caller::acting_for(app, &grant.credential, Ipv4Addr::LOCALHOST.into()));
    let active = active_settings(&app.store)?;
    Ok(author.filter(|author| {
        let pushes = record.change.parts.iter().map(|part| Action::Push(&part.subcluster));
        let mut actions = pushes.chain([Action::Commit]);
        actions.all(|action| access::authorize(author.actor(), action, &active).is_ok())
    }))
}

fn deploy(
    author: &Administrator,
    state: &State,
    review: &Review,
    at: i64,
    status: &mut ProposalStatus,
) -> Result<(), Error> {
    let Administrator { app, caller, .. } = author;
    let record = &review.record;
    let mut submission =
        approval::with_supporters(app, caller, state, review, &status.approved_by)?;
    submission.intent = events(record, |subcluster| {
        format!("deployed change {} to {subcluster}, as scheduled for {}", record.name, utc(at))
    });

    // Nobody is there to read the notice of the commit.
    let obstacles = approval::forecast(app, caller, review, &Default::default(), None)?.obstacles;
    let delay = (!obstacles.is_empty())
        .then(|| format!("is committed, but has to wait for {}", obstacles.join(" and ")));
    if let Some(delay) = &delay {
        notifications::report_delay(app, record, delay)?;
    }

    let options = PushOptions { recorded: record.change.options.clone(), ..PushOptions::default() };
    approval::commit(author, review, &options, submission, status)?;
    if let Some(delay) = delay {
        let subcluster = record.subcluster();
        tracing::warn!(subcluster, "scheduled change {} for {subcluster} {delay}", record.name);
    }
    Ok(())
}

/// Whether the change itself was rejected. Anything else, such as a lost quorum, is retried during the grace period.
fn is_final(error: &Error) -> bool {
    use repository::Error::BadPack;
    match error {
        Error::Problem(problem) => problem.code != ErrorCode::Stale,
        Error::BadRequest(_) | Error::Repository(BadPack(_)) => true,
        Error::Secret(_) => !error.status().is_server_error(),
        _ => error.is_inapplicable(),
    }
}

fn record_cancellation(
    app: &App,
    record: &WaitingChange,
    reason: &CancelReason,
    is_deployed: bool,
) -> Result<(), Error> {
    let mut reason = reason.to_string();
    if reason.len() > MAX_REASON {
        let limit = reason.floor_char_boundary(MAX_REASON);
        reason.truncate(reason[..limit].rfind(' ').unwrap_or(limit));
        reason.push('…');
    }

    let intent = describe_cancellation(record, &reason);
    let step = TransitionStep::Cancel { reason: reason.clone(), is_deployed };
    submit_step(app, record, step, Submission { intent, ..Submission::by_server() })?;
    let name = &record.name;
    let subclusters: Vec<&str> =
        record.change.parts.iter().map(|part| part.subcluster.as_str()).collect();
    tracing::warn!(
        subcluster = record.subcluster(),
        "scheduled change {name} for {} was not deployed: {reason}; to see it, run \
         `eccfg changes {name}`",
        subclusters.join(" and ")
    );
    Ok(())
}

pub(crate) fn describe_cancellation(record: &WaitingChange, reason: &str) -> Vec<AuditEvent> {
    let by = record.proposed_by().join(" and ");
    events(record, |subcluster| {
        format!("cancelled scheduled change {} for {subcluster} by {by}: {reason}", record.name)
    })
}

/// One audit event for each subcluster of a change.
fn events(record: &WaitingChange, what: impl Fn(&str) -> String) -> Vec<AuditEvent> {
    let event = |ChangePart { subcluster, .. }: &ChangePart| {
        AuditEvent::in_subcluster(AuditAction::Schedule, subcluster, what(subcluster))
    };
    record.change.parts.iter().map(event).collect()
}
