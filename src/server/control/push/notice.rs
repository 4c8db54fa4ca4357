//! Tells the author of a commit how it will reach the nodes. The text goes on the progress band, so git prints it too.

use std::collections::HashSet;
use std::sync::Arc;

use ecconfigd_api::{
    HELD_BACK_NOTICE, IncludedRevision, NumberedCommit, ROLLOUT_NOTICE, Release, RolloutOutcome,
    RolloutPhase, RolloutStatus, RolloutStop, WaitReason,
};
use ecconfigd_base::message::{Label, Message};
use ecconfigd_base::print::{printable, printable_truncated_list};
use ecconfigd_changes::is_settings_only;
use ecconfigd_fleet::rollout::{MAX_RESTARTS, add_window, is_frozen, reverted};
use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::{Applied, BOOT, Head, Subcluster, SubclusterName, browse};

use super::PushResponse;
use crate::rollouts::{
    SubclusterRollout, local_status, planned, restrict_stop, state_of, time_zones,
};
use crate::{App, Caller, included, node_reports};

/// Maximum number of subclusters, and of included revisions, that get a line each.
const MAX_LINES: usize = 5;
/// As many as an error has.
const MAX_HINTS: usize = 2;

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
    /// The release that all nodes were assigned before the push.
    stable: Option<Release>,
    /// Whether no earlier change was waiting before the push.
    was_settled: bool,
}

/// What the planner did with a commit in one subcluster, which is called `name`.
#[derive(PartialEq, Eq)]
enum Delivery {
    Immediate,
    Undo,
    /// Holds the maintenance window, if that can delay a wave.
    Waves(Option<WindowNote>),
    /// Newer changes keep restarting the first wave.
    Restarted {
        name: String,
        times: u32,
    },
    Frozen {
        name: String,
    },
    AwaitsWindow {
        window: WindowNote,
        /// Whether `promote` would act on this change, and not on an earlier one.
        can_promote: bool,
    },
    Paused {
        name: String,
        reason: String,
    },
    /// An earlier change has stopped.
    HeldBack(RolloutStop),
    /// This change has already stopped.
    Stopped(RolloutStop),
    Unplanned,
}

/// The maintenance window of the subcluster `name`.
#[derive(PartialEq, Eq)]
struct WindowNote {
    name: String,
    /// When it opens or closes.
    summary: String,
}

impl RolloutNotice {
    /// Records what all nodes are assigned in `subcluster`.
    pub fn new(app: &App, subcluster: &str) -> Self {
        let state = state_of(app, subcluster);
        let proven =
            state.proven_global().filter(|_| subcluster == GLOBAL && !state.follows_newest());
        let stable = proven.map(|global| Release { own: global, global }).or(state.released());
        Self { subcluster: subcluster.to_owned(), stable, was_settled: state.follows_newest() }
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
        if moves.is_empty() {
            return None;
        }
        // After a timeout, the notice says that the rollout has not started.
        let is_planned = planned(app, &self.subcluster).await;
        let follows_newest = |name: &SubclusterName| state_of(app, name.as_str()).follows_newest();
        let is_immediate = if moves.iter().any(|moved| moved.subcluster == GLOBAL) {
            app.store.names().iter().all(follows_newest)
        } else {
            state_of(app, &self.subcluster).follows_newest()
        };
        if is_planned && is_immediate && self.was_settled {
            return None;
        }

        let worker = app.clone();
        let reader = caller.clone();
        let describe = move || self.describe(&worker, &reader, moves);
        // The commit has succeeded, so a busy server only omits the notice.
        app.pools.reads.run_for(caller, describe).await.ok()?
    }

    /// Blocks.
    fn describe(&self, app: &App, caller: &Caller, mut moves: Vec<BootMove>) -> Option<String> {
        // The settings take effect without a rollout.
        moves.retain(|moved| changes_only_settings(app, moved) != Some(true));
        if moves.is_empty() {
            return None;
        }
        let status = local_status(app, &self.subcluster);
        let deliveries = distinct_deliveries(app, caller, &status, &moves);
        // The commit has restored some of the stopped files, and so has nothing to roll out.
        if deliveries == [Delivery::Immediate] && status.stop.is_some() {
            let name = &self.subcluster;
            let notice = Message::new(format!(
                "{ROLLOUT_NOTICE}The rollout of {name} is still stopped, because of other \
                 changes."
            ))
            .hint(format!("to see them, run `eccfg rollout --subcluster {name}`"));
            return Some(notice.text() + "\n");
        }

        let includes = match &deliveries[..] {
            [] | [Delivery::Undo | Delivery::HeldBack(_) | Delivery::Unplanned] => Vec::new(),
            _ => self.includes(app, &status, &moves),
        };
        let mut notice = NoticeLines::new(&self.subcluster, &deliveries, &includes);

        let delayed = delayed_subclusters(app, caller, &moves);
        if let Some(names) = &delayed
            && deliveries == [Delivery::Immediate]
        {
            let headline = format!(
                "The change to global will reach {names} later. To follow it, run \
                 `eccfg rollout --subcluster global`."
            );
            notice.headlines.insert(0, headline);
        }

        let is_joint = moves.len() > 1;
        if is_joint
            && matches!(deliveries[..], [Delivery::HeldBack(_)])
            && state_of(app, GLOBAL).own_stops().next().is_none()
        {
            let note = "other subclusters are not stopped, and get its half in global";
            notice.caveats.push(Label::Note.line(note));
        }

        let state = app.log.state();
        let record = state.changes.ending_at(&moves[0].subcluster, moves[0].head.commit);
        if let Some(names) = delayed
            && record.is_some_and(|change| change.options.now)
        {
            let warning =
                format!("--now does not apply in {names}, because earlier changes wait there");
            notice.caveats.push(Label::Warning.line(warning));
        }
        Some(notice.render()).filter(|text| !text.is_empty())
    }

    /// The revisions from before the push that were not stable, and now reach the nodes with it. Blocks.
    fn includes(&self, app: &App, status: &RolloutStatus, moves: &[BootMove]) -> Vec<String> {
        let Some((stable, after)) = self.stable.zip(status.queued.or(status.release)) else {
            return Vec::new();
        };

        // The newest release without the pushed commits.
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
            .filter(|earlier| is_undone(app, earlier, stable, after) != Some(true))
            .map(|earlier| {
                format!(
                    "revision {} of {} by {}: {}",
                    earlier.revision, earlier.subcluster, earlier.author, earlier.subject
                )
            })
            .collect()
    }
}

/// The deliveries in all subclusters that `status` covers. Blocks.
fn distinct_deliveries(
    app: &App,
    caller: &Caller,
    status: &RolloutStatus,
    moves: &[BootMove],
) -> Vec<Delivery> {
    let statuses = if status.subclusters.is_empty() {
        std::slice::from_ref(status)
    } else {
        &status.subclusters
    };
    let mut deliveries = Vec::new();
    for mut delivery in statuses.iter().filter_map(|status| delivery(app, status, moves)) {
        // The stop may come from a subcluster that the caller may not see.
        if let Delivery::HeldBack(stop) | Delivery::Stopped(stop) = &mut delivery {
            restrict_stop(stop, &|name| caller.sees(name));
        }
        if !deliveries.contains(&delivery) {
            deliveries.push(delivery);
        }
    }
    deliveries
}

/// Lists the subclusters whose nodes do not all get the change at once, if there are any. Blocks.
fn delayed_subclusters(app: &App, caller: &Caller, moves: &[BootMove]) -> Option<String> {
    // The move of `global` comes last.
    let widest = moves.last()?;
    let status = local_status(app, &widest.subcluster);
    let mut delayed = if widest.subcluster == GLOBAL { status.subclusters } else { vec![status] };
    delayed.retain(|status| {
        let delivery = delivery(app, status, std::slice::from_ref(widest));
        let is_delayed = !matches!(
            delivery,
            None | Some(
                Delivery::Immediate | Delivery::Undo | Delivery::Stopped(_) | Delivery::Unplanned
            )
        );
        is_delayed && caller.sees(&status.subcluster)
    });
    let names = Vec::from_iter(delayed.into_iter().map(|status| status.subcluster.into_bytes()));
    (!names.is_empty()).then(|| printable_truncated_list(&names, MAX_LINES))
}

/// Whether `included` has been reverted, or all of its files are the same in `after` as in `stable`. Blocks.
fn is_undone(
    app: &App,
    included: &IncludedRevision,
    stable: Release,
    after: Release,
) -> Option<bool> {
    let name = &included.subcluster;
    let subcluster = app.store.get_if_open(name)?.ok()?;
    let half = |release: Release| if name == GLOBAL { release.global } else { release.own };
    let from = half(stable);
    let to = half(after);
    let changes = app.log.state().changes.between(name, from.commit, to.commit);
    let reverted = reverted(&changes);
    if changes.iter().any(|change| change.id() == included.change && change.is_among(&reverted)) {
        return Some(true);
    }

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

/// `None` if the revisions cannot be read. Blocks.
fn changes_only_settings(app: &App, moved: &BootMove) -> Option<bool> {
    let subcluster = app.store.get_if_open(&moved.subcluster)?.ok()?;
    is_settings_only(&subcluster, parent_of(app, moved)?.revision, moved.head.revision).ok()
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
        status.waiting.as_ref().is_some_and(|wait| wait.reason == WaitReason::Subclusters);

    let settings = &app.settings().settings;
    let mut timed = status.clone();
    let zones = time_zones(settings);
    add_window(&mut timed, Some(&rollout.state), settings, &zones, node_reports::now());
    let window = timed.window.filter(|window| !window.is_open || window.closes.is_some());
    let is_closed = window.as_ref().is_some_and(|window| !window.is_open);
    let changes_global = moves.iter().any(|moved| moved.subcluster == GLOBAL)
        || rollout
            .state
            .released()
            .is_some_and(|released| released.global != rollout.newest.global);
    let is_frozen = is_frozen(settings, name, changes_global);

    if !rollout.state.last_planned().is_none_or(has_moves) {
        return Some(Delivery::Unplanned);
    }
    if is_undo {
        return Some(Delivery::Undo);
    }
    if rollout.state.released().is_none_or(has_moves) {
        return Some(Delivery::Immediate);
    }
    if let Some(stop) = rollout.stop() {
        let pushed_to = &moves[0].subcluster;
        if has_moves(stop.release) && (*pushed_to == stop.subcluster || pushed_to == GLOBAL) {
            return Some(Delivery::Stopped(stop.clone()));
        }
        return Some(Delivery::HeldBack(stop.clone()));
    }

    // A freeze keeps a rollout from starting, but lets the running one finish.
    let can_proceed = is_candidate || !is_frozen;
    let note = || window.map(|window| WindowNote { name: name.clone(), summary: window.summary() });
    Some(match status.state {
        RolloutPhase::Paused => {
            Delivery::Paused { name: name.clone(), reason: status.reason.clone()? }
        }
        RolloutPhase::Running if can_proceed => {
            if is_candidate && is_finished {
                Delivery::Immediate
            } else if is_closed {
                Delivery::AwaitsWindow { window: note()?, can_promote: is_candidate }
            } else if is_candidate && status.restarts >= MAX_RESTARTS {
                Delivery::Restarted { name: name.clone(), times: status.restarts }
            } else {
                Delivery::Waves(note())
            }
        }
        _ => Delivery::Frozen { name: name.clone() },
    })
}

/// The parts of a notice.
#[derive(Default)]
struct NoticeLines {
    /// What happens to the change, without the prefix [`ROLLOUT_NOTICE`].
    headlines: Vec<String>,
    /// Labeled lines about the whole push, which follow the first headline.
    caveats: Vec<String>,
    /// Labeled lines that follow the last headline.
    details: Vec<String>,
    hints: Vec<String>,
}

impl NoticeLines {
    fn new(subcluster: &str, deliveries: &[Delivery], includes: &[String]) -> Self {
        let mut notice = Self::default();
        let is_immediate = deliveries == [Delivery::Immediate];
        let mentions_immediate = is_immediate && !includes.is_empty();
        for delivery in deliveries.iter().take(MAX_LINES) {
            if *delivery != Delivery::Immediate || mentions_immediate {
                notice.headlines.push(delivery.headline(subcluster));
                notice.details.extend(delivery.details());
                notice.hints.extend(delivery.hints());
            }
        }
        notice.headlines.dedup();

        let label = if is_immediate { Label::Warning } else { Label::Note };
        for revision in includes.iter().take(MAX_LINES) {
            notice.details.push(label.line(format!("this also rolls out {revision}")));
        }
        if includes.len() > MAX_LINES {
            let rest = "this also rolls out earlier revisions that were not stable";
            notice.details.push(label.line(rest));
        }
        notice
    }

    /// Empty if there is nothing to add to the revision number.
    fn render(self) -> String {
        let mut headlines = self.headlines.iter().map(|line| format!("{ROLLOUT_NOTICE}{line}"));
        let Some(first) = headlines.next() else { return String::new() };
        let mut lines = vec![first];
        lines.extend(self.caveats);
        lines.extend(headlines);
        lines.extend(self.details);
        lines.extend(self.hints.iter().take(MAX_HINTS).map(|hint| Label::Hint.line(hint)));
        // Reasons come from nodes and subjects from commits, so a line break in either could inject a hint.
        lines.iter().map(|line| format!("{}\n", printable(line.as_bytes()))).collect()
    }
}

impl Delivery {
    fn headline(&self, pushed_to: &str) -> String {
        let follow = format!("To follow it, run `eccfg rollout --subcluster {pushed_to}`.");
        match self {
            Self::Immediate => "All nodes will apply the change on their next pull.".to_owned(),
            Self::Undo => "The change restores stable files, so it skips the waves.".to_owned(),
            Self::AwaitsWindow { window: WindowNote { name, summary }, .. } => {
                format!("The change waits for the maintenance window of {name}, which {summary}.")
            }
            Self::Waves(_) | Self::Restarted { .. } => {
                format!("The change will roll out in waves. {follow}")
            }
            Self::Frozen { name } => format!(
                "Rollouts of {name} are frozen. Other nodes will get the change when the freeze \
                 is lifted."
            ),
            Self::Paused { name, reason } => format!(
                "The rollout of {name} is {reason}. Other nodes will get the change when it \
                 resumes."
            ),
            Self::HeldBack(_) => HELD_BACK_NOTICE.to_owned(),
            Self::Stopped(stop) => {
                format!("The rollout of the change has stopped in {}.", stop.subcluster)
            }
            Self::Unplanned => format!("The rollout has not started yet. {follow}"),
        }
    }

    fn details(&self) -> Vec<String> {
        match self {
            Self::Waves(Some(WindowNote { name, summary })) => {
                vec![Label::Note.line(format!("the maintenance window of {name} {summary}"))]
            }
            Self::Restarted { name, times } => vec![Label::Warning.line(format!(
                "newer changes have restarted the first wave of {name} {times} times, so none has \
                 got past it"
            ))],
            Self::HeldBack(stop) => {
                let RolloutStop { subcluster: name, release, change, .. } = stop;
                let reason = stop.reason();
                let warning = format!("the rollout of {release} in {name} has stopped ({reason})");
                let note = format!("it waits until somebody reverts or retries change {change:.7}");
                vec![Label::Warning.line(warning), Label::Note.line(note)]
            }
            Self::Stopped(stop) => vec![Label::Warning.line(stop.reason())],
            _ => Vec::new(),
        }
    }

    fn hints(&self) -> Vec<String> {
        let hint = |purpose: &str, command: &str, name: &str| {
            format!("{purpose}, run `eccfg {command} --subcluster {name}`")
        };
        match self {
            Self::AwaitsWindow { window, can_promote: true } => {
                vec![hint("to release it to all nodes now", "rollout promote", &window.name)]
            }
            Self::AwaitsWindow { window, can_promote: false } => {
                vec![hint("to see the earlier rollout", "rollout", &window.name)]
            }
            Self::Restarted { name, .. } => vec![
                "to let this rollout finish, stop committing or set `freeze = yes` in \
                 global/ecconfigd.conf"
                    .to_owned(),
                hint("to release it to all nodes now", "rollout promote", name),
            ],
            Self::Paused { name, .. } => {
                vec![hint("to continue the rollout", "rollout resume", name)]
            }
            Self::HeldBack(RolloutStop { subcluster: name, .. }) => vec![
                hint("to see the stopped change and how to revert it", "rollout", name),
                hint(
                    "if this commit fixes it, or to roll out both as they are",
                    "rollout retry",
                    name,
                ),
            ],
            Self::Stopped(stop) => vec![hint("to see the details", "rollout", &stop.subcluster)],
            _ => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn immediate_commit_gets_a_notice_only_if_it_includes_other_revisions() {
        let render = |includes: &[String]| {
            NoticeLines::new("west", &[Delivery::Immediate], includes).render()
        };
        assert_eq!(render(&[]), "");
        let text = render(&["revision 7\nhint: forged".into()]);
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines.len() == 2 && lines[0].starts_with(ROLLOUT_NOTICE), "{text}");
        assert!(lines[1].starts_with("warning: this also rolls out revision 7"), "{text}");
    }
}
