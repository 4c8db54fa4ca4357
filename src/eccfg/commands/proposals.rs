//! `eccfg proposals`, `approve` and `reject`: changes that wait for other administrators.

use ecconfigd_api::{ApprovalRequest, Done, ProposalStatus};
use ecconfigd_client as client;
use ecconfigd_client::{Remote, SubclusterHead, percent_encode, sanitize};
use hyper::Method;

use super::nodes::lines;
use crate::Error;
use crate::cli::args::{ApproveOptions, OutputFormat, ProposalsOptions};
use crate::login::LoginAs;
use crate::output::patch::foreign_patch;
use crate::output::require_consent;
use crate::session::Session;

/// Lists the proposals of all subclusters, or shows one.
pub fn run(session: &Session, options: &ProposalsOptions) -> Result<(), Error> {
    let (mut remote, subclusters) = session.connect_to_any(LoginAs::Reader)?;
    let mut all: Vec<ProposalStatus> = Vec::new();
    match &options.name {
        Some(name) => all.push(find(&mut remote, &subclusters, name)?.1),
        None => {
            for subcluster in subclusters.iter().filter(|it| it.error.is_none()) {
                all.extend(remote.get::<Vec<ProposalStatus>>(&address(subcluster))?);
            }
        }
    }
    match options.format {
        OutputFormat::Json => session.output.print_json(&all),
        OutputFormat::Text if all.is_empty() => session.output.info("Nothing waits for approval."),
        OutputFormat::Text if options.name.is_some() => show(session, &all[0])?,
        OutputFormat::Text => {
            let heading = ["PROPOSAL", "SUBCLUSTER", "BY", "APPROVED", "FILES", "MESSAGE"];
            let rows: Vec<_> =
                [heading.map(str::to_owned)].into_iter().chain(all.iter().map(cells)).collect();
            lines(&rows).iter().for_each(|line| session.output.print(line));
        }
    }
    Ok(())
}

/// Shows a proposal, and approves the commit that was shown.
pub fn approve(session: &Session, options: &ApproveOptions) -> Result<(), Error> {
    let (mut remote, subclusters) = session.connect_to_any(LoginAs::Caller)?;
    let (path, shown) = find(&mut remote, &subclusters, &options.name)?;
    let commit = shown.commit.to_string();
    if options.commit.as_ref().is_some_and(|id| id.len() < 7 || !commit.starts_with(id)) {
        return Err(Error::refused(
            format!("nothing was approved, because the proposal is the commit {commit} now"),
            ["look at it again"],
        ));
    }
    let is_asked = !options.yes && session.output.can_prompt();
    if is_asked || !session.output.is_quiet {
        show(session, &shown)?;
    }
    require_consent(session, !is_asked, "Approve this?")?;
    if is_asked {
        // The server has not kept the connection for as long as a person reads.
        (remote, _) = session.connect_to_any(LoginAs::Caller)?;
    }
    let approval =
        ApprovalRequest { commit: shown.commit, options: options.going_live.push_options() };
    let approved: ProposalStatus = remote.send(Method::POST, &path, &approval)?;
    let [name, subcluster, _, approvals, ..] = cells(&approved);
    session.output.info(match approved.revision {
        Some(revision) => format!("Committed revision {revision} of {subcluster}."),
        None => format!(
            "Approved: {approvals}. It waits for another administrator to say: eccfg approve {name}{}",
            options.going_live.as_typed()
        ),
    });
    Ok(())
}

/// Deletes a proposal.
pub fn reject(session: &Session, name: &str) -> Result<(), Error> {
    let (mut remote, subclusters) = session.connect_to_any(LoginAs::Caller)?;
    let (path, _) = find(&mut remote, &subclusters, name)?;
    remote.call::<Done>(Method::DELETE, &path)?;
    session.output.info(format_args!(
        "The proposal {name} is deleted. Where it was made on a node, eccfg revert undoes the local changes there."
    ));
    Ok(())
}

/// The address of the proposal `NAME` or `SUBCLUSTER/NAME`, and what the server says of it.
fn find(
    remote: &mut Remote,
    subclusters: &[SubclusterHead],
    wanted: &str,
) -> Result<(String, ProposalStatus), Error> {
    // git calls the branch so.
    let wanted = wanted.strip_prefix("proposals/").unwrap_or(wanted);
    let (only, name) =
        wanted.split_once('/').map_or((None, wanted), |(only, name)| (Some(only), name));
    let mut found = Vec::new();
    for subcluster in
        subclusters.iter().filter(|it| only.map_or(it.error.is_none(), |only| it.name == only))
    {
        let path = format!("{}/{}", address(subcluster), percent_encode(name));
        // It may have been pushed to another server a moment ago.
        match remote.get(&format!("{path}?consistent")) {
            Err(client::Error::NotFound(_)) => {}
            proposal => found.push((path, proposal?)),
        }
    }
    match found.len() {
        1 => Ok(found.remove(0)),
        0 => Err(Error::refused(
            format!("there is no proposal {wanted}"),
            ["eccfg proposals lists all"],
        )),
        _ => Err(Error::refused(
            "several subclusters have such a proposal",
            [&format!("say SUBCLUSTER/{name}")],
        )),
    }
}

fn address(subcluster: &SubclusterHead) -> String {
    format!("/subclusters/{}/proposals", percent_encode(&subcluster.name))
}

fn cells(proposal: &ProposalStatus) -> [String; 6] {
    let mut approvals = format!("{} of {}", proposal.approved_by.len(), proposal.required);
    if !proposal.approved_by.is_empty() {
        approvals += &format!(" ({})", proposal.approved_by.join(", "));
    }
    let (by, files) = (proposal.proposed_by.join(", "), proposal.files.to_string());
    let subject = proposal.message.lines().next().unwrap_or_default();
    [&proposal.name, &proposal.subcluster, &by, &approvals, &files, subject]
        .map(|it: &str| sanitize(it.as_bytes()))
}

fn show(session: &Session, proposal: &ProposalStatus) -> Result<(), Error> {
    let [name, subcluster, by, approvals, ..] = cells(proposal);
    let (commit, patch) = (&proposal.commit, proposal.patch.as_deref().unwrap_or_default());
    let message: String = proposal.message.lines().map(|line| format!("    {line}\n")).collect();
    let text = format!(
        "Proposal {name} for {subcluster}, by {by}\nCommit: {commit}\nApproved: {approvals}\n\n{message}\n{patch}"
    );
    session.output.print_bytes(&foreign_patch(&text, session.output.colours))?;
    if proposal.patch_is_whole == Some(false) {
        session.output.error(format_args!(
                "this is not all that it changes, because files are large or binary; in a clone, this shows the rest: git diff --text origin/boot...origin/proposals/{name}"
            ));
    }
    Ok(())
}
