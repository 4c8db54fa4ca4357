//! `eccfg changes saved` and `eccfg changes restore`: the local copies of this node's proposals.

use ecconfigd_agent::expire_scan;
use ecconfigd_api::output::{FilesResult, SavedChange};
use ecconfigd_base::message::Message;
use ecconfigd_base::print::printable;
use ecconfigd_base::time::format_utc;
use ecconfigd_worktree::{MergeStrategy, RestoredProposal, SavedProposal};
use serde::Serialize;

use super::rollback::print_conflicts;
use crate::Error;
use crate::commands::nodes::fitted_lines;
use crate::output::printer::CommandReport;
use crate::output::{Output, changes};
use crate::session::{Session, only_on_node};

pub fn list(session: &Session) -> Result<Vec<SavedChange>, Error> {
    let (_lock, working_copy) = session.lock_working_copy()?;
    let all = SavedProposal::list(&working_copy.paths)?;
    let entry = |saved: SavedProposal| SavedChange {
        files: saved.paths().map(|(path, _)| String::from_utf8_lossy(path).into_owned()).collect(),
        name: saved.name,
        subcluster: saved.subcluster,
        time: saved.when,
        message: saved.message,
    };
    Ok(all.into_iter().map(entry).collect())
}

impl CommandReport for Vec<SavedChange> {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(self)
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        if self.is_empty() {
            output.info("No proposals are saved in this working copy.");
            return Ok(());
        }
        let cells = |saved: &SavedChange| {
            let subject = saved.message.lines().next().unwrap_or_default();
            let when = format_utc("%F %R", saved.time);
            let files = saved.files.len().to_string();
            vec![saved.name.clone(), when, files, printable(subject.as_bytes()).to_string()]
        };
        let heading = ["PROPOSAL", "SAVED (UTC)", "FILES", "MESSAGE"].map(str::to_owned).to_vec();
        let rows = std::iter::once(heading).chain(self.iter().map(cells)).collect();
        fitted_lines(rows, &[3], output.width()).iter().for_each(|line| output.print(line));
        Ok(())
    }
}

/// With `is_manual`, conflicts are written to the working copy for the user to resolve.
pub fn restore(
    session: &Session,
    wanted: &str,
    is_manual: bool,
    result: &mut FilesResult,
) -> Result<(), Error> {
    let directory = std::env::current_dir().ok();
    let (lock, mut working_copy) = session.lock_working_copy()?;
    working_copy.ensure_no_conflicts()?;
    // Other commands accept SUBCLUSTER/NAME and proposals/NAME.
    let name = wanted.rsplit_once('/').map_or(wanted, |(_, name)| name);
    let all = SavedProposal::list(&working_copy.paths)?;
    let saved = all.iter().find(|saved| saved.name == name).ok_or_else(|| {
        Error::refused(
            Message::new(format!("proposal {name:?} is not saved in this working copy")).note(
                "only the working copy that created a proposal has a copy, until it is approved",
            ),
            ["to list the copies, run `eccfg changes saved`"],
        )
    })?;
    let files = saved.files_directory(&working_copy.paths);
    let note = format!("the proposed files are in {}", files.display());
    let current = &working_copy.own_checkout().subcluster;
    if saved.subcluster != *current {
        let own = &saved.subcluster;
        let message =
            Message::new(format!("proposal {name} is for subcluster {own}, not {current}"))
                .note(note);
        return Err(Error::refused(message, []));
    }
    let strategy = if is_manual { MergeStrategy::Manual } else { MergeStrategy::Abort };
    let updated = match working_copy.updater(&lock).restore_proposal(saved, strategy)? {
        RestoredProposal::Updated(updated) => updated,
        RestoredProposal::Conflicted(conflicts) => {
            print_conflicts(session, &conflicts);
            return Err(Error::refused(
                Message::new(format!(
                    "proposal {name} conflicts with newer revisions or local changes"
                ))
                .note("nothing was changed")
                .note(note),
                [&format!(
                    "to resolve the conflicts manually, run `eccfg changes restore --manual {name}`"
                )],
            ));
        }
    };
    if updated.files.is_empty() {
        session.output.info("Nothing to restore: the working copy already has these changes");
        return Ok(());
    }
    result.changed.mark();
    expire_scan(&working_copy);
    changes::print_files(session.output, &updated, result);
    print_conflicts(session, &updated.conflicts);
    if updated.is_new_tree {
        changes::print_invalidated_directory(session.output, &working_copy, directory.as_deref());
    }
    if !updated.conflicts.is_empty() {
        let note = only_on_node(session, "the mail server was not reloaded");
        return Err(Error::refused(
            Message::new("the files marked C have conflicts").notes(note),
            ["edit the files, then run `eccfg resolve` and `eccfg commit`"],
        ));
    }
    let effect =
        if session.user.is_none() { ", which the next reload on this node loads" } else { "" };
    session.output.info(format_args!(
        "Restored proposal {name} as local changes{effect}.\n\
         To propose them again, run `eccfg commit --propose`."
    ));
    Ok(())
}
