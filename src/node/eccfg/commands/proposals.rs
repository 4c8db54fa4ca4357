//! `eccfg approve` and `reject`, and the view of one proposal or scheduled change.

use ecconfigd_api::output::{ChangeFlag, CommitResult, PendingProposal};
use ecconfigd_api::{
    ApprovalRequest, Done, LapsedApproval, PatchWarning, ProposalStatus, ScheduleStatus,
};
use ecconfigd_base::message::Message;
use ecconfigd_base::print;
use ecconfigd_client::{Remote, percent_encode, sanitize};
use ecconfigd_worktree::GLOBAL;
use hyper::Method;

use crate::Error;
use crate::cli::args::ApproveOptions;
use crate::cli::time::{due_time, local_time};
use crate::commit::next_step::ServerMessages;
use crate::commit::{NewRevisions, finish, record_revision};
use crate::login::LoginAs;
use crate::outcome::Completion;
use crate::output::patch::remote_patch;
use crate::output::{Output, require_confirmation};
use crate::session::Session;

/// A shorter prefix would let the author search for two patches that both match it.
const SHORTEST_DIGEST: usize = 32;
/// The length of the commit IDs that `eccfg log` prints.
const SHORTEST_COMMIT: usize = 7;

/// Shows a proposal and approves exactly the changes that were shown.
pub fn approve(
    session: &Session,
    options: &ApproveOptions,
    result: &mut CommitResult,
) -> Result<Completion, Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Password)?;
    let shown = find(session, &mut remote, &options.name)?;
    let path = path_of(&shown.subcluster, &shown.name);
    ensure_open(&shown)?;
    check_is_as_reviewed(&shown, options)?;

    let is_interactive = !options.yes && session.output.can_prompt();
    let is_named = options.digest.is_some() || options.commit.is_some();
    if is_interactive || !is_named || !session.output.is_quiet {
        show(session.output, &shown)?;
    }
    // Printed even with `--quiet`, because approving an unseen change is dangerous.
    print_warnings(&shown);

    // Its author can replace a proposal at any time, so its name does not say what was reviewed.
    if !is_interactive && !is_named && !options.dry_run {
        let name = sanitize(format!("{}/{}", shown.subcluster, shown.name).as_bytes());
        let digest = sanitize(shown.digest.unwrap_or_default().as_bytes());
        let further = options.deploy.to_arguments();
        return Err(Error::Unreviewed {
            summary: "cannot approve without confirmation or --digest",
            command: format!("eccfg approve {name} --digest {digest}{further}"),
        });
    }

    let approval = ApprovalRequest {
        commit: shown.commit,
        digest: shown.digest,
        options: options.deploy.push_options(),
        dry_run: false,
    };
    if is_interactive || options.dry_run {
        let preview: ProposalStatus =
            remote.query(&path, &ApprovalRequest { dry_run: true, ..approval.clone() })?;
        let mut forecast = ServerMessages::default();
        forecast.add_notice(preview.rollout.as_deref().unwrap_or_default());
        forecast.print_next_steps(session.output);
        if options.dry_run {
            session.output.info("Dry run: nothing was approved.");
            return Ok(Completion::Done);
        }
        require_confirmation(session, !is_interactive, "Approve this proposal?")?;
        // The server may have closed the idle connection during the prompt.
        (remote, _) = session.connect_to_any(LoginAs::Password)?;
    }

    let approved: ProposalStatus = remote.send(Method::POST, &path, &approval)?;
    report_approval(session, options, &approved, result);
    wait_if_committed(session, options, approved)
}

fn ensure_open(proposal: &ProposalStatus) -> Result<(), Error> {
    if let Some(end) = proposal.cancellation() {
        let name = sanitize(proposal.name.as_bytes());
        let reason = sanitize(end.reason.as_bytes());
        return Err(Error::refused(
            format!("change {name} can no longer be approved\n  {reason}"),
            [&format!("to see it, run `eccfg changes {name}`")],
        ));
    }
    Ok(())
}

/// Prints what the approval has led to, and adds it to `result`.
fn report_approval(
    session: &Session,
    options: &ApproveOptions,
    approved: &ProposalStatus,
    result: &mut CommitResult,
) {
    result.local.changed.mark();
    match approved.revision {
        Some(revision) => record_revision(&approved.subcluster, revision, result),
        None => result.proposals.push(PendingProposal {
            name: sanitize(approved.name.as_bytes()),
            approvals: Some(approved.approved_by.len()),
            required: Some(approved.required),
        }),
    }
    session.output.info(approval_message(approved, options));
    if let Some(revision) = approved.global_revision {
        session.output.info(format_args!("Committed revision {revision} of global."));
        record_revision(GLOBAL, revision, result);
    }
    approved.warnings.iter().for_each(|warning| print_warning(&warning.message));
}

fn approval_message(approved: &ProposalStatus, options: &ApproveOptions) -> String {
    if let Some(revision) = approved.revision {
        let subcluster = sanitize(approved.subcluster.as_bytes());
        return format!("Committed revision {revision} of {subcluster}.");
    }
    let name = sanitize(approved.name.as_bytes());
    let approvals = approvals(approved);
    match &approved.schedule {
        Some(schedule) => format!(
            "Approved change {name}. Approvals: {approvals}.\nIt stays scheduled for {}.",
            due_time(schedule.at)
        ),
        None => format!(
            "Approved proposal {name}. Approvals: {approvals}.\n\
             To deploy it, another administrator must run `eccfg approve {name}{}`.",
            options.deploy.to_arguments()
        ),
    }
}

/// Prints the notice about the rollout, and implements `--wait`, which fails if the change is not committed yet.
fn wait_if_committed(
    session: &Session,
    options: &ApproveOptions,
    approved: ProposalStatus,
) -> Result<Completion, Error> {
    let mut messages = ServerMessages::default();
    messages.add_notice(approved.rollout.as_deref().unwrap_or_default());
    messages.print_next_steps(session.output);
    if approved.revision.is_none() && options.wait.wait {
        let name = sanitize(approved.name.as_bytes());
        return Err(Error::refused(
            Message::new(format!("cannot wait for change {name}: it is not committed yet"))
                .note("your approval was recorded"),
            [&format!("to see what it waits for, run `eccfg changes {name}`")],
        ));
    }
    let Some(revision) = approved.revision else { return Ok(Completion::Done) };
    let global = approved.global_revision.map(|revision| (GLOBAL.to_owned(), revision));
    let revisions = [(approved.subcluster, revision)].into_iter().chain(global).collect();
    let committed = NewRevisions { revisions, is_held_back: messages.is_held_back };
    finish(session, &options.wait, &committed)
}

/// Compares the proposal with `--commit` and `--digest`, which name what the user has reviewed earlier.
fn check_is_as_reviewed(proposal: &ProposalStatus, options: &ApproveOptions) -> Result<(), Error> {
    let differs = |wanted: &Option<String>, actual: &str, shortest| {
        wanted.as_ref().is_some_and(|prefix| prefix.len() < shortest || !actual.starts_with(prefix))
    };
    let commit = proposal.commit.to_string();
    let has_conditions = proposal.schedule.is_some() || !proposal.options.is_empty();
    let is_ambiguous = proposal.base_moved || proposal.global_commit.is_some() || has_conditions;
    let problem = if differs(&options.commit, &commit, SHORTEST_COMMIT) {
        Message::new("the proposal does not match --commit")
            .detail(format!("it is now at commit {commit}"))
    } else if differs(
        &options.digest,
        proposal.digest.as_deref().unwrap_or_default(),
        SHORTEST_DIGEST,
    ) {
        Message::new("the proposal does not match --digest")
            .note(format!("give at least {SHORTEST_DIGEST} characters"))
    } else if is_ambiguous && options.commit.is_some() && options.digest.is_none() {
        Message::new("--commit does not identify the changes of this proposal")
            .detail("it also changes global, has a time or options, or its base has moved")
            .note("use --digest instead")
    } else {
        return Ok(());
    };
    Err(Error::refused(
        problem,
        [&format!("to review it again, run `eccfg changes {}`", options.name)],
    ))
}

/// Rejects a proposal, or cancels a scheduled change.
pub fn reject(session: &Session, wanted: &str, reason: Option<&str>) -> Result<ChangeFlag, Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Caller)?;
    let change = find(session, &mut remote, wanted)?;
    let mut path = path_of(&change.subcluster, &change.name);
    let name = sanitize(change.name.as_bytes());
    if let Some(end) = change.cancellation() {
        let reason = sanitize(end.reason.as_bytes());
        session.output.info(format_args!("Change {name} is already closed ({reason})."));
        return Ok(ChangeFlag::new(false));
    }
    if let Some(reason) = reason {
        path += &format!("?reason={}", percent_encode(&reason.replace(char::is_control, " ")));
    }
    remote.call::<Done>(Method::DELETE, &path)?;
    let result =
        if change.schedule.is_some() { "Cancelled scheduled change" } else { "Rejected proposal" };
    session.output.info(format_args!(
        "{result} {name}.\n\
         To edit it again, run `eccfg restore -r {name}` in a working copy."
    ));
    Ok(ChangeFlag::new(true))
}

/// Finds the proposal or scheduled change `NAME` or `SUBCLUSTER/NAME`.
pub fn find(session: &Session, remote: &mut Remote, wanted: &str) -> Result<ProposalStatus, Error> {
    let found = super::changes::find(session, remote, wanted)?;
    found.and_then(|change| change.proposal).ok_or_else(|| {
        Error::refused(
            format!("waiting change {wanted:?} does not exist"),
            ["to list the changes, run `eccfg changes`"],
        )
    })
}

pub fn path_of(subcluster: &str, name: &str) -> String {
    format!("/subclusters/{}/proposals/{}", percent_encode(subcluster), percent_encode(name))
}

/// Splits `NAME` or `SUBCLUSTER/NAME`. It also accepts the branch name that git users see.
pub fn split_name(wanted: &str) -> (Option<&str>, &str) {
    let wanted = wanted.strip_prefix("proposals/").unwrap_or(wanted);
    wanted.split_once('/').map_or((None, wanted), |(only, name)| (Some(only), name))
}

/// Such as `1 of 2 (postmaster)`.
fn approvals(proposal: &ProposalStatus) -> String {
    let mut text = format!("{} of {}", proposal.approved_by.len(), proposal.required);
    if !proposal.approved_by.is_empty() {
        text += &format!(" ({})", proposal.approved_by.join(", "));
    }
    sanitize(text.as_bytes())
}

pub(super) fn show(output: Output, proposal: &ProposalStatus) -> Result<(), Error> {
    let name = sanitize(proposal.name.as_bytes());
    let subcluster = sanitize(proposal.target().as_bytes());
    let by = sanitize(proposal.proposed_by.join(", ").as_bytes());
    let approvals = approvals(proposal);
    let commit = &proposal.commit;
    let patch = proposal.patch.as_deref().unwrap_or_default();
    let message: String = proposal.message.lines().map(|line| format!("    {line}\n")).collect();
    let noun = if proposal.schedule.is_some() { "Change" } else { "Proposal" };
    let mut text = format!("{noun} {name} for {subcluster}, by {by}\n");
    text.extend(proposal.schedule.as_ref().map(|schedule| describe_schedule(proposal, schedule)));
    if let Some(rejected) = &proposal.rejected {
        let time = local_time("%a %F %R %Z", rejected.time);
        text += &format!("Closed: {time} ({})\n", rejected.reason);
    }
    if !proposal.options.is_empty() {
        text += &format!("Rollout options: {}\n", proposal.options.join(" "));
    }
    text += &format!("Commit: {commit}\n");
    text.extend(proposal.global_commit.map(|commit| format!("Commit in global: {commit}\n")));
    text.extend(proposal.digest.as_ref().map(|digest| format!("Digest: {digest}\n")));
    text.extend((proposal.required > 0).then(|| format!("Approvals: {approvals}\n")));
    for LapsedApproval { account, reason } in &proposal.lapsed {
        text += &format!("The approval by {account} has lapsed: {reason}.\n");
    }
    text += &format!("\n{message}\n{patch}");
    output.print_painted(&remote_patch(&text))?;
    if !proposal.effective_changes.is_empty() {
        output.print("\nEffective changes include:");
        for line in &proposal.effective_changes {
            output.print(format_args!("  {}", sanitize(line.as_bytes())));
        }
    }
    Ok(())
}

/// Reports what the diff does not show, and why the proposal cannot be approved.
pub(super) fn print_warnings(proposal: &ProposalStatus) {
    let is_in_heading = |warning: &PatchWarning| ["scheduled", "options"].contains(&&*warning.code);
    let warnings =
        Vec::from_iter(proposal.warnings.iter().filter(|warning| !is_in_heading(warning)));
    warnings.iter().for_each(|warning| print::warning(sanitize(warning.message.as_bytes())));
    let is_secret = |warning: &&PatchWarning| warning.code.starts_with("secret");
    let has_only_secrets = !warnings.is_empty() && warnings.iter().all(is_secret);
    if proposal.patch_is_whole == Some(false) && !has_only_secrets {
        let name = sanitize(proposal.name.as_bytes());
        print::warning(
            Message::new("this diff is incomplete, or does not show all content as it is").hint(
                format!(
                    "to see all of it, run `git diff --text \
                     origin/boot...origin/proposals/{name}` in a clone"
                ),
            ),
        );
    }
    if let Some(problem) = &proposal.problem {
        print_warning(problem);
    }
}

fn print_warning(message: &str) {
    let lines: Vec<_> = message.lines().map(|line| sanitize(line.as_bytes())).collect();
    print::warning(Message::decode(&lines.join("\n")));
}

/// The lines about a schedule in the view of one change.
fn describe_schedule(change: &ProposalStatus, schedule: &ScheduleStatus) -> String {
    match &schedule.cancelled {
        None => format!("Scheduled for: {}\n", due_time(schedule.at)),
        Some(cancelled) => format!(
            "Scheduled for: {}\nCancelled: {} ({})\n\
             To edit it again, run `eccfg restore -r {}` in a working copy.\n",
            local_time("%a %F %R %Z", schedule.at),
            local_time("%a %F %R %Z", cancelled.time),
            cancelled.reason,
            change.name
        ),
    }
}
