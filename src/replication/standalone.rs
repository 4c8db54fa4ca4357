//! A server that stands alone is the only member of its log. It commits like a member of a cluster, but
//! its administrator may also change repositories and accounts by hand: what is found on the disk is
//! taken into the log. When the first other server is admitted, the log is opened to others, and from then
//! on the log is right and the disk follows it.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_accounts::AccountChange;
use ecconfigd_git::protocol::Id;
use ecconfigd_repository::{BOOT, Error, Findings, Operation, Snapshot, Store, SubclusterChange};
use tokio::task;
use tokio::time::{sleep, timeout};

use super::member::Member;
use super::proposal::entry::{Proposal, StateChange};
use super::state_machine::state::{AppliedState, Refs};
use crate::membership::bootstrap;

/// Readers wait for so long at the start for changes that have to be applied again.
const START_TIME: Duration = Duration::from_secs(5);
/// How soon accounts that could not be copied into the log are copied again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

impl Member {
    /// Whether no other server has ever been admitted.
    pub(super) fn is_standalone(&self) -> bool {
        !self.membership.is_open() && self.machine.state.now().admissions.is_empty()
    }

    /// Begins a log, or applies what a kill or a loss of power has taken from the repositories, and takes
    /// up what has been changed by hand while the server was down.
    pub(super) async fn start_standalone(&self) -> io::Result<()> {
        if !self.raft.is_initialized().await.map_err(io::Error::other)? {
            return bootstrap::initialize(self).await;
        }
        let caught_up = async {
            self.wait_applied_to(self.machine.state.last_index_at_start()).await;
            self.adopt_differences().await;
        };
        // What takes longer goes on while readers are served.
        let _ = timeout(START_TIME, caught_up).await;
        Ok(())
    }

    /// Before a change: whether somebody has moved its references by hand since they were read, or has
    /// repaired the repository. Then that goes into the log first, and whoever proposes a change upon an
    /// older revision is told to fetch. Blocks.
    pub(super) fn check_for_manual_changes(&self, change: &SubclusterChange) -> Result<(), Error> {
        let Operation::Move(transaction) = &change.change else { return Ok(()) };
        let subcluster = self.machine.store.get(&change.subcluster)?;
        if self.machine.state.now().subclusters.contains_key(&change.subcluster)
            && !subcluster.is_changed_by_hand(&transaction.updates)?
        {
            return Ok(());
        }
        self.runtime.block_on(async {
            let _ = timeout(START_TIME, self.adopt_manual_changes()).await;
        });
        Ok(())
    }

    /// Reads the repositories again, and takes what has been changed in them by hand into the log.
    pub(super) async fn adopt_manual_changes(&self) {
        let store = self.machine.store.clone();
        let read = task::spawn_blocking(move || store.rescan()).await;
        if let Ok(Err(error)) = read {
            tracing::error!("the repositories could not be read again: {error}");
        }
        self.adopt_differences().await;
    }

    /// Takes what the repositories have and the log has not into the log.
    async fn adopt_differences(&self) {
        // Nothing is proposed meanwhile, and everything that was is applied.
        let _closed = self.leadership.append_gate.write().await;
        let Some(metrics) = self.leadership.newest_metrics().await else { return };
        let last = metrics.borrow().last_log_index.unwrap_or_default();
        self.wait_applied_to(last).await;
        let (store, state) = (self.machine.store.clone(), self.machine.state.now());
        let found = task::spawn_blocking(move || differences(&store, &state));
        for change in found.await.unwrap_or_default() {
            log_adopted(&change);
            self.check_adopted(&change).await;
            if let Err(error) = self.raft.client_write(Proposal::new(change)).await {
                return tracing::error!("what was changed by hand is not in the log: {error}");
            }
        }
    }

    /// Tells the journal of mistakes in files that somebody has had go live by hand.
    async fn check_adopted(&self, change: &StateChange) {
        let StateChange::Adopt { subcluster, refs: Some(refs), .. } = change else { return };
        let before = self.machine.state.now().refs_of(subcluster).unwrap_or_default();
        let [old, new] = [&before, refs].map(|refs| refs.get(BOOT).copied().unwrap_or(Id::ZERO));
        if old == new || new.is_zero() {
            return;
        }
        let (store, name) = (self.machine.store.clone(), subcluster.clone());
        let checked = task::spawn_blocking(move || store.check_made(&name, old, new)).await;
        if let Ok(Ok(Findings { summary: found, .. })) = checked
            && !found.is_empty()
        {
            tracing::warn!(
                subcluster,
                found,
                "the files that were put into the repository of {subcluster} by hand have what may be a mistake: {found}",
            );
        }
    }

    /// Copies accounts that have been changed in their file into the log.
    pub(super) async fn copy_accounts(&self) -> Result<(), Error> {
        let file = self.machine.accounts.clone();
        let read = task::spawn_blocking(move || file.read()).await.map_err(io::Error::other)?;
        let here = read.map_err(io::Error::other)?;
        let state = self.machine.state.now();
        let known = state.accounts.iter().map(|(name, _)| name);
        let names: BTreeSet<&String> = here.keys().chain(known).collect();
        for name in names {
            let (from, account) = (state.accounts.get(name), here.get(name));
            if from != account {
                let (name, from, account) = (name.clone(), from.cloned(), account.cloned());
                let change = AccountChange { name, from, account };
                self.submit(StateChange::account(change)).await?;
            }
        }
        Ok(())
    }

    /// Does so whenever the file changes, for as long as this server stands alone.
    pub(super) async fn copy_accounts_loop(self: Arc<Self>) {
        let mut changed_here = self.accounts_changed.subscribe();
        while self.is_standalone() {
            match self.copy_accounts().await {
                Ok(()) => _ = changed_here.changed().await,
                Err(error) => {
                    tracing::debug!("the accounts cannot be copied into the log: {error}");
                    sleep(RETRY_PAUSE).await;
                }
            }
        }
    }
}

/// What differs between the repositories and the log. Blocks.
fn differences(store: &Store, state: &AppliedState) -> Vec<StateChange> {
    let mut changes = Vec::new();
    for (name, snapshot) in store.snapshots() {
        let (subcluster, refs) = (name.to_string(), refs_in(&snapshot));
        let overrides = snapshot.overrides.clone();
        let is_same = state.refs_of(&subcluster).as_ref() == Some(&refs);
        if !is_same || state.overrides_of(&subcluster) != overrides {
            changes.push(StateChange::Adopt { subcluster, refs: Some(refs), overrides });
        }
    }
    let there = store.names();
    let is_gone = |name: &&String| there.iter().all(|other| other.as_str() != name.as_str());
    let gone = state.subclusters.iter().map(|(name, ())| name).filter(is_gone).cloned();
    changes.extend(gone.map(|subcluster| StateChange::Adopt {
        subcluster,
        refs: None,
        overrides: Default::default(),
    }));
    changes
}

fn refs_in(snapshot: &Snapshot) -> Refs {
    snapshot.refs().iter().map(|reference| (reference.name.clone(), reference.target)).collect()
}

fn log_adopted(change: &StateChange) {
    let StateChange::Adopt { subcluster, refs, .. } = change else { return };
    match refs {
        Some(_) => tracing::info!(
            subcluster,
            "the repository of subcluster {subcluster} has been changed by hand: this server goes on with what is there",
        ),
        None => tracing::info!(
            subcluster,
            "the repository of subcluster {subcluster} has been removed by hand",
        ),
    }
}
