//! `eccfg rollout promote`, which sends only changes that its user has seen.

use ecconfigd_api::output::RolloutResult;
use ecconfigd_api::{RolloutAction, RolloutRequest, RolloutStatus};
use ecconfigd_base::message::Message;
use ecconfigd_client::Remote;
use ecconfigd_momentum::GLOBAL;
use hyper::Method;

use super::status::included_lines;
use super::{describe, path, request_status};
use crate::Error;
use crate::login::LoginAs;
use crate::session::Session;

/// Promotes the pending changes. `own` and `global` are the newest revisions that the user has named.
pub(super) fn run(
    session: &Session,
    mut remote: Remote,
    subcluster: &str,
    own: Option<u64>,
    global: Option<u64>,
) -> Result<RolloutResult, Error> {
    let before = request_status(&mut remote, subcluster)?;
    // If nothing is pending or the rollout has stopped, the server says so.
    if let Some(target) = before.target(RolloutAction::Promote) {
        require_revision(subcluster, "", own, target.own.revision)?;
        require_revision(subcluster, " of global", global, target.global.revision)?;
        // The subcluster's revision says nothing about a colleague's change to `global`.
        let has_global =
            subcluster != GLOBAL && before.includes.iter().any(|found| found.subcluster == GLOBAL);
        let is_named = own.is_some() && (global.is_some() || !has_global);
        if !is_named && before.stop.is_none() && before.stable != Some(target) {
            let mut command =
                format!("eccfg rollout promote --subcluster {subcluster} {}", target.own.revision);
            if has_global {
                command += &format!(" --global-revision {}", target.global.revision);
            }
            confirm(session, &before, command)?;
            // The server may have closed the idle connection during the prompt.
            (remote, _) = session.connect_to_any(LoginAs::Caller)?;
        }
    }

    // The server rejects this if anything was committed since `before`.
    let request = RolloutRequest::for_status(RolloutAction::Promote, &before);
    let mut after: RolloutStatus = remote.send(Method::POST, &path(subcluster), &request)?;
    subcluster.clone_into(&mut after.subcluster);
    session.output.info(describe(session, &mut remote, &after));
    Ok(RolloutResult { changed: true, rollout: after })
}

fn require_revision(
    subcluster: &str,
    of: &str,
    named: Option<u64>,
    newest: u64,
) -> Result<(), Error> {
    let Some(named) = named.filter(|named| *named != newest) else { return Ok(()) };
    Err(Error::refused(
        Message::new(format!(
            "cannot promote revision {named}{of}: the command would apply to revision {newest}"
        ))
        .note("nothing was changed"),
        [&format!("to review the rollout, run `eccfg rollout --subcluster {subcluster}`")],
    ))
}

/// Lists the changes, even with `--quiet`, and asks. `command` names them.
fn confirm(session: &Session, status: &RolloutStatus, command: String) -> Result<(), Error> {
    included_lines(status).iter().for_each(|line| session.output.print(line));
    if !session.output.can_prompt() {
        let summary = "cannot promote without a terminal, unless you name the revisions";
        return Err(Error::Unreviewed { summary, command });
    }
    session.output.confirm_on_terminal("Send these changes to all nodes now?")
}
