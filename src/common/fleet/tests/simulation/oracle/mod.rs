//! Checks the rules of `docs/rollouts.md`.
//!
//! The oracle knows what mail servers loaded and how healthy they really were, what operators did, and what operators
//! and nodes were told. It never looks into the planner's state or a node's memory. `releases` checks that what the
//! servers announce is justified by what happened on the nodes, and `nodes` checks that every load is justified by
//! what the servers announced. `consent` knows who asked for what.

mod consent;
mod gates;
mod nodes;
mod releases;
mod waves;
mod windows;

use std::collections::BTreeMap;

use ecconfigd_api::ReleaseId;
use ecconfigd_fleet::rollout::ChangeOptions;
use ecconfigd_git::protocol::Id;

use super::history::{CommitGraph, Heads};
use super::scenario::{NodeSpec, Pace, REPOSITORIES};
use super::servers::View;
use super::{Millis, SECOND};
pub use nodes::{Load, Truth};
pub use releases::Ledger;

/// The rules, with their numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    Assignment = 1,
    WholeChanges,
    FreshEvidence,
    AlwaysWatched,
    BackToStable,
    OnlyAPersonEndsAStop,
    CommandsNameTheirTarget,
    UndoIsFast,
    ReportsAreClaimsAboutOneself,
    UnhealthyIsNotOk,
    RestartsAreNotProvenByReload,
    FailClosed,
    Progress,
    OptionsBelongToTheirChange,
    NoGoingBackwards,
    CheckFirst,
    RememberFailures,
    ANodeCanAlwaysGoBack,
    ARevertRestoresWhatWorked,
    ReportsAreCurrent,
    GatesDecide,
    WindowsHold,
    MajorityDecides,
}

#[derive(Debug)]
pub struct Violation {
    pub rule: Rule,
    pub details: String,
}

/// How often each kind of situation has occurred.
pub type Coverage = BTreeMap<&'static str, u64>;

/// An accepted push.
#[derive(Clone)]
pub struct AcceptedPush {
    pub before: Heads,
    pub after: Heads,
    pub pace: Pace,
    pub options: ChangeOptions,
}

pub struct Oracle {
    pub now: Millis,
    pub requires_keys: bool,
    /// The nodes that defer mail whatever they have loaded.
    pub deferring: Vec<usize>,
    /// The first one.
    pub violation: Option<Violation>,
    pub coverage: Coverage,
    /// What has happened, if that is recorded.
    pub log: Option<Vec<String>>,
    pub ledger: Ledger,
    nodes: Vec<nodes::NodeFacts>,
    /// For each subcluster: the releases that have ever been stable. Nodes remember them across a restore.
    proven: [Vec<ReleaseId>; REPOSITORIES.len()],
    /// For each subcluster: the indexes of the views that told its nodes to return to the stable release.
    reverts: [Vec<u64>; REPOSITORIES.len()],
    /// The indexes of the views in which an operator retried a rollout.
    retries: Vec<u64>,
    /// The stop that was shown to the operator who gave the last command.
    shown_stop: Option<Id>,
    /// Which subclusters were stopped when the last command was given.
    was_stopped: [bool; REPOSITORIES.len()],
    /// The commits that span a subcluster and `global`.
    joint: Vec<(usize, AcceptedPush)>,
    /// The pushes that the planner has not seen.
    pushes: Vec<AcceptedPush>,
    /// The index of the view that was last checked.
    checked: u64,
}

impl Oracle {
    pub fn new(history: &CommitGraph, view: &View, nodes: &[NodeSpec], is_traced: bool) -> Self {
        let mut oracle = Self {
            now: 0,
            requires_keys: false,
            deferring: Vec::new(),
            violation: None,
            coverage: Coverage::new(),
            log: is_traced.then(Vec::new),
            ledger: Ledger::new(history, view),
            nodes: nodes
                .iter()
                .enumerate()
                .map(|(index, spec)| nodes::NodeFacts::new(index, *spec))
                .collect(),
            proven: Default::default(),
            reverts: Default::default(),
            retries: Vec::new(),
            shown_stop: None,
            was_stopped: [false; REPOSITORIES.len()],
            joint: Vec::new(),
            pushes: Vec::new(),
            checked: 0,
        };
        oracle.note_stable_releases();
        oracle
    }

    pub fn count(&mut self, situation: &'static str) {
        *self.coverage.entry(situation).or_default() += 1;
    }

    pub fn trace(&mut self, line: impl FnOnce() -> String) {
        if let Some(log) = self.log.as_mut().filter(|_| self.violation.is_none()) {
            log.push(format!("{:9.1} {}", self.now as f64 / SECOND as f64, line()));
        }
    }

    fn require(&mut self, rule: Rule, holds: bool, details: impl FnOnce() -> String) {
        if !holds && self.violation.is_none() {
            self.violation = Some(Violation { rule, details: details() });
        }
    }
}

impl AcceptedPush {
    fn moves(&self, repository: usize) -> bool {
        self.before[repository] != self.after[repository]
    }

    /// Whether this is the push that a commit names.
    fn has_commit(&self, commit: &Id) -> bool {
        (0..REPOSITORIES.len()).any(|part| self.moves(part) && self.after[part] == *commit)
    }

    fn changes(&self, history: &CommitGraph, repository: usize) -> bool {
        history.tree(self.before[repository]) != history.tree(self.after[repository])
    }
}
