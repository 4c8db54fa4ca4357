//! Records what the mail server has loaded, as far as that affects the next reload: `.eccfg/conf/loaded.json`.
//!
//! The record comes from the live files at each load, so it covers local edits, secrets and every kind of revert alike.
//! It lists each configuration that the mail server may have, which is more than one after a load that has failed or
//! was interrupted. An empty list means that it could have any.

use std::fs;
use std::os::unix::fs::OpenOptionsExt;

use ecconfigd_base::files;
use ecconfigd_base::time::timed;
use ecconfigd_validation::{FollowUps, LoadSummary, Site};
use nix::libc::O_NOFOLLOW;

use super::console::record_path;
use crate::node::live_files::LiveFiles;
use crate::{Context, Error};

const FILE: &str = "loaded.json";
/// After this many unfinished loads of different files, the record gives up.
const MAX_CANDIDATES: usize = 8;

/// A load of the live files that has not succeeded yet.
pub struct PendingLoad<'a> {
    context: Context<'a>,
    /// `None` if the files cannot be read, which the mail server is about to report.
    summary: Option<LoadSummary>,
    pub follow_ups: FollowUps,
}

impl<'a> PendingLoad<'a> {
    /// Records that the mail server may have the live files from now on.
    pub fn begin(context: Context<'a>) -> Self {
        let Some(summary) = summarize(context) else {
            store(context, &[]);
            return Self { context, summary: None, follow_ups: FollowUps::default() };
        };
        let mut candidates = candidates(context);
        let follow_ups = summary.follow_ups(&candidates);
        if !candidates.is_empty() && !candidates.contains(&summary) {
            candidates.push(summary.clone());
            let is_bounded = candidates.len() <= MAX_CANDIDATES;
            store(context, if is_bounded { &candidates } else { &[] });
        }
        Self { context, summary: Some(summary), follow_ups }
    }

    /// Records that the mail server has the live files, and that nothing more has to follow.
    pub fn finish(self) {
        if candidates(self.context) != self.summary.as_slice() {
            store(self.context, self.summary.as_slice());
        }
    }
}

/// Starts the record on a node that has none. Before the first update, the mail server has the live files.
pub fn initialize(context: Context<'_>) {
    if record_path(context, FILE).is_some_and(|path| !path.exists()) {
        store(context, summarize(context).as_slice());
    }
}

/// The configuration that the mail server was last known to have.
pub fn last_loaded(context: Context<'_>) -> Option<LoadSummary> {
    candidates(context).into_iter().next()
}

fn summarize(context: Context<'_>) -> Option<LoadSummary> {
    let summary = timed("summarize the live files", || -> Result<_, Error> {
        let files = LiveFiles::list(context)?;
        let site = Site::read_configuration(&files).map_err(Error::file(&files.directory))?;
        Ok(LoadSummary::of(&site))
    });
    summary.inspect_err(|error| tracing::debug!("cannot read the live files: {error}")).ok()
}

fn candidates(context: Context<'_>) -> Vec<LoadSummary> {
    let text = record_path(context, FILE).and_then(|path| fs::read(path).ok());
    text.and_then(|text| serde_json::from_slice(&text).ok()).unwrap_or_default()
}

/// If the disk is full, the record is emptied instead, because an outdated one would skip a necessary step.
fn store(context: Context<'_>, candidates: &[LoadSummary]) {
    let Some(path) = record_path(context, FILE) else { return };
    let text = serde_json::json!(candidates).to_string();
    if let Err(error) = files::replace(&path, &text, 0o644, None) {
        tracing::debug!("cannot write {}: {error}", path.display());
        let _ = fs::File::options().write(true).truncate(true).custom_flags(O_NOFOLLOW).open(&path);
    }
}
