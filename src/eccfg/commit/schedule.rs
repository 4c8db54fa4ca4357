//! `--at`: sends a commit as a proposal that the server deploys at a set time.

use ecconfigd_api::ProposalStatus;
use ecconfigd_base::json;
use ecconfigd_base::time::format_utc;
use ecconfigd_client as client;
use ecconfigd_client::{Remote, percent_encode};
use ecconfigd_git::protocol::AT;

use crate::Error;
use crate::cli::time::due_time;
use crate::connection::best_effort::try_proposal;
use crate::error::CreatedProposal;
use crate::session::Session;

/// With `--at`, adds the push option for the next proposal.
pub fn prepare(session: &Session, remote: &mut Remote) {
    if let Some(at) = session.scheduled_at.get() {
        remote.push_options.push(format!("{AT}={}", format_utc("%FT%TZ", at)));
    }
}

/// The approvals that a new proposal has and requires, if they are known.
///
/// # Errors
/// With `--at`, unless the server has stored that time.
pub fn approvals(
    session: &Session,
    remote: &mut Remote,
    (subcluster, name): (&str, &str),
) -> Result<Option<(usize, usize)>, Error> {
    let count = |status: ProposalStatus| (status.approved_by.len(), status.required);
    let Some(at) = session.scheduled_at.get() else {
        return Ok(try_proposal(session, subcluster, name).map(count));
    };
    let path = format!("/subclusters/{}/proposals/{name}", percent_encode(subcluster));
    let status: ProposalStatus = match remote.get(&format!("{path}?consistent")) {
        // It was due at once.
        Err(client::Error::NotFound(_)) => return Ok(None),
        status => status?,
    };
    match &status.schedule {
        Some(schedule) if schedule.at == at => Ok(Some(count(status))),
        Some(_) => Err(Error::refused(
            format!("change {name} is already scheduled for another time"),
            [&format!("to cancel it, run `eccfg changes cancel {name}`")],
        )),
        None => Err(Error::refused(
            format!("cannot schedule the change: it is already open as proposal {name}"),
            [&format!("to withdraw that proposal, run `eccfg reject {name}`")],
        )),
    }
}

/// Reports the proposal of a command with `--at`. It is a success, unless it still needs approval.
pub fn report(session: &Session, result: Result<(), Error>) -> Result<(), Error> {
    let Some(at) = session.scheduled_at.get() else { return result };
    let Err(Error::Proposed { proposal, .. }) = &result else { return result };
    let CreatedProposal { subcluster, name, approvals, .. } = proposal;
    json::changed(true);
    json::push("scheduled", serde_json::json!({ "name": name, "at": at }));
    session.output.info(format_args!(
        "Scheduled change {name} to {subcluster} for {}.\n\
         To cancel it, run `eccfg changes cancel {name}`.",
        due_time(at)
    ));
    if approvals.is_none_or(|(given, required)| given >= required) {
        return Ok(());
    }
    session.output.warn("the change will be cancelled unless it is approved before that time");
    result
}
