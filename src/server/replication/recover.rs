//! Recovery from a permanent loss of quorum: a surviving member becomes a standalone server.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use ecconfigd_accounts as accounts;
use ecconfigd_base::files::{remove_durably, rename_aside, replace_private, sync_dir};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::{Message, ToMessage, io_error};
use ecconfigd_changes::ConfigStore;
use ecconfigd_repository::{Inbox, Snapshot, SubclusterName, repair};
use ecconfigd_tls::{Pair, ServerTls};

use openraft::EntryPayload;
use tokio::runtime;

use super::log::{Database, LOST, LogStore, wal};
use super::raft::{LogId, RaftEntry};
use super::state_machine::{AppliedState, ApplyObstacle, StateMachine, StateStore};
use super::transport::Peers;

/// Why [`recover`] failed. The server is still a member, and its log has every entry.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.to_message())]
pub enum RecoveryError {
    /// A failure on this host keeps an entry from being applied.
    Entry {
        /// The entry's index in the log.
        index: u64,
        /// What failed.
        cause: String,
        /// Whether the entries before it were undone.
        is_undone: bool,
    },
    /// The log, the repositories or the accounts cannot be read or written.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl ToMessage for RecoveryError {
    fn to_message(&self) -> Message {
        match self {
            Self::Entry { index, cause, .. } => {
                Message::new(format!("cannot apply entry {index} of the replication log"))
                    .detail(cause)
            }
            Self::Io(source) => source.to_message(),
        }
    }
}

/// The result of [`recover`].
pub struct Recovered {
    /// The number of trailing log entries that are lost because this server never received the pack of the first one.
    /// `None` if the log is too damaged to tell.
    pub not_applied: Option<usize>,
    /// The subclusters whose repositories are missing. Their entries were skipped.
    pub missing: Vec<String>,
    /// Where the old log was moved, if there was one.
    pub old_log: Option<PathBuf>,
}

/// Makes this server standalone, keeping all data in its repositories and its log. The server must be stopped.
/// Returns `None` if it is not a member.
///
/// # Errors
/// If the log, a repository or the accounts cannot be read or written. No data is lost in that case.
pub fn recover(layout: &Layout) -> Result<Option<Recovered>, RecoveryError> {
    let member_lists = [layout.introduction(), layout.cluster_members()];
    let log = layout.cluster_log();
    let has_log = log.exists() || wal::WalContent::read(&log)?.has_own_records();
    if !has_log && !member_lists.iter().any(|path| path.exists()) {
        return Ok(None);
    }

    let mut recovered = Recovered { not_applied: None, missing: Vec::new(), old_log: None };
    if has_log {
        match Database::open(&log) {
            Ok(database) => recovered = salvage_log(layout, Arc::new(database))?,
            // The log is damaged, so the server continues with its repositories as they are.
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {}
            Err(error) => return Err(error.into()),
        }
    }

    // If this file remained, the next start would treat the server as a member that has lost its log.
    remove_durably(&layout.cluster_members())?;
    // The log goes last, so that an interrupted recovery can be repeated.
    recovered.old_log = rename_aside(&layout.cluster(), "before-recovery")?;
    sync_dir(&layout.state())?;
    Ok(Some(recovered))
}

/// Applies the rest of the log, and saves the resulting state for the next log to inherit.
fn salvage_log(layout: &Layout, database: Arc<Database>) -> Result<Recovered, RecoveryError> {
    // This server does not run as a member here, so it needs neither its log ID nor a member list.
    let no_log_id = 0;
    let store = Arc::new(StateStore::open(database.clone(), no_log_id, Vec::new())?);
    let is_complete = database.get::<Option<LogId>>(LOST)?.flatten().is_none();
    let not_applied = apply_remaining(layout, database, store.clone())?;

    let current = store.current();
    let is_missing = |name: &&String| !layout.repositories().join(name).is_dir();
    let missing = current.subcluster_names().filter(is_missing).cloned().collect();

    // A member that has applied nothing has only the copies in its files.
    if current.applied.is_some() {
        let accounts = current.accounts.clone().into();
        accounts::AccountsFile::of(layout).write(&accounts).map_err(io_error)?;
        let state = serde_json::to_vec(&current.state).map_err(io::Error::other)?;
        replace_private(&layout.initial_state(), &state)?;
    }
    Ok(Recovered { not_applied: is_complete.then_some(not_applied), missing, old_log: None })
}

/// Applies the log entries that are missing from the repositories, because any of them may have been acknowledged.
/// Returns how many are lost with a pack that only other members had.
fn apply_remaining(
    layout: &Layout,
    database: Arc<Database>,
    state: Arc<StateStore>,
) -> Result<usize, RecoveryError> {
    let entries = state.unapplied_entries()?;
    let mut remaining = entries.len();
    if remaining == 0 {
        return Ok(0);
    }
    let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
    let machine = offline_state_machine(layout, database, state)?;
    let start = StartingPoint::of(&machine);
    for entry in entries {
        let index = entry.log_id.index;
        match runtime.block_on(apply_once(&machine, entry)) {
            None => remaining -= 1,
            // Later entries may build on this one, so they cannot be applied either.
            Some(ApplyObstacle::MissingPack) => break,
            Some(ApplyObstacle::Local(cause)) => {
                let is_undone = start.restore(&machine);
                return Err(RecoveryError::Entry { index, cause, is_undone });
            }
        }
    }
    runtime.block_on(machine.checkpoint())?;
    Ok(remaining)
}

/// Applies an entry, or returns the first obstacle instead of retrying.
async fn apply_once(machine: &StateMachine, entry: RaftEntry) -> Option<ApplyObstacle> {
    // The state machine would delete a damaged pack to fetch it again, and then report it as never received.
    if let EntryPayload::Normal(proposal) = &entry.payload {
        for pack in proposal.large_packs() {
            if let Err(error) = machine.inbox.verify(pack) {
                return Some(ApplyObstacle::Local(error.to_string()));
            }
        }
    }
    // `apply_committed` would retry forever, so it is canceled when it reports an obstacle.
    let mut obstacles = machine.obstacles.subscribe();
    tokio::select! {
        _ = obstacles.changed() => {}
        applied = machine.apply_committed(entry) => {
            if let Err(error) = applied {
                return Some(ApplyObstacle::Local(error.to_string()));
            }
        }
    }
    // A standalone server skips an entry that it cannot apply, so even a finished one may have met an obstacle.
    obstacles.borrow().clone()
}

/// The state and the references before the first entry is applied.
struct StartingPoint {
    state: Arc<AppliedState>,
    names: Vec<SubclusterName>,
    snapshots: Vec<(SubclusterName, Arc<Snapshot>)>,
}

impl StartingPoint {
    fn of(machine: &StateMachine) -> Self {
        Self {
            state: machine.state.current(),
            names: machine.store.names(),
            snapshots: machine.store.snapshots(),
        }
    }

    /// Undoes the applied entries, and returns whether that succeeded. The cluster may never have committed them, so
    /// they must not remain in effect if this server is started as a member again.
    fn restore(self, machine: &StateMachine) -> bool {
        let store = &machine.store;
        // Entries cannot be applied again to a repository that a later one has deleted.
        if store.names() != self.names {
            return false;
        }
        // The state goes first, because repositories may be ahead of it, as after any crash, but not behind.
        let has_advanced = machine.state.current().applied != self.state.applied;
        if has_advanced && machine.state.put(AppliedState::clone(&self.state)).is_err() {
            return false;
        }
        let mut is_restored = true;
        for (name, before) in self.snapshots {
            let now = store.get(name.as_str()).map(|subcluster| subcluster.snapshot());
            if now.is_ok_and(|now| now.refs() == before.refs() && now.overrides == before.overrides)
            {
                continue;
            }
            let refs = before.refs().iter().map(|value| (value.name.clone(), value.target));
            let refs = Vec::from_iter(refs);
            is_restored &= repair::restore(store, name.as_str(), &refs, &before.overrides).is_ok();
        }
        is_restored
    }
}

/// The state machine of a member that is not running.
fn offline_state_machine(
    layout: &Layout,
    database: Arc<Database>,
    state: Arc<StateStore>,
) -> io::Result<StateMachine> {
    let pair = Pair::load(&layout.certificates()).map_err(io::Error::other)?;
    let tls = Arc::new(ServerTls::new(pair).map_err(io::Error::other)?);
    let key = tls.key().to_string();
    let store = ConfigStore::open_for_member(layout.repositories()).map_err(io::Error::other)?;
    let log = LogStore::new(database, Arc::new(Inbox::open(store.dir())?))?;
    let peers = Arc::new(Peers::new(tls, key, layout.spool(), Arc::default()));
    let machine = StateMachine::new(layout, &log, Arc::new(store), state, peers);
    Ok(StateMachine { is_recovering: true, ..machine })
}
