//! Recovery from a permanent loss of quorum: a surviving member becomes a standalone server.

use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use ecconfigd_accounts as accounts;
use ecconfigd_base::files::{remove_durably, rename_aside, sync_dir};
use ecconfigd_base::layout::Layout;
use ecconfigd_repository::{Inbox, Store};
use ecconfigd_state::State;
use ecconfigd_tls::{Pair, ServerTls};
use openraft::storage::RaftStateMachine;
use tokio::runtime;
use tokio::time::timeout;

use super::log::{Database, LOST, LogStore, wal};
use super::raft::LogId;
use super::state_machine::{AppliedState, StateMachine, StateStore};
use super::sync::accounts::with_local_changes;
use super::sync::node_keys;
use super::transport::Peers;

/// An entry that cannot be applied within this time is abandoned, along with all later entries.
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// The result of [`recover`].
pub struct Recovered {
    /// The number of trailing log entries that could not be applied; `None` if the log is too damaged to tell.
    pub not_applied: Option<usize>,
    /// Where the old log was moved, if there was one.
    pub old_log: Option<PathBuf>,
}

/// Makes this server standalone, keeping all data in its repositories and its log. The server must be stopped.
/// Returns `None` if it is not a member.
///
/// # Errors
/// If the log, a repository or the accounts cannot be read or written. No data is lost in that case.
pub fn recover(layout: &Layout) -> io::Result<Option<Recovered>> {
    let known = [layout.introduction(), layout.cluster_members()];
    let log = layout.cluster_log();
    let has_log = log.exists() || wal::WalContent::read(&log)?.is_valid();
    if !has_log && !known.iter().any(|path| path.exists()) {
        return Ok(None);
    }
    let mut new_log = None;
    let not_applied = match has_log.then(|| Database::open(&log)) {
        None => None,
        Some(Ok(database)) => {
            let database = Arc::new(database);
            let state = Arc::new(StateStore::open(database.clone(), 0, Vec::new())?);
            let is_complete = database.get::<Option<LogId>>(LOST)?.flatten().is_none();
            let not_applied = apply_remaining(layout, database, state.clone())?;
            restore_accounts_file(layout, &state.current()).map_err(io::Error::other)?;
            // A log that has applied nothing, as after an earlier `recover`, has not loaded the keys from the file yet.
            if state.current().applied.is_some() {
                let copy = node_keys::CredentialsCopy::of(&state.current());
                node_keys::write_copy(&layout.node_keys(), &copy)?;
            }
            new_log = Some(prepare_new_log(layout, state.current().for_new_log())?);
            is_complete.then_some(not_applied)
        }
        Some(Err(error)) if error.kind() == io::ErrorKind::InvalidData => None,
        Some(Err(error)) => return Err(error),
    };
    // If this file remained, the next start would treat the server as a member that has lost its log.
    remove_durably(&layout.cluster_members())?;
    let old_log = rename_aside(&layout.cluster(), "before-recovery")?;
    if let Some(new_log) = new_log {
        fs::rename(new_log, layout.cluster())?;
    }
    sync_dir(&layout.state())?;
    Ok(Some(Recovered { not_applied, old_log }))
}

/// Creates a directory with an empty log and this state, for the next start.
fn prepare_new_log(layout: &Layout, state: State) -> io::Result<PathBuf> {
    let directory = layout.cluster().with_added_extension("new");
    if directory.exists() {
        fs::remove_dir_all(&directory)?;
    }
    // The log will hold password hashes.
    fs::DirBuilder::new().mode(0o700).create(&directory)?;
    let log = directory.join(layout.cluster_log().file_name().unwrap_or_default());
    StateStore::open(Arc::new(Database::open(&log)?), 0, Vec::new())?.put(state.into())?;
    Ok(directory)
}

/// Applies the log entries that are missing from the repositories, because any of them may have been acknowledged.
/// Returns how many could not be applied.
fn apply_remaining(
    layout: &Layout,
    database: Arc<Database>,
    state: Arc<StateStore>,
) -> io::Result<usize> {
    let mut entries = state.unapplied_entries()?.into_iter();
    if entries.len() == 0 {
        return Ok(0);
    }
    let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
    let mut machine = machine(layout, database, state)?;
    while let Some(entry) = entries.next() {
        let applied =
            runtime.block_on(async { timeout(APPLY_TIMEOUT, machine.apply([entry])).await });
        if !applied.is_ok_and(|applied| applied.is_ok()) {
            runtime.block_on(machine.checkpoint())?;
            return Ok(entries.len() + 1);
        }
    }
    runtime.block_on(machine.checkpoint())?;
    Ok(0)
}

/// The state machine of a member that is not running.
fn machine(
    layout: &Layout,
    database: Arc<Database>,
    state: Arc<StateStore>,
) -> io::Result<StateMachine> {
    let pair = Pair::load(&layout.certificates()).map_err(io::Error::other)?;
    let tls = Arc::new(ServerTls::new(pair).map_err(io::Error::other)?);
    let key = tls.key().map_err(io::Error::other)?.to_string();
    let store = Store::open_for_member(layout.repositories()).map_err(io::Error::other)?;
    let log = LogStore::new(0, database, Arc::new(Inbox::open(store.dir())?))?;
    let peers = Arc::new(Peers::new(tls, key, layout.spool(), Arc::default()));
    Ok(StateMachine::new(layout, &log, Arc::new(store), state, peers))
}

/// Rewrites the accounts file, which is only a copy of the cluster's accounts and may be damaged.
fn restore_accounts_file(layout: &Layout, state: &AppliedState) -> Result<(), accounts::Error> {
    let file = accounts::AccountsFile::of(layout);
    let locked = file.lock()?;
    let pending = file.pending_changes()?;
    if !state.accounts.is_empty() {
        locked.write(&with_local_changes(state, &pending))?;
    }
    locked.remove_changes(&pending)
}
