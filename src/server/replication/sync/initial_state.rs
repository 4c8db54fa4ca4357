//! The state that a new log begins with.

use std::path::Path;
use std::{fs, io};

use ecconfigd_accounts::AccountsFile;
use ecconfigd_base::audit::AuditNotes;
use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::io_error;
use ecconfigd_base::state_format;
use ecconfigd_base::time::unix_now;
use ecconfigd_repository::{RemovedRepository, Store, SubclusterName, browse};
use ecconfigd_state::{AuditIndex, DeletedSubcluster, MAX_PUSHERS, Pushers, State, StateTable};

use super::{key_file, node_keys};
use crate::audit::AuditFiles;

/// Reads the state in a backup, or the one that `restore` or `recover` has left. `None` if there is no file. Blocks.
pub fn read_state_file(path: &Path) -> io::Result<Option<State>> {
    let read = fs::read(path).and_then(|content| parse(&content));
    files::if_present(read)
        .map_err(|error| io::Error::other(format!("cannot read {}: {error}", path.display())))
}

/// Parses a state, and checks the names in it that become paths, because a backup is untrusted.
fn parse(content: &[u8]) -> io::Result<State> {
    let state: State = serde_json::from_slice(content)?;
    let is_valid = state.audit.files().all(|(name, _)| AuditIndex::is_file_name(name))
        && state.deleted.iter().all(|(name, _)| SubclusterName::new(name).is_some());
    if !is_valid {
        return Err(io::Error::other("invalid name of an audit file or a subcluster"));
    }
    Ok(state)
}

/// The state of a new log: the one that `restore` or `recover` has left, or else that of a new installation. Blocks.
pub(crate) fn load(layout: &Layout, store: &Store) -> io::Result<State> {
    let mut state = match read_state_file(&layout.initial_state())? {
        Some(inherited) => inherited.for_new_log(),
        None => with_repositories(from_copies(layout, store)?, store),
    };
    // Keys from a newer backup may have been appended to the file.
    state.secret_keys.merge(&key_file::stored_table(&layout.secret_keys())?);
    state.begin_epoch(getrandom::u64().map_err(io::Error::other)?);
    Ok(state)
}

/// Replaces the subclusters of a state with those on disk. One whose repository exists but cannot be read stays as
/// it is.
pub(crate) fn with_repositories(mut state: State, store: &Store) -> State {
    for (name, snapshot) in store.snapshots() {
        let refs = snapshot.refs().iter().map(|value| (value.name.clone(), value.target)).collect();
        state.adopt_repository(name.as_str(), &refs, snapshot.overrides.clone(), unix_now());
    }
    let on_disk = store.names();
    for name in Vec::from_iter(state.subcluster_names().cloned()) {
        if on_disk.iter().all(|other| other.as_str() != name) {
            state.remove_subcluster(&name);
        }
    }
    state
}

/// Builds a state from the files that mirror it, without subclusters, for the first start or after a lost log.
pub(crate) fn from_copies(layout: &Layout, store: &Store) -> io::Result<State> {
    let mut state = State::default();
    state.raise_format(state_format::current(layout)?);
    let accounts = AccountsFile::of(layout);
    state.accounts = accounts.read().map_err(io_error)?.into();
    if state.accounts.is_empty() {
        tracing::error!(
            "{} has no accounts; to create one, run `ecconfigd users add --role administrator NAME`",
            accounts.path().display()
        );
    }
    let credentials = node_keys::read_copy(&layout.node_keys());
    state.node_keys = credentials.node_keys;
    state.api_tokens = credentials.api_tokens;
    state.audit = AuditFiles::new(layout.audit()).scan()?;
    if state.audit.files().next().is_some() {
        // Otherwise, removing the log would hide an edit.
        AuditNotes::of(layout).add(
            "recomputed the checksums of all earlier audit records for a new replication log",
        )?;
    }
    // A clock that is ahead must not expire data early, so expiry advances no further than the newest audit record.
    let newest = state.audit.files().next_back().map_or(i64::MAX, |(_, file)| file.latest);
    state.advance_expiry(unix_now().min(newest));
    state.pushers = logged_pushers(store);
    state.deleted = retained_subclusters(store);
    Ok(state)
}

/// The deleted subclusters whose repositories are still on disk, unless the name is in use again.
fn retained_subclusters(store: &Store) -> StateTable<DeletedSubcluster> {
    let live = store.names();
    let describe = |removed: RemovedRepository| {
        let snapshot = removed.open(store).ok()?.snapshot();
        let refs = snapshot.refs().iter().map(|value| (value.name.clone(), value.target)).collect();
        let deleted =
            DeletedSubcluster { when: removed.since, refs, overrides: snapshot.overrides.clone() };
        Some((removed.name.to_string(), deleted))
    };
    // The newest repository of each name comes last, and replaces the others.
    let oldest_first = RemovedRepository::all(store.dir()).into_iter().rev();
    oldest_first.filter(|removed| !live.contains(&removed.name)).filter_map(describe).collect()
}

/// Who has pushed each recent commit, according to git's reference logs.
fn logged_pushers(store: &Store) -> Pushers {
    let mut found = Vec::new();
    for name in store.names() {
        let Ok(subcluster) = store.get(name.as_str()) else { continue };
        for (commit, who) in browse::logged_pushers(&subcluster, MAX_PUSHERS).unwrap_or_default() {
            found.push((name.to_string(), commit, who));
        }
    }
    found.into_iter().collect()
}
