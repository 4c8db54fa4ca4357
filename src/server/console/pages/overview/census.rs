//! Counts and groups the nodes for the overview, in one pass over their reports.

use std::collections::BTreeMap;

use ecconfigd_api::NodeState;
use ecconfigd_control::fleet::FleetRow;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;

/// Maximum number of nodes whose squares link to their pages. The links are most of the page's size.
const MAX_LINKS: usize = 150;
/// Maximum number of nodes that an incident names.
pub(super) const MAX_NAMED: usize = 3;

/// One value for each state, in the order of [`NodeState::ALL`].
pub(super) type ByState<T> = [T; NodeState::ALL.len()];

/// A number of nodes, with some of them as examples.
#[derive(Default)]
pub(super) struct CountedNodes<'a> {
    pub(super) count: usize,
    pub(super) first: Vec<&'a FleetRow<'a>>,
}

impl<'a> CountedNodes<'a> {
    fn add(&mut self, row: &'a FleetRow<'a>, is_kept: bool) {
        self.count += 1;
        if is_kept {
            self.first.push(row);
        }
    }

    fn add_example(&mut self, row: &'a FleetRow<'a>) {
        self.add(row, self.count < MAX_NAMED);
    }
}

/// The nodes, grouped in the ways that the overview needs.
#[derive(Default)]
pub(super) struct NodeCensus<'a> {
    pub(super) nodes: usize,
    /// Includes the nodes that are behind only because their wave has just started.
    pub(super) healthy: usize,
    /// Every node is in `global` as well as in its own subcluster.
    pub(super) subclusters: BTreeMap<&'a str, ByState<CountedNodes<'a>>>,
    /// The nodes that need attention but have not failed.
    pub(super) troubled: ByState<CountedNodes<'a>>,
    /// The failed nodes, by subcluster and by the commit that caused the failure, if any.
    pub(super) failed: BTreeMap<(&'a str, Option<Id>), CountedNodes<'a>>,
}

impl<'a> NodeCensus<'a> {
    /// A node for which `is_explained` returns true is neither in `troubled` nor in `failed`.
    pub(super) fn new(
        rows: &'a [FleetRow<'a>],
        is_explained: impl Fn(&FleetRow<'_>, Option<Id>) -> bool,
    ) -> Self {
        let mut census = Self::default();
        let mut links = 0;
        for row in rows {
            // The states are ordered from worst to best.
            let is_healthy = row.state() >= NodeState::Held && row.verdict.is_running;
            // In a large fleet, the links are reserved for the nodes that need attention.
            let is_linked = links < MAX_LINKS && (rows.len() <= MAX_LINKS || !is_healthy);
            links += usize::from(is_linked);
            for half in row.halves() {
                let states = census.subclusters.entry(half.subcluster).or_default();
                states[row.state() as usize].add(row, is_linked && half.subcluster != GLOBAL);
            }
            census.nodes += 1;
            if is_healthy {
                census.healthy += 1;
                continue;
            }
            let cause = row.cause().map(|(_, commit)| commit);
            match row.state() {
                NodeState::Behind if is_explained(row, cause) => census.healthy += 1,
                _ if is_explained(row, cause) => {}
                NodeState::Failed => {
                    let key = (row.subcluster(), cause);
                    census.failed.entry(key).or_default().add_example(row);
                }
                state => census.troubled[state as usize].add_example(row),
            }
        }
        census
    }
}
