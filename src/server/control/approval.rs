//! Showing, approving and rejecting proposals. The policy decides who may approve, and which approvals count.

use std::collections::{HashMap, VecDeque};
use std::net::Ipv4Addr;

use ecconfigd_api::{
    ApprovalRequest, AuditAction, LapsedApproval, PatchWarning, PreviewedSubcluster, Problem,
    ProposalStatus, ScheduleCancellation, ScheduleStatus,
};
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::time::utc;
use ecconfigd_changes as changes;
use ecconfigd_changes::proposals::{
    ForecastInput, Review, no_proposal, option_list, propose_again,
};
use ecconfigd_changes::{Findings, active_settings, prepare};
use ecconfigd_git::diff::{Diff, PatchNoteCode};
use ecconfigd_git::protocol::Id;
use ecconfigd_policy::access::Action;
use ecconfigd_policy::approval::{self, ChangeProposal};
use ecconfigd_policy::proposal::{ApprovalRecord, PatchDigest, People, Reviewed};
use ecconfigd_policy::schedule::{CancelReason, MAX_CANCELLED};
use ecconfigd_replication::Submission;
use ecconfigd_repository as repository;
use ecconfigd_settings::Settings;
use ecconfigd_state::{
    AuditEvent, ChangeOptions, ChangePart, Credential, Grant, Rejection, State, TransitionStep,
    WaitingChange,
};
use parking_lot::Mutex;

use crate::error::Error;
use crate::login::token::limits_of;
use crate::push::{
    ChangeOrigin, NewChange, PartUpdates, PushOptions, checked_reason, is_still_urgent, submit_step,
};
use crate::rollouts::{AssumedChange, AssumedPart, RolloutNotice};
use crate::subclusters::Administrator;
use crate::{App, Caller, scheduled, secrets};

/// How many times a step is attempted when it races with commits or other steps.
const MAX_ATTEMPTS: usize = 6;
/// Maximum number of shown patches that are remembered per administrator.
const MAX_SHOWN: usize = 256;

/// The patches that this member has recently shown to each administrator. They stand in for the digest in an approval
/// that names only a commit.
#[derive(Default)]
pub(crate) struct RecentReviews(Mutex<HashMap<String, VecDeque<ShownHalf>>>);

struct ShownHalf {
    subcluster: String,
    tip: Id,
    /// The digest of the whole proposal.
    digest: PatchDigest,
}

impl RecentReviews {
    fn record(&self, account: &str, review: &Review) {
        let mut all = self.0.lock();
        let shown = all.entry(account.to_owned()).or_default();
        for half in &review.halves {
            let subcluster = half.name().to_owned();
            let tip = half.proposal.commit;
            shown.retain(|other| other.subcluster != subcluster || other.tip != tip);
            shown.push_front(ShownHalf { subcluster, tip, digest: review.facts.digest.clone() });
        }
        shown.truncate(MAX_SHOWN);
    }

    fn digest(&self, account: &str, review: &Review, commit: Id) -> Option<PatchDigest> {
        let all = self.0.lock();
        let is_half = |name: &str| review.halves.iter().any(|half| half.name() == name);
        let shown = all.get(account)?;
        let found = shown.iter().find(|half| half.tip == commit && is_half(&half.subcluster))?;
        Some(found.digest.clone())
    }
}

/// The proposals of a subcluster, without their patches. Scheduled changes are listed if they need approval.
/// Blocks.
pub fn list(app: &App, subcluster: &str) -> Result<Vec<ProposalStatus>, Error> {
    let mut all = list_where(app, subcluster, WaitingChange::is_open)?;
    all.retain(|status| status.required > 0);
    Ok(all)
}

/// The selected changes that wait, sorted by name, followed by those that were cancelled last.
pub(crate) fn list_where(
    app: &App,
    subcluster: &str,
    is_selected: impl Fn(&WaitingChange) -> bool,
) -> Result<Vec<ProposalStatus>, Error> {
    app.store.get(subcluster)?;
    let state = app.log.state();
    let mut records = state.changes.listed_in(subcluster);
    records.retain(|record| is_selected(record));
    // `None` sorts first, so the open changes keep their order and are never cut off.
    records.sort_by_key(|record| record.cancellation().map(|end| -end.time));
    records.truncate(records.partition_point(|record| record.is_open()) + MAX_CANCELLED);
    let status = |record| status_of(app, &state, &Review::of(&app.store, record)?);
    records.into_iter().map(status).collect()
}

/// Compares a proposal or a scheduled change with the live files, even if it was rejected or cancelled. `subcluster`
/// may have either half of it. Blocks.
///
/// # Errors
/// If it does not exist, or a repository cannot be read.
pub fn review(app: &App, subcluster: &str, name: &str) -> Result<Review, Error> {
    Ok(Review::of(&app.store, &find(app, subcluster, name)?)?)
}

fn find(app: &App, subcluster: &str, name: &str) -> Result<WaitingChange, Error> {
    app.store.get(subcluster)?;
    let record = app.log.state().changes.named(subcluster, name).cloned();
    Ok(record.ok_or_else(|| no_proposal(name))?)
}

/// Like [`find`], for a change that can still be approved or rejected.
fn find_open(app: &App, subcluster: &str, name: &str) -> Result<WaitingChange, Error> {
    let record = find(app, subcluster, name)?;
    let Some(cancellation) = record.cancellation() else { return Ok(record) };
    let ended = if record.conditions.at.is_some() { "cancelled" } else { "rejected" };
    let mut text = format!("change {name} was already {ended}");
    // The reason of a joint change is not for those who may only read `global`.
    if record.subcluster() == subcluster {
        text += &format!("\n  {}", cancellation.reason);
    }
    Err(repository::Error::NotFound(text.into()).into())
}

/// One proposal without its patch. Unlike [`show`], this does not count as a review. Blocks.
pub fn status(app: &App, subcluster: &str, name: &str) -> Result<ProposalStatus, Error> {
    status_of(app, &app.log.state(), &review(app, subcluster, name)?)
}

/// A proposal with its unmasked patch and its effective changes. Blocks.
pub fn show(
    app: &App,
    caller: &Caller,
    subcluster: &str,
    name: &str,
) -> Result<ProposalStatus, Error> {
    let review = &review(app, subcluster, name)?;
    let diff = secrets::compared_patch(app, caller, review, false)?;
    let status = status_with_patch(app, caller, review, &diff)?;
    let is_visible = |subcluster: &str| caller.may(app, Action::ReadFiles(subcluster));
    let effective_changes = changes::summarize_proposal(&app.store, review, &is_visible);
    Ok(ProposalStatus { effective_changes, ..status })
}

/// A proposal with everything that helps to review it.
pub struct ProposalDetails {
    /// The status with the masked patch, but without the short form of the effective diff.
    pub status: ProposalStatus,
    /// What that patch was rendered from.
    pub diff: Diff,
    /// The problems that the proposal introduces.
    pub findings: Findings,
    /// The effective diff of each subcluster that the proposal affects.
    pub effective: Vec<PreviewedSubcluster>,
    /// Why the policy would reject an approval by the caller's account, for example because it is an author.
    pub rejection: Option<Message>,
}

/// Like [`show`], in more detail. Blocks.
pub fn details(
    app: &App,
    caller: &Caller,
    subcluster: &str,
    name: &str,
) -> Result<ProposalDetails, Error> {
    let review = review(app, subcluster, name)?;
    let facts = &review.facts;
    let reviewed = Reviewed::Digest(&facts.digest);
    let rejection = with_people(&app.log.state(), |people| {
        facts.authorize_approval(&caller.account().name, facts.commits[0], reviewed, people)
    });
    let is_visible = |subcluster: &str| caller.may(app, Action::ReadFiles(subcluster));
    let diff = secrets::compared_patch(app, caller, &review, true)?;
    let mut status = status_with_patch(app, caller, &review, &diff)?;
    if review.record.is_open() {
        let at = review.record.conditions.at;
        status.rollout = forecast(app, caller, &review, &ChangeOptions::default(), at)?.text();
    }
    Ok(ProposalDetails {
        status,
        diff,
        findings: changes::check_proposal(&app.store, app, &review, caller.actor())?,
        effective: changes::compare_proposal(&app.store, &review, &is_visible),
        rejection: rejection.err().map(|rejection| rejection.to_message()),
    })
}

fn status_with_patch(
    app: &App,
    caller: &Caller,
    review: &Review,
    diff: &Diff,
) -> Result<ProposalStatus, Error> {
    let state = app.log.state();
    let mut status = status_of(app, &state, review)?;
    if review.record.is_open() {
        status.options = option_list(&with_options(app, review, &ChangeOptions::default())?);
    }
    let mut warnings = PatchWarning::all_of(diff);
    // The approval covers the time and the options, so the reviewer has to see them with the patch.
    if let Some(ScheduleStatus { at, options, cancelled: None }) = &status.schedule {
        let options: String = options.iter().map(|option| format!(", {option}")).collect();
        let message = format!("this change is scheduled for {}{options}", utc(*at));
        warnings.push(PatchWarning {
            code: PatchNoteCode::Scheduled.name().into(),
            path: None,
            message,
        });
    } else if status.schedule.is_none() && !status.options.is_empty() {
        let message = format!("this change has the options {}", status.options.join(", "));
        warnings.push(PatchWarning {
            code: PatchNoteCode::Options.name().into(),
            path: None,
            message,
        });
    }
    let settings = &active_settings(&app.store)?.settings;
    if required_by_rules(settings, review) > 0 && extra_approvals(&state, review) > 0 {
        let message = "this change needs one more approval, because a program submitted it, and an approver may \
                       have run that program";
        warnings.push(PatchWarning {
            code: PatchNoteCode::UnknownAuthor.name().into(),
            path: None,
            message: message.into(),
        });
    }

    // What a token has read must not stand in for a review by its account.
    if caller.is_administrator() && caller.token().is_none() {
        app.reviews.record(&caller.account().name, review);
    }
    Ok(ProposalStatus {
        patch: Some(diff.text()),
        patch_is_whole: Some(!diff.hides_content),
        warnings,
        ..status
    })
}

/// Records an approval. The last required approval commits the proposal, unless it is scheduled.
///
/// # Errors
/// If the proposal does not exist, is the caller's own, has changed since the caller reviewed it, or cannot be
/// committed.
pub async fn approve(
    administrator: Administrator,
    subcluster: String,
    name: String,
    request: ApprovalRequest,
) -> Result<ProposalStatus, Error> {
    let work = move |approver: &Administrator| approve_now(approver, &subcluster, &name, &request);
    administrator.run(work).await
}

/// An approval that has been recorded or has committed its proposal.
struct AcceptedApproval {
    status: ProposalStatus,
    /// Whether another approval may have been recorded concurrently, so that there are enough now.
    needs_recount: bool,
}

/// What would happen if a waiting change were committed with these further options: now, or else `at` that time. Blocks.
pub(crate) fn forecast(
    app: &App,
    caller: &Caller,
    review: &Review,
    options: &ChangeOptions,
    at: Option<i64>,
) -> Result<RolloutNotice, Error> {
    let parts = review.halves.iter().map(|half| AssumedPart {
        subcluster: &half.subcluster,
        quarantine: None,
        base: half.base.into(),
        commit: half.proposal.commit,
    });
    AssumedChange { parts: parts.collect(), options: with_options(app, review, options)?, at }
        .forecast(app, caller)
}

/// The author's options, with those of an approver. Blocks.
fn with_options(app: &App, review: &Review, added: &ChangeOptions) -> Result<ChangeOptions, Error> {
    let mut options = review.record.change.options.clone();
    if options.is_now_by_default {
        options.now = is_still_urgent(app, &review.record.change)?;
    }
    options.now |= added.now;
    options.retry |= added.retry;
    options.allowed_risks.extend(added.allowed_risks.iter().cloned());
    Ok(options)
}

/// Like [`approve`], for a caller that runs on the push pool and has caught up with the log. Blocks.
///
/// # Errors
/// Same as [`approve`].
pub fn approve_now(
    administrator: &Administrator,
    subcluster: &str,
    name: &str,
    request: &ApprovalRequest,
) -> Result<ProposalStatus, Error> {
    let options = PushOptions::read_strictly(&request.options).map_err(Error::BadRequest)?;
    if request.dry_run {
        let Administrator { app, caller, .. } = administrator;
        let review = Review::of(&app.store, &find_open(app, subcluster, name)?)?;
        let at = review.record.conditions.at;
        let rollout = forecast(app, caller, &review, &options.recorded, at)?.text();
        return Ok(ProposalStatus { rollout, ..status_of(app, &app.log.state(), &review)? });
    }
    let attempt = || {
        retry_if_stale(|| {
            let app = &administrator.app;
            let review = Review::of(&app.store, &find_open(app, subcluster, name)?)?;
            try_approve(administrator, review, request, &options)
        })
    };
    let first = attempt()?;
    if !first.needs_recount {
        return Ok(first.status);
    }

    // Each of two concurrent approvals may have missed the other, and then nobody would commit.
    match attempt() {
        // Another administrator has committed or rejected the proposal since.
        Err(Error::Repository(repository::Error::NotFound(_))) => Ok(first.status),
        Err(error) => Err(after_approval(name, &error)),
        Ok(recounted) => Ok(recounted.status),
    }
}

/// Repeats a step on a waiting change while it loses races.
pub(crate) fn retry_if_stale<T>(attempt: impl Fn() -> Result<T, Error>) -> Result<T, Error> {
    for _ in 0..MAX_ATTEMPTS {
        match attempt() {
            Err(error) if error.has_lost_race() => {}
            result => return result,
        }
    }
    Err(Error::Busy)
}

/// The error of a recount, which leaves the approval in place.
fn after_approval(name: &str, error: &Error) -> Error {
    if error.is_unexpected() {
        tracing::error!("cannot commit proposal {name}: {}", error.chain());
    }
    let message =
        Message::new(format!("recorded your approval, but cannot commit proposal {name}"))
            .detail(error.public());
    Problem::new(error.problem().code, message).into()
}

fn try_approve(
    administrator: &Administrator,
    mut review: Review,
    request: &ApprovalRequest,
    options: &PushOptions,
) -> Result<AcceptedApproval, Error> {
    let Administrator { app, caller, .. } = administrator;
    // The request names one subcluster, but the approval covers both halves.
    for half in &review.halves {
        app.authorize(caller.actor(), Action::Push(half.name()))?;
    }
    let account = &caller.account().name;
    let state = app.log.state();
    let digest = request.digest.clone().map(PatchDigest::received);
    let digest = digest.or_else(|| app.reviews.digest(account, &review, request.commit));
    let is_scheduled = review.record.conditions.at.is_some();
    if options.at.is_some() || is_scheduled && !request.options.is_empty() {
        return Err(Error::BadRequest(
            "only the author can set the time and the options of a scheduled change".into(),
        ));
    }

    // A commit does not identify the time or the options.
    let has_conditions = is_scheduled || review.record.change.options != Default::default();
    let by_commit = Reviewed::Commit { may_differ: review.base_moved || has_conditions };
    let reviewed = digest.as_ref().map_or(by_commit, Reviewed::Digest);
    with_people(&state, |people| {
        review.facts.authorize_approval(account, request.commit, reviewed, people)
    })?;

    // The conflict of a scheduled change may be gone by its time, when it is too late to approve.
    let may_recover = is_scheduled && submitter_grant(app, &state, &review.record).is_some();
    if let Some(problem) = problem_of(app, &state, &review.record)?.filter(|_| !may_recover) {
        return Err(Error::Rejected(problem));
    }

    // The approval lapses if the patch or the password changes, or the account is demoted.
    let stamp = app.accounts.unchanged(caller.account())?.stamp();
    let record = ApprovalRecord::new(account, &stamp, &review.facts.digest);
    let is_new = !review.facts.approvals.contains(&record);
    review.facts.approvals.push(record.clone());
    let mut status = status_of(app, &state, &review)?;

    let is_final = !is_scheduled && status.approved_by.len() >= status.required;
    let mut submission = with_supporters(app, caller, &state, &review, &status.approved_by)?;
    // The approval itself may have been recorded by an earlier attempt.
    let verb = if is_new { "approved" } else { "merged" };
    submission.intent = describe(verb, &review.record, Some(&review.facts.digest));
    if is_final {
        // Hurrying somebody else's change is a promotion.
        if options.recorded.now {
            for part in &review.record.change.parts {
                app.authorize(caller.actor(), Action::DirectRollout(&part.subcluster))?;
            }
        }
        let recorded = with_options(app, &review, &options.recorded)?;
        let options = PushOptions { recorded, ..options.clone() };
        commit(administrator, &review, &options, submission, &mut status)?;
    } else if is_new {
        let step = TransitionStep::Approve { account: record.account, binding: record.binding };
        submit_step(app, &review.record, step, submission)?;
    }

    if !is_final && !request.options.is_empty() {
        let message =
            "your options have no effect, because only the last approval commits the change".into();
        status.warnings.push(PatchWarning {
            code: PatchNoteCode::Options.name().into(),
            path: None,
            message,
        });
    }
    Ok(AcceptedApproval { status, needs_recount: is_new && !is_final })
}

/// A submission that is rejected if the change's submitter, or one of the approvals that were counted in `state`, has
/// lapsed.
pub(crate) fn with_supporters(
    app: &App,
    caller: &Caller,
    state: &State,
    review: &Review,
    approved_by: &[String],
) -> Result<Submission, Error> {
    let mut submission = caller.submission();
    let submitter = submitter_grant(app, state, &review.record);
    let ended = || Error::RejectedCommand(Rejection::SupportingCredentialEnded);
    submission.authority.relies_on.push(submitter.ok_or_else(ended)?);
    for (name, account) in state.accounts.iter().filter(|(name, _)| approved_by.contains(name)) {
        let credential = Credential::Password { account: name.clone(), id: account.password_id() };
        submission.authority.relies_on.push(Grant { credential, rights: account.rights.clone() });
    }
    Ok(submission)
}

/// The credential that has submitted the change, if it still may change all of its subclusters.
pub(crate) fn submitter_grant(app: &App, state: &State, record: &WaitingChange) -> Option<Grant> {
    // Without an account, the change is not what was submitted: root has moved a branch or deleted a half.
    record.account.as_ref()?;
    let credential = record.change.credential.clone();
    let rights = state.rights_as_parent(&credential, app.log.time().latest)?;
    let parent = Caller::acting_for(app, &credential, Ipv4Addr::LOCALHOST.into())?;
    let may_change = |ChangePart { subcluster, .. }: &ChangePart| {
        rights.administers(subcluster) && parent.may(app, Action::Push(subcluster))
    };
    record.change.parts.iter().all(may_change).then_some(Grant { credential, rights })
}

/// Why a change that waits cannot be committed when its turn comes, with a hint. Blocks.
pub(crate) fn problem_of(
    app: &App,
    state: &State,
    record: &WaitingChange,
) -> Result<Option<Message>, Error> {
    let name = &record.name;
    if !record.is_open() {
        return Ok(None);
    }
    if record.account.is_none() {
        return Ok(Some(
            Message::new(format!(
                "change {name} is incomplete: a branch was changed on the server, or one of its \
                 halves was deleted"
            ))
            .hint(propose_again(name)),
        ));
    }
    let forecast = ForecastInput::of(state, app.now()).forecast(&app.store)?;
    if let Some(conflict) = forecast.conflict(record) {
        return Ok(Some(conflict.to_owned()));
    }
    if submitter_grant(app, state, record).is_some() {
        return Ok(None);
    }
    Ok(Some(match record.conditions.at {
        Some(_) => CancelReason::Unauthorized.to_string().into(),
        None => Message::new(format!(
            "the password or token that pushed proposal {name} is no longer valid for it"
        ))
        .hint(propose_again(name)),
    }))
}

/// Commits all halves of a change with the approvals in `status`, and adds the revisions and warnings there.
pub(crate) fn commit(
    administrator: &Administrator,
    review: &Review,
    options: &PushOptions,
    submission: Submission,
    status: &mut ProposalStatus,
) -> Result<(), Error> {
    let Administrator { app, caller, .. } = administrator;
    let extra_approvals = extra_approvals(&app.log.state(), review);
    let record = &review.record;

    let mut approved = Vec::new();
    let mut merges = Vec::new();
    for half in &review.halves {
        let approved_by = status.approved_by.clone();
        approved.push(ChangeProposal { approved_by, extra_approvals, ..half.proposal.clone() });
        let committer = caller.author();
        merges.push(prepare::merge(record, half, &committer, &app.spool_dir)?);
    }

    let mut parts = Vec::new();
    for (half, (boot, quarantine)) in review.halves.iter().zip(&merges) {
        let commands = std::slice::from_ref(boot);
        parts.push(PartUpdates {
            subcluster: &half.subcluster,
            quarantine: quarantine.as_ref(),
            commands,
        });
    }
    let origin = ChangeOrigin::Waiting { record, approved: &approved };
    let change = NewChange { app, caller, parts, options, origin, submission };
    let accepted = change.commit()?;

    let revision = |part: usize| Some(accepted.applied.get(part)?.head?.revision);
    status.revision = revision(0);
    status.global_revision = revision(1);
    let warning =
        |message| PatchWarning { code: PatchNoteCode::Blocks.name().into(), path: None, message };
    status.warnings.extend(accepted.blocked.iter().map(Message::text).map(warning));
    status.rollout = accepted.notice.text();
    Ok(())
}

/// Rejects a proposal or cancels a scheduled change, with all of its halves. `reason` may be empty. Blocks.
///
/// # Errors
/// If the change no longer waits, the caller may not push to one of its subclusters, the reason is too long, or the
/// step cannot be committed.
pub fn reject(
    administrator: &Administrator,
    subcluster: &str,
    name: &str,
    reason: &str,
) -> Result<(), Error> {
    let Administrator { app, caller, .. } = administrator;
    let reason = checked_reason(reason).map_err(Error::BadRequest)?;
    let reason = reason.map(|reason| format!(": {reason}")).unwrap_or_default();
    retry_if_stale(|| {
        let record = find_open(app, subcluster, name)?;
        for part in &record.change.parts {
            app.authorize(caller.actor(), Action::Push(&part.subcluster))?;
        }

        let who = caller.label();
        let mut submission = caller.submission();
        let stored = if record.conditions.at.is_some() {
            let stored = format!("requested by {who}{reason}");
            submission.intent = scheduled::describe_cancellation(&record, &stored);
            stored
        } else {
            submission.intent = describe("rejected", &record, None);
            submission.intent.iter_mut().for_each(|event| event.what += &reason);
            format!("rejected by {who}{reason}")
        };
        let step = TransitionStep::Cancel { reason: stored, is_deployed: false };
        submit_step(app, &record, step, submission)
    })
}

/// One audit event for each half of a proposal.
fn describe(verb: &str, record: &WaitingChange, digest: Option<&PatchDigest>) -> Vec<AuditEvent> {
    let name = &record.name;
    let by = record.proposed_by().join(" and ");
    let digest = digest.map(|digest| format!(", digest {digest:.12}")).unwrap_or_default();
    let event = |ChangePart { subcluster, commit, .. }: &ChangePart| {
        let what = format!(
            "{verb} proposal {name} for {subcluster} (commit {commit:.12}{digest}, pushed by {by})"
        );
        AuditEvent::in_subcluster(AuditAction::Proposal, subcluster, what)
    };
    record.change.parts.iter().map(event).collect()
}

fn with_people<T>(state: &State, decide: impl FnOnce(People<'_>) -> T) -> T {
    decide(People { account: &|name| state.accounts.get(name).cloned() })
}

fn extra_approvals(state: &State, review: &Review) -> usize {
    let token = state.api_token_of(&review.record.change.credential);
    approval::extra_approvals(token.map(limits_of))
}

/// The number of approvals that the strictest rule for any of the changed files requires.
fn required_by_rules(settings: &Settings, review: &Review) -> usize {
    let mut required = 0;
    for (half, entries) in review.halves.iter().zip(&review.entries) {
        for entry in entries {
            let path = String::from_utf8_lossy(&entry.path);
            required = required.max(approval::required(settings, half.name(), &path));
        }
    }
    required
}

/// The status of a proposal, without its patch. Blocks.
pub(crate) fn status_of(
    app: &App,
    state: &State,
    review: &Review,
) -> Result<ProposalStatus, Error> {
    let settings = &active_settings(&app.store)?.settings;
    let Review { facts, record, .. } = review;
    let at = record.conditions.at;
    let required = approval::required_for_proposal(
        required_by_rules(settings, review),
        extra_approvals(state, review),
        at.is_some(),
    );
    let options = option_list(&record.change.options);
    let cancelled = record
        .cancellation()
        .map(|end| ScheduleCancellation { time: end.time, reason: end.reason.clone() });
    let tally = with_people(state, |people| facts.tally(people));
    let lapsed = tally.lapsed.into_iter();
    let lapsed =
        lapsed.map(|(account, reason)| LapsedApproval { account, reason: reason.to_string() });
    Ok(ProposalStatus {
        subcluster: review.halves[0].name().to_owned(),
        name: facts.name.clone(),
        commit: facts.commits[0],
        global_commit: facts.commits.get(1).copied(),
        digest: Some(facts.digest.to_string()),
        base_moved: review.base_moved,
        author: review.author.clone(),
        message: review.message.clone(),
        files: facts.files,
        proposed_by: facts.proposed_by.clone(),
        approved_by: tally.approved_by,
        lapsed: lapsed.collect(),
        problem: problem_of(app, state, record)?.as_ref().map(Message::text),
        required,
        revision: None,
        global_revision: None,
        rollout: None,
        patch: None,
        patch_is_whole: None,
        warnings: Vec::new(),
        effective_changes: Vec::new(),
        rejected: cancelled.clone().filter(|_| at.is_none()),
        schedule: at.map(|at| ScheduleStatus { at, options: options.clone(), cancelled }),
        options,
    })
}
