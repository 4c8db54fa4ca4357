//! The pack of an entry, which must be here before the entry is made.

use std::time::Duration;

use ecconfigd_repository as repository;
use tokio::task;
use tokio::time::sleep;

use super::apply::named_pack;
use super::machine::StateMachine;
use crate::proposal::entry::{Proposal, StateChange};

/// How soon the others are asked again.
const PAUSE: Duration = Duration::from_secs(1);

impl StateMachine {
    /// Waits until the pack of an entry is here.
    pub(super) async fn fetch_pack(&self, proposal: &Proposal) {
        let Proposal::V1(StateChange::Subcluster { entry, small: None, .. }) = proposal else {
            return;
        };
        let Some(pack) = named_pack(entry) else { return };
        let mut told = false;
        while !self.has_pack(entry, pack).await {
            if self.peers.fetch_pack(&self.state.members(), pack, &self.inbox).await {
                return;
            }
            if !std::mem::replace(&mut told, true) {
                tracing::warn!(
                    subcluster = entry.subcluster,
                    "no member that can be reached has the objects of the newest change of {}: it is made here as soon as one is back",
                    entry.subcluster,
                );
            }
            sleep(PAUSE).await;
        }
    }

    /// Has the pack of an entry fetched again if it is damaged: it would be published again after each repair.
    pub(super) async fn discard_damaged_pack(&self, proposal: &Proposal) {
        let Some(pack) = proposal.pack().map(str::to_owned) else { return };
        let inbox = self.inbox.clone();
        // If this fails, so does the entry, which is logged and leads here again.
        let _ = task::spawn_blocking(move || inbox.remove_if_damaged(&pack)).await;
    }

    async fn has_pack(&self, entry: &repository::SubclusterChange, pack: &str) -> bool {
        let (this, entry, pack) = (self.clone(), entry.clone(), pack.to_owned());
        let has = move || {
            let (repository::Operation::Move(change) | repository::Operation::Create(change)) =
                &entry.change
            else {
                return true;
            };
            this.inbox.find(&pack).is_some()
                || this.store.has_objects_for(&entry.subcluster, &change.updates).unwrap_or(false)
        };
        task::spawn_blocking(has).await.unwrap_or(false)
    }
}
