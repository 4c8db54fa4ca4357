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
        self.first.extend(is_kept.then_some(row));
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
    /// The nodes that need attention but have not failed, each in its worst state.
    pub(super) troubled: ByState<CountedNodes<'a>>,
    /// The failed nodes, by subcluster and by the commit that caused the failure, if any.
    pub(super) failed: BTreeMap<(&'a str, Option<Id>), CountedNodes<'a>>,
}

impl<'a> NodeCensus<'a> {
    /// `rows` must be in the order of [`ecconfigd_control::fleet::rows`]. A node for which `is_explained` returns true
    /// is neither in `troubled` nor in `failed`.
    pub(super) fn new(
        rows: &'a [FleetRow<'a>],
        is_explained: impl Fn(&FleetRow<'_>, Option<Id>) -> bool,
    ) -> Self {
        let (mut census, mut links) = (Self::default(), 0);
        let is_small = rows.iter().filter(|row| row.part.subcluster != GLOBAL).count() <= MAX_LINKS;
        for parts in rows.chunk_by(|one, next| std::ptr::eq(one.received, next.received)) {
            for row in parts {
                let is_linked = row.part.subcluster != GLOBAL
                    && links < MAX_LINKS
                    && (is_small || !is_healthy(row.state()));
                links += usize::from(is_linked);
                let states = census.subclusters.entry(&row.part.subcluster).or_default();
                states[row.state() as usize].add(row, is_linked);
            }
            let worst = parts.iter().min_by_key(|row| (row.state(), row.part.subcluster == GLOBAL));
            let Some(worst) = worst else { continue };
            census.nodes += 1;
            if is_healthy(worst.state()) {
                census.healthy += 1;
                continue;
            }
            let running = worst.part.commit.filter(|_| worst.assessment.mail_server.has_failed());
            let cause = parts.iter().find_map(FleetRow::rejected).or(running);
            match worst.state() {
                NodeState::Behind if is_explained(worst, cause) => census.healthy += 1,
                _ if is_explained(worst, cause) => {}
                NodeState::Failed => {
                    let key = (&*worst.part.subcluster, cause);
                    census.failed.entry(key).or_default().add_example(worst);
                }
                state => census.troubled[state as usize].add_example(worst),
            }
        }
        census
    }
}

fn is_healthy(state: NodeState) -> bool {
    state >= NodeState::Held
}
