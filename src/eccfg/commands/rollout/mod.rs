//! `eccfg rollout`: shows and controls rollouts.

mod gates;
mod history;
mod status;
mod stop;
#[cfg(test)]
mod tests;
mod undone;
mod wait;

use ecconfigd_api::{
    Release, RolloutAction, RolloutPhase, RolloutRecord, RolloutRequest, RolloutStatus,
};
use ecconfigd_base::json;
use ecconfigd_base::time::unix_now;
use ecconfigd_client as client;
use ecconfigd_client::{Remote, percent_encode};
use hyper::Method;

pub use self::status::included_line;
use self::status::{StatusContext, included_lines};
pub use self::stop::{offer_retry, revert_command};
pub use self::wait::wait_for_commit;
use self::wait::{AwaitedChange, NodeTally};
use super::nodes::parse_revision;
use crate::Error;
use crate::cli::args::{OutputFormat, RolloutCommand, RolloutOptions};
use crate::login::LoginAs;
use crate::session::Session;

pub fn run(session: &Session, options: &RolloutOptions) -> Result<(), Error> {
    use RolloutCommand::{Abort, History, Pause, Promote, Resume, Retry, Status, Wait};
    // `--format` may come before the subcommand or after it.
    let format = if json::is_requested() { OutputFormat::Json } else { OutputFormat::Text };
    let command = options.command.clone().unwrap_or(Status);
    let login = match command {
        Status | History | Wait { .. } => LoginAs::Reader,
        _ => LoginAs::Caller,
    };
    let (mut remote, _) = session.connect_to_any(login)?;
    let subcluster = session.subcluster_or_own(options.subcluster.as_deref())?;
    let (action, target) = match command {
        Status => {
            let status = request_status(&mut remote, &subcluster)?;
            match format {
                OutputFormat::Json => session.output.print_json(&status),
                OutputFormat::Text => {
                    session.output.print(describe(session, &mut remote, &status));
                    super::scheduled::print_upcoming(session, &mut remote, &subcluster);
                }
            }
            return Ok(());
        }
        History => {
            let records: Vec<RolloutRecord> =
                remote.get(&format!("{}/history", path(&subcluster)))?;
            match format {
                OutputFormat::Json => session.output.print_json(&records),
                OutputFormat::Text if records.is_empty() => {
                    session
                        .output
                        .info(format_args!("No rollouts of {subcluster} have ended yet."));
                }
                OutputFormat::Text => session.output.print(history::table(&records).join("\n")),
            }
            return Ok(());
        }
        Wait { timeout, revision: named } => {
            let change = AwaitedChange::resolve(&mut remote, subcluster, named.as_deref())?;
            json::set("subcluster", &change.subcluster);
            json::set("revision", change.revision);
            return wait::run(session, remote, &change, timeout);
        }
        Pause(target) => (RolloutAction::Pause, target),
        Resume(target) => (RolloutAction::Resume, target),
        Abort(target) => (RolloutAction::Abort, target),
        Promote(target) => (RolloutAction::Promote, target),
        Retry(target) => (RolloutAction::Retry, target),
    };
    control(session, &mut remote, &subcluster, action, target.revision.as_deref())
}

/// Executes an action on the release that the status shows, provided that it has the `named` revision.
fn control(
    session: &Session,
    remote: &mut Remote,
    subcluster: &str,
    action: RolloutAction,
    named: Option<&str>,
) -> Result<(), Error> {
    let named = named.map(parse_revision).transpose()?.flatten();
    let before = request_status(remote, subcluster)?;
    let release = before.target(action);
    let is_target = |other: &Release| Some(other.id()) == release;
    let target = before.queued.into_iter().chain(before.release).find(is_target);
    let revision = target.map(|target| target.own.revision).or(before.revision);
    if let Some(named) = named.filter(|named| Some(*named) != revision) {
        let verb = <&str>::from(action);
        let revision = revision.unwrap_or_default();
        return Err(Error::refused(
            format!(
                "cannot {verb} revision {named}: the command would apply to revision {revision}\n\
                 note: nothing was changed"
            ),
            [&format!("to review the rollout, run `eccfg rollout --subcluster {subcluster}`")],
        ));
    }
    let request = RolloutRequest::for_status(action, &before);
    let mut after: RolloutStatus = remote.send(Method::POST, &path(subcluster), &request)?;
    subcluster.clone_into(&mut after.subcluster);
    let is_repeat = matches!(action, RolloutAction::Pause | RolloutAction::Resume)
        && before.state == after.state;
    json::changed(!is_repeat);
    json::set("rollout", &after);
    // The new status lists them itself, unless the release has no waves and is already stable.
    if action == RolloutAction::Retry && after.includes.is_empty() {
        included_lines(&before).iter().for_each(|line| session.output.info(line));
    }
    session.output.info(describe(session, remote, &after));
    Ok(())
}

fn path(subcluster: &str) -> String {
    format!("/subclusters/{}/rollout", percent_encode(subcluster))
}

/// Requests the rollout status of a subcluster.
///
/// # Errors
/// If the request fails.
pub fn request_status(
    remote: &mut Remote,
    subcluster: &str,
) -> Result<RolloutStatus, client::Error> {
    remote.get(&path(subcluster))
}

fn describe(session: &Session, remote: &mut Remote, status: &RolloutStatus) -> String {
    let count = || {
        let change = AwaitedChange {
            subcluster: status.subcluster.clone(),
            revision: status.revision?,
            global: status.release.map(|release| release.global.revision),
        };
        let list = change.request_nodes(remote).ok()?;
        Some(NodeTally::of(&list.rows, &change, |_| false))
    };
    let nodes = (status.state == RolloutPhase::Complete).then(count).flatten();
    let local = crate::connection::own_subcluster(session);
    let now = u64::try_from(unix_now()).unwrap_or_default();
    status::render(
        status,
        &StatusContext { now, local: local.as_deref(), nodes, width: session.output.width() },
    )
    .join("\n")
}
