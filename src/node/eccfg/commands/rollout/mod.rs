//! `eccfg rollout`: shows and controls rollouts.

mod gates;
mod history;
mod promote;
mod status;
mod stop;
#[cfg(test)]
mod tests;
mod wait;

use ecconfigd_api::output::RolloutResult;
use ecconfigd_api::{RolloutAction, RolloutPhase, RolloutRecord, RolloutRequest, RolloutStatus};
use ecconfigd_base::message::Message;
use ecconfigd_base::time::unix_now;
use ecconfigd_client as client;
use ecconfigd_client::{Remote, percent_encode};
use ecconfigd_momentum::GLOBAL;
use hyper::Method;
use serde::Serialize;

use self::status::{StatusContext, included_lines};
pub use self::stop::undo_command;
use self::wait::{AwaitedChange, NodeTally, parse_revision};
pub use self::wait::{wait_for_commit, wait_for_nodes};
use crate::Error;
use crate::cli::args::{RolloutCommand, RolloutOptions};
use crate::login::LoginAs;
use crate::output::Output;
use crate::output::printer::{CommandReport, Printer};
use crate::session::Session;

pub fn run(
    session: &Session,
    options: &RolloutOptions,
    printer: &mut Printer,
) -> Result<(), Error> {
    use RolloutCommand::{Abort, History, Pause, Promote, Resume, Retry, Status, Wait};
    let command = options.command.clone().unwrap_or(Status);
    let login = match command {
        Status | History | Wait { .. } => LoginAs::Reader,
        _ => LoginAs::Caller,
    };
    let (mut remote, _) = session.connect_to_any(login)?;
    let subcluster = session.subcluster_or_own(options.subcluster.as_deref())?;
    let accept = matches!(command, Retry { accept: true, .. });
    let allow_older = matches!(command, Retry { allow_older: true, .. });
    let (action, target) = match command {
        Status => {
            let status = request_status(&mut remote, &subcluster)?;
            return printer.report(session.output, StatusReport { session, remote, status });
        }
        History => {
            let records: Vec<RolloutRecord> =
                remote.get(&format!("{}/history", path(&subcluster)))?;
            return printer.report(session.output, HistoryReport { subcluster, records });
        }
        Wait { timeout, revision: named } => {
            let change = AwaitedChange::resolve(&mut remote, subcluster, named.as_deref())?;
            printer.set_result(change.result());
            return wait::run(session, remote, &change, timeout);
        }
        Pause(target) => (RolloutAction::Pause, target),
        Resume(target) => (RolloutAction::Resume, target),
        Abort(target) => (RolloutAction::Abort, target),
        Promote { target, global_revision } => {
            let own = target.revision.as_deref().map(parse_revision).transpose()?.flatten();
            printer.set_result(promote::run(session, remote, &subcluster, own, global_revision)?);
            return Ok(());
        }
        Retry { target, .. } => (RolloutAction::Retry, target),
    };
    let request = |status: &RolloutStatus| RolloutRequest {
        accept,
        allow_older,
        ..RolloutRequest::for_status(action, status)
    };
    let result =
        control(session, &mut remote, &subcluster, action, request, target.revision.as_deref())?;
    printer.set_result(result);
    Ok(())
}

struct StatusReport<'a> {
    session: &'a Session,
    remote: Remote,
    status: RolloutStatus,
}

impl CommandReport for StatusReport<'_> {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(&self.status)
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        output.print(describe(self.session, &mut self.remote, &self.status));
        Ok(())
    }
}

struct HistoryReport {
    subcluster: String,
    records: Vec<RolloutRecord>,
}

impl CommandReport for HistoryReport {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(&self.records)
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        if self.subcluster == GLOBAL {
            output.info("Changes to global are in the history of each subcluster's rollouts.");
        } else if self.records.is_empty() {
            output.info(format_args!("No rollouts of {} have ended yet.", self.subcluster));
        } else {
            output.print(history::table(&self.records).join("\n"));
        }
        Ok(())
    }
}

/// Executes an action on the release that the status shows, provided that it has the `named` revision.
fn control(
    session: &Session,
    remote: &mut Remote,
    subcluster: &str,
    action: RolloutAction,
    request: impl FnOnce(&RolloutStatus) -> RolloutRequest,
    named: Option<&str>,
) -> Result<RolloutResult, Error> {
    let named = named.map(parse_revision).transpose()?.flatten();
    let before = request_status(remote, subcluster)?;
    let revision = before.target(action).map(|target| target.own.revision);
    if let Some(named) = named.filter(|named| Some(*named) != revision) {
        let verb = <&str>::from(action);
        let revision = revision.unwrap_or_default();
        return Err(Error::refused(
            Message::new(format!(
                "cannot {verb} revision {named}: the command would apply to revision {revision}"
            ))
            .note("nothing was changed"),
            [&format!("to review the rollout, run `eccfg rollout --subcluster {subcluster}`")],
        ));
    }

    let mut after: RolloutStatus =
        remote.send(Method::POST, &path(subcluster), &request(&before))?;
    subcluster.clone_into(&mut after.subcluster);
    let is_repeat = matches!(action, RolloutAction::Pause | RolloutAction::Resume)
        && before.state == after.state;
    // The new status lists them itself, unless the release has no waves and is already stable.
    if action == RolloutAction::Retry && after.includes.is_empty() {
        included_lines(&before).iter().for_each(|line| session.output.info(line));
    }
    session.output.info(describe(session, remote, &after));
    let updating = after.plan.iter().map(|wave| &wave.updating).filter(|nodes| nodes.count > 0);
    for nodes in updating.filter(|_| action == RolloutAction::Pause) {
        session.output.warn(
            Message::new("nodes that have already fetched the change will still load it")
                .detail(status::names(nodes))
                .hint(format!(
                    "to prevent that, run `eccfg rollout abort --subcluster {subcluster}`"
                )),
        );
    }
    Ok(RolloutResult { changed: !is_repeat, rollout: after })
}

fn path(subcluster: &str) -> String {
    format!("/subclusters/{}/rollout", percent_encode(subcluster))
}

/// Requests the rollout status of a subcluster.
pub fn request_status(
    remote: &mut Remote,
    subcluster: &str,
) -> Result<RolloutStatus, client::Error> {
    remote.get(&path(subcluster))
}

fn describe(session: &Session, remote: &mut Remote, status: &RolloutStatus) -> String {
    let is_complete = status.state == RolloutPhase::Complete;
    let nodes = if is_complete { count_nodes(remote, status) } else { None };
    let local = crate::connection::own_subcluster(session);
    let now = u64::try_from(unix_now()).unwrap_or_default();
    status::render(
        status,
        &StatusContext { now, local: local.as_deref(), nodes, width: session.output.width() },
    )
    .join("\n")
}

/// Counts the nodes that run the release. Returns `None` if the request fails, because the counts are optional.
fn count_nodes(remote: &mut Remote, status: &RolloutStatus) -> Option<NodeTally> {
    let change = AwaitedChange {
        subcluster: status.subcluster.clone(),
        revision: status.revision?,
        global: status.release.map(|release| release.global.revision),
    };
    let list = change.request_nodes(remote).ok()?;
    Some(NodeTally::of(&list.rows, &change))
}
