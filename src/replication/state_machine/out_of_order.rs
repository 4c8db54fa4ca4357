//! While one entry takes long to apply, commits to other subclusters are applied beside it.
//!
//! Only their repositories are ahead: the replicated state takes them up in the order of the log, and after a crash
//! they are applied again like any entry since the last checkpoint. The entries of one subcluster keep their order, and
//! so do those of `global` with all others, because a node reads its subcluster together with that one.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::{Applied, Operation, Quarantine, RefTransaction};
use openraft::EntryPayload;
use tokio::sync::{Notify, OwnedMutexGuard};
use tokio::task;
use tokio::time::timeout;

use super::apply::refusal_by_overrides;
use super::machine::StateMachine;
use super::pushers::Pushers;
use super::state::{AppliedState, RefsCheck};
use crate::proposal::entry::{Outcome, Proposal, StateChange};

/// An entry that takes longer is slow. Most take a tenth of this, and have nothing applied beside them.
const SLOW: Duration = Duration::from_millis(10);
/// Maximum number of entries behind a slow one that are looked at.
const MAX_AHEAD: u64 = 256;

/// The entries that the repositories have and the replicated state has not yet.
#[derive(Default)]
pub(crate) struct AppliedAhead {
    results: Mutex<BTreeMap<u64, Applied>>,
    /// Who has pushed their revisions: readers must not see a revision without that.
    pushers: Mutex<Pushers>,
    /// Held for as long as there are any: a repair would take them for changes by hand.
    apply_lock: Mutex<Option<OwnedMutexGuard<()>>>,
}

impl StateMachine {
    /// The account that pushed this revision of a subcluster, if the revision names another author.
    pub(crate) fn pusher(&self, subcluster: &str, commit: Id) -> Option<String> {
        // First, because it is cleared after the state has taken it up.
        let ahead = locked(&self.ahead.pushers).get(subcluster, commit).map(str::to_owned);
        ahead.or_else(|| self.state.now().pushers.get(subcluster, commit).map(str::to_owned))
    }

    /// The index of the last entry that a repository has.
    pub(crate) fn furthest_applied(&self) -> u64 {
        let ahead = locked(&self.ahead.results).last_key_value().map(|(index, _)| *index);
        ahead.unwrap_or_else(|| self.state.now().applied.map_or(0, |id| id.index))
    }

    /// Takes [`Self::apply_lock`] for the next entry.
    pub(super) async fn lock_for_entry(&self) -> OwnedMutexGuard<()> {
        let held = locked(&self.ahead.apply_lock).take();
        match held {
            Some(held) => held,
            None => self.apply_lock.clone().lock_owned().await,
        }
    }

    /// Releases that lock, unless a repository is still ahead of the state.
    pub(super) fn unlock_after_entry(&self, lock: OwnedMutexGuard<()>) {
        match locked(&self.ahead.results).is_empty() {
            true => *locked(&self.ahead.pushers) = Pushers::default(),
            false => *locked(&self.ahead.apply_lock) = Some(lock),
        }
    }

    /// Applies the entry of this index, as [`Self::apply_entry`] does, unless that was done ahead of its turn.
    pub(super) async fn apply_next(
        &self,
        index: u64,
        proposal: &Proposal,
        is_old: bool,
    ) -> Outcome {
        if let Some(applied) = locked(&self.ahead.results).remove(&index) {
            return Outcome::Applied(applied);
        }
        let mut applying = pin!(self.apply_entry(proposal.clone(), is_old));
        let Some(name) = subcluster_of(proposal).filter(|_| !is_old) else { return applying.await };
        if let Ok(outcome) = timeout(SLOW, &mut applying).await {
            return outcome;
        }
        let done = Notify::new();
        let slow = async {
            let outcome = applying.await;
            done.notify_one();
            outcome
        };
        tokio::join!(slow, self.apply_behind(index, name, &done)).0
    }

    /// Applies what need not wait for the slow entry of this index and subcluster, until that is `done`.
    async fn apply_behind(&self, slow: u64, name: &str, done: &Notify) {
        let (mut state, mut waiting) =
            ((*self.state.now()).clone(), BTreeSet::from([name.to_owned()]));
        for index in slow + 1..=slow + MAX_AHEAD {
            let entry = tokio::select! {
                biased;
                () = done.notified() => return,
                entry = self.committed.wait_for(index) => entry,
            };
            let proposal = match entry.map(|entry| entry.payload) {
                Some(
                    EntryPayload::Blank
                    | EntryPayload::Normal(Proposal::V1(StateChange::Account { .. })),
                ) => continue,
                Some(EntryPayload::Normal(proposal)) => proposal,
                Some(EntryPayload::Membership(_)) | None => return,
            };
            let Some(name) = subcluster_of(&proposal).filter(|_| !self.state.is_stuck()) else {
                return;
            };
            let has_passed_before = locked(&self.ahead.results).contains_key(&index);
            let may_pass = !waiting.contains(name) && is_plain_commit(&state, &proposal);
            if has_passed_before
                || may_pass && self.apply_ahead(index, proposal.clone()).await.is_some()
            {
                state.record_applied(&proposal);
            } else {
                waiting.insert(name.to_owned());
            }
        }
    }

    /// With `None`, no reference has moved. What is in the way is met again in the entry's turn, and dealt with there.
    async fn apply_ahead(&self, index: u64, Proposal::V1(change): Proposal) -> Option<()> {
        let StateChange::Subcluster { entry, small, ticket, .. } = change else { return None };
        self.leader_append.written(index).await;
        let (store, ahead) = (self.store.clone(), self.ahead.clone());
        let applied = task::spawn_blocking(move || {
            let Operation::Move(change) = &entry.change else { return None };
            let subcluster = store.get_if_open(&entry.subcluster)?.ok()?;
            if subcluster.is_changed_by_hand(&change.updates).ok()? {
                return None;
            }
            let quarantine = match &change.pack {
                Some(pack) => Some(Quarantine::from_inline(small.as_ref()?, pack).ok()?),
                None => None,
            };
            if let Some(origin) = &change.origin {
                locked(&ahead.pushers).record(index, &entry.subcluster, &entry.author, origin);
            }
            store.apply(&entry, quarantine.as_ref()).ok()
        });
        let applied = applied.await.ok()??;
        locked(&self.ahead.results).insert(index, applied);
        self.committed.note_applied(index);
        self.pending.resolve(ticket, Ok(Outcome::Applied(applied)));
        Some(())
    }
}

/// The subcluster of an entry that no other subcluster depends on.
fn subcluster_of(Proposal::V1(change): &Proposal) -> Option<&str> {
    let StateChange::Subcluster { entry, .. } = change else { return None };
    Some(entry.subcluster.as_str()).filter(|name| *name != GLOBAL)
}

/// Whether the log accepts this entry, and it moves one reference and says nothing else. Why a revision was
/// forced is in the state, and readers must not see the revision without that.
fn is_plain_commit(state: &AppliedState, Proposal::V1(change): &Proposal) -> bool {
    let StateChange::Subcluster { entry, through, .. } = change else { return false };
    let (name, Operation::Move(change)) = (&entry.subcluster, &entry.change) else { return false };
    matches!(change, RefTransaction { forced: None, rollouts: None, .. })
        && matches!(&change.updates[..], [update] if !update.new.is_zero())
        && state.subclusters.contains_key(name)
        && state.check_refs(name, change) == RefsCheck::Yes
        && refusal_by_overrides(&state.overrides_of(name), name, through).is_none()
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
