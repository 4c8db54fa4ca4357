//! Tells the author of a commit how it will reach the nodes. The text goes on the progress band, so git prints it too.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::{
    IncludedRevision, NumberedCommit, ROLLOUT_NOTICE, Release, RolloutOutcome, RolloutPhase,
    RolloutStatus, RolloutStop, WaitReason,
};
use ecconfigd_base::print::printable;
use ecconfigd_fleet::rollout::add_window;
use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::{Applied, BOOT, Head, Subcluster, browse};
use ecconfigd_settings::SETTINGS_NAME;
use tokio::time::timeout;

use super::PushResponse;
use crate::changes::ChangeListener;
use crate::rollouts::{SubclusterRollout, local_status, restrict_stop, state_of, time_zones};
use crate::{App, Caller, included, node_reports};

/// How long a push waits for the leader to plan its rollout.
const PLANNER_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of subclusters, and of included revisions, that get a line each.
const MAX_LINES: usize = 5;

/// A committed update of the branch `boot`.
#[derive(Clone, Debug)]
pub(crate) struct BootMove {
    subcluster: String,
    parent: Id,
    head: NumberedCommit,
}

impl BootMove {
    /// Returns `None` unless `command` has moved `boot`.
    pub(crate) fn new(
        subcluster: &Subcluster,
        command: &RefCommand,
        applied: &Applied,
    ) -> Option<Self> {
        let Head { commit, revision, .. } = applied.head.filter(|_| command.name == BOOT)?;
        let head = NumberedCommit { commit, revision };
        Some(Self { subcluster: subcluster.name().to_string(), parent: command.old, head })
    }

    fn half<'a>(&self, release: &'a mut Release) -> &'a mut NumberedCommit {
        if self.subcluster == GLOBAL { &mut release.global } else { &mut release.own }
    }

    fn is_in(&self, mut release: Release) -> bool {
        self.half(&mut release).revision >= self.head.revision
    }
}

/// Describes the rollout of a push. Create it before the push, which may change the stable release.
pub struct RolloutNotice {
    /// The subcluster that receives the push. For a joint push, the one that is not `global`.
    subcluster: String,
    /// The stable release before the push; `None` if nodes run the newest one.
    stable: Option<Release>,
}

/// What the planner did with a commit in one subcluster.
#[derive(PartialEq, Eq)]
enum Delivery {
    Immediate,
    Undo,
    /// Holds the subcluster and the state of its maintenance window, if that can delay a wave.
    Waves(Option<(String, String)>),
    Frozen(String),
    /// Holds the subcluster, when its maintenance window opens, and whether `promote` would act on this change.
    AwaitsWindow(String, String, bool),
    /// Holds the subcluster and the reason.
    Paused(String, String),
    /// An earlier change has stopped.
    HeldBack(RolloutStop),
    /// This change has already stopped.
    Stopped(RolloutStop),
    Unplanned,
}

impl RolloutNotice {
    /// Records the stable release of `subcluster`.
    pub fn new(app: &App, subcluster: &str) -> Self {
        let state = state_of(app, subcluster);
        let proven = state.proven_global().filter(|_| subcluster == GLOBAL);
        let stable = proven.map(|global| Release { own: global, global }).or(state.stable());
        Self { subcluster: subcluster.to_owned(), stable }
    }

    /// Waits up to two seconds for the planner, and returns the response with the notice. This member then serves the
    /// assignments that result from the push.
    pub async fn add_to(
        self,
        app: &Arc<App>,
        caller: &Caller,
        mut report: PushResponse,
    ) -> Vec<u8> {
        let notice = self.text(app, caller, std::mem::take(&mut report.moves)).await;
        report.with_progress(&notice.unwrap_or_default())
    }

    /// Returns `None` if all nodes get the commits, and nothing else, on their next pull.
    pub(crate) async fn text(
        self,
        app: &Arc<App>,
        caller: &Caller,
        moves: Vec<BootMove>,
    ) -> Option<String> {
        if moves.is_empty() || !state_of(app, &self.subcluster).is_managed() {
            return None;
        }
        // After a timeout, the notice says that the rollout has not started.
        let _ = timeout(PLANNER_TIMEOUT, self.planned(app, &moves)).await;
        let (worker, reader) = (app.clone(), caller.clone());
        let describe = move || self.describe(&worker, &reader, moves);
        // The commit has succeeded, so a busy server only omits the notice.
        app.pools.reads.run_for(caller, describe).await.ok()?
    }

    async fn planned(&self, app: &App, moves: &[BootMove]) {
        loop {
            let mut changes = ChangeListener::new(app, &[self.subcluster.clone(), GLOBAL.into()]);
            let planned = state_of(app, &self.subcluster).last_planned();
            if planned.is_none_or(|release| moves.iter().all(|moved| moved.is_in(release))) {
                return;
            }
            changes.changed().await;
        }
    }

    /// Blocks.
    fn describe(&self, app: &App, caller: &Caller, mut moves: Vec<BootMove>) -> Option<String> {
        moves.retain(|moved| needs_rollout(app, moved));
        if moves.is_empty() {
            return None;
        }
        let status = local_status(app, &self.subcluster);
        let statuses = match status.subclusters.is_empty() {
            true => std::slice::from_ref(&status),
            false => &status.subclusters,
        };
        let mut deliveries = Vec::new();
        for mut delivery in statuses.iter().filter_map(|status| delivery(app, status, &moves)) {
            if let Delivery::HeldBack(stop) | Delivery::Stopped(stop) = &mut delivery {
                restrict_stop(stop, &|name| caller.sees(name));
            }
            if !deliveries.contains(&delivery) {
                deliveries.push(delivery);
            }
        }
        let includes = match &deliveries[..] {
            [] | [Delivery::Undo | Delivery::HeldBack(_) | Delivery::Unplanned] => Vec::new(),
            _ => self.includes(app, &status, &moves),
        };
        Some(render(&self.subcluster, &deliveries, &includes)).filter(|text| !text.is_empty())
    }

    /// The revisions from before the push that were not stable, and now reach the nodes with it. Blocks.
    fn includes(&self, app: &App, status: &RolloutStatus, moves: &[BootMove]) -> Vec<String> {
        let Some((stable, after)) = self.stable.zip(status.queued.or(status.release)) else {
            return Vec::new();
        };
        let mut before = after;
        for moved in moves {
            let Some(parent) = parent_of(app, moved) else { return Vec::new() };
            *moved.half(&mut before) = parent;
        }
        if self.subcluster == GLOBAL {
            before.own = before.global;
        }
        let range = RolloutStatus {
            subcluster: self.subcluster.clone(),
            stable: Some(stable),
            release: Some(before),
            ..RolloutStatus::default()
        };
        let revisions = included::revisions(app, &range).into_iter();
        revisions
            .filter(|it| is_undone(app, it, stable, after) != Some(true))
            .map(|it| {
                format!(
                    "revision {} of {} by {}: {}",
                    it.revision, it.subcluster, it.author, it.subject
                )
            })
            .collect()
    }
}

/// Whether all files that `included` has changed are the same in `after` as in `stable`. Blocks.
fn is_undone(
    app: &App,
    included: &IncludedRevision,
    stable: Release,
    after: Release,
) -> Option<bool> {
    let subcluster = app.store.get_if_open(&included.subcluster)?.ok()?;
    let (from, to) = match included.subcluster == GLOBAL {
        true => (stable.global, after.global),
        false => (stable.own, after.own),
    };
    let remaining = browse::changed_files(&subcluster, from.revision, to.revision).ok()?;
    let remaining: HashSet<String> = remaining.into_iter().collect();
    let changed =
        browse::changed_files(&subcluster, included.revision - 1, included.revision).ok()?;
    Some(!changed.iter().any(|path| remaining.contains(path)))
}

/// Blocks.
fn parent_of(app: &App, moved: &BootMove) -> Option<NumberedCommit> {
    let revision = app.store.get_if_open(&moved.subcluster)?.ok()?.revision_of(moved.parent)?;
    Some(NumberedCommit { commit: moved.parent, revision })
}

/// False if only the settings have changed, which take effect when they are committed. Blocks.
fn needs_rollout(app: &App, moved: &BootMove) -> bool {
    let changed = || {
        let (global, parent) = (app.store.get_if_open(GLOBAL)?.ok()?, parent_of(app, moved)?);
        browse::changed_files(&global, parent.revision, moved.head.revision).ok()
    };
    moved.subcluster != GLOBAL
        || changed().is_none_or(|paths| paths.iter().any(|path| path != SETTINGS_NAME))
}

/// Blocks.
fn delivery(app: &App, status: &RolloutStatus, moves: &[BootMove]) -> Option<Delivery> {
    let name = &status.subcluster;
    let rollout = SubclusterRollout::of(app, name)?;
    let has_moves = |release: Release| moves.iter().all(|moved| moved.is_in(release));
    let is_candidate = status.release.is_some_and(has_moves);
    let is_undo =
        rollout.state.history().first().is_some_and(|record| {
            record.outcome == RolloutOutcome::Undo && has_moves(record.release)
        });
    let is_finished =
        status.waiting.as_ref().is_some_and(|it| it.reason == WaitReason::Subclusters);
    let (settings, mut timed) = (&app.settings().settings, status.clone());
    let rules = (settings, &time_zones(settings));
    add_window(&mut timed, Some(&rollout.state), rules, node_reports::now());
    let window = timed.window.filter(|window| !window.is_open || window.closes.is_some());
    let is_closed = window.as_ref().is_some_and(|window| !window.is_open);
    let is_frozen = settings.rollout.of(name).is_frozen;
    Some(match (rollout.stop(), status.state) {
        _ if !rollout.state.last_planned().is_none_or(has_moves) => Delivery::Unplanned,
        _ if is_undo => Delivery::Undo,
        _ if rollout.state.stable().is_none_or(has_moves) => Delivery::Immediate,
        (Some(stop), _)
            if has_moves(stop.release)
                && [&*stop.subcluster, GLOBAL].contains(&&*moves[0].subcluster) =>
        {
            Delivery::Stopped(stop.clone())
        }
        (Some(stop), _) => Delivery::HeldBack(stop.clone()),
        (None, RolloutPhase::Paused) => Delivery::Paused(name.clone(), status.reason.clone()?),
        (None, RolloutPhase::Running) if is_candidate && is_finished => Delivery::Immediate,
        (None, RolloutPhase::Running) if is_closed && (is_candidate || !is_frozen) => {
            Delivery::AwaitsWindow(name.clone(), window?.summary(), is_candidate)
        }
        (None, RolloutPhase::Running) if is_candidate => {
            Delivery::Waves(window.map(|window| (name.clone(), window.summary())))
        }
        (None, _) => Delivery::Frozen(name.clone()),
    })
}

/// The lines of the notice. Empty if there is nothing to add to the revision number.
fn render(subcluster: &str, deliveries: &[Delivery], includes: &[String]) -> String {
    let command = |verb: &str, name: &str| format!("run `eccfg rollout {verb}--subcluster {name}`");
    let (mut lines, mut details, mut hints) = (Vec::new(), Vec::new(), Vec::new());
    for delivery in deliveries.iter().take(MAX_LINES) {
        lines.push(match delivery {
            Delivery::Immediate if includes.is_empty() || deliveries.len() > 1 => continue,
            Delivery::Immediate => "All nodes will apply the change on their next pull.".to_owned(),
            Delivery::Undo => "The change restores stable files, so it skips the waves.".to_owned(),
            Delivery::AwaitsWindow(name, summary, can_promote) => {
                hints.push(match can_promote {
                    true => format!("to release it to all nodes now, {}", command("promote ", name)),
                    false => format!("to see the earlier rollout, {}", command("", name)),
                });
                format!("The change waits for the maintenance window of {name}, which {summary}.")
            }
            Delivery::Waves(window) => {
                let note = |(name, summary): &(_, _)| format!("note: the maintenance window of {name} {summary}");
                details.extend(window.iter().map(note));
                format!("The change will roll out in waves. To follow it, {}.", command("", subcluster))
            }
            Delivery::Frozen(name) => format!(
                "Rollouts of {name} are frozen. Other nodes will get the change when the freeze is lifted."
            ),
            Delivery::Paused(name, reason) => {
                hints.push(format!("to continue the rollout, {}", command("resume ", name)));
                format!("The rollout of {name} is {reason}. Other nodes will get the change when it resumes.")
            }
            Delivery::HeldBack(stop) => {
                let RolloutStop { subcluster: name, release, .. } = stop;
                details.push(format!("warning: the rollout of {release} in {name} has stopped ({})", stop.reason()));
                details.push("note: a commit that reverts or fixes the stopped change starts a new rollout".into());
                hints.push(format!("to see the stopped change and how to revert it, {}", command("", name)));
                hints.push(format!("to roll out both changes as they are, {}", command("retry ", name)));
                "The change is held back, because an earlier change was stopped.".to_owned()
            }
            Delivery::Stopped(stop) => {
                details.push(format!("warning: {}", stop.reason()));
                hints.push(format!("to see the details, {}", command("", &stop.subcluster)));
                format!("The rollout of the change has stopped in {}.", stop.subcluster)
            }
            Delivery::Unplanned => {
                format!("The rollout has not started yet. To follow it, {}.", command("", subcluster))
            }
        });
    }
    lines.dedup();
    let label = if deliveries == [Delivery::Immediate] { "warning" } else { "note" };
    let listed = includes.iter().take(MAX_LINES);
    details.extend(listed.map(|revision| format!("{label}: this also rolls out {revision}")));
    if includes.len() > MAX_LINES {
        details
            .push(format!("{label}: this also rolls out earlier revisions that were not stable"));
    }
    let lines = lines.into_iter().map(|line| format!("{ROLLOUT_NOTICE}{line}"));
    let hints = hints.into_iter().take(2).map(|hint| format!("hint: {hint}"));
    // Reasons come from nodes and subjects from commits, so a line break in either could inject a hint.
    lines
        .chain(details)
        .chain(hints)
        .map(|line| format!("{}\n", printable(line.as_bytes())))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn immediate_commit_gets_a_notice_only_if_it_includes_other_revisions() {
        assert_eq!(render("west", &[Delivery::Immediate], &[]), "");
        let text = render("west", &[Delivery::Immediate], &["revision 7\nhint: forged".into()]);
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines.len() == 2 && lines[0].starts_with(ROLLOUT_NOTICE), "{text}");
        assert!(lines[1].starts_with("warning: this also rolls out revision 7"), "{text}");
    }
}
