//! A node that keeps the promises of `docs/nodes.md`. It knows only its assignment, and the planner only its report.

use ecconfigd_api::{AgentReport, Assignment, HandledAssignment, NodeHealth, Obstacle, Timestamp};

use crate::history::{Effect, Files, History};
use crate::site::NodeId;

/// After this many rejected trees, a node wants no new one.
const MAX_REJECTED: u32 = 3;

#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Node {
    /// The tree that the mail server has loaded. If that is rejected, the mail server has crashed.
    pub runs: Files,
    /// Whether the mail server has been healthy with it for the bake time.
    pub is_baked: bool,
    /// The trees that have loaded since the last confirmed one, which is the first.
    snapshots: Vec<Files>,
    /// One bit for each rejected tree.
    rejected: u16,
    /// The last report that has reached the servers.
    pub report: AgentReport,
    /// Whether local edits conflict with every other release.
    pub is_edited: bool,
    /// Since when the node has done nothing, and has sent no report.
    pub silent_since: Option<Timestamp>,
}

/// What a node or its mail server does next.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum NodeAction {
    /// The timer runs.
    Poll,
    Load,
    Bake,
    Crash,
    Revert,
}

impl Node {
    /// A node that has confirmed the empty tree.
    pub fn new() -> Self {
        Self {
            runs: 0,
            is_baked: true,
            snapshots: vec![0],
            rejected: 0,
            report: AgentReport::default(),
            is_edited: false,
            silent_since: None,
        }
    }

    pub fn has_rejected(&self, tree: Files) -> bool {
        self.rejected & (1 << tree) != 0
    }

    pub fn has_given_up(&self) -> bool {
        self.rejected.count_ones() >= MAX_REJECTED
    }

    pub fn has_snapshot(&self, tree: Files) -> bool {
        self.snapshots.contains(&tree)
    }

    /// Whether a tree has loaded here, and has not been rejected.
    pub fn works_with(&self, tree: Files) -> bool {
        self.has_snapshot(tree) && !self.has_rejected(tree)
    }

    /// Whether the node will not load this tree without a retry.
    pub fn refuses(&self, tree: Files) -> bool {
        self.has_rejected(tree) || self.has_given_up() && !self.has_snapshot(tree)
    }

    pub fn is_healthy(&self) -> bool {
        !self.has_rejected(self.runs)
    }

    pub fn actions(
        &self,
        id: NodeId,
        history: &History,
        assignment: &Assignment,
    ) -> Vec<NodeAction> {
        let mut actions = Vec::new();
        if self.is_healthy() && history.effect(id, self.runs) == Effect::Late {
            actions.push(NodeAction::Crash);
        } else if self.is_healthy() && !self.is_baked {
            actions.push(NodeAction::Bake);
        }
        let wanted = history.tree(id.subcluster, assignment.release);
        if !assignment.is_held {
            if !self.is_healthy() {
                actions.push(NodeAction::Revert);
            } else if wanted != self.runs && !self.refuses(wanted) && !self.is_edited {
                actions.push(NodeAction::Load);
            }
        }
        actions
    }

    /// `wanted` is the tree of the assigned release.
    pub fn act(&mut self, action: NodeAction, id: NodeId, history: &History, wanted: Files) {
        match action {
            NodeAction::Poll => {}
            NodeAction::Load if history.effect(id, wanted) == Effect::Fatal => {
                self.rejected |= 1 << wanted;
            }
            NodeAction::Load => {
                if !self.has_snapshot(wanted) {
                    self.snapshots.push(wanted);
                }
                self.runs = wanted;
                self.is_baked = false;
            }
            NodeAction::Bake => self.is_baked = true,
            NodeAction::Crash => {
                self.rejected |= 1 << self.runs;
                self.is_baked = false;
            }
            NodeAction::Revert => {
                let newest = self.snapshots.iter().rfind(|tree| !self.has_rejected(**tree));
                self.runs = *newest.expect("only one change is faulty, so a snapshot works");
            }
        }
    }

    /// Takes note of an assignment, and updates the report.
    pub fn receive(&mut self, id: NodeId, history: &History, assignment: &Assignment) {
        if self.report.handled.is_some_and(|handled| handled.retries != assignment.retries) {
            self.rejected = 0;
        }
        let stable = history.tree(id.subcluster, assignment.stable);
        let wanted = history.tree(id.subcluster, assignment.release);
        // It forgets the failures of what has been taken back, once it has left that.
        for count in (0..=history.len()).filter(|_| !assignment.is_stopped()) {
            let tree = history.tree_after(id.subcluster, count);
            let is_in_use = [stable, wanted, self.runs].contains(&tree);
            if !is_in_use && assignment.is_withdrawn(history.release(id.subcluster, count)) {
                self.rejected &= !(1 << tree);
                self.snapshots.retain(|snapshot| {
                    *snapshot != tree || history.effect(id, tree) == Effect::Good
                });
            }
        }
        // The bake time of a stable release is not worth states of its own.
        if self.runs == stable && self.is_healthy() && history.effect(id, stable) != Effect::Late {
            self.is_baked = true;
            self.snapshots = vec![stable];
        }

        // A node adopts an assigned release with the tree that it runs, without a load.
        let installed = if self.runs == wanted {
            assignment.release
        } else {
            let has_tree = |count: &usize| history.tree_after(id.subcluster, *count) == self.runs;
            history.release(id.subcluster, (0..).find(has_tree).unwrap())
        };
        let is_blocked = self.is_edited && self.runs != wanted && !assignment.is_held;
        let obstacle = if self.refuses(wanted) {
            Some(Obstacle::Rejected)
        } else {
            is_blocked.then_some(Obstacle::Blocked)
        };
        self.report = AgentReport {
            has_fetched: Some(!assignment.is_held || self.runs == wanted),
            handled: Some(HandledAssignment {
                epoch: assignment.epoch,
                generation: assignment.generation,
                retries: assignment.retries,
                release: assignment.release.id(),
                obstacle,
            }),
            loaded: self.is_healthy().then_some(installed.id()),
            health: if self.is_healthy() { NodeHealth::Healthy } else { NodeHealth::Unhealthy },
            healthy_for: if self.is_baked { assignment.bake } else { 0 },
            stable_works: self.works_with(stable),
            ..AgentReport::running(installed.id())
        };
    }
}
