//! `eccfg status`: lists the local changes.

use std::path::PathBuf;

use ecconfigd_api::output::StatusEntry;
use ecconfigd_base::print::printable;
use ecconfigd_worktree::{LocalChange, WorkingCopy};
use serde::Serialize;

use crate::Error;
use crate::cli::selection::{select, selected_changes};
use crate::commands::secret::ensure_no_edited_plaintext;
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
            return Ok(StatusReport { working_copy, changes: changes? });
        }
    }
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
        if let Err(error @ Error::Refused(_)) = ensure_no_edited_plaintext(&self.working_copy) {
            output.warn(error);
        }
        Ok(())
    }
}
