//! The rules about which releases may be rolled out and become stable.

use std::collections::BTreeSet;

use ecconfigd_api::{
    AssignmentKind, Release, ReleaseId, RolloutAction, RolloutOutcome, RolloutPhase, RolloutStop,
    WaitReason,
};
use ecconfigd_fleet::rollout::{CommandError, PlannerCommand, RolloutEvent};
use ecconfigd_git::protocol::Id;

use super::consent::OpenStop;
use super::waves::Watch;
use super::{AcceptedPush, Oracle, Rule};
use crate::SECOND;
use crate::history::{ChangeSet, CommitGraph};
use crate::scenario::{GLOBAL, REPOSITORIES, SUBCLUSTERS};
use crate::servers::View;

/// What operators have done and have been told. A restore takes it back to the time of the backup.
#[derive(Clone)]
pub struct Ledger {
    pub(super) subclusters: [SubclusterFacts; REPOSITORIES.len()],
    /// Oldest first.
    pub(super) accepted: Vec<AcceptedPush>,
    pub(super) stops: Vec<OpenStop>,
    /// The last revision of `global` that was stable for all.
    pub(super) proven_global: Id,
    /// The files of `global` that were proven before those, unless they have been undone.
    pub(super) previous_global: Option<ChangeSet>,
}

#[derive(Clone)]
pub(super) struct SubclusterFacts {
    pub(super) stable: ReleaseId,
    /// The files that were stable before, unless they were undone.
    previous: Option<ChangeSet>,
    /// Whether the pause after a restore or a late stop of `global` has yet to show. A stop hides it.
    may_be_paused: bool,
    /// Whether the status last showed that there are no waves.
    has_no_waves: bool,
    /// The lines of `global` that have become stable in a rollout without waves.
    confirmed_without_waves: ChangeSet,
    pub(super) rollout: Option<Watch>,
    /// While it is paused: the nodes that were assigned the candidate before.
    pub(super) paused: Option<BTreeSet<usize>>,
    /// Whether the gates began the latest pause. A stop ends no other kind.
    is_pause_from_gates: bool,
    /// The pinned release of each held node.
    pub(super) held: Vec<(usize, ReleaseId)>,
}

/// One planning step.
pub(super) struct PlanningStep<'a> {
    pub(super) history: &'a CommitGraph,
    pub(super) view: &'a View,
    pub(super) pushes: Vec<AcceptedPush>,
    /// The command's repository, action and target.
    pub(super) control: Option<(usize, RolloutAction, ReleaseId)>,
}

impl PlanningStep<'_> {
    fn is(&self, wanted: RolloutAction, subcluster: usize) -> bool {
        self.control.is_some_and(|(target, action, _)| {
            action == wanted && [GLOBAL, subcluster].contains(&target)
        })
    }
}

pub(super) fn index_of(name: &str) -> usize {
    REPOSITORIES.iter().position(|other| *other == name).unwrap()
}

impl Ledger {
    fn set_stable(&mut self, history: &CommitGraph, index: usize, release: ReleaseId) {
        let subcluster = &mut self.subclusters[index];
        let stable = subcluster.stable;
        let is_new = |push: &&AcceptedPush| {
            let halves =
                [(index, stable.own, release.own), (GLOBAL, stable.global, release.global)];
            halves.into_iter().any(|(part, base, head)| {
                let commit = push.after[part];
                push.moves(part)
                    && history.contains(head, commit)
                    && !history.contains(base, commit)
            })
        };
        let new = Vec::from_iter(self.accepted.iter().filter(is_new));
        let mut reverted = new.iter().flat_map(|push| &push.options.reverts);
        let is_undone = subcluster.is_restored_by(history, release)
            || reverted.any(|commit| !new.iter().any(|push| push.has_commit(commit)));
        if history.files(release) != history.files(stable) {
            subcluster.previous = (!is_undone).then_some(history.files(stable));
        }
        subcluster.stable = release;
    }

    pub(super) fn new(history: &CommitGraph, view: &View) -> Self {
        let subcluster = |index| SubclusterFacts {
            stable: history.newest(&view.heads, index).id(),
            previous: None,
            has_no_waves: false,
            may_be_paused: false,
            confirmed_without_waves: 0,
            rollout: None,
            paused: None,
            is_pause_from_gates: false,
            held: Vec::new(),
        };
        Self {
            subclusters: std::array::from_fn(subcluster),
            accepted: Vec::new(),
            stops: Vec::new(),
            proven_global: view.heads[GLOBAL],
            previous_global: None,
        }
    }
}

impl SubclusterFacts {
    fn is_restored_by(&self, history: &CommitGraph, release: ReleaseId) -> bool {
        let files = history.files(release);
        files == history.files(self.stable) || Some(files) == self.previous
    }
}

impl Oracle {
    pub fn on_push(&mut self, history: &CommitGraph, view: &View, push: AcceptedPush) {
        let joint = SUBCLUSTERS
            .filter(|index| push.changes(history, *index) && push.changes(history, GLOBAL));
        self.joint.extend(joint.map(|index| (index, push.clone())));
        let policy = history.policy(view.heads[GLOBAL]);
        let applied = view.settings.rollout.of(REPOSITORIES[1]);
        let is_applied =
            applied.waves.iter().eq(policy.waves[1]) && applied.is_frozen == policy.frozen[1];
        self.require(Rule::FailClosed, is_applied, || {
            "the newest valid settings do not apply".to_owned()
        });
        self.ledger.accepted.push(push.clone());
        self.pushes.push(push);
    }

    pub fn on_restore(&mut self, history: &CommitGraph, view: &View, ledger: Option<Ledger>) {
        self.count("restores");
        self.ledger = ledger.unwrap_or_else(|| Ledger::new(history, view));
        self.pushes.clear();
        self.ledger.subclusters.iter_mut().for_each(|subcluster| subcluster.may_be_paused = true);
        let rollouts =
            self.ledger.subclusters.iter_mut().flat_map(|subcluster| &mut subcluster.rollout);
        rollouts.for_each(|watch| watch.restore(view.index));
        self.note_stable_releases();
        for index in 0..self.nodes.len() {
            self.excuse(index);
        }
    }

    /// The leader has accepted or rejected a command. `view` is the state before it.
    pub fn on_response(
        &mut self,
        history: &CommitGraph,
        view: &View,
        command: &PlannerCommand,
        error: Option<&CommandError>,
    ) {
        self.trace(|| {
            format!("response: {}", error.map_or("ok".to_owned(), CommandError::to_string))
        });
        match command {
            PlannerCommand::Control { subcluster, action, release, .. } => {
                let is_shown =
                    view.status(history, index_of(subcluster)).target(*action) == Some(*release);
                let is_outdated = matches!(error, Some(CommandError::Changed(_)));
                self.require(Rule::CommandsNameTheirTarget, is_shown != is_outdated, || {
                    format!(
                        "{action:?} of {} had the response {error:?}",
                        history.numbered(*release)
                    )
                });
                let holders = [index_of(subcluster), GLOBAL].into_iter();
                self.shown_stop = holders
                    .flat_map(|holder| view.state(holder).own_stops())
                    .next()
                    .map(|stop| stop.change);
                self.was_stopped = std::array::from_fn(|index| {
                    view.status(history, index).state == RolloutPhase::Stopped
                });
                if is_outdated {
                    self.count("outdated commands rejected");
                }
            }
            PlannerCommand::Hold { subcluster, node, .. } => {
                let assigned = view.assignment(history, index_of(subcluster), node);
                let index = self.node_named(node);
                let reported = self.nodes[index].known.map(|truth| truth.current);
                let is_before_update = assigned.kind == AssignmentKind::Wave
                    && reported.is_some_and(|current| current != assigned.release.id());
                let pin = if is_before_update { assigned.stable } else { assigned.release };
                self.nodes[index].pin = Some(pin.id());
            }
            _ => {}
        }
    }

    /// The leader has stored a step, or found nothing to change.
    pub fn on_step(
        &mut self,
        history: &CommitGraph,
        view: &View,
        events: &[(String, RolloutEvent)],
        command: Option<&PlannerCommand>,
    ) {
        if std::mem::replace(&mut self.checked, view.index) == view.index {
            return;
        }
        let control = command.and_then(|command| self.note_command(command));
        let step =
            PlanningStep { history, view, pushes: std::mem::take(&mut self.pushes), control };
        let undone = self.expected_undos(&step);
        // The step that stops or undoes a candidate may first confirm the one before it, in any subcluster.
        let last_end = events.iter().rposition(|(_, event)| {
            matches!(
                event,
                RolloutEvent::Stopped(_) | RolloutEvent::Stable(_, RolloutOutcome::Undo)
            )
        });
        let comes_first = |name: &str, release: Release| {
            let event = (name.to_owned(), RolloutEvent::Stable(release, RolloutOutcome::Immediate));
            events[..last_end.unwrap_or(0)].contains(&event)
        };
        for (name, event) in events.iter().filter(|(name, _)| index_of(name) != GLOBAL) {
            if let RolloutEvent::Stable(release, RolloutOutcome::Immediate) = *event
                && comes_first(name, release)
            {
                self.check_stable(&step, index_of(name), release, RolloutOutcome::Immediate);
            }
        }
        // The first stop ends every watch whose rollout has stopped in this step.
        for (name, event) in events {
            let RolloutEvent::Stopped(stop) = event else { continue };
            if let Some(verdict) = &stop.gates {
                self.check_gate_stop(history, index_of(name), stop, verdict);
            } else if stop.aborted_by.is_none() {
                self.check_blame(history, index_of(name), stop);
            }
        }
        for (name, event) in events {
            if let RolloutEvent::Stopped(stop) = event {
                self.trace(|| format!("{name}: {} stopped: {}", stop.release, stop.reason()));
                self.check_stop(&step, stop);
            }
        }
        self.tighten_watches(&step);
        // An undo comes first, because it can change what is stable.
        for (name, event) in events.iter().filter(|(name, _)| index_of(name) != GLOBAL) {
            if let RolloutEvent::Stable(release, RolloutOutcome::Undo) = *event {
                self.check_stable(&step, index_of(name), release, RolloutOutcome::Undo);
            }
        }
        self.end_stops(&step);
        for (name, event) in events.iter().filter(|(name, _)| index_of(name) != GLOBAL) {
            let index = index_of(name);
            match *event {
                RolloutEvent::Wave { release, wave, .. } => {
                    self.trace(|| format!("{name}: wave {wave} of {release}"));
                    self.check_candidate(&step, index, release);
                    self.check_wave(history, index, wave);
                    let policy = history.policy(view.heads[GLOBAL]);
                    self.require_window((history, &policy), index, release.id());
                }
                RolloutEvent::Stable(_, RolloutOutcome::Undo) => {}
                RolloutEvent::Stable(release, RolloutOutcome::Immediate)
                    if comes_first(name, release) => {}
                RolloutEvent::Stable(release, outcome) => {
                    self.check_stable(&step, index, release, outcome);
                }
                RolloutEvent::Gates(_, ref verdict) => self.check_verdict(index, verdict),
                RolloutEvent::Paused(_) => self.check_gate_pause(index),
                RolloutEvent::Blocked(_)
                | RolloutEvent::Stopped(_)
                | RolloutEvent::HoldExpired(_) => {}
            }
        }
        for index in SUBCLUSTERS {
            let is_paused_by_gates = events.iter().any(|(name, event)| {
                index_of(name) == index && matches!(event, RolloutEvent::Paused(_))
            });
            let has_stopped = events.iter().any(|(name, event)| {
                index_of(name) == index && matches!(event, RolloutEvent::Stopped(_))
            });
            let stable_global = self.ledger.subclusters[index].stable.global;
            let is_paused_by_stop = events.iter().any(|(_, event)| {
                let RolloutEvent::Stopped(stop) = event else { return false };
                !history.contains(stable_global, stop.release.global.commit)
            });
            self.ledger.subclusters[index].may_be_paused |= is_paused_by_stop;
            self.check_subcluster(&step, index, is_paused_by_gates && !has_stopped);
        }
        for (index, files) in undone {
            let is_stable = history.files(self.ledger.subclusters[index].stable) == files;
            self.require(Rule::UndoIsFast, is_stable, || {
                format!("an undo is not stable in {}", REPOSITORIES[index])
            });
        }
        self.check_global(&step);
        self.note_stable_releases();
    }

    pub(super) fn note_stable_releases(&mut self) {
        for (subcluster, proven) in self.ledger.subclusters.iter().zip(&mut self.proven) {
            if !proven.contains(&subcluster.stable) {
                proven.push(subcluster.stable);
            }
        }
    }

    fn note_command(
        &mut self,
        command: &PlannerCommand,
    ) -> Option<(usize, RolloutAction, ReleaseId)> {
        match command {
            PlannerCommand::Control { subcluster, action, release, .. } => {
                self.count((*action).into());
                if *action == RolloutAction::Retry {
                    self.retries.push(self.checked);
                }
                return Some((index_of(subcluster), *action, *release));
            }
            PlannerCommand::Hold { node, .. } | PlannerCommand::Unhold { node } => {
                let index = self.node_named(node);
                self.count("holds");
                self.excuse(index);
                let node = &mut self.nodes[index];
                let held = &mut self.ledger.subclusters[node.spec.subcluster].held;
                held.retain(|(other, _)| *other != index);
                held.extend(
                    node.pin
                        .filter(|_| matches!(command, PlannerCommand::Hold { .. }))
                        .map(|pin| (index, pin)),
                );
            }
            PlannerCommand::Plan => {}
        }
        None
    }

    /// The subclusters that must have these files as their stable ones after this step.
    fn expected_undos(&self, step: &PlanningStep<'_>) -> Vec<(usize, ChangeSet)> {
        let ([push], history) = (&step.pushes[..], step.history) else { return Vec::new() };
        let undo = |index: usize| {
            let subcluster = &self.ledger.subclusters[index];
            let newest = history.newest(&push.after, index).id();
            let is_changed = push.changes(history, index) || push.changes(history, GLOBAL);
            // A candidate that nodes have just confirmed becomes stable first.
            let is_released = subcluster.rollout.as_ref().is_some_and(|watch| watch.is_released);
            let can_wait = !subcluster.has_no_waves && !is_released;
            (is_changed && can_wait && subcluster.is_restored_by(history, newest))
                .then(|| (index, history.files(newest)))
        };
        SUBCLUSTERS.filter_map(undo).collect()
    }

    /// Stricter settings apply to the rollouts in progress.
    fn tighten_watches(&mut self, step: &PlanningStep<'_>) {
        if step.pushes.iter().any(|push| push.moves(GLOBAL)) {
            let policy = step.history.policy(step.view.heads[GLOBAL]);
            for (index, subcluster) in self.ledger.subclusters.iter_mut().enumerate() {
                if let Some(watch) = &mut subcluster.rollout {
                    let tree = |release: ReleaseId| step.history.tree(release.global);
                    let changes_global = tree(watch.candidate) != tree(subcluster.stable);
                    let follows_global = changes_global && policy.waves[index].is_empty();
                    watch.tighten(&policy, if follows_global { GLOBAL } else { index }, self.now);
                }
            }
        }
    }

    fn is_unproven_global(&self, history: &CommitGraph, index: usize, global: Id) -> bool {
        let proven = self.ledger.proven_global;
        let stable = self.ledger.subclusters[index].stable.global;
        history.contains(global, proven)
            && ![proven, stable].map(|id| history.tree(id)).contains(&history.tree(global))
    }

    fn check_stop(&mut self, step: &PlanningStep<'_>, stop: &RolloutStop) {
        let history = step.history;
        let origin = index_of(&stop.subcluster);
        let release = stop.release.id();
        self.count("stops");
        let is_aborted = step.control.is_some_and(|(_, action, _)| action == RolloutAction::Abort);
        self.require(
            Rule::CommandsNameTheirTarget,
            is_aborted == stop.aborted_by.is_some(),
            || stop.reason(),
        );
        let base =
            if origin == GLOBAL { stop.base.id() } else { self.ledger.subclusters[origin].stable };
        // An undo in this step may have proven the revision. `check_global` verifies that.
        let proven = step.view.state(GLOBAL).proven_global().map(|part| part.commit);
        let is_shared = proven != Some(release.global)
            && self.is_unproven_global(history, origin.max(1), release.global)
            && history.tree(base.global) != history.tree(release.global);
        self.note_stop(step, stop, is_shared);
        let subcluster = &mut self.ledger.subclusters[origin];
        if subcluster.is_pause_from_gates {
            subcluster.paused = None;
        }
        for index in SUBCLUSTERS {
            let Some(watch) = &self.ledger.subclusters[index].rollout else { continue };
            let watched = (watch.candidate, watch.started / SECOND);
            // A commit or an opening window may replace the watched rollout in this step, before the stop reaches it.
            let successor = (history.newest(&step.view.heads, index).id(), self.now / SECOND);
            let has_stopped = step.view.state(index).history().iter().any(|record| {
                let rollout = (record.release.id(), record.started);
                matches!(record.outcome, RolloutOutcome::Stopped | RolloutOutcome::Aborted)
                    && (rollout == watched || rollout == successor)
                    && record.ended == self.now / SECOND
            });
            // An undo during a freeze replaces the watched rollout without starting another.
            let rollout = step.view.state(index).verdicts();
            let continues =
                rollout.is_some_and(|(candidate, _)| candidate.id().global == release.global);
            let is_superseded = !continues
                && step.view.state(index).history().iter().any(|record| {
                    record.outcome == RolloutOutcome::Superseded
                        && (record.release.id(), record.started) == watched
                        && record.ended == self.now / SECOND
                });
            let has_same_global = watch.candidate.global == release.global;
            let must_stop = is_shared
                && has_same_global
                && self.is_unproven_global(history, index, release.global);
            let policy =
                if is_superseded { history.policy(step.view.heads[GLOBAL]) } else { watch.policy };
            if has_stopped && policy.reverts {
                self.reverts[index].push(step.view.index);
            }
            if has_stopped {
                let files = history.files(watch.candidate);
                self.ledger.subclusters[index].previous.take_if(|previous| *previous == files);
                self.ledger.subclusters[index].rollout = None;
            }
            self.require(Rule::WholeChanges, has_stopped || is_superseded || !must_stop, || {
                format!("{} continues with a stopped revision of global", REPOSITORIES[index])
            });
        }
    }

    /// The servers have announced a candidate, which may be the one from before.
    fn check_candidate(&mut self, step: &PlanningStep<'_>, index: usize, release: Release) {
        let history = step.history;
        let name = REPOSITORIES[index];
        let candidate = release.id();
        let subcluster = &self.ledger.subclusters[index];
        if subcluster.rollout.as_ref().is_some_and(|watch| watch.candidate == candidate) {
            return;
        }
        let stable = subcluster.stable;
        let supersedes = subcluster.rollout.is_some();
        let released = subcluster.rollout.as_ref().filter(|watch| watch.is_released);
        let base = released.map_or(stable, |watch| watch.candidate);
        let rule = if step.is(RolloutAction::Promote, index) {
            Rule::CommandsNameTheirTarget
        } else {
            Rule::OnlyAPersonEndsAStop
        };
        self.check_stops_hold(history, index, candidate, rule);

        let policy = history.policy(step.view.heads[GLOBAL]);
        let changes_global = history.tree(candidate.global) != history.tree(stable.global);
        let demands = self.demands(step, &policy, index, base, candidate);
        let is_urgent = demands.is_urgent;
        let is_frozen = policy.frozen[index] || changes_global && policy.frozen[GLOBAL];
        let is_valid = history.get(step.view.heads[GLOBAL]).policy.is_some();
        let rule = if is_valid { Rule::Assignment } else { Rule::FailClosed };
        let may_start = !is_frozen || is_urgent || step.is(RolloutAction::Promote, index);
        self.require(rule, may_start, || format!("{name} rolls out {release} during a freeze"));
        if !is_urgent && !step.is(RolloutAction::Promote, index) {
            self.require_window((history, &policy), index, candidate);
        }
        if supersedes {
            self.count("rollouts superseded");
        }
        if !is_valid {
            self.count("rollouts with invalid settings");
        }
        let has_options = step.pushes.iter().any(|push| push.options.now);
        let rule = if has_options { Rule::OptionsBelongToTheirChange } else { rule };
        let mut watch = Watch::new(candidate, policy, demands, step.view.index, self.now);
        watch.needs_waves = (!watch.demands.waves.is_empty()).then_some(rule);
        self.ledger.subclusters[index].rollout = Some(watch);
    }

    /// All nodes are assigned the candidate without waves.
    fn check_released(&mut self, step: &PlanningStep<'_>, index: usize) {
        let Some(watch) = &mut self.ledger.subclusters[index].rollout else { return };
        let candidate = watch.candidate;
        let needs_waves = watch.needs_waves;
        let history = step.history;
        if std::mem::replace(&mut watch.is_released, true) {
            return;
        }
        // A release without waves that was paused from the start is released when it is resumed.
        let is_requested = watch.demands.is_urgent && watch.view == step.view.index
            || step.is(RolloutAction::Promote, index);
        if !is_requested {
            let policy = history.policy(step.view.heads[GLOBAL]);
            self.require_window((history, &policy), index, candidate);
        }
        let details = || {
            format!("{} skipped its waves in {}", history.numbered(candidate), REPOSITORIES[index])
        };
        match (step.control.filter(|_| step.is(RolloutAction::Promote, index)), needs_waves) {
            (Some((GLOBAL, _, named)), Some(_)) => {
                let stable = self.ledger.subclusters[index].stable;
                let is_named = history.files(candidate)
                    == history.files(ReleaseId { own: stable.own, ..named });
                self.require(Rule::CommandsNameTheirTarget, is_named, details);
            }
            (Some((_, _, named)), Some(_)) => {
                self.require(
                    Rule::CommandsNameTheirTarget,
                    history.files(named) == history.files(candidate),
                    details,
                );
            }
            (None, Some(rule)) => self.require(rule, false, details),
            (_, None) => {}
        }
    }

    fn check_stable(
        &mut self,
        step: &PlanningStep<'_>,
        index: usize,
        release: Release,
        outcome: RolloutOutcome,
    ) {
        let history = step.history;
        let name = REPOSITORIES[index];
        self.trace(|| format!("{name}: {release} is stable ({outcome:?})"));
        let subcluster = &mut self.ledger.subclusters[index];
        let policy = history.policy(step.view.heads[GLOBAL]);
        let had_no_waves =
            subcluster.rollout.as_ref().is_some_and(|watch| watch.policy.waves[index].is_empty());
        if outcome != RolloutOutcome::Complete && (had_no_waves || policy.waves[index].is_empty()) {
            subcluster.confirmed_without_waves |= history.tree(release.global.commit);
        }
        let watched =
            self.ledger.subclusters[index].rollout.as_ref().filter(|watch| watch.is_released);
        let is_superseded = |watch: &Watch| history.is_newer(watch.candidate, release.id());
        if outcome == RolloutOutcome::Immediate && watched.is_some_and(is_superseded) {
            self.check_majority(history, index, release.id());
            self.ledger.set_stable(history, index, release.id());
            return self.note_stable_releases();
        }
        if outcome == RolloutOutcome::Undo {
            self.count("undos");
            let subcluster = &self.ledger.subclusters[index];
            let is_undo = subcluster.is_restored_by(history, release.id());
            self.require(Rule::UndoIsFast, is_undo, || {
                format!("{release} of {name} is not an undo")
            });
            // Without waves, nodes try an undo like any other commit, and fall back to what they had.
            if !self.ledger.subclusters[index].has_no_waves {
                self.reverts[index].push(step.view.index);
            }
        } else {
            self.check_candidate(step, index, release);
            self.note_end_of_pause(step, index);
            let is_paused = self.ledger.subclusters[index].paused.is_some();
            self.require(Rule::OnlyAPersonEndsAStop, !is_paused, || {
                format!("{name} completed in a pause")
            });
            match outcome {
                RolloutOutcome::Complete => self.check_last_wave(history, index),
                _ => {
                    self.check_released(step, index);
                    self.check_majority(history, index, release.id());
                }
            }
        }
        self.ledger.set_stable(history, index, release.id());
        self.ledger.subclusters[index].rollout = None;
        self.note_stable_releases();
    }

    /// A commit that undoes a part of the candidate ends its rollout, and its nodes return to the stable release.
    fn note_withdrawal(&mut self, step: &PlanningStep<'_>, index: usize) {
        let history = step.history;
        let subcluster = &mut self.ledger.subclusters[index];
        let stable = subcluster.stable;
        let newest = history.newest(&step.view.heads, index).id();
        let is_undone = |watch: &mut Watch| {
            let is_restored = |half: fn(ReleaseId) -> Id| {
                let tree = |release| history.tree(half(release));
                tree(watch.candidate) != tree(stable) && tree(newest) == tree(stable)
            };
            is_restored(|release| release.own)
                || is_restored(|release| release.global)
                || step.pushes.iter().any(|push| !push.options.reverts.is_empty())
        };
        subcluster.rollout.take_if(is_undone);
    }

    fn note_end_of_pause(&mut self, step: &PlanningStep<'_>, index: usize) {
        let is_ended =
            step.is(RolloutAction::Resume, index) || step.is(RolloutAction::Promote, index);
        let ended = step.view.state(index).history().first();
        // A change that waits for a window is not part of the candidate that the command has acted on.
        let candidate = ended.filter(|record| record.ended == self.now / SECOND);
        let own = candidate.map_or(step.view.heads[index], |record| record.release.own.commit);
        let own_files = step.history.tree(own);
        let has_own_change =
            own_files != step.history.tree(self.ledger.subclusters[index].stable.own);
        let is_frozen = step.history.policy(step.view.heads[GLOBAL]).frozen[index];
        // A freeze can keep a subcluster on an older revision of `global` than the command has named.
        let named = step.control.map(|(_, _, release)| step.history.tree(release.global));
        let is_older = is_frozen
            && ended.map(|record| step.history.tree(record.release.global.commit)) != named;
        let is_skipped = (has_own_change || is_older) && step.is(RolloutAction::Promote, GLOBAL);
        let stays_paused = || match step.view.status(step.history, index).state {
            RolloutPhase::Paused => true,
            // A command for `global` skips a subcluster that was already stopped.
            RolloutPhase::Stopped => self.was_stopped[index] || is_skipped,
            _ => false,
        };
        if is_ended && !stays_paused() {
            self.ledger.subclusters[index].paused = None;
        }
    }

    /// Compares the status and the assignments with what the events have justified.
    fn check_subcluster(
        &mut self,
        step: &PlanningStep<'_>,
        index: usize,
        is_paused_by_gates: bool,
    ) {
        let history = step.history;
        let view = step.view;
        let name = REPOSITORIES[index];
        let status = view.status(history, index);
        let stable = view.state(index).stable().or(status.stable).unwrap();
        let subcluster = &mut self.ledger.subclusters[index];
        let is_proven = history.files(stable.id()) == history.files(subcluster.stable);
        subcluster.stable = stable.id();
        subcluster.has_no_waves = status.state == RolloutPhase::None;
        self.check_stop_is_open(index, status.stop.as_ref());
        self.require(Rule::BackToStable, is_proven, || {
            format!("{stable} is stable in {name} without a rollout")
        });
        self.note_end_of_pause(step, index);
        let assigned = view.assignment(history, index, "unknown").release;
        if status.state == RolloutPhase::None
            && history.files(assigned.id()) != history.files(stable.id())
        {
            let watch = self.ledger.subclusters[index].rollout.as_ref();
            if watch
                .is_none_or(|watch| history.files(watch.candidate) != history.files(assigned.id()))
            {
                self.count("commits without waves");
                self.check_candidate(step, index, view.state(index).verdicts().unwrap().0);
            }
            self.check_released(step, index);
        } else if status.started.is_some() {
            self.check_candidate(step, index, status.release.unwrap());
            if view.assignment(history, index, "unknown").kind == AssignmentKind::Released {
                self.check_released(step, index);
            } else if status.waiting.as_ref().is_some_and(|wait| {
                use WaitReason::{Freeze, Subclusters, Window};
                matches!(wait.reason, Subclusters | Freeze | Window)
            }) {
                self.check_last_wave(history, index);
            }
        } else {
            self.note_withdrawal(step, index);
            let is_gone = self.ledger.subclusters[index].rollout.is_none();
            self.require(Rule::Progress, is_gone, || {
                format!("the rollout of {name} ended without an outcome")
            });
        }

        let may_be_paused = self.ledger.subclusters[index].may_be_paused;
        self.ledger.subclusters[index].may_be_paused &= status.state == RolloutPhase::Stopped;
        let is_pausing = (may_be_paused || step.is(RolloutAction::Pause, index))
            && status.state == RolloutPhase::Paused;
        let subcluster = &mut self.ledger.subclusters[index];
        if matches!(status.state, RolloutPhase::Complete | RolloutPhase::None) {
            subcluster.paused = None;
        }
        if subcluster.paused.is_none() || is_paused_by_gates {
            subcluster.is_pause_from_gates = is_paused_by_gates;
        }
        if is_pausing || is_paused_by_gates || subcluster.paused.is_some() {
            let nodes =
                self.nodes.iter().enumerate().filter(|(_, node)| node.spec.subcluster == index);
            let reached = nodes.filter(|(_, node)| {
                view.assignment(history, index, &node.name).kind != AssignmentKind::Stable
            });
            let reached: BTreeSet<usize> = reached.map(|(index, _)| index).collect();
            let before = subcluster.paused.get_or_insert_with(|| reached.clone());
            before.extend(subcluster.held.iter().map(|(node, _)| *node));
            let is_contained = reached.is_subset(before);
            self.require(Rule::OnlyAPersonEndsAStop, is_contained, || {
                format!("a paused change has reached more nodes of {name}")
            });
        }
        let subcluster = &mut self.ledger.subclusters[index];
        if let Some(watch) = &mut subcluster.rollout {
            watch.set_paused(subcluster.paused.is_some(), self.now);
        }
        for (node, pin) in subcluster.held.clone() {
            let assigned = view.assignment(history, index, &self.nodes[node].name).release;
            self.require(Rule::ReportsAreClaimsAboutOneself, assigned.id() == pin, || {
                format!("a node that is held at {} is assigned {assigned}", history.numbered(pin))
            });
        }
    }

    /// A revision of `global` becomes stable only when no subcluster is still testing it.
    fn check_global(&mut self, step: &PlanningStep<'_>) {
        let history = step.history;
        let proven = step
            .view
            .state(GLOBAL)
            .proven_global()
            .map_or(step.view.heads[GLOBAL], |part| part.commit);
        let before = std::mem::replace(&mut self.ledger.proven_global, proven);
        if history.tree(before) != history.tree(proven) {
            let is_undone = self.ledger.previous_global == Some(history.tree(proven));
            self.ledger.previous_global = (!is_undone).then(|| history.tree(before));
        }
        let is_undo =
            |id: Id| history.log(before).any(|(old, _)| history.tree(old) == history.tree(id));
        for index in SUBCLUSTERS {
            let subcluster = &self.ledger.subclusters[index];
            let stable = subcluster.stable.global;
            let is_testing = subcluster.paused.is_none()
                && history.tree(stable) != history.tree(proven)
                && subcluster
                    .rollout
                    .as_ref()
                    .is_some_and(|watch| watch.candidate.global == proven && !watch.is_finished());
            // Without waves, a subcluster keeps what its nodes have confirmed.
            let is_early = history.tree(stable) & !subcluster.confirmed_without_waves != 0
                && !history.log(proven).any(|(old, _)| history.tree(old) == history.tree(stable))
                && !is_undo(stable);
            self.require(Rule::WholeChanges, !is_early && (!is_testing || is_undo(proven)), || {
                format!(
                    "a revision of global became stable before {} had completed it",
                    REPOSITORIES[index]
                )
            });
        }
    }
}
