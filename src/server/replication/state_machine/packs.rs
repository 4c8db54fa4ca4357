//! The packs of an entry. A large pack must be fetched before its entry is applied.
//!
//! A small pack is *inline*, which means inside its entry. A large one waits in the *inbox*, a directory on each
//! member.

use std::time::Duration;

use ecconfigd_repository::{Error, repair};
use ecconfigd_state::{Operation, SubclusterChange, SubclusterState};
use tokio::task;
use tokio::time::sleep;

use super::machine::{ApplyObstacle, StateMachine};
use crate::proposal::entry::Proposal;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

impl StateMachine {
    /// Waits until the pack of one of an entry's changes is available locally. Returns false if there is no other
    /// member to wait for.
    pub(super) async fn fetch_pack(&self, proposal: &Proposal, change: &SubclusterChange) -> bool {
        let Some(pack) = change.pack() else { return true };
        if proposal.inline_pack(change).is_some() {
            return true;
        }

        let mut is_logged = false;
        while let Some(obstacle) = self.pack_obstacle(change).await {
            // A recovery stops at the obstacle instead, and reports how many entries are lost.
            if self.is_only_member() && !self.is_recovering {
                return false;
            }
            if self.peers.fetch_pack(&self.state.members(), pack, &self.inbox).await
                || self.fetch_from_history(change).await
            {
                return true;
            }
            if !std::mem::replace(&mut is_logged, true) {
                tracing::warn!(
                    subcluster = change.subcluster,
                    "cannot apply the latest change to subcluster {}: no reachable member has the \
                     data for it; retrying; to see which members are down, run `ecconfigd members`",
                    change.subcluster,
                );
            }
            self.obstacles.send_replace(Some(obstacle));
            sleep(RETRY_INTERVAL).await;
        }
        true
    }

    /// Fetches a change's objects from a member's repository, because members delete a pack when they purge its entry.
    /// Returns whether any member had them.
    pub(super) async fn fetch_from_history(&self, change: &SubclusterChange) -> bool {
        let name = change.subcluster.clone();
        let is_open = self.store.get(&name).is_ok();
        // The fetch would create an empty repository, which clients would see.
        if !is_open && !matches!(change.change, Operation::Create(_)) {
            return false;
        }
        let updates = change.updates().iter();
        let refs = updates
            .filter(|update| !update.new.is_zero())
            .map(|update| (update.name.clone(), update.new))
            .collect();
        let wanted = SubclusterState { name, refs, overrides: Default::default() };
        for member in self.peers.others(&self.state.members()) {
            let fetched = if is_open {
                self.peers.fetch_objects(member, &self.store, &wanted).await
            } else {
                self.peers.fetch_new_repository(member, &self.store, change).await
            };
            match fetched {
                Ok(()) => return true,
                Err(error) => tracing::debug!("cannot fetch objects from {}: {error}", member.name),
            }
        }
        false
    }

    /// Deletes a damaged pack so that it is fetched again. Otherwise it would be republished after every repair.
    pub(super) async fn discard_damaged_pack(&self, change: &SubclusterChange) {
        let Some(pack) = change.pack().map(str::to_owned) else { return };
        let inbox = self.inbox.clone();
        // If this fails, the entry fails too, which is logged and retried.
        let _ = task::spawn_blocking(move || inbox.remove_if_corrupt(&pack)).await;
    }

    /// Why a change's objects are not available here. Returns `None` if the inbox has its pack, the repository has its
    /// objects, or it needs none.
    async fn pack_obstacle(&self, change: &SubclusterChange) -> Option<ApplyObstacle> {
        let this = self.clone();
        let change = change.clone();
        let look_up = move || {
            let pack = change.pack()?;
            let updates = &change.transaction()?.updates;
            if this.inbox.find(pack).is_some() {
                return None;
            }
            // Recovery skips the changes to a missing repository, so their packs must not hold up later entries.
            let is_move = matches!(change.change, Operation::Move(_));
            let is_missing =
                matches!(this.store.get(&change.subcluster), Err(Error::NoSubcluster(_)));
            if this.is_recovering && is_move && is_missing {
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
}
