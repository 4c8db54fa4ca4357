//! What the log's entries do here: repositories, accounts, and who is a member.

use std::io;
use std::sync::Arc;

use ecconfigd_accounts as accounts;
use ecconfigd_base::metrics::METRICS;
use ecconfigd_repository::{Inbox, Store};
use openraft::storage::RaftStateMachine;
use openraft::{
    Entry, EntryPayload, ErrorSubject, ErrorVerb, OptionalSend, RaftSnapshotBuilder, Snapshot,
    SnapshotMeta, StoredMembership,
};
use tokio::sync::Mutex;
use tokio::task;

use super::checkpoint::MAX_UNSAVED;
use super::snapshot::{self, SnapshotManifest, SubclusterState};
use super::state::AppliedState;
use super::state_store::StateStore;
use crate::log::{CommittedEntries, LeaderAppend};
use crate::proposal::entry::{Outcome, Refusal};
use crate::proposal::pending::PendingProposals;
use crate::proposal::turns::MemberTurns;
use crate::raft::{LogId, MemberInfo, Membership, StorageError, Types};
use crate::transport::Peers;

/// The parts of this server that entries change.
#[derive(Clone)]
pub(crate) struct StateMachine {
    pub(crate) store: Arc<Store>,
    pub(crate) accounts: accounts::AccountsFile,
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) state: Arc<StateStore>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) pending: Arc<PendingProposals>,
    pub(crate) turns: Arc<MemberTurns>,
    pub(crate) leader_append: Arc<LeaderAppend>,
    pub(crate) committed: CommittedEntries,
    /// Held while an entry is made and written down, and while a repository is compared with what was
    /// written down.
    pub(crate) apply_lock: Arc<Mutex<()>>,
    /// Whether there is a snapshot to be told of.
    pub(crate) has_snapshot: bool,
}

impl StateMachine {
    fn manifest(&self) -> io::Result<SnapshotParts> {
        let state = self.state.now();
        let manifest = SnapshotManifest {
            version: snapshot::VERSION,
            subclusters: state.subcluster_states(),
            accounts: state.accounts.clone().into(),
            admissions: state.admissions.clone(),
            audit: state.audit.clone(),
            pushers: state.pushers.clone(),
            node_keys: state.node_keys.clone(),
            outbox: state.outbox.clone(),
        };
        let meta = SnapshotMeta {
            last_log_id: state.applied,
            last_membership: state.membership.clone(),
            snapshot_id: state.applied.map_or_else(String::new, |id| id.to_string()),
        };
        Ok((manifest, meta))
    }

    /// Brings this server to where a snapshot is. Its objects are here already. Blocks.
    fn install(
        &self,
        meta: &SnapshotMeta<u64, MemberInfo>,
        manifest: SnapshotManifest,
    ) -> io::Result<()> {
        for standing in &manifest.subclusters {
            let SubclusterState { name, refs, overrides } = standing;
            let restored = self.store.restore(name, refs, overrides).or_else(|_| {
                self.store.isolate_damaged_files(name)?;
                self.store.bring_online(name, refs, overrides).map(drop)
            });
            restored.map_err(io::Error::other)?;
        }
        // Those that were deleted since this server last followed the log.
        for (name, ()) in self.state.now().subclusters.iter() {
            if manifest.subclusters.iter().all(|standing| standing.name != *name) {
                self.store.remove(name).map_err(io::Error::other)?;
            }
        }
        self.store.sync().map_err(io::Error::other)?;
        self.state.put(AppliedState {
            applied: meta.last_log_id,
            membership: meta.last_membership.clone(),
            admissions: manifest.admissions,
            audit: manifest.audit,
            pushers: manifest.pushers,
            node_keys: manifest.node_keys,
            outbox: manifest.outbox,
            accounts: manifest.accounts.into(),
            ..AppliedState::of_subclusters(manifest.subclusters)
        })
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, Membership), StorageError> {
        let state = self.state.now();
        Ok((state.applied, state.membership.clone()))
    }

    async fn apply<I>(&mut self, entries: I) -> Result<Vec<Outcome>, StorageError>
    where
        I: IntoIterator<Item = Entry<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut outcomes = Vec::new();
        for Entry { log_id, payload } in entries {
            self.leader_append.written(log_id.index).await;
            let _lock = self.apply_lock.lock().await;
            let mut state = (*self.state.now()).clone();
            state.applied = Some(log_id);
            // Earlier entries cannot be applied again without the repository, and this one must not find
            // a later subcluster of the same name. So no others are applied again together with it.
            let mut removes = false;
            let outcome = match payload {
                EntryPayload::Blank => Outcome::Done,
                EntryPayload::Membership(membership) => {
                    state.membership = StoredMembership::new(Some(log_id), membership);
                    Outcome::Done
                }
                EntryPayload::Normal(proposal) => {
                    removes |= proposal.removed().is_some();
                    if removes {
                        self.checkpoint().await.map_err(write_error)?;
                    }
                    state.change(&proposal);
                    let is_old = self.state.may_be_applied(&log_id);
                    let outcome = self.apply_entry(proposal.clone(), is_old).await;
                    if !is_old {
                        self.turns.note(&proposal, &outcome);
                    }
                    if let Outcome::Applied(_) = outcome {
                        state.record_applied(&proposal);
                    }
                    outcome
                }
            };
            // What this host could not do, and nobody else will, must not be done after a restart.
            let is_refused = matches!(outcome, Outcome::Refused(Refusal::Other(_)));
            let changes_accounts = self.state.advance(state).map_err(write_error)?;
            self.committed.note_applied(log_id.index);
            let is_due = changes_accounts || is_refused || removes;
            if is_due || self.state.unsaved_entries() >= MAX_UNSAVED {
                self.checkpoint().await.map_err(write_error)?;
            }
            self.state.must_be_synced().map_err(write_error)?;
            outcomes.push(outcome);
        }
        Ok(outcomes)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        // Now, and not when it is built: then more entries may have been applied.
        self.has_snapshot = true;
        let this = self.clone();
        SnapshotBuilder(
            task::spawn_blocking(move || this.manifest()).await.map_err(io::Error::other).flatten(),
        )
    }

    async fn begin_receiving_snapshot(&mut self) -> Result<Box<SnapshotManifest>, StorageError> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<u64, MemberInfo>,
        snapshot: Box<SnapshotManifest>,
    ) -> Result<(), StorageError> {
        let (this, meta) = (self.clone(), meta.clone());
        let begun = std::time::Instant::now();
        blocking(ErrorVerb::Write, move || this.install(&meta, *snapshot)).await?;
        METRICS.snapshot_install.observe(begun.elapsed().as_secs_f64());
        self.has_snapshot = true;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot<Types>>, StorageError> {
        if !self.has_snapshot {
            return Ok(None);
        }
        let this = self.clone();
        let (manifest, meta) = blocking(ErrorVerb::Read, move || this.manifest()).await?;
        Ok(Some(Snapshot { meta, snapshot: Box::new(manifest) }))
    }
}

/// A snapshot that has been taken.
pub(crate) struct SnapshotBuilder(io::Result<SnapshotParts>);

type SnapshotParts = (SnapshotManifest, SnapshotMeta<u64, MemberInfo>);

impl RaftSnapshotBuilder<Types> for SnapshotBuilder {
    async fn build_snapshot(&mut self) -> Result<Snapshot<Types>, StorageError> {
        match &self.0 {
            Ok((manifest, meta)) => {
                Ok(Snapshot { meta: meta.clone(), snapshot: Box::new(manifest.clone()) })
            }
            Err(error) => {
                let (subject, error) =
                    (ErrorSubject::Snapshot(None), io::Error::other(error.to_string()));
                Err(StorageError::from_io_error(subject, ErrorVerb::Read, error))
            }
        }
    }
}

async fn blocking<T: Send + 'static>(
    verb: ErrorVerb,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, StorageError> {
    let done = task::spawn_blocking(work).await.map_err(io::Error::other).flatten();
    done.map_err(|error| StorageError::from_io_error(ErrorSubject::StateMachine, verb, error))
}

fn write_error(error: io::Error) -> StorageError {
    StorageError::from_io_error(ErrorSubject::StateMachine, ErrorVerb::Write, error)
}
