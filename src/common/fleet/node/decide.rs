//! What a node does next.

use std::time::Duration;

use ecconfigd_base::backoff::Backoff;
use ecconfigd_git::protocol::Id;

use super::health::HealthRecord;
use super::memory::{NodeMemory, Outage, Phase, Round, StrikeLevel};
use super::tree::NodeTree;

/// The delays between rounds in which no tree has worked.
const ROUND_BACKOFF: Backoff = Backoff::new(Duration::from_secs(15), Duration::from_secs(480));
/// With this many failed rounds, the backoff has reached its limit.
const MAX_FAILED_ROUNDS: u32 = 5;

/// What the host knows about the live directory.
#[derive(Clone, Copy, Debug)]
pub struct LiveFacts {
    /// Its content.
    pub tree: NodeTree,
    /// Whether it has the very commits of the assigned release.
    pub is_checked_out: bool,
    /// The [`NodeTree::files`] of the packaged templates, which lack the site's configuration.
    pub templates: Option<Id>,
    /// Whether the files that the bootstrap has found are no longer local edits, and no stable release has them yet.
    pub are_found_files_pending: bool,
    /// Whether new edits alter the lines that the candidate of a wave has changed.
    pub overrides_candidate: bool,
}

/// What a node finds out before each decision.
#[derive(Clone, Copy, Debug)]
pub(super) struct NodeFacts {
    /// The content of `directory`.
    pub live: NodeTree,
    pub directory: LiveFacts,
    /// Whether the node can build a tree of the assigned release.
    pub build: BuildAbility,
    /// What the node can do to its daemons.
    pub control: MailServerControl,
}

/// See [`NodeFacts::build`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BuildAbility {
    /// No server has just sent the assignment, the disk is full, or local edits conflict with the release.
    Impossible,
    /// The local edits merge with the release.
    Possible,
    /// The same, but new edits get no trial of their own. A person has said how to resolve their conflicts, or this
    /// update has already run a trial, and a file that keeps changing must not hold up the release.
    OnlyWithRelease,
}

/// See [`NodeFacts::control`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MailServerControl {
    /// There is no mail server, or updates do not reload it.
    None,
    /// Only a person can start one of the daemons that are failing, or one of all if none is.
    Reload,
    /// The node can restart each of those.
    Restart,
}

/// The result of [`NodeMemory::next`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NodeAction {
    /// Nothing is left to do for now.
    Nothing,
    /// A health check has failed, and only more of them can tell a restart from a crash.
    Wait,
    /// Install the tree, and have the mail server load it.
    Try(NodeTree),
    /// Install the tree without a load.
    Place(NodeTree),
    /// Check out the assigned release, which changes nothing that the mail server reads.
    CheckOut,
}

impl NodeMemory {
    /// Notes whether somebody has written to the `live` directory.
    pub(super) fn record_live(&mut self, live: NodeTree) {
        // Untracked files do not count here, because a reload may generate them.
        let has_edits = live.is_modified() || self.current.is_modified();
        self.is_touched |=
            live.files != self.current.files || (has_edits && live.edits != self.current.edits);
    }

    /// Advances the phase, and returns the next action. The health check and the live directory have to be recorded first.
    pub(super) fn next(&mut self, facts: &NodeFacts, now: u64) -> NodeAction {
        let live = facts.live;
        self.excuse_outage();
        if self.loaded().is_some() {
            self.confirm_if_baked();
        }
        if self.assignment.is_held {
            return NodeAction::Nothing;
        }
        let action = match facts.control {
            MailServerControl::None => self.without_mail_server(facts),
            _ => self.with_mail_server(facts, now),
        };
        let needs_commits = self.is_assigned(live) && self.is_assigned(self.current);
        let can_check_out =
            !facts.directory.is_checked_out && facts.build != BuildAbility::Impossible;
        if action == NodeAction::Nothing && needs_commits && can_check_out {
            return NodeAction::CheckOut;
        }
        action
    }

    /// Whether a person has edited the change that the node's wave is testing, or the mail server has come back from a
    /// failure with any edits. Its health would then vouch for a release that has needed a repair.
    pub(super) fn is_repaired_canary(&self, facts: &NodeFacts) -> bool {
        let has_been_down = matches!(self.phase, Phase::Watching { downs: 1.. });
        let is_canary = self.assignment.is_in_wave && self.is_watching();
        is_canary
            && (has_been_down || facts.directory.overrides_candidate)
            && self.is_touched
            && self.health.is_passing()
    }

    fn without_mail_server(&mut self, facts: &NodeFacts) -> NodeAction {
        // A mail server that is configured later has not loaded these files.
        self.phase = Phase::Loading(Round::default());
        let is_due = !self.is_assigned(self.current) || self.must_replace_live(facts);
        match self.assigned_with_live_edits(facts) {
            Some(tree)
                if is_due
                    && !self.has_assigned_failed()
                    && !self.is_templates(tree, &facts.directory) =>
            {
                NodeAction::Place(tree)
            }
            _ => NodeAction::Nothing,
        }
    }

    fn with_mail_server(&mut self, facts: &NodeFacts, now: u64) -> NodeAction {
        if self.awaits_start() && facts.control == MailServerControl::Restart {
            self.phase = Phase::Loading(Round::default());
        }
        // A mail server that has never run here is not about to come back.
        let has_run = !self.snapshots.is_empty() || !matches!(self.phase, Phase::Loading(_));
        let is_undecided = has_run && matches!(self.health, HealthRecord::Failing { .. });
        let tree = match self.phase {
            Phase::Waiting { keeps: Some(snapshot) } => return self.keep(snapshot),
            Phase::Waiting { keeps: None } => self.tree_for_start(facts),
            Phase::Loading(_) | Phase::Watching { .. } if is_undecided => return NodeAction::Wait,
            Phase::Loading(_) => return self.continue_round(facts, now),
            Phase::Watching { .. } | Phase::Idle => {
                let tree = self.update(facts);
                if tree.is_some() && is_undecided {
                    return NodeAction::Wait;
                }
                tree
            }
        };
        tree.map_or(NodeAction::Nothing, NodeAction::Try)
    }

    /// A dead mail server gets nothing but `snapshot`, so that a person can start it.
    fn keep(&self, snapshot: NodeTree) -> NodeAction {
        if !self.current.is_same(snapshot) {
            NodeAction::Place(snapshot)
        } else if self.health.is_passing() {
            NodeAction::Try(self.current)
        } else {
            NodeAction::Nothing
        }
    }

    /// A mail server that is down for another reason gets the best tree, and a trial once it has started.
    fn tree_for_start(&self, facts: &NodeFacts) -> Option<NodeTree> {
        // Files that are in place need no server. The mail server has started with them.
        let is_ready = self.is_assigned(self.current) && facts.live.is_same(self.current);
        let facts = &NodeFacts {
            build: if is_ready { BuildAbility::Possible } else { facts.build },
            ..*facts
        };
        let best = self.best(facts);
        if self.health.is_passing() {
            return best.or_else(|| self.next_in_round(facts));
        }
        best.filter(|tree| !tree.is_same(self.current) || self.must_replace_live(facts))
    }

    /// Tries one tree after another until a trial passes. A round ends with the best snapshot, which the
    /// mail server keeps during the backoff.
    fn continue_round(&mut self, facts: &NodeFacts, now: u64) -> NodeAction {
        let length = self.round_order(facts).len();
        let best = self.best(facts);
        let new_edits = self.new_edits(facts);
        let newest = self.ways_back().into_iter().find(|tree| !self.is_withdrawn(*tree));
        let last = self.best_snapshot().or(newest).filter(|tree| !tree.is_same(self.current));
        let Phase::Loading(round) = &mut self.phase else { return NodeAction::Nothing };
        if round.failed_trials >= length.max(1) {
            if let Some(last) = last {
                return NodeAction::Try(last);
            }
            let delay = ROUND_BACKOFF.delay(round.failed_rounds).as_secs() * 1000;
            round.starts_at = now + delay;
            round.failed_trials = 0;
            round.failed_rounds = (round.failed_rounds + 1).min(MAX_FAILED_ROUNDS);
        }
        if now < round.starts_at {
            return NodeAction::Nothing;
        }
        round.starts_at = 0;
        // Edits that come before a recovery from a failed round are probably the repair.
        if let Some(repair) =
            new_edits.filter(|_| round.failed_rounds > 0 && self.health.is_passing())
        {
            return NodeAction::Try(repair);
        }
        let is_new_round = round.failed_rounds > 0 && round.failed_trials == 0;
        let best = best.filter(|_| is_new_round || self.health.is_passing());
        best.or_else(|| self.next_in_round(facts)).map_or(NodeAction::Nothing, NodeAction::Try)
    }

    /// Ends the watch once `current` is stable and has been healthy for the bake time.
    fn confirm_if_baked(&mut self) {
        let current = self.current;
        let is_stable = current.release == self.assignment.stable && !current.is_foreign;
        if !is_stable {
            return;
        }
        self.last_stable = Some(current);
        if self.health.passing_for() < Some(self.assignment.bake) {
            return;
        }
        self.phase = Phase::Idle;
        // Otherwise the health may be that of files which a person has loaded.
        let index = self.snapshots.iter().position(|snapshot| snapshot.tree.is_same(current));
        let Some(index) = index.filter(|_| !self.is_touched) else { return };

        let mut confirmed = self.snapshots[index];
        confirmed.is_confirmed = true;
        let previous = self.snapshots.iter().copied().find(|snapshot| {
            snapshot.is_confirmed
                && snapshot.tree.files != current.files
                && !self.is_withdrawn(snapshot.tree)
        });
        self.snapshots = [confirmed].into_iter().chain(previous).collect();
        self.clear_strike(current);
        self.outage.take_if(|outage| *outage == Outage::Excused);
    }

    /// The best tree, if the node has a reason to change to it.
    fn update(&self, facts: &NodeFacts) -> Option<NodeTree> {
        let best = self.best(facts)?;
        // A tree that has passed without getting a snapshot, as on a full disk, is still better than an older one.
        let is_step_back = best.position() < self.current.position() && !self.is_assigned(best);
        // The node may just have recovered from a newer snapshot, and only the stable release is worth that risk.
        let is_detour = best.position() > self.current.position()
            && !self.is_assigned(best)
            && best.release != self.assignment.stable;
        if (is_step_back || is_detour)
            && self.is_acceptable(self.current)
            && !self.must_replace_live(facts)
        {
            return None;
        }
        let has_other_release = !self.is_assigned(self.current)
            && (!best.is_same(self.current) || self.has_failed_edits(facts));
        // The mail server may still run edits that the live directory no longer has.
        let has_discarded_edits = self.is_touched
            && best.is_same(facts.live)
            && best.files == self.current.files
            && (!best.is_modified() || best.is_same(self.current));
        (has_other_release || has_discarded_edits || self.must_replace_live(facts)).then_some(best)
    }

    /// Whether somebody has repeated edits that have failed. A snapshot sets them aside before the next release.
    fn has_failed_edits(&self, facts: &NodeFacts) -> bool {
        self.assigned_with_live_edits(facts).is_some_and(|tree| {
            tree.edits != self.current.edits
                && !self.has_assigned_failed()
                && (self.is_rejected(tree) || self.is_rejected(facts.live))
        })
    }

    /// Whether the mail server would read a release at its next start that it must not get: a withdrawn one, or a
    /// commit on this node that has failed or that the assigned release has overtaken.
    fn must_replace_live(&self, facts: &NodeFacts) -> bool {
        let live = facts.live;
        let assigned = self.assignment.release;
        let is_ahead = live.release.own.revision > assigned.own.revision
            || live.release.global.revision > assigned.global.revision;
        let is_obsolete = if self.is_assigned(live) {
            !self.is_assigned(self.current) && self.has_assigned_failed()
        } else {
            self.is_assigned(self.current) && !is_ahead && facts.build != BuildAbility::Impossible
        };
        is_obsolete || self.is_withdrawn(live)
    }

    /// The live directory, if somebody has edited it since the node installed it, and that may have a trial.
    fn new_edits(&self, facts: &NodeFacts) -> Option<NodeTree> {
        let live = facts.live;
        let is_edited = live.files == self.current.files && !live.is_same(self.current);
        // Without the edits that a bootstrap has found, only the templates may be left.
        let is_bare = facts.directory.templates == Some(live.files) && !live.is_modified();
        (is_edited && !is_bare && !self.is_withdrawn(live) && self.may_try(live)).then_some(live)
    }

    fn may_try(&self, tree: NodeTree) -> bool {
        !self.is_rejected(tree) && (self.has_snapshot(tree) || !self.needs_retry())
    }

    /// The wanted tree unless the assigned release has failed, or else the best snapshot.
    fn best(&self, facts: &NodeFacts) -> Option<NodeTree> {
        self.wanted(facts).filter(|_| !self.has_assigned_failed()).or_else(|| self.best_snapshot())
    }

    pub(super) fn has_assigned_failed(&self) -> bool {
        self.assigned_tree().is_some_and(|tree| self.is_rejected(tree))
    }

    pub(super) fn best_snapshot(&self) -> Option<NodeTree> {
        self.ways_back().into_iter().find(|tree| self.is_acceptable(*tree))
    }

    /// Whether the node may revert to `tree`.
    pub(super) fn is_acceptable(&self, tree: NodeTree) -> bool {
        !self.is_rejected(tree) && !self.is_withdrawn(tree)
    }

    /// The assigned release with the local edits. A healthy node first tries new edits alone, so that they cannot
    /// fail the release.
    fn wanted(&self, facts: &NodeFacts) -> Option<NodeTree> {
        let tree = self.assigned_with_live_edits(facts).filter(|tree| self.may_try(*tree))?;
        if self.is_templates(tree, &facts.directory) || self.has_failed_edits(facts) {
            return None;
        }
        let can_test_edits = facts.build == BuildAbility::Possible
            && self.health.is_passing()
            && matches!(self.phase, Phase::Watching { .. } | Phase::Idle);
        self.new_edits(facts)
            .filter(|live| can_test_edits && !self.is_assigned(*live))
            .or(Some(tree))
    }

    /// Whether `tree`, which has the assigned release, would replace the site's configuration with the samples.
    pub fn is_templates(&self, tree: NodeTree, directory: &LiveFacts) -> bool {
        // The files that a bootstrap has found are edits on top of the templates.
        let is_replaced = tree.is_modified() && self.is_assigned(directory.tree);
        let is_sample = directory.templates == Some(tree.files) && !is_replaced;
        (is_sample || self.would_drop_found_files(tree, directory)) && !self.has_snapshot(tree)
    }

    /// If the commit of the found files is withdrawn, a snapshot makes them edits again. Without one, the node keeps
    /// them during a stop, and only an undo removes them.
    fn would_drop_found_files(&self, tree: NodeTree, directory: &LiveFacts) -> bool {
        let is_stop = tree.position() < directory.tree.position();
        directory.are_found_files_pending
            && self.is_withdrawn(directory.tree)
            && (is_stop || self.best_snapshot().is_some())
    }

    fn assigned_with_live_edits(&self, facts: &NodeFacts) -> Option<NodeTree> {
        let tree = self.assigned_tree().filter(|_| facts.build != BuildAbility::Impossible)?;
        Some(NodeTree { edits: facts.live.edits, ..tree })
    }

    /// The snapshots, newest first and withdrawn ones last. Of those, one that fails late must not hide the others.
    pub(super) fn ways_back(&self) -> Vec<NodeTree> {
        let mut trees = Vec::from_iter(self.snapshots().map(|(tree, _)| tree));
        trees.sort_by_key(|tree| self.is_withdrawn(*tree).then(|| self.is_rejected(*tree)));
        trees
    }

    /// The trees of a round. Rejected snapshots are among them, because an outage can fail good files.
    fn round_order(&self, facts: &NodeFacts) -> Vec<NodeTree> {
        let mut trees = self.ways_back();
        let last = self.wanted(facts).or_else(|| self.last_resort(facts));
        trees.extend(last.filter(|tree| !self.has_snapshot(*tree)));
        trees
    }

    /// A node that has confirmed nothing may have no snapshot that works. The stable release works on other nodes, so
    /// an unhealthy mail server gets it again even if it has failed here.
    fn last_resort(&self, facts: &NodeFacts) -> Option<NodeTree> {
        let is_needed = !self.has_confirmed() && !self.health.is_passing();
        let is_stable = self.assignment.release == self.assignment.stable;
        let tree = self.assigned_with_live_edits(facts).filter(|_| is_needed && is_stable)?;
        let is_fatal = self.strike_level(tree) == Some(StrikeLevel::Fatal);
        (!is_fatal && facts.directory.templates != Some(tree.files)).then_some(tree)
    }

    fn next_in_round(&self, facts: &NodeFacts) -> Option<NodeTree> {
        let has_had_its_round = |tree: NodeTree| match &self.phase {
            Phase::Loading(round) if self.is_withdrawn(tree) && !self.health.is_passing() => {
                round.tried.iter().any(|tried| tried.is_same(tree))
            }
            _ => false,
        };
        let mut trees = self.after_current(self.round_order(facts));
        let is_first = matches!(&self.phase, Phase::Loading(round) if round.failed_trials == 0);
        if is_first && self.is_withdrawn(self.current) {
            trees.sort_by_key(|tree| self.is_withdrawn(*tree));
        }
        trees.into_iter().find(|tree| !has_had_its_round(*tree))
    }

    /// Rotates `trees` so that they begin after the current one.
    fn after_current(&self, mut trees: Vec<NodeTree>) -> Vec<NodeTree> {
        let position = trees.iter().position(|tree| tree.is_same(self.current));
        trees.rotate_left(position.map_or(0, |position| position + 1));
        trees
    }
}
