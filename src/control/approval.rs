//! Showing, approving and rejecting proposals. The policy decides who may approve, and which approvals count.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use ecconfigd_accounts::Role;
use ecconfigd_api::{
    ApprovalRequest, AuditAction, LapsedApproval, PatchWarning, PreviewedSubcluster, Problem,
    ProposalStatus, ScheduleStatus,
};
use ecconfigd_base::time::utc;
use ecconfigd_changes as changes;
use ecconfigd_changes::proposals::{
    OpenProposal, ProposalHalf, ProposalRefs, Review, ScheduleRefs,
};
use ecconfigd_changes::{Findings, active_settings, prepare};
use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_policy::ChangeSource;
use ecconfigd_policy::access::Action;
use ecconfigd_policy::approval::{self, ChangeProposal};
use ecconfigd_policy::proposal::{ApprovalRecord, PatchDigest, PatchEntry, Reviewed};
use ecconfigd_replication::Submission;
use ecconfigd_repository as repository;
use ecconfigd_repository::{Applied, RefUpdate};
use ecconfigd_state::{AuditEvent, Credential, Operation, RefTransaction, State, SubclusterChange};
use parking_lot::Mutex;

use crate::error::Error;
use crate::push::{BootMove, JointPush, Push, PushOptions, RolloutNotice};
use crate::subclusters::Administrator;
use crate::{App, Caller, scheduled, secrets};

/// How many times an approval is attempted when it races with commits or other approvals.
const MAX_ATTEMPTS: usize = 6;
/// Maximum number of proposals listed per subcluster.
const MAX_LISTED: usize = 200;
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

/// The first proposals of a subcluster, without their patches. Scheduled changes are listed if they need approval.
/// Blocks.
///
/// # Errors
/// If the subcluster does not exist, or a repository or the settings cannot be read.
pub fn list(app: &App, subcluster: &str) -> Result<Vec<ProposalStatus>, Error> {
    let state = app.log.state();
    let mut all = Vec::new();
    for proposal in app.store.get(subcluster)?.snapshot().proposals().take(MAX_LISTED) {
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
    let (facts, token) = (&review.facts, caller.token.as_ref().map(|token| token.limits()));
    let reviewed = Reviewed::Digest(&facts.digest);
    let rejection = facts.authorize_approval(&caller.account.name, facts.commits[0], reviewed);
    let is_visible = |subcluster: &str| caller.may(app, Action::ReadFiles(subcluster));
    let status = status_with_patch(app, caller, &review, true)?;
    Ok(ProposalDetails {
        status: scheduled::with_author_problem(app, &review, status),
        findings: changes::check_proposal(&app.store, app, &review, token)?,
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
    let status = status_with_patch(app, caller, review, is_masked)?;
    let is_visible = |subcluster: &str| caller.may(app, Action::ReadFiles(subcluster));
    let effective_changes = changes::summarize_proposal(&app.store, review, &is_visible);
    Ok(ProposalStatus { effective_changes, ..status })
}

fn status_with_patch(
    app: &App,
    caller: &Caller,
    review: &Review,
    is_masked: bool,
) -> Result<ProposalStatus, Error> {
    let status = status_of(app, &app.log.state(), review)?;
    let mut patch = secrets::compared_patch(app, caller, review, is_masked)?;
    // The approval covers the time, so the reviewer has to see it with the patch.
    if let Some(ScheduleStatus { at, options, cancelled: None }) = &status.schedule {
        let options: String = options.iter().map(|option| format!(", {option}")).collect();
        let message = format!("this change is scheduled for {}{options}", utc(*at));
        patch.warnings.push(PatchWarning { code: "scheduled".into(), path: None, message });
    }
    // What a token has read must not stand in for a review by its account.
    if caller.is_administrator() && caller.token.is_none() {
        app.reviews.record(&caller.account.name, review);
    }
    Ok(ProposalStatus {
        patch: Some(patch.text),
        patch_is_whole: Some(patch.is_whole),
        warnings: patch.warnings,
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
    review.facts.authorize_approval(account, request.commit, reviewed)?;
    if let Some(problem) = review.problem.take() {
        return Err(repository::Error::BadRef(problem).into());
    }
    let credential = credential_of(&state, account).ok_or(Error::Unauthorized)?;
    let record = ApprovalRecord::new(account, &credential, &review.facts.digest);
    let is_new = !review.facts.approvals.contains(&record);
    review.facts.approvals.push(record.clone());
    let mut status = status_of(app, &state, &review)?;
    let own = &review.halves[0];
    let (notice, mut moves) = (RolloutNotice::new(app, own.name()), Vec::new());
    let is_final = !is_scheduled && status.approved_by.len() >= status.required;
    let mut submission = with_approvers(caller, &state, &status.approved_by);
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

/// A submission that is rejected if one of the approvals that were counted in `state` has lapsed.
pub(crate) fn with_approvers(caller: &Caller, state: &State, approved_by: &[String]) -> Submission {
    let mut submission = caller.submission();
    for (name, account) in state.accounts.iter().filter(|(name, _)| approved_by.contains(name)) {
        let credential =
            Credential::Password { account: name.clone(), generation: account.generation() };
        submission.authority.relies_on.push(credential);
    }
    submission
}

/// Commits all halves and deletes the proposal, in one log entry. Returns each half's update of `boot` with its result.
pub(crate) fn commit(
    administrator: &Administrator,
    review: &Review,
    approved_by: &[String],
    options: &PushOptions,
) -> Result<Vec<(RefCommand, Applied)>, Error> {
    let Administrator { app, caller } = administrator;
    let mut prepared = Vec::new();
    for half in &review.halves {
        let proposal =
            ChangeProposal { approved_by: approved_by.to_vec(), ..half.proposal.clone() };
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

/// What an account's approvals are bound to, if it is an administrator.
fn credential_of(state: &State, name: &str) -> Option<String> {
    let account = state.accounts.get(name)?;
    (account.role == Role::Administrator).then(|| account.hash.clone())
}

/// The status of a proposal, without its patch. Blocks.
pub(crate) fn status_of(
    app: &App,
    state: &State,
    review: &Review,
) -> Result<ProposalStatus, Error> {
    let (active, facts) = (active_settings(&app.store)?, &review.facts);
    let required = review.halves.iter().zip(&review.entries).map(|(half, entries)| {
        let path = |entry: &PatchEntry| String::from_utf8_lossy(&entry.path).into_owned();
        let paths = Vec::from_iter(entries.iter().map(path));
        let of_path = |path: &String| approval::required(&active.settings, half.name(), path);
        match review.scheduled {
            Some(_) => paths.iter().map(of_path).fold(0, usize::max),
            None => approval::required_for_proposal(&active.settings, half.name(), &paths),
        }
    });
    let is_cancelled = review.scheduled.as_ref().is_some_and(|entry| entry.cancelled.is_some());
    let tally = facts.tally(|name| credential_of(state, name));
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
        problem: review.problem.clone().filter(|_| !is_cancelled),
        required: required.fold(0, usize::max),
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
