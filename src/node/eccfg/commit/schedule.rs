//! `--at`: sends a commit as a proposal that the server deploys at a set time.

use ecconfigd_api::ProposalStatus;
use ecconfigd_client as client;
use ecconfigd_client::{ConnectionError, Remote};

use crate::Error;
use crate::cli::time::due_time;
use crate::commands::proposals::path_of;
use crate::outcome::CreatedProposal;
use crate::session::Session;

/// The approvals that a new proposal has and requires, if they are known.
///
/// # Errors
/// With `--at`, unless the server has stored that time.
pub fn approvals(
    remote: &mut Remote,
    subcluster: &str,
    name: &str,
    scheduled_at: Option<i64>,
) -> Result<Option<(usize, usize)>, Error> {
    let count = |status: ProposalStatus| (status.approved_by.len(), status.required);
    // The proposal may have been pushed to another server a moment ago.
    let status = remote.get(&format!("{}?consistent", path_of(subcluster, name)));
    let Some(at) = scheduled_at else { return Ok(status.ok().map(count)) };
    let status: ProposalStatus = match status {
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
            [&format!("to cancel it, run `eccfg undo {name}`")],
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
         To cancel it, run `eccfg undo {name}`.",
        due_time(at)
    ));
}
