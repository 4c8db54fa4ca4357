//! `eccfg pull`: updates the working copy to the newest revision.

use std::time::Duration;

use ecconfigd_agent::{PullEnd, UpdateMode, preview_pull, pull_through_rollout};
use ecconfigd_api::output::FilesResult;
use ecconfigd_base::message::Message;
use ecconfigd_base::print::printable_truncated_list;
use ecconfigd_client::WaveEntry;
use ecconfigd_worktree::{FileStatus, MergeStrategy};

use crate::Error;
use crate::cli::args::PullOptions;
use crate::login::registration::warn_if_renamed;
use crate::session::Session;

/// Maximum number of missing files that the warning lists.
const MAX_LISTED: usize = 3;
/// How long a pull waits for the first node in addition to the bake time. It covers the deadlines of a node on a timer.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(600);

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
        entry: match options {
            PullOptions { now: true, .. } => WaveEntry::Now,
            PullOptions { auto: true, .. } => WaveEntry::Planned,
            _ => WaveEntry::Manual,
        },
    };
    match session.with_agent(result, |agent| pull_through_rollout(agent, mode, VERDICT_TIMEOUT))? {
        PullEnd::Done => {}
        // The pull has printed the hint.
        PullEnd::Stopped => return Err(Error::refused("the rollout has stopped", [])),
        PullEnd::TimedOut => {
            return Err(Error::refused(
                "timed out waiting for the first mail server",
                ["to see why, run `eccfg rollout status`"],
            ));
        }
    }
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
