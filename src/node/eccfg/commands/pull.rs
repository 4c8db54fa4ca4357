//! `eccfg pull`: updates the working copy to the newest revision.

use ecconfigd_agent::{UpdateMode, preview_pull, pull};
use ecconfigd_api::output::FilesResult;
use ecconfigd_base::message::Message;
use ecconfigd_base::print::printable_truncated_list;
use ecconfigd_worktree::{FileStatus, MergeStrategy};

use crate::Error;
use crate::cli::args::PullOptions;
use crate::login::registration::warn_if_renamed;
use crate::session::Session;

/// Maximum number of missing files that the warning lists.
const MAX_LISTED: usize = 3;

pub fn run(
    session: &Session,
    options: &PullOptions,
    result: &mut FilesResult,
) -> Result<(), Error> {
    if let Some(revision) = &options.revision {
        return Err(Error::usage(
            "cannot pull a specific revision: nodes always follow the latest",
            [
                &format!("to roll back all nodes, run `eccfg rollback {revision}`"),
                &format!("to restore an old file here, run `eccfg restore -r {revision} FILE`"),
            ],
        ));
    }
    let strategy = match options {
        PullOptions { mine: true, .. } => MergeStrategy::Mine,
        PullOptions { theirs: true, .. } => MergeStrategy::Theirs,
        PullOptions { manual: true, .. } => MergeStrategy::Manual,
        _ => MergeStrategy::Abort,
    };
    if options.dry_run {
        if session.with_agent(result, |agent| preview_pull(agent, strategy))? {
            session
                .output
                .info("Dry run: no files were changed. To apply these changes, run `eccfg pull`.");
        } else {
            session.output.info("Already up to date.");
        }
        return Ok(());
    }

    let mode = UpdateMode {
        is_automatic: options.auto,
        skips_if_locked: options.auto,
        strategy,
        allows_older: options.allow_older,
        retries_rejected: options.retry,
        joins_wave: options.now,
    };
    session.with_agent(result, |agent| pull(agent, mode))?;
    // Only on a terminal: scripts depend on the original's output.
    if !session.output.can_prompt() {
        return Ok(());
    }
    warn_if_renamed(session)?;
    warn_about_missing_files(session)
}

/// Subversion's update restores missing files, but eccfg treats them as deletions that the next commit offers to
/// include.
fn warn_about_missing_files(session: &Session) -> Result<(), Error> {
    let working_copy = session.working_copy()?;
    let mut missing = working_copy.changes()?;
    missing.retain(|change| change.status == FileStatus::Missing);
    let paths: Vec<Vec<u8>> = missing.iter().map(|change| working_copy.path_of(change)).collect();
    if !paths.is_empty() {
        session.output.warn(
            Message::new(format!(
                "missing from the working copy: {}",
                printable_truncated_list(&paths, MAX_LISTED)
            ))
            .hint("to restore a file, run `eccfg revert FILE`"),
        );
    }
    Ok(())
}
