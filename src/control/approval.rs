//! Showing, approving and rejecting proposals. The policy decides who may approve, and which approvals count.

use std::collections::{HashMap, VecDeque};
use std::net::Ipv4Addr;
use std::sync::Arc;

use ecconfigd_api::{
    ApprovalRequest, AuditAction, LapsedApproval, PatchWarning, PreviewedSubcluster, Problem,
    ProposalStatus, ScheduleStatus,
};
use ecconfigd_base::time::utc;
use ecconfigd_changes as changes;
use ecconfigd_changes::proposals::{
    OpenProposal, ProposalHalf, ProposalRefs, Review, ScheduleRefs, propose_again,
};
use ecconfigd_changes::{Findings, active_settings, prepare};
use ecconfigd_git::diff::Diff;
use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_policy::ChangeSource;
use ecconfigd_policy::access::Action;
use ecconfigd_policy::approval::{self, ChangeProposal};
use ecconfigd_policy::proposal::{ApprovalRecord, PatchDigest, PatchEntry, People, Reviewed};
use ecconfigd_policy::schedule::CancelReason;
use ecconfigd_replication::Submission;
use ecconfigd_repository as repository;
use ecconfigd_repository::{Applied, RefUpdate};
use ecconfigd_settings::Settings;
use ecconfigd_state::{
    AuditEvent, Credential, Grant, Operation, RefTransaction, Rejection, State, SubclusterChange,
};
use parking_lot::Mutex;

use crate::error::Error;
use crate::login::token::limits_of;
use crate::push::{BootMove, JointPush, Push, PushOptions, RolloutNotice};
use crate::subclusters::Administrator;
use crate::{App, Caller, scheduled, secrets};

/// How many times an approval is attempted when it races with commits or other approvals.
const MAX_ATTEMPTS: usize = 6;
/// Maximum number of shown patches that are remembered per administrator.
const MAX_SHOWN: usize = 256;

/// The patches that this member has recently shown to each administrator. They stand in for the digest in an approval
/// that names only a commit.
#[derive(Default)]
pub(crate) struct RecentReviews(Mutex<HashMap<String, VecDeque<ShownHalf>>>);

/// A subcluster and the tip of a proposal in it, with the digest of the whole proposal.
type ShownHalf = ((String, Id), PatchDigest);

impl RecentReviews {
    fn record(&self, account: &str, review: &Review) {
        let mut all = self.0.lock();
        let shown = all.entry(account.to_owned()).or_default();
        for half in &review.halves {
            let key = (half.name().to_owned(), half.proposal.commit);
            shown.retain(|(other, _)| *other != key);
            shown.push_front((key, review.facts.digest.clone()));
        }
        shown.truncate(MAX_SHOWN);
    }

    fn digest(&self, account: &str, review: &Review, commit: Id) -> Option<PatchDigest> {
        let all = self.0.lock();
        let is_half = |name: &str| review.halves.iter().any(|half| half.name() == name);
        let found =
            all.get(account)?.iter().find(|((name, tip), _)| *tip == commit && is_half(name));
        found.map(|(_, digest)| digest.clone())
    }
}

/// The proposals of a subcluster, without their patches. Scheduled changes are listed if they need approval.
/// Blocks.
///
/// # Errors
/// If the subcluster does not exist, or a repository or the settings cannot be read.
pub fn list(app: &App, subcluster: &str) -> Result<Vec<ProposalStatus>, Error> {
    let state = app.log.state();
    let mut all = Vec::new();
    for proposal in app.store.get(subcluster)?.snapshot().proposals() {
        match OpenProposal::find(&app.store, subcluster, &proposal.name) {
            // It was approved or rejected a moment ago.
            Err(repository::Error::NotFound(_)) => {}
            found => all.push(status_of(app, &state, &found?.review()?)?),
        }
    }
    all.retain(|status| status.required > 0);
    Ok(all)
}

/// One proposal without its patch. Unlike [`show`], this does not count as a review. Blocks.
///
/// # Errors
/// If the proposal does not exist, or a repository or the settings cannot be read.
pub fn status(app: &App, (subcluster, name): (&str, &str)) -> Result<ProposalStatus, Error> {
    let review = OpenProposal::find(&app.store, subcluster, name)?.review()?;
    status_of(app, &app.log.state(), &review)
}

/// A proposal with its patch and its effective changes. `is_masked` hides passwords and private keys in the patch.
/// Blocks.
///
/// # Errors
/// If the proposal does not exist, or a repository or the settings cannot be read.
pub fn show(
    app: &App,
    caller: &Caller,
    (subcluster, name): (&str, &str),
    is_masked: bool,
) -> Result<ProposalStatus, Error> {
    let review = OpenProposal::find(&app.store, subcluster, name)?.review()?;
    show_review(app, caller, &review, is_masked)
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
    pub rejection: Option<String>,
}

/// Like [`show`], in more detail, for a proposal or for a pending or cancelled scheduled change. Blocks.
///
/// # Errors
/// Same as [`show`].
pub fn details(
    app: &App,
    caller: &Caller,
    (subcluster, name): (&str, &str),
) -> Result<ProposalDetails, Error> {
    let found = match OpenProposal::find_scheduled(&app.store, subcluster, name) {
        Err(repository::Error::NotFound(_)) => OpenProposal::find(&app.store, subcluster, name),
        found => found,
    };
    let review = found?.review()?;
    let facts = &review.facts;
    let reviewed = Reviewed::Digest(&facts.digest);
    let rejection =
        with_people(&app.log.state(), &active_settings(&app.store)?.settings, |people| {
            facts.authorize_approval(&caller.account.name, facts.commits[0], reviewed, people)
        });
    let is_visible = |subcluster: &str| caller.may(app, Action::ReadFiles(subcluster));
    let diff = secrets::compared_patch(app, caller, &review, true)?;
    Ok(ProposalDetails {
        status: status_with_patch(app, caller, &review, &diff)?,
        diff,
        findings: changes::check_proposal(&app.store, app, &review, caller.actor())?,
        effective: changes::compare_proposal(&app.store, &review, &is_visible),
        rejection: rejection.err().map(|rejection| rejection.to_string()),
    })
}

pub(crate) fn show_review(
    app: &App,
    caller: &Caller,
    review: &Review,
    is_masked: bool,
) -> Result<ProposalStatus, Error> {
    let diff = secrets::compared_patch(app, caller, review, is_masked)?;
    let status = status_with_patch(app, caller, review, &diff)?;
    let is_visible = |subcluster: &str| caller.may(app, Action::ReadFiles(subcluster));
    let effective_changes = changes::summarize_proposal(&app.store, review, &is_visible);
    Ok(ProposalStatus { effective_changes, ..status })
}

fn status_with_patch(
    app: &App,
    caller: &Caller,
    review: &Review,
    diff: &Diff,
) -> Result<ProposalStatus, Error> {
    let state = app.log.state();
    let status = status_of(app, &state, review)?;
    let mut warnings = PatchWarning::all_of(diff);
    // The approval covers the time, so the reviewer has to see it with the patch.
    if let Some(ScheduleStatus { at, options, cancelled: None }) = &status.schedule {
        let options: String = options.iter().map(|option| format!(", {option}")).collect();
        let message = format!("this change is scheduled for {}{options}", utc(*at));
        warnings.push(PatchWarning { code: "scheduled".into(), path: None, message });
    }
    let settings = &active_settings(&app.store)?.settings;
    if required_by_rules(settings, review) > 0 && extra_approvals(&state, settings, review) > 0 {
        let message = "this change needs one more approval, because a program submitted it, and its signatures do \
                       not rule out that an approver is behind it";
        warnings.push(PatchWarning {
            code: "unknown-author".into(),
            path: None,
            message: message.into(),
        });
    }
    // What a token has read must not stand in for a review by its account.
    if caller.is_administrator() && caller.token.is_none() {
        app.reviews.record(&caller.account.name, review);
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
    (subcluster, name): (String, String),
    request: ApprovalRequest,
) -> Result<ProposalStatus, Error> {
    let Administrator { app, caller } = administrator.clone();
    let work = move |it: &Administrator| approve_now(it, (&subcluster, &name), &request);
    Ok(administrator.run(work).await?.with_notice(&app, &caller).await)
}

/// An approval that has been recorded or has committed its proposal.
pub struct AcceptedApproval {
    status: ProposalStatus,
    notice: RolloutNotice,
    moves: Vec<BootMove>,
    /// Whether another approval may have been recorded concurrently, so that there are enough now.
    needs_recount: bool,
}

impl AcceptedApproval {
    /// The proposal's status. If it was committed, this waits briefly to find out how it will reach the nodes.
    pub async fn with_notice(self, app: &Arc<App>, caller: &Caller) -> ProposalStatus {
        ProposalStatus { rollout: self.notice.text(app, caller, self.moves).await, ..self.status }
    }
}

/// Like [`approve`], for a caller that runs on the push pool and has caught up with the log. Blocks.
///
/// # Errors
/// Same as [`approve`].
pub fn approve_now(
    administrator: &Administrator,
    (subcluster, name): (&str, &str),
    request: &ApprovalRequest,
) -> Result<AcceptedApproval, Error> {
    let options = PushOptions::read(&request.options).map_err(Error::BadRequest)?;
    let attempt = || {
        for _ in 0..MAX_ATTEMPTS {
            let review =
                OpenProposal::find(&administrator.app.store, subcluster, name)?.review()?;
            match try_approve(administrator, review, request, &options) {
                Err(error) if error.has_lost_race() => {}
                result => return result,
            }
        }
        Err(Error::Busy)
    };
    let first = attempt()?;
    if !first.needs_recount {
        return Ok(first);
    }
    match attempt() {
        // Another administrator has committed or rejected the proposal since.
        Err(Error::Repository(repository::Error::NotFound(_))) => Ok(first),
        Err(error) => Err(after_approval(name, &error)),
        recounted => recounted,
    }
}

/// The error of a recount, which leaves the approval in place.
fn after_approval(name: &str, error: &Error) -> Error {
    if error.is_unexpected() {
        tracing::error!("cannot commit proposal {name}: {}", error.chain());
    }
    let text =
        format!("recorded your approval, but cannot commit proposal {name}\n{}", error.public());
    Problem::new(error.problem().code, text).into()
}

fn try_approve(
    administrator: &Administrator,
    mut review: Review,
    request: &ApprovalRequest,
    options: &PushOptions,
) -> Result<AcceptedApproval, Error> {
    let Administrator { app, caller } = administrator;
    for half in &review.halves {
        app.authorize(caller.actor(), Action::Push(half.name()))?;
    }
    let account = &caller.account.name;
    let state = app.log.state();
    let digest = request.digest.clone().map(PatchDigest::received);
    let digest = digest.or_else(|| app.reviews.digest(account, &review, request.commit));
    let is_scheduled = review.scheduled.is_some();
    if options.at.is_some() || is_scheduled && !request.options.is_empty() {
        return Err(Error::BadRequest(
            "only the author can set the time and the options of a scheduled change".into(),
        ));
    }
    // A commit does not identify the time.
    let by_commit = Reviewed::Commit { may_differ: review.base_moved || is_scheduled };
    let reviewed = digest.as_ref().map_or(by_commit, Reviewed::Digest);
    with_people(&state, &active_settings(&app.store)?.settings, |people| {
        review.facts.authorize_approval(account, request.commit, reviewed, people)
    })?;
    if let Some(problem) = problem_of(app, &state, &review) {
        return Err(repository::Error::BadRef(problem).into());
    }
    let stamp = app.accounts.unchanged(&caller.account)?.stamp();
    let record = ApprovalRecord::new(account, &stamp, &review.facts.digest);
    let is_new = !review.facts.approvals.contains(&record);
    review.facts.approvals.push(record.clone());
    let mut status = status_of(app, &state, &review)?;
    let own = &review.halves[0];
    let (notice, mut moves) = (RolloutNotice::new(app, own.name()), Vec::new());
    let is_final = !is_scheduled && status.approved_by.len() >= status.required;
    let mut submission = with_supporters(app, caller, &state, &review, &status.approved_by)?;
    // The approval itself may have been recorded by an earlier attempt.
    let verb = if is_new { "approved" } else { "merged" };
    submission.intent = describe(verb, &review.halves, Some(&review.facts.digest));
    if is_final {
        let options = PushOptions { submission: Some(submission), ..options.clone() };
        let committed = commit(administrator, &review, &status.approved_by, &options)?;
        let revision = |half: usize| Some(committed.get(half)?.1.head?.revision);
        (status.revision, status.global_revision) = (revision(0), revision(1));
        for (half, (boot, applied)) in review.halves.iter().zip(&committed) {
            moves.extend(BootMove::new(&half.subcluster, boot, applied));
        }
    } else if is_new {
        let commands = own.snapshot.approval(&own.proposal, record).into_iter();
        let updates = commands.map(|RefCommand { name, old, new }| RefUpdate { name, old, new });
        let change = RefTransaction { updates: updates.collect(), ..Default::default() };
        let change = SubclusterChange {
            subcluster: own.name().to_owned(),
            change: Operation::Move(change),
            author: caller.submitter(),
        };
        app.log.propose(submission, &change, None)?;
    }
    Ok(AcceptedApproval { status, notice, moves, needs_recount: is_new && !is_final })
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
    let submitter = submitter_grant(app, state, review);
    let ended = || Error::RejectedCommand(Rejection::SupportingCredentialEnded);
    submission.authority.relies_on.push(submitter.ok_or_else(ended)?);
    for (name, account) in state.accounts.iter().filter(|(name, _)| approved_by.contains(name)) {
        let credential = Credential::Password { account: name.clone(), id: account.password_id() };
        submission.authority.relies_on.push(Grant { credential, rights: account.rights.clone() });
    }
    Ok(submission)
}

/// The credential that has submitted the change, if it still may change all of its subclusters.
pub(crate) fn submitter_grant(app: &App, state: &State, review: &Review) -> Option<Grant> {
    let credential = review.submitter.as_ref()?.credential.clone();
    let rights = state.rights_as_parent(&credential, app.log.time().latest)?;
    let parent = Caller::acting_for(app, &credential, Ipv4Addr::LOCALHOST.into())?;
    let may_change = |half: &ProposalHalf| {
        rights.administers(half.name()) && parent.may(app, Action::Push(half.name()))
    };
    review.halves.iter().all(may_change).then_some(Grant { credential, rights })
}

/// Why the change cannot be committed, with a hint.
fn problem_of(app: &App, state: &State, review: &Review) -> Option<String> {
    if review.problem.is_some() || submitter_grant(app, state, review).is_some() {
        return review.problem.clone();
    }
    let name = &review.facts.name;
    Some(match review.scheduled {
        Some(_) => CancelReason::Unauthorized.to_string(),
        None => format!(
            "the password or token that pushed proposal {name} is no longer valid for it\n{}",
            propose_again(name)
        ),
    })
}

/// Commits all halves and deletes the proposal, in one log entry. Returns each half's update of `boot` with its result.
pub(crate) fn commit(
    administrator: &Administrator,
    review: &Review,
    approved_by: &[String],
    options: &PushOptions,
) -> Result<Vec<(RefCommand, Applied)>, Error> {
    let Administrator { app, caller } = administrator;
    let extra_approvals =
        extra_approvals(&app.log.state(), &active_settings(&app.store)?.settings, review);
    let proposer = review.submitter.as_ref().map(|submitter| submitter.credential.clone());
    let options = &PushOptions { proposer, ..options.clone() };
    let mut prepared = Vec::new();
    for half in &review.halves {
        let proposal = ChangeProposal {
            approved_by: approved_by.to_vec(),
            extra_approvals,
            ..half.proposal.clone()
        };
        let (boot, quarantine) = prepare::merge(half, &caller.author(), &app.spool_dir)?;
        prepared.push((proposal, boot, quarantine));
    }
    let half = |index: usize| {
        let (proposal, boot, quarantine) = &prepared[index];
        (proposal, boot, quarantine.as_ref())
    };
    let applied = match &review.halves[..] {
        [own, global] => {
            let (own, global) = (push_to(administrator, own), push_to(administrator, global));
            JointPush { own, global }.commit_approved([half(0), half(1)], options)?
        }
        halves => {
            let (proposal, boot, quarantine) = half(0);
            let (commands, source) =
                ([boot.clone(), proposal.deletion()], ChangeSource::Approved(proposal));
            let push = push_to(administrator, &halves[0]);
            vec![push.commit_commands(&commands, quarantine, source, options)?]
        }
    };
    Ok(prepared.into_iter().map(|(_, boot, _)| boot).zip(applied).collect())
}

/// Deletes a proposal, with both halves if it is a joint one. A scheduled change is cancelled. Blocks.
///
/// # Errors
/// If the proposal does not exist, or the change cannot be committed.
pub fn reject(
    administrator: &Administrator,
    (subcluster, name): (&str, &str),
) -> Result<(), Error> {
    let OpenProposal { halves } = OpenProposal::find(&administrator.app.store, subcluster, name)?;
    if halves[0].snapshot.schedule(name).is_some() {
        return scheduled::cancel(administrator, (subcluster, name));
    }
    for half in &halves {
        administrator.app.authorize(administrator.caller.actor(), Action::Push(half.name()))?;
    }
    let intent = describe("rejected", &halves, None);
    let submission = Some(Submission { intent, ..administrator.caller.submission() });
    let options = PushOptions { submission, ..PushOptions::default() };
    let own = push_to(administrator, &halves[0]);
    match halves.get(1) {
        Some(global) => JointPush { own, global: push_to(administrator, global) }
            .delete_proposal([&halves[0].proposal, &global.proposal], &options)?,
        None => {
            let deletion = halves[0].proposal.deletion();
            own.commit_commands(&[deletion], None, ChangeSource::Server, &options)?;
        }
    }
    Ok(())
}

fn push_to<'a>(
    Administrator { app, caller }: &'a Administrator,
    half: &'a ProposalHalf,
) -> Push<'a> {
    Push { app, subcluster: &half.subcluster, caller }
}

/// One audit event for each half of a proposal.
fn describe(verb: &str, halves: &[ProposalHalf], digest: Option<&PatchDigest>) -> Vec<AuditEvent> {
    let by = halves[0].proposal.proposed_by.join(" and ");
    let digest = digest.map(|digest| format!(", digest {digest:.12}")).unwrap_or_default();
    let event = |half: &ProposalHalf| {
        let ChangeProposal { name, commit, .. } = &half.proposal;
        let subcluster = half.name();
        let what = format!(
            "{verb} proposal {name} for {subcluster} (commit {commit:.12}{digest}, pushed by {by})"
        );
        AuditEvent::in_subcluster(AuditAction::Proposal, subcluster, what)
    };
    halves.iter().map(event).collect()
}

fn with_people<T>(state: &State, settings: &Settings, decide: impl FnOnce(People<'_>) -> T) -> T {
    decide(People { settings, account: &|name| state.accounts.get(name).cloned() })
}

fn extra_approvals(state: &State, settings: &Settings, review: &Review) -> usize {
    let token =
        review.submitter.as_ref().and_then(|submitter| state.api_token_of(&submitter.credential));
    with_people(state, settings, |people| {
        review.facts.extra_approvals(token.map(limits_of), people)
    })
}

/// The number of approvals that the strictest rule for any of the changed files requires.
fn required_by_rules(settings: &Settings, review: &Review) -> usize {
    let of_half = |(half, entries): (&ProposalHalf, &Vec<PatchEntry>)| {
        let paths = entries.iter().map(|entry| String::from_utf8_lossy(&entry.path));
        paths.map(|path| approval::required(settings, half.name(), &path)).max()
    };
    review.halves.iter().zip(&review.entries).filter_map(of_half).max().unwrap_or(0)
}

/// The status of a proposal, without its patch. Blocks.
pub(crate) fn status_of(
    app: &App,
    state: &State,
    review: &Review,
) -> Result<ProposalStatus, Error> {
    let settings = &active_settings(&app.store)?.settings;
    let facts = &review.facts;
    let required = approval::required_for_proposal(
        required_by_rules(settings, review),
        extra_approvals(state, settings, review),
        review.scheduled.is_some(),
    );
    let is_cancelled = review.scheduled.as_ref().is_some_and(|entry| entry.cancelled.is_some());
    let tally = with_people(state, settings, |people| facts.tally(people));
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
        problem: problem_of(app, state, review).filter(|_| !is_cancelled),
        required,
        revision: None,
        global_revision: None,
        rollout: None,
        patch: None,
        patch_is_whole: None,
        warnings: Vec::new(),
        effective_changes: Vec::new(),
        schedule: review.scheduled.clone().map(|entry| ScheduleStatus {
            at: entry.schedule.at,
            options: entry.schedule.options,
            cancelled: entry.cancelled,
        }),
    })
}
