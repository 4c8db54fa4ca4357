//! openraft's state machine interface.
//!
//! Entries are applied to the repositories without fsync, because they are durable in the log. A checkpoint syncs the
//! repositories and then records the applied index. After a restart, the entries since the last checkpoint are
//! replayed, which has no effect on changes that survived.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_base::layout::Layout;
use ecconfigd_base::metrics::METRICS;
use ecconfigd_base::state_format;
use ecconfigd_base::tunable::Tunable;
use ecconfigd_changes::ConfigStore;
use ecconfigd_repository::repair;
use ecconfigd_repository::{Inbox, SnapshotHold};
use ecconfigd_state::{Command, Operation, State, SubclusterState};
use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder, StoredMembership};
use tokio::sync::{Mutex, watch};
use tokio::task;
use tokio::time::sleep;

use super::state::{AppliedState, SnapshotManifest, record_entry};
use super::state_store::StateStore;
use crate::audit::AuditFiles;
use crate::log::{AppendQueue, CommittedEntries, LogStore};
use crate::proposal::entry::CommandResult;
use crate::proposal::pending::PendingProposals;
use crate::raft::{LogId, Membership, RaftEntry, RaftSnapshot, SnapshotMeta, Types};
use crate::transport::Peers;

/// The delay between a change and the next checkpoint, which also covers the changes made in between.
static DELAY: Tunable = Tunable::new("CHECKPOINT_DELAY", Duration::from_secs(1));
/// After this many entries without a checkpoint, a checkpoint is forced. This must be less than the number of entries
/// that the log retains after a snapshot, or a restart would need entries that have been purged.
const MAX_UNSAVED: u64 = 500;

/// Why an entry cannot be applied for the moment.
#[derive(Clone, Debug)]
pub(crate) enum ApplyObstacle {
    /// Neither this server nor a reachable member has the entry's pack.
    MissingPack,
    /// A failure on this host, with its description.
    Local(String),
}

/// The parts of this server that are modified by applying entries.
#[derive(Clone)]
pub(crate) struct StateMachine {
    pub(crate) layout: Arc<Layout>,
    pub(crate) store: Arc<ConfigStore>,
    pub(crate) audit: Arc<AuditFiles>,
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) state: Arc<StateStore>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) pending: Arc<PendingProposals>,
    pub(crate) append_queue: Arc<AppendQueue>,
    pub(crate) committed: CommittedEntries,
    /// Held while an entry is applied, and while a repository is compared with the state.
    pub(crate) apply_lock: Arc<Mutex<()>>,
    /// Receives each obstacle before the entry is retried. A server waits for it to pass, but `recover` cannot.
    pub(crate) obstacles: watch::Sender<Option<ApplyObstacle>>,
    /// Whether `recover` applies the entries, so that the other members are lost.
    pub(crate) is_recovering: bool,
    /// Whether to report a snapshot to openraft.
    pub(crate) has_snapshot: bool,
}

impl StateMachine {
    pub(crate) fn new(
        layout: &Layout,
        log: &LogStore,
        store: Arc<ConfigStore>,
        state: Arc<StateStore>,
        peers: Arc<Peers>,
    ) -> Self {
        store.set_deleted(&state.current());
        Self {
            layout: layout.clone().into(),
            store,
            audit: AuditFiles::new(layout.audit()).into(),
            inbox: log.inbox.clone(),
            state,
            peers,
            pending: Arc::default(),
            append_queue: log.append_queue.clone(),
            committed: log.committed(),
            apply_lock: Arc::default(),
            obstacles: watch::Sender::default(),
            is_recovering: false,
            has_snapshot: false,
        }
    }

    /// Writes a checkpoint shortly after each change. Ends if one fails, because all later ones would fail too.
    pub(crate) async fn checkpoint_loop(self) {
        loop {
            self.state.advanced().await;
            sleep(DELAY.get()).await;
            if let Err(error) = self.checkpoint().await {
                tracing::error!(
                    "cannot sync recent changes to disk: {error}; this server will exit on the \
                     next change and recover them from its replication log when it restarts; check \
                     `dmesg` for disk errors",
                );
                return;
            }
        }
    }

    /// Syncs the repositories and the audit log, and records that all entries so far have been applied to them.
    ///
    /// # Errors
    /// If this or an earlier sync failed. The server must then be restarted: written data may be lost even though it
    /// is still readable.
    pub(crate) async fn checkpoint(&self) -> io::Result<()> {
        let this = self.clone();
        let saved = move || {
            this.state.save(|| {
                this.store.sync().map_err(io::Error::other)?;
                this.audit.sync()
            })
        };
        task::spawn_blocking(saved).await.map_err(io::Error::other)?
    }

    /// Applies the next entry of the log.
    ///
    /// # Errors
    /// If a checkpoint has failed.
    pub(crate) async fn apply_committed(&self, entry: RaftEntry) -> io::Result<CommandResult> {
        let log_id = entry.log_id;
        // Other members can commit an entry first, and the saved state must never be ahead of the local log.
        self.append_queue.wait_until_durable(log_id.index).await;
        let _lock = self.apply_lock.lock().await;
        let mut state = (*self.state.current()).clone();
        state.applied = Some(log_id);
        record_entry(&mut state.state.history, &entry);

        let mut result = CommandResult::Applied(Vec::new());
        let mut needs_checkpoint = false;
        match entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Membership(membership) => {
                state.membership = StoredMembership::new(Some(log_id), membership);
                // After a restart, a new member that is missing from its saved membership would seem to be removed.
                needs_checkpoint = true;
            }
            EntryPayload::Normal(proposal) => {
                let command = &proposal.request.command;
                if matches!(command, Command::DeleteSubcluster { .. }) {
                    // Earlier entries cannot be replayed without the repository.
                    self.checkpoint().await?;
                    // A replayed deletion could hit a later subcluster of the same name.
                    needs_checkpoint = true;
                }
                // A replayed creation resets the references, so readers would lose sight of later commits.
                needs_checkpoint |= creates_subcluster(command);

                let is_replay = self.state.may_be_applied(&log_id);
                result =
                    self.apply_entry(&mut state.state, log_id.index, &proposal, is_replay).await;
                // An abandoned command must not take effect when the log is replayed.
                needs_checkpoint |= result == CommandResult::Failed;
            }
        }

        self.store.set_deleted(&state);
        let changes_credentials = self.state.advance(state)?;
        self.committed.note_applied(log_id.index);

        // After a crash, an old password would be valid again until the entry is replayed.
        needs_checkpoint |= changes_credentials;
        if needs_checkpoint || self.state.unsaved_entries() >= MAX_UNSAVED {
            self.checkpoint().await?;
        }
        // If a checkpoint has failed in the background, this error stops the server.
        self.state.check_sync_failure()?;
        Ok(result)
    }

    /// Copies the cluster's format to the state directory. Blocks.
    pub(super) fn record_format(&self, format: u32) -> io::Result<()> {
        self.state.with_reserve(|| state_format::record(&self.layout, format))
    }

    fn snapshot(&self) -> RaftSnapshot {
        let AppliedState { applied, membership, state } = (*self.state.current()).clone();
        let meta = SnapshotMeta { last_log_id: applied, last_membership: membership };
        RaftSnapshot { meta, snapshot: SnapshotManifest { format: state.format(), state } }
    }

    /// Installs a snapshot whose objects have already been fetched. Blocks.
    fn install(&self, meta: SnapshotMeta, state: State) -> io::Result<()> {
        // The number goes first, so that an older version never opens newer data. It falls if a new server joins a
        // cluster in the middle of an upgrade.
        self.record_format(state.format())?;

        let subclusters = state.subcluster_states();
        // The repositories change one by one, and readers must not see half of a joint commit.
        let names = subclusters.iter().map(|subcluster| subcluster.name.as_str());
        let hold = SnapshotHold::new(&self.store, names);
        for SubclusterState { name, refs, overrides } in &subclusters {
            // This server has missed a deletion. Clients can fetch any object by its ID, so those of the deleted
            // subcluster must not stay in its successor's repository.
            if state.incarnation(name) != self.state.current().incarnation(name) {
                repair::replace(&self.store, name, refs, overrides, &self.layout.spool())
                    .map_err(io::Error::other)?;
            }
            self.set_aside_unknown_commits(name, refs).map_err(io::Error::other)?;
            if repair::restore(&self.store, name, refs, overrides).is_err() {
                // The repository may be damaged.
                let is_replaceable = |_: &_| true;
                repair::isolate_corrupt_files(&self.store, name, is_replaceable)
                    .map_err(io::Error::other)?;
                repair::bring_online(&self.store, name, refs, overrides)
                    .map_err(io::Error::other)?;
            }
        }
        drop(hold);

        self.store.set_deleted(&state);
        // Remove the subclusters that were deleted while this server was behind.
        for name in
            self.state.current().subcluster_names().filter(|name| !state.has_subcluster(name))
        {
            self.store.remove(name).map_err(io::Error::other)?;
        }

        // Sync before the state is saved, because this log has no entries from which to replay these changes.
        self.store.sync().map_err(io::Error::other)?;
        let applied = meta.last_log_id;
        let membership = meta.last_membership;
        self.state.put(AppliedState { applied, membership, state })
    }
}

fn creates_subcluster(command: &Command) -> bool {
    command.subcluster_changes().iter().any(|change| matches!(change.change, Operation::Create(_)))
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = SnapshotManifest;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, Membership)> {
        let state = self.state.current();
        Ok((state.applied, state.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let result = self.apply_committed(entry).await?;
            if let Some(responder) = responder {
                responder.send(result);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        // Capture the snapshot now, because more entries may be applied before the builder runs.
        self.has_snapshot = true;
        SnapshotBuilder(self.snapshot())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotManifest,
    ) -> io::Result<()> {
        let this = self.clone();
        let meta = meta.clone();
        let started = std::time::Instant::now();
        let installed = task::spawn_blocking(move || this.install(meta, snapshot.state)).await;
        installed.map_err(io::Error::other).flatten()?;
        METRICS.snapshot_install.observe(started.elapsed().as_secs_f64());
        self.has_snapshot = true;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<RaftSnapshot>> {
        Ok(self.has_snapshot.then(|| self.snapshot()))
    }
}

/// Holds a snapshot that has already been captured.
pub(crate) struct SnapshotBuilder(RaftSnapshot);

impl RaftSnapshotBuilder<Types> for SnapshotBuilder {
    type SnapshotData = SnapshotManifest;

    async fn build_snapshot(&mut self) -> io::Result<RaftSnapshot> {
        Ok(self.0.clone())
    }
}
