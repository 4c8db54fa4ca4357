//! Scheduled changes: proposals that the leader deploys at a set time, as their authors.
//! [`ecconfigd_policy::schedule`] decides whether it does.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::{AuditAction, ErrorCode, Problem, ProposalStatus};
use ecconfigd_base::message::Message;
use ecconfigd_base::time::utc;
use ecconfigd_changes as changes;
use ecconfigd_changes::active_settings;
use ecconfigd_changes::proposals::{
    OpenProposal, ProposalHalf, ProposalRefs, Review, ScheduleEntry, ScheduleRefs,
};
use ecconfigd_git::protocol::RefCommand;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::PolicyRejection;
use ecconfigd_policy::access::{self, Action};
use ecconfigd_policy::approval::PROPOSALS;
use ecconfigd_policy::schedule::{
    CancelReason, CancelledChange, MAX_CANCELLED, Schedule, ScheduleDecision, ScheduleFacts,
    check_time, expiry_times,
};
use ecconfigd_replication::Submission;
use ecconfigd_repository as repository;
use ecconfigd_repository::{Author, RefUpdate, Subcluster};
use ecconfigd_state::{AuditEvent, Operation, RefTransaction, State, SubclusterChange};
use tokio::task;
use tokio::time::sleep;

use crate::changes::ChangeListener;
use crate::push::{Push, PushOptions};
use crate::subclusters::Administrator;
use crate::{App, Caller, Error, approval};

/// How many times a deployment or a cancellation is attempted at once when it races with other changes.
const MAX_ATTEMPTS: usize = 6;
/// The longest sleep, in seconds, so that a step of the system clock is noticed.
const MAX_SLEEP: i64 = 10;
/// The backoff after a failure that may be temporary.
const BACKOFF: Duration = Duration::from_secs(2);

/// The pending changes of a subcluster, the next one first, followed by the most recently cancelled ones. Blocks.
///
/// # Errors
/// If the subcluster does not exist, or a repository or the settings cannot be read.
pub fn list(app: &App, subcluster: &str) -> Result<Vec<ProposalStatus>, Error> {
    let snapshot = app.store.get(subcluster)?.snapshot();
    let is_listed =
        |entry: &ScheduleEntry| snapshot.joint_with(&entry.name).is_none_or(|it| it == GLOBAL);
    let mut entries: Vec<_> = snapshot.schedules().filter(is_listed).collect();
    entries.sort_by_key(|it| (it.cancelled.as_ref().map(|end| -end.time), it.schedule.at));
    let pending = entries.iter().filter(|entry| entry.cancelled.is_none()).count();
    let mut all = Vec::new();
    for entry in entries.iter().take(pending + MAX_CANCELLED) {
        match OpenProposal::find_scheduled(&app.store, subcluster, &entry.name) {
            // It was deployed a moment ago.
            Err(repository::Error::NotFound(_)) => {}
            found => all.push(approval::status_of(app, &app.log.state(), &found?.review()?)?),
        }
    }
    Ok(all)
}

/// Like [`approval::show`], for a pending or cancelled change. Blocks.
///
/// # Errors
/// If the change does not exist, or a repository or the settings cannot be read.
pub fn show(
    app: &App,
    caller: &Caller,
    (subcluster, name): (&str, &str),
    is_masked: bool,
) -> Result<ProposalStatus, Error> {
    let review = OpenProposal::find_scheduled(&app.store, subcluster, name)?.review()?;
    approval::show_review(app, caller, &review, is_masked)
}

/// Cancels a pending change, whoever scheduled it. Blocks.
///
/// # Errors
/// If the change does not exist or has already been deployed or cancelled, the caller may not push to one of its
/// subclusters, or the cancellation cannot be committed.
pub fn cancel(
    Administrator { app, caller }: &Administrator,
    (subcluster, name): (&str, &str),
) -> Result<(), Error> {
    retry_if_stale(|| {
        let OpenProposal { halves } = OpenProposal::find_scheduled(&app.store, subcluster, name)?;
        for half in &halves {
            app.authorize(caller.actor(), Action::Push(half.name()))?;
        }
        if halves[0].snapshot.proposal(name).is_none() {
            let message = format!("scheduled change {name} was already cancelled");
            return Err(repository::Error::BadRef(message).into());
        }
        let reason = CancelReason::Requested(caller.label());
        record_cancellation(app, &halves, &reason, caller.submission())
    })
}

/// Rejects deleting a subcluster with a pending change, which would otherwise vanish without a notification, and
/// return with the subcluster. In CONFLICT nothing can be cancelled, so that is no obstacle.
pub(crate) fn require_none_pending(subcluster: &Subcluster) -> Result<(), Error> {
    let (name, snapshot) = (subcluster.name(), subcluster.snapshot());
    let pending = snapshot.schedules().find(|entry| entry.cancelled.is_none());
    let Some(entry) = pending.filter(|_| subcluster.check_not_in_conflict().is_ok()) else {
        return Ok(());
    };
    let (change, at) = (entry.name, utc(entry.schedule.at));
    let text = format!(
        "cannot delete subcluster {name}: change {change} is scheduled for {at}\n\
         hint: to cancel it, run `eccfg scheduled cancel {change} --subcluster {name}`"
    );
    Err(Problem::new(ErrorCode::Rejected, text).into())
}

/// The schedule for a push with the option `at`. The push itself is validated and authorized like a proposal. Blocks.
pub(crate) fn admit(
    Push { app, subcluster, caller }: &Push<'_>,
    commands: &[RefCommand],
    quarantine: Option<&repository::Quarantine>,
    at: i64,
    options: &PushOptions,
) -> Result<Schedule, repository::Error> {
    let reject = |reason: &dyn std::fmt::Display| {
        repository::Error::BadRef(format!("cannot schedule a change for {}: {reason}", utc(at)))
    };
    options.check_commands(commands).map_err(repository::Error::BadRef)?;
    check_time(at, app.now()).map_err(|error| reject(&error))?;
    let deadline = caller.token.as_ref().and_then(|token| token.deadline());
    if let Some(expires) = deadline.filter(|deadline| *deadline <= at) {
        return Err(reject(&format_args!(
            "the token expires earlier, at {}\nhint: use a token that is valid for longer",
            utc(expires)
        )));
    }
    let (name, snapshot) = (subcluster.name().as_str(), subcluster.snapshot());
    let settings = &active_settings(&app.store)?.settings;
    if let Some(plan) = &options.plan {
        plan.validate(settings, name).map_err(|error| reject(&error))?;
    }
    // No approver has to look at it, so this is as good as a push to `boot`.
    let commit = commands[0].new;
    // An ordinary proposal of this name does not count, because it can be deleted before this push is applied.
    let earlier = snapshot.schedule(commands[0].name.trim_start_matches(PROPOSALS));
    let is_retry = earlier
        .is_some_and(|it| it.cancelled.is_none() && (it.commit, it.schedule.at) == (commit, at));
    if settings.cluster.requires_signatures
        && !is_retry
        && changes::is_signed_payload_stored(&app.store, subcluster, quarantine, commit)?
    {
        let rejection = PolicyRejection::ReusedSignature { commit };
        return Err(repository::Error::BadRef(rejection.to_string()));
    }
    Ok(Schedule { at, options: options.for_rollout() })
}

/// Deploys, cancels and expires changes while this member is the leader. It is idle while there are none.
pub(crate) async fn run(app: Arc<App>) {
    let mut logged = BTreeSet::new();
    loop {
        let mut changes = ChangeListener::new(&app, &[]);
        let next = agenda(&app).first().map(|(time, ..)| time - app.now());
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
            () = changes.changed() => {}
            () = sleep(Duration::from_secs(seconds)), if next.is_some() => {}
        }
    }
}

/// When each change of a subcluster is due, or expires if it was cancelled.
fn deadlines(app: &App, subcluster: &Subcluster) -> BTreeMap<String, i64> {
    let entries = Vec::from_iter(subcluster.snapshot().schedules());
    let mut deadlines =
        BTreeMap::from_iter(entries.iter().map(|entry| (entry.name.clone(), entry.schedule.at)));
    if entries.iter().all(|entry| entry.cancelled.is_none()) {
        return deadlines;
    }
    let changes = app.log.state().waiting_changes(subcluster.name().as_str());
    let accounts = BTreeMap::from_iter(
        changes.iter().map(|change| (&change.name, change.submitter.account.as_str())),
    );
    let cancelled = entries.iter().filter_map(|entry| {
        let account = accounts.get(&entry.name).copied().unwrap_or_default();
        Some(CancelledChange { time: entry.cancelled.as_ref()?.time, name: &entry.name, account })
    });
    deadlines.extend(
        expiry_times(cancelled.collect()).into_iter().map(|(name, time)| (name.to_owned(), time)),
    );
    deadlines
}

/// When each change is due or expires, with its subcluster and name, in order.
fn agenda(app: &App) -> Vec<(i64, String, String)> {
    let mut all = Vec::new();
    for name in app.store.names() {
        let Some(Ok(subcluster)) = app.store.get_if_open(name.as_str()) else { continue };
        let deadlines = deadlines(app, &subcluster).into_iter();
        all.extend(deadlines.map(|(change, time)| (time, name.to_string(), change)));
    }
    all.sort_unstable();
    all
}

/// Returns a message for each change that has to be retried. Blocks.
fn process_due(app: &Arc<App>) -> BTreeSet<String> {
    let due = agenda(app).into_iter().take_while(|(time, ..)| *time <= app.now());
    let failure = |(_, subcluster, name): (i64, String, String)| {
        let cause = retry_if_stale(|| process(app, &subcluster, &name)).err()?.chain();
        Some(format!(
            "cannot process scheduled change {name} for {subcluster}, will retry: {cause}"
        ))
    };
    due.filter_map(failure).collect()
}

fn retry_if_stale(attempt: impl Fn() -> Result<(), Error>) -> Result<(), Error> {
    for _ in 0..MAX_ATTEMPTS {
        match attempt() {
            Err(error) if error.has_lost_race() => {}
            result => return result,
        }
    }
    Err(Error::Busy)
}

fn process(app: &Arc<App>, subcluster: &str, name: &str) -> Result<(), Error> {
    if !app.log.time().is_confirmed {
        return Err(Error::Unavailable(
            "no majority of the servers agrees on the time (see `ecconfigd members`)".into(),
        ));
    }
    let repository = app.store.get(subcluster)?;
    let snapshot = repository.snapshot();
    let Some(entry) = snapshot.schedule(name) else { return Ok(()) };
    if snapshot.proposal(name).is_none() {
        let expires = deadlines(app, &repository).remove(name);
        let is_kept = entry.cancelled.is_some() && expires.is_none_or(|time| app.now() < time);
        if is_kept {
            return Ok(());
        }
        return propose(app, vec![(subcluster, snapshot.expiry(name))], Submission::by_server());
    }
    let review = match OpenProposal::find(&app.store, subcluster, name) {
        Err(repository::Error::NotFound(_)) => return Ok(()),
        found => found?.review()?,
    };
    let Some(ScheduleEntry { schedule, .. }) = &review.scheduled else { return Ok(()) };
    let state = app.log.state();
    let status = approval::status_of(app, &state, &review)?;
    let active = active_settings(&app.store)?;
    let grant = approval::submitter_grant(app, &state, &review);
    let author = grant
        .and_then(|grant| Caller::acting_for(app, &grant.credential, Ipv4Addr::LOCALHOST.into()));
    let author = author.filter(|author| {
        let pushes = review.halves.iter().map(|half| Action::Push(half.name()));
        let mut actions = pushes.chain([Action::Commit]);
        actions.all(|action| access::authorize(author.actor(), action, &active).is_ok())
    });
    let facts = ScheduleFacts {
        at: schedule.at,
        is_authorized: author.is_some(),
        conflict: review.problem.as_ref().map(|problem| Message::new(problem).one_line()),
        files: status.files,
        approvals: status.approved_by.len(),
        required: status.required,
    };
    let reason = match (facts.decide(app.now()), author) {
        (ScheduleDecision::Cancel(reason), _) => reason,
        (ScheduleDecision::Deploy, Some(author)) => {
            match deploy(&Administrator::new(app, &author), &state, &review, schedule, &status) {
                Err(error) if is_final(&error) => CancelReason::Rejected(error.chain()),
                result => return result,
            }
        }
        _ => return Ok(()),
    };
    record_cancellation(app, &review.halves, &reason, Submission::by_server())
}

fn deploy(
    author: &Administrator,
    state: &State,
    review: &Review,
    schedule: &Schedule,
    status: &ProposalStatus,
) -> Result<(), Error> {
    let options = PushOptions::read(&schedule.options).map_err(Error::BadRequest)?;
    let mut submission =
        approval::with_supporters(&author.app, &author.caller, state, review, &status.approved_by)?;
    for subcluster in review.halves.iter().map(ProposalHalf::name) {
        let what = format!(
            "deployed change {} to {subcluster}, as scheduled for {}",
            status.name,
            utc(schedule.at)
        );
        submission.intent.push(AuditEvent::in_subcluster(AuditAction::Schedule, subcluster, what));
    }
    let options =
        PushOptions { deploys: Some(schedule.clone()), submission: Some(submission), ..options };
    approval::commit(author, review, &status.approved_by, &options).map(drop)
}

/// Whether the change itself was rejected. Anything else, such as a lost quorum, is retried during the grace period.
fn is_final(error: &Error) -> bool {
    use repository::Error::{BadPack, BadRef};
    match error {
        Error::Problem(problem) => problem.code != ErrorCode::Stale,
        Error::BadRequest(_) | Error::Repository(BadPack(_) | BadRef(_)) => true,
        Error::Secret(_) => !error.status().is_server_error(),
        _ => false,
    }
}

fn record_cancellation(
    app: &App,
    halves: &[ProposalHalf],
    reason: &CancelReason,
    mut submission: Submission,
) -> Result<(), Error> {
    let (text, own) = (reason.to_string(), halves[0].name());
    let changes = halves.iter().map(|half| {
        // The reason can quote files of the subcluster, and every node can read `global`.
        let text = if half.name() == own { &text } else { "see the other half" };
        (half.name(), half.snapshot.cancellation(&half.proposal, app.now(), text))
    });
    let (name, by) = (&halves[0].proposal.name, halves[0].proposal.proposed_by.join(" and "));
    for subcluster in halves.iter().map(ProposalHalf::name) {
        let what = format!("cancelled scheduled change {name} for {subcluster} by {by}: {reason}");
        submission.intent.push(AuditEvent::in_subcluster(AuditAction::Schedule, subcluster, what));
    }
    propose(app, changes.collect(), submission)?;
    let target = Vec::from_iter(halves.iter().map(ProposalHalf::name)).join(" and ");
    if !matches!(reason, CancelReason::Requested(_)) {
        tracing::warn!(
            subcluster = own,
            "scheduled change {name} for {target} was not deployed: {reason}; to see it, run `eccfg scheduled {name}`"
        );
    }
    Ok(())
}

/// Updates the records of several subclusters in one log entry.
fn propose(
    app: &App,
    changes: Vec<(&str, Vec<RefCommand>)>,
    submission: Submission,
) -> Result<(), Error> {
    let sender = &submission.authority;
    let author = Author { who: sender.who.clone(), from: sender.from.clone(), when: app.now() };
    let entry = |(subcluster, commands): (&str, Vec<RefCommand>)| {
        let update = |RefCommand { name, old, new }| RefUpdate { name, old, new };
        let updates = commands.into_iter().map(update).collect();
        let change = Operation::Move(RefTransaction { updates, ..Default::default() });
        SubclusterChange { subcluster: subcluster.to_owned(), change, author: author.clone() }
    };
    let entries: Vec<_> = changes.into_iter().map(entry).collect();
    app.log.propose_all(submission, &Vec::from_iter(entries.iter().map(|entry| (entry, None))))?;
    Ok(())
}
