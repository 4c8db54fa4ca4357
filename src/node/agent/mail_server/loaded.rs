//! Records what the mail server has loaded, as far as that affects the next reload: `.eccfg/conf/loaded.json`.
//!
//! The record comes from the live files at each load, so it covers local edits, secrets and every kind of revert alike.
//! It lists each configuration that the mail server may have, which is more than one after a load that has failed or
//! was interrupted. An empty list means that it could have any.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::OpenOptionsExt;

use ecconfigd_base::files;
use ecconfigd_base::time::timed;
use ecconfigd_validation::{FollowUps, LoadSummary};
use nix::libc::O_NOFOLLOW;

use super::console::record_path;
use super::duravip;
use crate::node::live_files::LiveFiles;
use crate::node::ports::{ListeningSocket, listening_sockets};
use crate::{Context, Error};

const FILE: &str = "loaded.json";
/// After this many unfinished loads of different files, the record gives up.
const MAX_CANDIDATES: usize = 8;
/// The record if nothing is known about what the mail server has loaded.
const ANY_CONFIGURATION: &[LoadSummary] = &[];

/// A load of the live files that has not succeeded yet.
pub struct PendingLoad<'a> {
    context: Context<'a>,
    /// `None` if the files cannot be read, which the mail server is about to report.
    summary: Option<LoadSummary>,
    pub follow_ups: FollowUps,
    /// The sockets that are open before the load, on the ports of the live files.
    sockets: BTreeSet<ListeningSocket>,
}

impl<'a> PendingLoad<'a> {
    /// Records that the mail server may have the live files from now on. `watches_sockets` says whether its
    /// listeners are those of the files as soon as the load returns.
    pub fn begin(context: Context<'a>, watches_sockets: bool) -> Self {
        let Some(summary) = summarize(context) else {
            store(context, ANY_CONFIGURATION);
            return Self {
                context,
                summary: None,
                follow_ups: FollowUps::default(),
                sockets: BTreeSet::new(),
            };
        };
        let mut candidates = candidates(context);
        let follow_ups = summary.follow_ups(&candidates);

        // An empty list stands for any configuration, so adding one would rule out all others.
        if !candidates.is_empty() && !candidates.contains(&summary) {
            candidates.push(summary.clone());
            let is_bounded = candidates.len() <= MAX_CANDIDATES;
            store(context, if is_bounded { &candidates } else { ANY_CONFIGURATION });
        }

        // Marked before the load, so that a crash after it does not lose the announcement.
        if follow_ups.announces_duravip {
            duravip::set_due(context);
        }
        let mut sockets = if watches_sockets { listening_sockets() } else { BTreeSet::new() };
        sockets.retain(|socket| summary.own_ports.contains(&socket.port));
        Self { context, summary: Some(summary), follow_ups, sockets }
    }

    /// Whether the load has closed a socket on a port that the files keep, and so may have moved a listener. The record
    /// cannot predict that if somebody else has had the mail server load other files.
    pub fn has_closed_socket(&self) -> bool {
        !self.sockets.is_empty() && !self.sockets.is_subset(&listening_sockets())
    }

    /// A port that the load has closed on all addresses, although the files keep it.
    pub fn lost_port(&self) -> Option<u16> {
        if self.sockets.is_empty() {
            return None;
        }
        let open: BTreeSet<u16> = listening_sockets().iter().map(|socket| socket.port).collect();
        self.sockets.iter().map(|socket| socket.port).find(|port| !open.contains(port))
    }

    /// Records that the mail server has the live files.
    pub fn finish(self) {
        if candidates(self.context) != self.summary.as_slice() {
            store(self.context, self.summary.as_slice());
        }
        // Without DuraVIP the command may be gone, and has nothing left to synchronize.
        if self.summary.is_some_and(|summary| !summary.uses_duravip()) {
            duravip::clear(self.context);
        }
    }
}

/// Starts the record on a node that has none. `is_loaded` says whether the mail server is known to have the live files,
/// as after a takeover but not after a bootstrap.
pub fn initialize(context: Context<'_>, is_loaded: bool) {
    if record_path(context, FILE).is_some_and(|path| !path.exists()) {
        let summary = summarize(context);
        let summary =
            if is_loaded { summary } else { summary.map(LoadSummary::with_unknown_bindings) };
        store(context, summary.as_slice());
    }
}

/// The configuration that the mail server was last known to have.
pub fn last_loaded(context: Context<'_>) -> Option<LoadSummary> {
    candidates(context).into_iter().next()
}

fn summarize(context: Context<'_>) -> Option<LoadSummary> {
    let summary = timed("summarize the live files", || -> Result<_, Error> {
        Ok(LoadSummary::of(&LiveFiles::list(context)?.evaluate()?))
    });
    summary.inspect_err(|error| tracing::debug!("cannot read the live files: {error}")).ok()
}

fn candidates(context: Context<'_>) -> Vec<LoadSummary> {
    let text = record_path(context, FILE).and_then(|path| fs::read(path).ok());
    text.and_then(|text| serde_json::from_slice(&text).ok()).unwrap_or_default()
}

/// Replaces the record. If the disk is full, the record is emptied instead, because an outdated one would skip a
/// necessary step.
fn store(context: Context<'_>, candidates: &[LoadSummary]) {
    let Some(path) = record_path(context, FILE) else { return };
    let text = serde_json::json!(candidates).to_string();
    if let Err(error) = files::replace(&path, &text, 0o644, None) {
        tracing::debug!("cannot write {}: {error}", path.display());
        let _ = fs::File::options().write(true).truncate(true).custom_flags(O_NOFOLLOW).open(&path);
    }
}
