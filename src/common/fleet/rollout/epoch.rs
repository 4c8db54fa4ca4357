//! A subcluster's epoch, within which its assignments are ordered.
//!
//! A new one begins when the servers have lost part of their history, because they then issue the same numbers again.
//! After a restore or a recovery they know that. After their disks were reverted, only the nodes do.

use std::collections::BTreeSet;

use ecconfigd_api::{HandledAssignment, Timestamp};
use ecconfigd_git::protocol::Id;
use serde::{Deserialize, Serialize};

use super::plan::bucket_of;
use super::planner::{RolloutEvent, SubclusterDraft};
use super::state::RolloutState;
use super::stops;

/// Epochs begin at random numbers and then count up. One that is at most this much higher has followed ours, in a part
/// of the history that the servers have lost too.
const MAX_LATER_EPOCHS: u64 = 1024;
/// A node reveals a loss only if it reports within this many generations.
const MAX_EARLIER_GENERATIONS: usize = 16;

/// See [`ecconfigd_api::Assignment::epoch`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Epoch {
    pub(super) number: u64,
    /// The epoch of the log in which the planner last changed the state.
    pub(super) log: u64,
    /// The node whose report has begun this epoch, if one has.
    pub reported_by: Option<String>,
    /// The hashes of the keys that have begun an epoch. Each may do so once, so that a stolen one cannot halt a site.
    spent_keys: BTreeSet<u64>,
}

impl Epoch {
    /// The first epoch in a log, of a subcluster whose stable commit is `commit`. No two subclusters have the same, so
    /// an assignment that a node has brought along from another one is never taken for a later one.
    pub(super) fn first(log: u64, subcluster: &str, commit: Id) -> Self {
        // JSON numbers are exact up to 53 bits, and this leaves room to count up.
        let number = bucket_of(&format!("{log} {subcluster} {commit}")) >> 12;
        Self { number, log, ..Self::default() }
    }

    /// How often nodes have shown that the servers went back, within this log.
    pub fn reported_losses(&self) -> u64 {
        self.spent_keys.len() as u64
    }

    /// The number in the assignments.
    pub fn number(&self) -> u64 {
        self.number
    }
}

impl RolloutState {
    /// Takes the number from the clock, because servers that went back would count through the same ones again.
    pub(super) fn begin_generation(&mut self, now: Timestamp) {
        if self.generation > 0 {
            self.earlier_generations.push(self.generation);
        }
        if self.earlier_generations.len() > MAX_EARLIER_GENERATIONS {
            self.earlier_generations.remove(0);
        }
        let milliseconds = now.offset_from(Timestamp::default()).unsigned_abs();
        // The remainder keeps them apart even after a clock was ahead.
        self.generation = milliseconds.max(self.generation + 1 + milliseconds % 1000);
    }

    /// Whether a node has had an assignment that this state has not issued.
    pub fn is_older_than(&self, seen: &HandledAssignment) -> bool {
        if seen.epoch != self.epoch.number {
            return seen.epoch.wrapping_sub(self.epoch.number) <= MAX_LATER_EPOCHS;
        }
        let seen = seen.generation / 2;
        let oldest = self.earlier_generations.first().unwrap_or(&self.generation);
        seen > *oldest && seen != self.generation && !self.earlier_generations.contains(&seen)
    }

    /// Whether a report of `seen` with this key begins a new epoch.
    pub fn begins_epoch(&self, seen: &HandledAssignment, key: &str) -> bool {
        self.is_older_than(seen) && !self.epoch.spent_keys.contains(&bucket_of(key))
    }
}

/// Begins a new epoch if the servers have lost part of their history. That part may have had a stop or an undo, so a
/// person decides whether the pending changes continue.
pub(super) fn update(draft: &mut SubclusterDraft<'_>) {
    let input = draft.input;
    if draft.state.epoch.log != input.epoch {
        draft.state.epoch = Epoch::first(input.epoch, draft.name, draft.state.stable.own.commit);
        draft.state.lost.spent_keys.clear();
        stops::stop_pending(draft, "a restore".to_owned());
    }

    let mut later = input.nodes.of(draft.name).filter_map(|(_, node)| {
        let seen =
            node.agent.handled.filter(|seen| node.has_key && draft.state.is_older_than(seen))?;
        let key = (input.key_of)(draft.name, &node.node)?;
        draft.state.begins_epoch(&seen, &key).then_some((&node.node, key, seen.epoch))
    });
    let Some((node, key, seen_epoch)) = later.next() else { return };
    let epoch = &mut draft.state.epoch;
    epoch.number = seen_epoch + 1;
    epoch.reported_by = Some(node.clone());
    epoch.spent_keys.insert(bucket_of(&key));
    draft.emit(RolloutEvent::WentBack(node.clone()));
    let by = format!("a report from {node} that the servers have lost changes");
    draft.state.lost.spent_keys.clear();
    stops::stop_pending(draft, by);
}
