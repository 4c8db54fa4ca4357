//! Makes a server's disk the truth, after a quorum, the log or a repository is lost for good. The server becomes a
//! standalone one with a new log.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ecconfigd_base::files::{if_present, remove_durably, rename_aside, replace_private, sync_dir};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_changes::ConfigStore;
use ecconfigd_git::protocol::Id;
use ecconfigd_repository::{BOOT, Inbox, RepositoryFiles, Snapshot, SubclusterName, repair};
use ecconfigd_state::State;
use ecconfigd_tls::{Pair, ServerTls};

use openraft::EntryPayload;
use tokio::runtime;

use super::log::{Database, LOST, LogStore, wal};
use super::raft::{LogId, RaftEntry};
use super::state_machine::{AppliedState, ApplyObstacle, StateMachine, StateStore};
use super::sync::initial_state::{from_copies, read_state_file, with_repositories};
use super::transport::Peers;

/// Why [`recover`] failed. The server still has its log, with every entry.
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
    /// Where the old log was moved, if there was one.
    pub old_log: Option<PathBuf>,
}

/// What [`recover`] would do to each subcluster, by name. `logged` is the state of the log, unless that is lost.
/// Changes nothing. Blocks.
///
/// # Errors
/// If the repositories cannot be listed.
pub fn describe_recovery(
    layout: &Layout,
    logged: Option<&State>,
) -> io::Result<Vec<(String, String)>> {
    let dir = layout.repositories();
    let on_disk = if_present(RepositoryFiles::names(&dir))?.unwrap_or_default();
    let mut names = BTreeSet::from_iter(on_disk.iter().map(ToString::to_string));
    names.extend(logged.into_iter().flat_map(State::subcluster_names).cloned());
    let describe = |name: String| {
        let boot = logged.map(|state| state.value_of(&name, BOOT));
        let outcome = describe_repository(&dir.join(&name), boot);
        (name, outcome)
    };
    Ok(names.into_iter().map(describe).collect())
}

/// `logged` is the commit that the log has for `boot`.
fn describe_repository(path: &Path, logged: Option<Id>) -> String {
    if !path.is_dir() {
        return "LOST with its secrets and its nodes' keys, because its repository is missing"
            .into();
    }
    let read = RepositoryFiles::open(path).and_then(|files| files.head(&files.read_state()?.refs));
    let head = match read {
        Ok(Some(head)) => head,
        Ok(None) => return "has no revisions".into(),
        Err(error) => {
            return format!("stays unavailable until it is repaired or moved away: {error}");
        }
    };
    let kept = format!("continues at revision {} (commit {:.7})", head.revision, head.commit);
    match logged {
        Some(logged) if logged.is_zero() => format!("{kept}, which is NOT IN THE LOG"),
        Some(logged) if logged != head.commit => {
            format!("{kept}; the log's commit {logged:.7} is LOST unless that contains it")
        }
        _ => kept,
    }
}

/// Makes this server standalone, with the repositories on its disk and everything else from its log or, without one,
/// from the copies in its files. The server must be stopped.
///
/// # Errors
/// If the log, a repository or the accounts cannot be read or written. No data is lost in that case.
pub fn recover(layout: &Layout) -> Result<Recovered, RecoveryError> {
    let store = Arc::new(ConfigStore::open(layout.repositories()).map_err(io::Error::other)?);
    let log = layout.cluster_log();
    let mut not_applied = None;
    let mut state = read_state_file(&layout.initial_state())?;
    if log.exists() || wal::WalContent::read(&log)?.has_own_records() {
        match Database::open(&log) {
            Ok(database) => {
                let database = Arc::new(database);
                // This server does not run as a member here, so it needs neither its log ID nor a member list.
                let no_log_id = 0;
                let logged = Arc::new(StateStore::open(database.clone(), no_log_id, Vec::new())?);
                let is_complete = database.get::<Option<LogId>>(LOST)?.flatten().is_none();
                let remaining = apply_remaining(layout, database, logged.clone(), store.clone())?;
                not_applied = is_complete.then_some(remaining);
                let current = logged.current();
                state = current.applied.map(|_| current.state.clone()).or(state);
            }
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {}
            Err(error) => return Err(error.into()),
        }
    }
    let state = match state {
        Some(state) => state,
        None => from_copies(layout, &store)?,
    };

    // The next start takes this as it is. If it looked at the disk itself, a directory could be away by then.
    let state = serde_json::to_vec(&with_repositories(state, &store)).map_err(io::Error::other)?;
    std::fs::create_dir_all(layout.repositories())?;
    replace_private(&layout.initial_state(), &state)?;
    // If this file remained, the next start would treat the server as a member that has lost its log.
    remove_durably(&layout.cluster_members())?;
    // The log goes last, so that an interrupted recovery can be repeated.
    let old_log = rename_aside(&layout.cluster(), "before-recovery")?;
    sync_dir(&layout.state())?;
    Ok(Recovered { not_applied, old_log })
}

/// Applies the log entries that are missing from the repositories, because any of them may have been acknowledged.
/// Returns how many are lost with a pack that only other members had.
fn apply_remaining(
    layout: &Layout,
    database: Arc<Database>,
    state: Arc<StateStore>,
    store: Arc<ConfigStore>,
) -> Result<usize, RecoveryError> {
    let entries = state.unapplied_entries()?;
    let mut remaining = entries.len();
    if remaining == 0 {
        return Ok(0);
    }
    let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
    let machine = offline_state_machine(layout, database, state, store)?;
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
    store: Arc<ConfigStore>,
) -> io::Result<StateMachine> {
    let pair = Pair::load(&layout.certificates()).map_err(io::Error::other)?;
    let tls = Arc::new(ServerTls::new(pair).map_err(io::Error::other)?);
    let key = tls.key().to_string();
    let log = LogStore::new(database, Arc::new(Inbox::new(store.dir())))?;
    let peers = Arc::new(Peers::new(tls, key, layout.spool(), Arc::default()));
    let machine = StateMachine::new(layout, &log, store, state, peers);
    Ok(StateMachine { is_recovering: true, ..machine })
}
