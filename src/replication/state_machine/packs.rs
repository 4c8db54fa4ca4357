//! The packs of an entry. A large pack must be fetched before its entry is applied. If several commits to a subcluster
//! are waiting, their small packs are written as one file, but their references still move one at a time.

use std::time::Duration;

use ecconfigd_repository::InlinePack;
use ecconfigd_repository::repair;
use ecconfigd_state::{Operation, Outcome, State, SubclusterChange};
use openraft::EntryPayload;
use tokio::task;
use tokio::time::sleep;

use super::machine::{ApplyObstacle, StateMachine};
use crate::proposal::entry::Proposal;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// How many entries to look ahead for a batch.
const MAX_ENTRIES: u64 = 64;

impl StateMachine {
    /// Waits until the pack of one of an entry's changes is available locally.
    pub(super) async fn fetch_pack(&self, proposal: &Proposal, change: &SubclusterChange) {
        let (Some(pack), None) = (change.pack(), proposal.inline_pack(change)) else { return };
        let mut is_logged = false;
        while let Some(obstacle) = self.pack_obstacle(change).await {
            if self.peers.fetch_pack(&self.state.members(), pack, &self.inbox).await {
                return;
            }
            if !std::mem::replace(&mut is_logged, true) {
                tracing::warn!(
                    subcluster = change.subcluster,
                    "cannot apply the latest change to subcluster {}: no reachable member has the data for it; \
                     retrying; to see which members are down, run `ecconfigd members`",
                    change.subcluster,
                );
            }
            self.obstacles.send_replace(Some(obstacle));
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Deletes a damaged pack so that it is fetched again. Otherwise it would be republished after every repair.
    pub(super) async fn discard_damaged_pack(&self, change: &SubclusterChange) {
        let Some(pack) = change.pack().map(str::to_owned) else { return };
        let inbox = self.inbox.clone();
        // If this fails, the entry fails too, which is logged and retried.
        let _ = task::spawn_blocking(move || inbox.remove_if_corrupt(&pack)).await;
    }

    /// Returns `None` if the inbox has the change's pack, or the repository has its objects.
    async fn pack_obstacle(&self, change: &SubclusterChange) -> Option<ApplyObstacle> {
        let this = self.clone();
        let change = change.clone();
        let look_up = move || {
            let pack = change.pack()?;
            let updates = &change.transaction()?.updates;
            if this.inbox.find(pack).is_some() {
                return None;
            }
            match repair::has_objects_for(&this.store, &change.subcluster, updates) {
                Ok(true) => None,
                Ok(false) => Some(ApplyObstacle::MissingPack),
                Err(error) => Some(ApplyObstacle::Local(error.to_string())),
            }
        };
        let found = task::spawn_blocking(look_up).await;
        found.unwrap_or_else(|panicked| Some(ApplyObstacle::Local(panicked.to_string())))
    }

    /// Publishes the current entry's pack together with the packs of the following entries. Blocks.
    pub(super) fn publish_batch(&self, name: &str, pack: &str) {
        let Some(Ok(subcluster)) = self.store.get_if_open(name) else { return };
        if !subcluster.is_batched(pack)
            && let packs @ [_, _, ..] = &self.next_packs(name)[..]
        {
            // Errors can be ignored here, because they recur when each entry publishes its own pack.
            let _ = subcluster.publish_batch(packs);
        }
    }

    /// The packs of the next commits to a subcluster, except rejected commits. The batch ends at any other kind of
    /// entry, because a later pack may depend on a large pack, or belong to a new repository with the same name.
    fn next_packs(&self, name: &str) -> Vec<InlinePack> {
        let current = self.state.current();
        let (mut state, mut packs) = (State::clone(&current), Vec::new());
        let next =
            self.committed.starting_at(current.applied.map_or(0, |id| id.index + 1), MAX_ENTRIES);
        for entry in
            next.iter().take_while(|entry| self.leader_append.is_written(entry.log_id.index))
        {
            let EntryPayload::Normal(proposal) = &entry.payload else { break };
            let changes @ [_, ..] = proposal.command.subcluster_changes() else { break };
            let outcome;
            (state, outcome, _) =
                ecconfigd_state::apply(&state, entry.log_id.index, &proposal.command);
            let Some(change) = changes.iter().find(|change| change.subcluster == name) else {
                continue;
            };
            let (Operation::Move(_), Some(pack)) = (&change.change, proposal.inline_pack(change))
            else {
                break;
            };
            if outcome == Outcome::Applied {
                packs.push(pack.clone());
            }
        }
        packs
    }
}
