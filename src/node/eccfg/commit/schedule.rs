//! `--at`: sends a commit as a proposal that the server deploys at a set time.

use ecconfigd_api::ProposalStatus;
use ecconfigd_base::time::format_utc;
use ecconfigd_client as client;
use ecconfigd_client::{ConnectionError, Remote, percent_encode};
use ecconfigd_git::protocol::AT;

use crate::Error;
use crate::cli::time::due_time;
use crate::connection::best_effort::try_proposal;
use crate::outcome::CreatedProposal;
use crate::session::Session;

/// With `--at`, adds the push option for the next proposal.
pub fn prepare(remote: &mut Remote, scheduled_at: Option<i64>) {
    if let Some(at) = scheduled_at {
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
    subcluster: &str,
    name: &str,
    scheduled_at: Option<i64>,
) -> Result<Option<(usize, usize)>, Error> {
    let count = |status: ProposalStatus| (status.approved_by.len(), status.required);
    let Some(at) = scheduled_at else {
        return Ok(try_proposal(session, subcluster, name).map(count));
    };
    let path = format!("/subclusters/{}/proposals/{name}", percent_encode(subcluster));
    let status: ProposalStatus = match remote.get(&format!("{path}?consistent")) {
        // It was due at once.
        Err(client::Error::NotFound(_)) => return Ok(None),
        // The push has succeeded, so the change may well be deployed.
        status => {
            status.map_err(|cause| client::Error::from(ConnectionError::Unconfirmed(cause)))?
        }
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

/// Reports the proposal of a command with `--at`.
pub fn report(session: &Session, proposal: &CreatedProposal, at: i64) {
    let CreatedProposal { subcluster, name, .. } = proposal;
    session.output.info(format_args!(
        "Scheduled change {name} to {subcluster} for {}.\n\
         To cancel it, run `eccfg changes cancel {name}`.",
        due_time(at)
    ));
}
