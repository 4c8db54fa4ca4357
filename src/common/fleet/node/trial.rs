//! What the start and the end of a trial record.

use ecconfigd_git::protocol::Id;

use super::decide::{MailServerControl, NodeFacts};
use super::health::HealthRecord;
use super::memory::{NodeMemory, Phase, Round, Strike, StrikeLevel, TreeSnapshot};
use super::tree::{NodeTree, TreeEdits};

/// Bounds the disk space of a node whose releases are never confirmed.
const MAX_SNAPSHOTS: usize = 6;

/// A trial that has begun.
#[derive(Clone, Copy, Debug)]
pub struct StartedTrial {
    /// Whether the mail server was healthy before. Only then can the trial reject its tree.
    pub was_healthy: bool,
    /// Whether the mail server has not run the tree before. Only then can the SMTP probe or the hook fail it.
    pub is_new: bool,
    /// Whether the trial decides about the tree, which a pass does not do for one that is already rejected.
    has_strike: bool,
    /// Whether it belongs to a round, as opposed to being the failure that starts one.
    is_in_round: bool,
    /// Whether an earlier load was already to blame if the mail server is dead.
    had_suspect: bool,
}

impl StartedTrial {
    /// Whether to restart the mail server after a reload with this outcome. A new tree that brings down a healthy one
    /// has failed, and only a snapshot is known to be worth a restart of one that still reloads.
    pub fn calls_for_restart(self, outcome: TrialOutcome) -> bool {
        match outcome {
            TrialOutcome::Passed | TrialOutcome::Failed => false,
            TrialOutcome::Unhealthy => !self.is_new,
            TrialOutcome::Down => !self.is_new || !self.was_healthy,
        }
    }
}

/// How a trial has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrialOutcome {
    /// The mail server has loaded the files, and is healthy.
    Passed,
    /// The mail server is healthy, but it has refused the files, or the SMTP probe or the hook has failed.
    Failed,
    /// The mail server has loaded the files, and has not become healthy within the `confirm` time.
    Unhealthy,
    /// Both the reload and the health check have failed, and the node has not restarted the mail server.
    Down,
}

impl NodeMemory {
    /// Records the intent to load `tree`. This has to be stored before the swap, so that a crash counts.
    pub fn begin_trial(&mut self, tree: NodeTree) -> StartedTrial {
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
    pub fn end_trial(
        &mut self,
        trial: StartedTrial,
        outcome: TrialOutcome,
        facts: &NodeFacts,
        now: u64,
    ) {
        let tree = self.current;
        self.health = match outcome {
            TrialOutcome::Passed | TrialOutcome::Failed => {
                HealthRecord::Passing { since: now, seconds: 0 }
            }
            TrialOutcome::Unhealthy | TrialOutcome::Down => HealthRecord::Unhealthy,
        };
        if outcome == TrialOutcome::Passed {
            if trial.has_strike {
                self.clear_strike(tree);
            }
            // Files that worked last month may fail today, so they are watched if there are newer ones to revert to.
            let mut confirmed = self.snapshots.iter().filter(|snapshot| snapshot.is_confirmed);
            let newest = confirmed
                .find(|snapshot| snapshot.tree.is_same(tree) || self.is_acceptable(snapshot.tree));
            let is_proven = newest.is_some_and(|snapshot| snapshot.tree.is_same(tree));
            self.phase = if is_proven { Phase::Idle } else { Phase::Watching { downs: 0 } };
            return;
        }

        let mut round = self.take_round();
        if trial.has_strike {
            self.add_strike(tree, StrikeLevel::Rejected);
            // A new failure gets a whole round at once, whatever has failed before.
            round = Round { suspect: Some(tree), ..Round::default() };
        } else {
            round.failed_trials += usize::from(trial.is_in_round);
        }
        if outcome == TrialOutcome::Unhealthy {
            round.suspect = Some(tree);
        } else if outcome == TrialOutcome::Down && !trial.was_healthy && !trial.had_suspect {
            round.suspect = None;
        }
        if self.is_withdrawn(tree) && !round.tried.contains(&tree) {
            round.tried.push(tree);
        }
        // Files that crash a reload can leave a process that still reloads others, so a snapshot has to fail too.
        let has_snapshot_failed = !trial.is_new && !trial.was_healthy;
        let is_dead = outcome == TrialOutcome::Down
            && facts.control == MailServerControl::Reload
            && (has_snapshot_failed || round.suspect.is_none() || self.ways_back().is_empty());
        self.phase = match round.suspect {
            Some(killer) if is_dead => self.blame_for_death(killer),
            None if is_dead => Phase::Waiting { keeps: None },
            _ => Phase::Loading(round),
        };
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
    pub fn record_placed(&mut self, tree: NodeTree) {
        self.current = tree;
        self.is_touched = false;
    }

    /// Records that `tree` has failed the configuration check, which the mail server has not noticed.
    pub fn reject(&mut self, tree: NodeTree) {
        self.add_strike(tree, StrikeLevel::Rejected);
    }

    /// Records that `current` has failed after its trial.
    pub fn reject_current(&mut self) {
        self.reject(self.current);
        self.phase = Phase::Loading(Round { suspect: Some(self.current), ..Round::default() });
    }

    /// Records that there is a `copy` of `current`, which the mail server has run.
    pub fn keep_snapshot(&mut self, copy: Id) {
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
    pub fn lose_snapshot(&mut self, tree: NodeTree) {
        self.snapshots.retain(|snapshot| !snapshot.tree.is_same(tree));
        if let Phase::Waiting { keeps } = &mut self.phase {
            keeps.take_if(|kept| kept.is_same(tree));
        }
    }

    /// Whether `edits`, which a revert has removed, may return to the live directory. They must not if they may be
    /// what has failed, or if a dead mail server would read them when it starts.
    pub fn may_merge_back(&self, edits: TreeEdits) -> bool {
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
