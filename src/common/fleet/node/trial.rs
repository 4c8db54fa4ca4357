//! What the start and the end of a trial record.

use ecconfigd_git::protocol::Id;

use super::health::HealthRecord;
use super::memory::{NodeMemory, Outage, Phase, Round, Strike, StrikeLevel, TreeSnapshot};
use super::tree::{NodeTree, TreeEdits};

/// Bounds the disk space of a node whose releases are never confirmed.
const MAX_SNAPSHOTS: usize = 6;

/// A trial that has begun.
#[derive(Clone, Copy, Debug)]
pub(super) struct StartedTrial {
    /// Whether all daemons were healthy before. Otherwise only harm to one that was can reject the tree.
    was_healthy: bool,
    /// Whether the mail server has not run the tree before. Only then can the SMTP probe or the hook fail it.
    pub is_new: bool,
    /// Whether the trial decides about the tree, which a pass does not do for one that is already rejected.
    has_strike: bool,
    /// Whether it belongs to a round, as opposed to being the failure that starts one.
    is_in_round: bool,
    /// Whether an earlier load was already to blame if the mail server is dead.
    had_suspect: bool,
}

/// The end of a trial.
#[derive(Clone, Copy, Debug)]
pub(super) struct TrialResult {
    pub outcome: TrialOutcome,
    /// Whether a daemon has failed that was healthy before.
    pub has_harmed: bool,
    /// Whether a daemon is down that the node cannot restart.
    pub needs_person: bool,
    /// Whether a daemon that is not down has got the files, or would read them at its next start.
    pub is_in_use: bool,
}

/// How a trial has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TrialOutcome {
    /// The mail server has loaded the files, and is healthy.
    Passed,
    /// The mail server is healthy, but it has refused the files, or the SMTP probe or the hook has failed.
    Failed,
    /// The mail server has loaded the files, and has not become healthy within the `confirm` time.
    Unhealthy,
    /// Both the load and the health check of a daemon have failed.
    Down,
    /// The files of a daemon could not be written.
    NotCopied,
}

impl NodeMemory {
    /// Records the intent to load `tree`. This has to be stored before the swap, so that a crash counts.
    pub(super) fn begin_trial(&mut self, tree: NodeTree) -> StartedTrial {
        let was_healthy = self.health.is_passing();
        let has_strike = was_healthy && !self.is_rejected(tree);
        if has_strike {
            let is_second = self.strike_level(tree).is_some();
            self.add_strike(
                tree,
                if is_second { StrikeLevel::Rejected } else { StrikeLevel::Interrupted },
            );
        }
        let is_in_round = matches!(self.phase, Phase::Loading(_));
        let mut round = self.take_round();
        // If the node is killed during the load, it has to assume that the mail server got these files.
        let had_suspect = round.suspect.is_some();
        if was_healthy || !had_suspect {
            round.suspect = Some(tree);
        }
        if was_healthy {
            round.tried.clear();
        }
        self.phase = Phase::Loading(round);
        self.record_placed(tree);
        StartedTrial {
            was_healthy,
            is_new: !self.has_snapshot(tree),
            has_strike,
            is_in_round,
            had_suspect,
        }
    }

    /// Records the outcome of the trial of `current`.
    pub(super) fn end_trial(&mut self, trial: StartedTrial, result: TrialResult, now: u64) {
        let tree = self.current;
        let outcome = result.outcome;
        self.health = match outcome {
            TrialOutcome::Passed | TrialOutcome::Failed => {
                HealthRecord::Passing { since: now, seconds: 0 }
            }
            TrialOutcome::Unhealthy | TrialOutcome::Down => HealthRecord::Unhealthy,
            TrialOutcome::NotCopied => self.health,
        };
        let is_verdict = !matches!(outcome, TrialOutcome::Passed | TrialOutcome::NotCopied);
        if trial.has_strike && !is_verdict {
            self.clear_strike(tree);
        }
        if outcome == TrialOutcome::Passed {
            let is_proven = self.is_proven(tree);
            self.phase = if is_proven { Phase::Idle } else { Phase::Watching { downs: 0 } };
            return;
        }

        let mut round = self.take_round();
        let has_harmed = trial.is_new && result.has_harmed && !self.is_rejected(tree);
        if is_verdict && (trial.has_strike || has_harmed) {
            self.add_strike(tree, StrikeLevel::Rejected);
            // A new failure gets a whole round at once, whatever has failed before.
            round = self.first_round();
        } else {
            round.failed_trials += usize::from(trial.is_in_round);
            if outcome == TrialOutcome::Unhealthy && !trial.is_new {
                self.note_outage(&round);
            }
        }
        if outcome == TrialOutcome::Unhealthy {
            round.suspect = Some(tree);
        } else if outcome != TrialOutcome::Failed && !trial.was_healthy && !trial.had_suspect {
            round.suspect = None;
        }
        if self.is_withdrawn(tree) && !round.tried.contains(&tree) {
            round.tried.push(tree);
        }
        // Files that crash a reload can leave a process that still reloads others, so a snapshot has to fail too.
        let has_snapshot_failed = !trial.is_new && !trial.was_healthy;
        let is_dead = outcome == TrialOutcome::Down
            && result.needs_person
            && (has_snapshot_failed || round.suspect.is_none() || self.ways_back().is_empty());
        self.phase = match round.suspect {
            Some(killer) if is_dead => self.blame_for_death(killer),
            // The files stay for the dead daemon to start with, so no other one may be able to read them.
            None if is_dead && !result.is_in_use => Phase::Waiting { keeps: None },
            _ => Phase::Loading(round),
        };
    }

    /// Whether a later failure of `tree` is only reported. Files that worked last month may fail today, so they are
    /// watched if there are newer ones to revert to. If those were taken back, an outage must not bring them back.
    fn is_proven(&self, tree: NodeTree) -> bool {
        let mut confirmed = self.snapshots.iter().filter(|snapshot| snapshot.is_confirmed);
        let newest = confirmed
            .find(|snapshot| snapshot.tree.is_same(tree) || self.is_acceptable(snapshot.tree));
        let is_restored = self.assignment.is_restored
            && self.is_assigned(tree)
            && !tree.is_modified()
            && self.snapshots().any(|(other, _)| self.is_withdrawn(other));
        is_restored || newest.is_some_and(|snapshot| snapshot.tree.is_same(tree))
    }

    /// The round that follows the rejection of `current`.
    fn first_round(&self) -> Round {
        let unhealthy = (!self.health.is_passing()).then_some(self.current);
        Round { suspect: Some(self.current), unhealthy, ..Round::default() }
    }

    /// Records that the daemons are unhealthy with a snapshot too. If that was the last other one, the tree whose
    /// rejection has started the round is not the cause.
    fn note_outage(&mut self, round: &Round) {
        let Some(tree) = round.unhealthy.filter(|tree| !tree.is_same(self.current)) else { return };
        let others = self.snapshots().filter(|(other, _)| !other.is_same(tree));
        if self.outage.is_none() && round.failed_trials >= others.count() {
            self.outage = Some(Outage::Seen(tree));
        }
    }

    /// Forgets the rejection that an outage has caused. That of a wave's candidate has to stop the rollout first.
    pub(super) fn excuse_outage(&mut self) {
        if let Some(Outage::Seen(tree)) = self.outage
            && !(self.assignment.is_in_wave && self.is_assigned(tree))
        {
            self.strikes
                .retain(|strike| !strike.tree.is_same(tree) || strike.level == StrikeLevel::Fatal);
            self.outage = Some(Outage::Excused);
        }
    }

    /// Rejects the tree that has killed the mail server, and chooses the snapshot with which a person can start it.
    fn blame_for_death(&mut self, killer: NodeTree) -> Phase {
        self.add_strike(killer, StrikeLevel::Fatal);
        let trees = self.ways_back();
        let unrejected = trees.iter().copied().find(|tree| !self.is_rejected(*tree));
        let after_killer =
            trees.iter().position(|tree| tree.is_same(killer)).map_or(0, |index| index + 1);
        let next = trees.get(after_killer).or(trees.first()).copied();
        Phase::Waiting { keeps: unrejected.or(next) }
    }

    /// Records that `tree` is in the live directory.
    pub(super) fn record_placed(&mut self, tree: NodeTree) {
        self.current = tree;
        self.is_touched = false;
    }

    /// Records that `tree` has failed the configuration check, which the mail server has not noticed.
    pub(super) fn reject(&mut self, tree: NodeTree) {
        self.add_strike(tree, StrikeLevel::Rejected);
    }

    /// Records that `current` has failed after its trial.
    pub(super) fn reject_current(&mut self) {
        self.reject(self.current);
        self.phase = Phase::Loading(self.first_round());
    }

    /// Records that there is a `copy` of `current`, which the mail server has run.
    pub(super) fn keep_snapshot(&mut self, copy: Id) {
        let tree = self.current;
        // Edits that are then committed give the same copy, which now has the new commits.
        self.snapshots.retain(|snapshot| snapshot.copy != copy || snapshot.tree.is_same(tree));
        match self.snapshots.iter_mut().find(|snapshot| snapshot.tree.is_same(tree)) {
            Some(snapshot) => snapshot.copy = copy,
            None => self.snapshots.insert(0, TreeSnapshot { tree, copy, is_confirmed: false }),
        }
        if self.snapshots.len() > MAX_SNAPSHOTS
            && let Some(oldest) = self.snapshots.iter().rposition(|snapshot| !snapshot.is_confirmed)
        {
            self.snapshots.remove(oldest);
        }
    }

    /// Records that the copy of `tree` is gone or damaged.
    pub(super) fn lose_snapshot(&mut self, tree: NodeTree) {
        self.snapshots.retain(|snapshot| !snapshot.tree.is_same(tree));
        if let Phase::Waiting { keeps } = &mut self.phase {
            keeps.take_if(|kept| kept.is_same(tree));
        }
    }

    /// Whether `edits`, which a revert has removed, may return to the live directory. They must not if they may be
    /// what has failed, or if a dead mail server would read them when it starts.
    pub(super) fn may_merge_back(&self, edits: TreeEdits) -> bool {
        let has_failed = |strike: &Strike| {
            strike.level >= StrikeLevel::Rejected && strike.tree.edits == Some(edits)
        };
        !self.strikes.iter().any(has_failed)
            && !matches!(self.phase, Phase::Waiting { keeps: Some(_) })
    }

    fn take_round(&mut self) -> Round {
        match &mut self.phase {
            Phase::Loading(round) => std::mem::take(round),
            _ => Round::default(),
        }
    }
}
