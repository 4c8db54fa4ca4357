//! If several commits to a subcluster wait to be applied, its repository gets one pack for all of them. Their references
//! still move one by one, in the order of the log.

use ecconfigd_repository::{InlinePack, Operation};
use openraft::EntryPayload;

use super::apply::refusal_by_overrides;
use super::machine::StateMachine;
use super::state::RefsCheck;
use crate::proposal::entry::{Proposal, StateChange};

/// Maximum number of entries that are looked at.
const MAX_ENTRIES: u64 = 64;

impl StateMachine {
    /// Publishes this pack, of the entry that is being applied, together with those that follow. Blocks.
    pub(super) fn publish_batch(&self, name: &str, pack: &str) {
        let Some(Ok(subcluster)) = self.store.get_if_open(name) else { return };
        if !subcluster.is_batched(pack)
            && let packs @ [_, _, ..] = &self.next_packs(name)[..]
        {
            // Each entry meets an error again when it publishes its own pack.
            let _ = subcluster.publish_batch(packs);
        }
    }

    /// The packs of the next commits to a subcluster, without those that the log refuses. They end before any other
    /// kind of entry: a later pack may need the objects of a large one, or be for a new repository of the same name.
    fn next_packs(&self, name: &str) -> Vec<InlinePack> {
        let (mut state, mut packs) = ((*self.state.now()).clone(), Vec::new());
        let next =
            self.committed.starting_at(state.applied.map_or(0, |id| id.index + 1), MAX_ENTRIES);
        let overrides = state.overrides_of(name);
        for entry in next.iter().take_while(|it| self.leader_append.is_written(it.log_id.index)) {
            let EntryPayload::Normal(proposal) = &entry.payload else { break };
            let Proposal::V1(StateChange::Subcluster { entry, through, small, .. }) = proposal
            else {
                break;
            };
            if entry.subcluster != name {
                continue;
            }
            let (Operation::Move(change), Some(pack)) = (&entry.change, small) else { break };
            if state.check_refs(name, change) == RefsCheck::Yes
                && refusal_by_overrides(&overrides, name, through).is_none()
            {
                state.record_applied(proposal);
                packs.push(pack.clone());
            }
        }
        packs
    }
}
