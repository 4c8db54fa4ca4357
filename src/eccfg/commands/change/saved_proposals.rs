//! `eccfg changes saved` and `eccfg changes restore`: the local copies of this node's proposals.

use ecconfigd_agent::expire_scan;
use ecconfigd_base::json;
use ecconfigd_base::print::printable;
use ecconfigd_base::time::format_utc;
use ecconfigd_worktree::{MergeStrategy, RestoredProposal, SavedProposal};

use super::rollback::print_conflicts;
use crate::Error;
use crate::commands::nodes::fitted_lines;
use crate::output::changes;
use crate::session::{Session, only_on_node};

pub fn list(session: &Session) -> Result<(), Error> {
    let (_lock, working_copy) = session.lock_working_copy()?;
    let all = SavedProposal::list(&working_copy.paths)?;
    if json::is_requested() {
        let entry = |saved: &SavedProposal| {
            let files: Vec<_> =
                saved.paths().map(|(path, _)| String::from_utf8_lossy(path)).collect();
            serde_json::json!({
                "name": saved.name, "subcluster": saved.subcluster, "time": saved.when, "message": saved.message,
                "files": files,
            })
        };
        json::print(&all.iter().map(entry).collect::<Vec<_>>());
        return Ok(());
    }
    if all.is_empty() {
        session.output.info("No proposals are saved in this working copy.");
        return Ok(());
    }
    let cells = |saved: &SavedProposal| {
        let subject = saved.message.lines().next().unwrap_or_default();
        let when = format_utc("%F %R", saved.when);
        let files = saved.paths().count().to_string();
        vec![saved.name.clone(), when, files, printable(subject.as_bytes()).to_string()]
    };
    let heading = ["PROPOSAL", "SAVED (UTC)", "FILES", "MESSAGE"].map(str::to_owned).to_vec();
    let rows = std::iter::once(heading).chain(all.iter().map(cells)).collect();
    fitted_lines(rows, &[3], session.output.width())
        .iter()
        .for_each(|line| session.output.print(line));
    Ok(())
}

/// With `is_manual`, conflicts are written to the working copy for the user to resolve.
pub fn restore(session: &Session, wanted: &str, is_manual: bool) -> Result<(), Error> {
    let directory = std::env::current_dir().ok();
    let (lock, mut working_copy) = session.lock_working_copy()?;
    working_copy.ensure_no_conflicts()?;
    // Other commands accept SUBCLUSTER/NAME and proposals/NAME.
    let name = wanted.rsplit_once('/').map_or(wanted, |(_, name)| name);
    let all = SavedProposal::list(&working_copy.paths)?;
    let saved = all.iter().find(|saved| saved.name == name).ok_or_else(|| {
        Error::refused(
            format!(
                "proposal {name:?} is not saved in this working copy\n\
                 note: only the working copy that created a proposal has a copy, until it is approved"
            ),
            ["to list the copies, run `eccfg changes saved`"],
        )
    })?;
    let files = saved.files_directory(&working_copy.paths);
    let note = format!("note: the proposed files are in {}", files.display());
    let current = &working_copy.checkouts[0].subcluster;
    if saved.subcluster != *current {
        let own = &saved.subcluster;
        let message = format!("proposal {name} is for subcluster {own}, not {current}\n{note}");
        return Err(Error::refused(message, []));
    }
    let strategy = if is_manual { MergeStrategy::Manual } else { MergeStrategy::Abort };
    let updated = match working_copy.updater(&lock).restore_proposal(saved, strategy)? {
        RestoredProposal::Updated(updated) => updated,
        RestoredProposal::Conflicted(conflicts) => {
            print_conflicts(session, &conflicts);
            return Err(Error::refused(
                format!(
                    "proposal {name} conflicts with newer revisions or local changes\n\
                     note: nothing was changed\n{note}"
                ),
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
    json::changed(true);
    expire_scan(&working_copy);
    changes::print_files(session.output, &updated);
    print_conflicts(session, &updated.conflicts);
    if updated.is_new_tree {
        changes::print_invalidated_directory(session.output, &working_copy, directory.as_deref());
    }
    if !updated.conflicts.is_empty() {
        let note =
            only_on_node(session, "\nnote: the mail server was not reloaded").unwrap_or_default();
        return Err(Error::refused(
            format!("the files marked C have conflicts{note}"),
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
