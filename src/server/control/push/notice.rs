//! Tells the author of a commit how it will reach the nodes. The text goes on the progress band, so git prints it too.

use std::sync::Arc;

use ecconfigd_api::{HELD_BACK_NOTICE, ROLLOUT_NOTICE, Release, RolloutPhase, RolloutStop};
use ecconfigd_base::message::Label;
use ecconfigd_base::print::printable;
use ecconfigd_fleet::rollout::{ChangeLog, PendingChange, RolloutState, add_window};
use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::{Applied, BOOT, Subcluster, browse};

use super::PushResponse;
use crate::rollouts::{
    ComparisonCache, RecordedChanges, local_status, planned, reached_by, restrict_stop, state_of,
    time_zones,
};
use crate::{App, Caller, node_reports};

/// Maximum number of headlines, and of other lines.
const MAX_LINES: usize = 8;
/// As many as an error has.
const MAX_HINTS: usize = 2;

/// A committed update of the branch `boot`.
#[derive(Clone, Debug)]
pub(crate) struct BootMove {
    subcluster: String,
    commit: Id,
    revision: u64,
}

impl BootMove {
    /// Returns `None` unless `command` has moved `boot`.
    pub(crate) fn new(
        subcluster: &Subcluster,
        command: &RefCommand,
        applied: &Applied,
    ) -> Option<Self> {
        let head = applied.head.filter(|_| command.name == BOOT)?;
        let subcluster = subcluster.name().to_string();
        Some(Self { subcluster, commit: head.commit, revision: head.revision })
    }
}

impl PushResponse {
    /// Waits up to two seconds for the planner, and returns the response with the notice. This member then serves the
    /// assignments that result from the push.
    pub async fn with_notice(mut self, app: &Arc<App>, caller: &Caller) -> Vec<u8> {
        let notice = rollout_notice(app, caller, std::mem::take(&mut self.moves)).await;
        self.with_progress(&notice.unwrap_or_default())
    }
}

/// Describes the rollout of the change that has made these `moves`, of which that of `global` is the last. Returns
/// `None` if all nodes get it on their next pull.
pub(crate) async fn rollout_notice(
    app: &Arc<App>,
    caller: &Caller,
    moves: Vec<BootMove>,
) -> Option<String> {
    let widest = moves.last()?.subcluster.clone();
    // After a timeout, the notice says that the rollout has not started.
    planned(app, &widest).await;
    let mut names = reached_by(app, &widest);
    names.retain(|name| {
        let is_delayed = |state: Arc<RolloutState>| !has_moves(state.released(), name, &moves);
        caller.sees(name) && state_of(app, name).is_some_and(is_delayed)
    });
    if names.is_empty() {
        return None;
    }

    let worker = app.clone();
    let reader = caller.clone();
    let describe = move || {
        let state = worker.log.state();
        let cache = &ComparisonCache::default();
        let log = RecordedChanges { app: &worker, changes: &state.changes, cache };
        let mut notice =
            RolloutNotice { log, caller: &reader, moves, lines: NoticeLines::default() };
        for name in &names {
            notice.add_subcluster(name);
        }
        notice.lines.render()
    };
    // The commit has succeeded, so a busy server only omits the notice.
    app.pools.reads.run_for(caller, describe).await.ok()?
}

/// Whether a release of the subcluster `name` has those of the moves that its nodes get.
fn has_moves(release: Release, name: &str, moves: &[BootMove]) -> bool {
    let mut relevant = moves.iter().filter(|moved| [name, GLOBAL].contains(&&*moved.subcluster));
    relevant.all(|moved| release.half(&moved.subcluster).revision >= moved.revision)
}

/// Collects the lines for each subcluster in which not all nodes get the change at once. Its methods block.
struct RolloutNotice<'a> {
    log: RecordedChanges<'a>,
    caller: &'a Caller,
    moves: Vec<BootMove>,
    lines: NoticeLines,
}

#[derive(Default)]
struct NoticeLines {
    /// What happens to the change, without the prefix [`ROLLOUT_NOTICE`].
    headlines: Vec<String>,
    /// Labeled lines that follow the last headline.
    details: Vec<String>,
    hints: Vec<String>,
}

impl RolloutNotice<'_> {
    fn add_subcluster(&mut self, name: &str) {
        let app = self.log.app;
        let Some(state) = state_of(app, name) else { return };
        let follow =
            format!("To follow it, run `eccfg rollout --subcluster {}`.", self.moves[0].subcluster);
        let unplanned = format!("The rollout has not started yet. {follow}");
        if !has_moves(state.newest, name, &self.moves) {
            return self.lines.headline(unplanned);
        }

        let pending = self.log.pending(name, state.released().id(), state.newest.id());
        let Some(position) = pending.iter().position(|change| change.id == self.moves[0].commit)
        else {
            // The commit has changed the settings or restored stable files, and so has nothing to roll out.
            if state.stop().is_some() && self.moves[0].subcluster == name {
                self.lines.headline(format!(
                    "The rollout of {name} is still stopped, because of other changes."
                ));
                self.lines.hint("to see them", "rollout", name);
            }
            return;
        };
        if let Some(stop) = state.stop() {
            return self.add_stop(name, stop.clone());
        }

        let settings = &app.settings().settings;
        let mut status = local_status(app, name);
        add_window(&mut status, settings, &time_zones(settings), node_reports::now());
        let window = status.window.filter(|window| !window.is_open || window.closes.is_some());
        let window = window.map(|window| (window.is_open, window.summary()));
        let candidate = state.candidate();
        let is_candidate = candidate.is_some_and(|release| has_moves(release, name, &self.moves));
        let headline = match (&window, candidate) {
            _ if is_candidate => format!("The change will roll out in waves. {follow}"),
            _ if status.state == RolloutPhase::Paused => {
                self.lines.hint("to continue the rollout", "rollout resume", name);
                let reason = status.reason.unwrap_or_default();
                format!("The rollout of {name} is {reason}. The change waits until it resumes.")
            }
            _ if status.freeze => format!(
                "Rollouts of {name} are frozen. Other nodes will get the change when the freeze \
                 is lifted."
            ),
            (Some((false, summary)), _) => {
                format!("The change waits for the maintenance window of {name}, which {summary}.")
            }
            (_, Some(ahead)) => {
                format!("The change waits for the rollout of {ahead} in {name}. {follow}")
            }
            _ => unplanned,
        };
        self.lines.headline(headline);
        if let Some(candidate) = candidate.filter(|_| is_candidate) {
            if let Some((_, summary)) = &window {
                self.lines
                    .detail(Label::Note, format!("the maintenance window of {name} {summary}"));
            }
            self.add_untested_files(name, &state, candidate);
        }

        let is_urgent = pending[position].is_urgent;
        self.add_earlier(name, &pending[..position], is_urgent, is_candidate);
        if is_urgent || window.is_some_and(|(is_open, _)| !is_open) {
            self.lines.hint(
                "to release all pending changes to all nodes now",
                "rollout promote",
                name,
            );
        }
    }

    fn add_stop(&mut self, name: &str, mut stop: RolloutStop) {
        // The stop may come from a subcluster that the caller may not see.
        restrict_stop(&mut stop, &|name| self.caller.sees(name));
        let RolloutStop { subcluster: origin, release, .. } = &stop;
        let reason = stop.reason();
        let pushed_to = &self.moves[0].subcluster;
        if [origin, GLOBAL].contains(&pushed_to.as_str())
            && has_moves(*release, origin, &self.moves)
        {
            self.lines.headline(format!("The rollout of the change has stopped in {origin}."));
            self.lines.detail(Label::Warning, reason);
            return self.lines.hint("to see the details", "rollout", origin);
        }
        self.lines.headline(HELD_BACK_NOTICE.to_owned());
        let warning = format!("the rollout of {release} in {origin} has stopped ({reason})");
        self.lines.detail(Label::Warning, warning);
        let note =
            format!("in {name}, it waits until somebody reverts or retries the stopped change");
        self.lines.detail(Label::Note, note);
        self.lines.hint("to see the stopped change and how to revert it", "rollout", origin);
        self.lines.hint(
            "if this commit fixes it, or to roll out both as they are",
            "rollout retry",
            origin,
        );
    }

    /// Warns of changed files that only nodes of later waves read.
    fn add_untested_files(&mut self, name: &str, state: &RolloutState, candidate: Release) {
        let readers = self.log.readers(name, state.stable.id(), candidate.id());
        for file in readers.unwrap_or_default().1 {
            if !file.nodes.iter().any(|node| state.is_in_first_wave(node)) {
                let warning = format!("no node in the first wave of {name} reads {}", file.path);
                self.lines.detail(Label::Warning, warning);
            }
        }
    }

    /// Lists the `earlier` pending changes, which go out with this one or before it.
    fn add_earlier(
        &mut self,
        name: &str,
        earlier: &[PendingChange],
        is_urgent: bool,
        is_candidate: bool,
    ) {
        let app = self.log.app;
        for change in earlier.iter().rev().take(MAX_LINES) {
            let own = change.own.map(|revision| (name, revision));
            let Some((name, revision)) = own.or(change.global.map(|revision| (GLOBAL, revision)))
            else {
                continue;
            };
            let subcluster = app.store.get(name).ok();
            let info =
                subcluster.and_then(|subcluster| browse::revision_info(&subcluster, revision).ok());
            let Some(info) = info else { continue };
            let text = format!(
                "revision {revision} of {name} by {}: {}",
                app.author(name, &info),
                info.subject()
            );
            if is_urgent {
                self.lines
                    .detail(Label::Warning, format!("this urgent change cannot overtake {text}"));
            } else if is_candidate {
                self.lines.detail(Label::Note, format!("this also rolls out {text}"));
            } else {
                self.lines.detail(Label::Note, format!("it follows {text}"));
            }
        }
    }
}

/// Several subclusters often have the same lines.
fn add_once(lines: &mut Vec<String>, line: String, limit: usize) {
    if lines.len() < limit && !lines.contains(&line) {
        lines.push(line);
    }
}

impl NoticeLines {
    fn headline(&mut self, text: String) {
        add_once(&mut self.headlines, format!("{ROLLOUT_NOTICE}{text}"), MAX_LINES);
    }

    fn detail(&mut self, label: Label, text: String) {
        add_once(&mut self.details, label.line(text), MAX_LINES);
    }

    fn hint(&mut self, purpose: &str, command: &str, name: &str) {
        let hint = format!("{purpose}, run `eccfg {command} --subcluster {name}`");
        add_once(&mut self.hints, Label::Hint.line(hint), MAX_HINTS);
    }

    /// `None` if there is nothing to add to the revision number.
    fn render(self) -> Option<String> {
        let lines = [self.headlines, self.details, self.hints].concat();
        // Reasons come from nodes and subjects from commits, so a line break in either could inject a hint.
        let printed = lines.iter().map(|line| format!("{}\n", printable(line.as_bytes())));
        (!lines.is_empty()).then(|| printed.collect())
    }
}
