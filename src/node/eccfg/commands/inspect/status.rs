//! `eccfg status`: lists the local changes.

use std::path::PathBuf;

use ecconfigd_agent::{configured_name, is_node_working_copy};
use ecconfigd_api::output::StatusEntry;
use ecconfigd_base::message::Message;
use ecconfigd_base::print::printable;
use ecconfigd_client::sanitize;
use ecconfigd_worktree::{LocalChange, WorkingCopy};
use serde::Serialize;

use crate::Error;
use crate::cli::selection::{select, selected_changes};
use crate::commands::secret::ensure_no_edited_plaintext;
use crate::connection::best_effort::try_nodes;
use crate::history::History;
use crate::output::Output;
use crate::output::printer::CommandReport;
use crate::session::Session;

pub fn run(
    session: &Session,
    with_ignored: bool,
    files: &[PathBuf],
) -> Result<impl CommandReport, Error> {
    // The lock would make this wait for a node's health check, and shut out users who may only read. Without it, the
    // files of a concurrent update look like local changes, so the scan is repeated after one.
    loop {
        let working_copy = session.working_copy()?;
        let heads = working_copy.heads()?;
        let changes = scan(&working_copy, with_ignored, files);
        if working_copy.is_current() && working_copy.heads()? == heads {
            let changes = changes?;
            if let Some(problem) = node_problem(session, &working_copy)? {
                session.output.warn(problem);
            }
            return Ok(StatusReport { working_copy, changes });
        }
    }
}

/// On a node, what keeps it from running its assignment. An empty list of changes would suggest that all is well.
fn node_problem(session: &Session, working_copy: &WorkingCopy) -> Result<Option<Message>, Error> {
    if session.output.is_quiet || !is_node_working_copy(session.agent(), working_copy)? {
        return Ok(None);
    }
    let name = configured_name(session.agent())?;
    let Some(rows) = try_nodes(session, working_copy, &working_copy.own_checkout().subcluster)
    else {
        return Ok(Some(
            "cannot ask a server whether this node has failed, is held or is behind".into(),
        ));
    };
    let Some(row) = rows.iter().find(|row| row.node.eq_ignore_ascii_case(&name)) else {
        return Ok(None);
    };
    let details = format!("for details, run `eccfg nodes {name}`");
    if row.state.is_failure() {
        let message = Message::new(format!("this node's status is {}", row.state.word()));
        let problem = row.state.mail_server_problem(row.health, row.running);
        let lines = row.error.as_deref().into_iter().chain(problem);
        return Ok(Some(message.quote(lines.map(|line| sanitize(line.as_bytes()))).hint(details)));
    }
    if let Some(hold) = &row.hold {
        let message =
            Message::new(format!("this node is held {}", sanitize(hold.to_string().as_bytes())));
        return Ok(Some(
            message.hint(format!("to let it load changes again, run `eccfg nodes unhold {name}`")),
        ));
    }
    // The files may be newer than the last report.
    for checkout in &working_copy.checkouts {
        let own = History::of(working_copy, checkout)?.checked_out()?.number as u64;
        if let Some(assigned) =
            row.half(&checkout.subcluster).assigned.filter(|assigned| *assigned > own)
        {
            let text = format!(
                "this node is behind: it has revision {own} of {}, and should run {assigned}",
                checkout.subcluster
            );
            return Ok(Some(Message::new(text).hint("to update it, run `eccfg pull`")));
        }
    }
    Ok(None)
}

fn scan(
    working_copy: &WorkingCopy,
    with_ignored: bool,
    files: &[PathBuf],
) -> Result<Vec<LocalChange>, Error> {
    let mut changes = selected_changes(working_copy, files)?;
    if with_ignored {
        changes.extend(select(working_copy, files, working_copy.ignored_files()?)?);
    }
    Ok(changes)
}

struct StatusReport {
    working_copy: WorkingCopy,
    changes: Vec<LocalChange>,
}

impl CommandReport for StatusReport {
    fn document(&self) -> Result<impl Serialize, Error> {
        let entries = self.changes.iter().map(|change| StatusEntry {
            path: String::from_utf8_lossy(&self.working_copy.path_of(change)).into_owned(),
            status: change.status.word(),
        });
        Ok(Vec::from_iter(entries))
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        for change in &self.changes {
            let path = self.working_copy.path_of(change);
            output.print(format_args!("{}    {}", change.status, printable(&path)));
        }
        if let Err(error @ Error::Refused(_)) = ensure_no_edited_plaintext(&self.working_copy, &[])
        {
            output.warn(error);
        }
        Ok(())
    }
}
