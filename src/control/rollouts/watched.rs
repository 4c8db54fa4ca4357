//! Since when the leader has seen what of a rollout. Clocks of other servers do not count, and a new leader begins anew.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use ecconfigd_fleet::rollout::{Rollout, Target};

use crate::node_reports::{ReceivedReport, Timestamp};

/// A node that does not wait for changes asks within this time.
const NEXT_QUESTION: Duration = Duration::from_secs(120);

/// One rollout, as this server has watched it.
pub(super) struct Watched {
    rollout: (Target, u32),
    nodes: HashMap<String, Turn>,
    /// Since when fewer nodes are known than there were.
    incomplete: Option<Instant>,
    /// Since when all nodes of the wave have run the revision.
    settled: Option<Instant>,
}

/// The turn of a node.
struct Turn {
    begun: (Instant, Timestamp),
    /// Since when the node must know of it.
    told: Option<Instant>,
}

impl Watched {
    pub(super) fn new(rollout: &Rollout) -> Self {
        let rollout = (rollout.target, rollout.attempt);
        Self { rollout, nodes: HashMap::new(), incomplete: None, settled: None }
    }

    pub(super) fn is_of(&self, rollout: &Rollout) -> bool {
        self.rollout == (rollout.target, rollout.attempt)
    }

    /// Whether a node whose turn it is has had so much time since it was told.
    pub(super) fn is_late(&mut self, received: &ReceivedReport, patience: Duration) -> bool {
        let new = || Turn { begun: (Instant::now(), Timestamp::now()), told: None };
        let turn = self.nodes.entry(received.report.node.clone()).or_insert_with(new);
        let has_asked = received.seen > turn.begun.1 || turn.begun.0.elapsed() > NEXT_QUESTION;
        if has_asked {
            turn.told.get_or_insert_with(Instant::now);
        }
        turn.told.is_some_and(|told| told.elapsed() > patience)
    }

    /// A node has fallen silent. Its time begins when it comes back.
    pub(super) fn forget(&mut self, node: &str) {
        self.nodes.remove(node);
    }

    /// Whether all nodes are known that there were, or have had the time to ask another server.
    pub(super) fn is_complete(&mut self, known: usize, fleet: u32) -> bool {
        if known >= fleet as usize {
            self.incomplete = None;
            return true;
        }
        self.incomplete.get_or_insert_with(Instant::now).elapsed() > NEXT_QUESTION
    }

    /// Whether the wave has run the revision for so long.
    pub(super) fn has_settled(&mut self, bake: Duration) -> bool {
        self.settled.get_or_insert_with(Instant::now).elapsed() >= bake
    }

    /// Something is still to come in this wave.
    pub(super) fn is_unsettled(&mut self) {
        self.settled = None;
    }
}
