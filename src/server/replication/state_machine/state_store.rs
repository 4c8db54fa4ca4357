//! The replicated state in memory and on disk.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use arc_swap::ArcSwap;
use ecconfigd_state::State;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use super::member_directory::AnnouncedMembers;
use super::state::AppliedState;
use crate::log::{Database, Row};
use crate::raft::{LogId, MemberInfo, RaftEntry};

/// The replicated state, its watchers, and related state that is local to this member.
pub(crate) struct StateStore {
    pub(crate) database: Arc<Database>,
    pub(super) current: ArcSwap<AppliedState>,
    /// This member's log ID.
    pub(crate) id: u64,
    pub(super) announced: ArcSwap<AnnouncedMembers>,
    members_changed: watch::Sender<()>,
    /// The end of the log when it was opened. The repositories may already have the entries up to it.
    pub(crate) last_index_at_start: u64,
    stuck: AtomicBool,
    /// Rows that entries have changed since the last checkpoint, by table and key.
    unsaved: Mutex<BTreeMap<(String, String), Row>>,
    /// Held while writing rows, so that older rows cannot overwrite newer ones.
    saving: Mutex<()>,
    /// The index of the last entry whose effects are durable.
    saved_index: AtomicU64,
    /// Whether syncing the repositories has ever failed.
    has_sync_failed: AtomicBool,
    /// Notified when an entry has been applied.
    advanced: Notify,
    accounts_changed: watch::Sender<()>,
    node_keys_changed: watch::Sender<()>,
    secret_keys_changed: watch::Sender<()>,
    waiting_changes_changed: watch::Sender<()>,
    /// Triggers an immediate retry of an entry that could not be applied.
    pub(crate) retry_now: Notify,
}

impl StateStore {
    /// Loads the state. `announced` is the member list that this server received on admission. Blocks.
    ///
    /// # Errors
    /// If this version cannot deserialize the database's content.
    pub(crate) fn open(
        database: Arc<Database>,
        id: u64,
        announced: Vec<MemberInfo>,
    ) -> io::Result<Self> {
        let state = AppliedState::load(&database)?;
        let last: Option<RaftEntry> = database.last()?;
        let last_index_at_start = last.map_or(0, |entry| entry.log_id.index);
        let this = Self::with(database, id, state.into(), last_index_at_start);
        this.learn_members(announced);
        Ok(this)
    }

    fn with(
        database: Arc<Database>,
        id: u64,
        state: Arc<AppliedState>,
        last_index_at_start: u64,
    ) -> Self {
        Self {
            database,
            unsaved: Mutex::default(),
            saving: Mutex::default(),
            saved_index: state.applied_index().into(),
            has_sync_failed: AtomicBool::default(),
            advanced: Notify::default(),
            current: ArcSwap::new(state),
            id,
            announced: ArcSwap::default(),
            members_changed: watch::Sender::default(),
            last_index_at_start,
            stuck: AtomicBool::default(),
            accounts_changed: watch::Sender::default(),
            node_keys_changed: watch::Sender::default(),
            secret_keys_changed: watch::Sender::default(),
            waiting_changes_changed: watch::Sender::default(),
            retry_now: Notify::default(),
        }
    }

    /// Simulates a restart that finds this state and a log up to this index.
    #[cfg(test)]
    pub(crate) fn restarted(&self, state: Arc<AppliedState>, last_index_at_start: u64) -> Self {
        Self::with(self.database.clone(), self.id, state, last_index_at_start)
    }

    pub(crate) fn current(&self) -> Arc<AppliedState> {
        self.current.load_full()
    }

    /// Publishes the state after an entry. Returns whether accounts or keys for secrets have changed. The next
    /// [`Self::save`] writes the changed rows; after a crash before that, the entry is replayed.
    pub(super) fn advance(&self, mut state: AppliedState) -> io::Result<bool> {
        let before = self.current();
        let rows = state.take_changed(&before)?;
        let changes = |table| rows.iter().any(|row| row.table == table);
        let changes_accounts = changes(State::ACCOUNTS);
        let changes_node_keys = changes(State::NODE_KEYS) || changes(State::API_TOKENS);
        let changes_members = changes(State::ADMISSIONS) || state.membership != before.membership;
        let changes_secret_keys = changes(State::SECRET_KEYS);
        // The changes of an undeleted subcluster wait again.
        let changes_waiting = changes(State::WAITING_CHANGES) || changes(State::SUBCLUSTERS);

        // Publish under the lock, so that `save` gets the rows and the index of the same entry.
        let mut unsaved = self.unsaved.lock();
        insert_rows(&mut unsaved, rows);
        self.publish(state, changes_accounts, changes_members);
        drop(unsaved);

        if changes_node_keys {
            self.node_keys_changed.send_replace(());
        }
        if changes_secret_keys {
            self.secret_keys_changed.send_replace(());
        }
        if changes_waiting {
            self.waiting_changes_changed.send_replace(());
        }
        self.advanced.notify_one();
        Ok(changes_accounts || changes_secret_keys)
    }

    /// Returns when an entry has been applied since the last call.
    pub(super) async fn advanced(&self) {
        self.advanced.notified().await;
    }

    /// The number of entries that a restart would replay.
    pub(super) fn unsaved_entries(&self) -> u64 {
        let applied = self.current.load().applied_index();
        applied.saturating_sub(self.saved_index.load(Ordering::Relaxed))
    }

    /// Calls `sync` to make the effects of the applied entries durable, and then writes the changed rows. Blocks.
    ///
    /// # Errors
    /// If `sync` fails, or has failed before: a second attempt would succeed even though data was lost (fsync(2)).
    pub(super) fn save(&self, sync: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let _guard = self.saving.lock();
        self.check_sync_failure()?;

        // Take the rows before the sync. Entries are still being applied, and it may miss the effects of later ones.
        let (rows, index) = {
            let mut unsaved = self.unsaved.lock();
            let applied = self.current.load().applied_index();
            (std::mem::take(&mut *unsaved), applied)
        };
        if let Err(error) = sync() {
            self.has_sync_failed.store(true, Ordering::Relaxed);
            // `put` still needs these rows to know what the disk lacks. Those of later entries take precedence.
            let mut unsaved = self.unsaved.lock();
            for (key, row) in rows {
                unsaved.entry(key).or_insert(row);
            }
            return Err(error);
        }

        // The rows go last, because an entry that they record as applied is never replayed.
        let rows: Vec<Row> = rows.into_values().collect();
        if !rows.is_empty() {
            self.database.put(&rows);
        }
        self.saved_index.fetch_max(index, Ordering::Relaxed);
        Ok(())
    }

    pub(super) fn check_sync_failure(&self) -> io::Result<()> {
        if self.has_sync_failed.load(Ordering::Relaxed) {
            Err(io::Error::other(
                "an earlier fsync of a repository failed, so written data may be lost",
            ))
        } else {
            Ok(())
        }
    }

    /// Ensures that the log has disk space for another entry. Blocks.
    ///
    /// # Errors
    /// If the disk is full.
    pub(crate) fn reserve_space(&self) -> io::Result<()> {
        self.database.reserve_space()
    }

    /// Runs a small write, using the log's reserved space if the disk is full. Blocks.
    pub(super) fn with_reserve(&self, write: impl Fn() -> io::Result<()>) -> io::Result<()> {
        loop {
            match write() {
                Err(error)
                    if error.kind() == io::ErrorKind::StorageFull
                        && self.database.release_reserve() => {}
                result => return result,
            }
        }
    }

    /// Whether the disk has space for another change. Blocks.
    pub(crate) fn has_space(&self) -> bool {
        self.database.has_space()
    }

    /// Replaces the state with an unrelated one, such as a snapshot's, and writes all of it. No entry may be applied
    /// meanwhile, or the rows of both states would be mixed. Blocks.
    pub(crate) fn put(&self, mut state: AppliedState) -> io::Result<()> {
        let _guard = self.saving.lock();
        let before = self.current();
        state.state.supersede(before.state.clone());
        let new_rows = state.take_changed(&before)?;

        // The new rows are relative to the state in memory, which is ahead of the disk. Without the unsaved ones, a
        // row that was deleted since the last checkpoint, such as a revoked token, would return at the next start.
        let mut rows = std::mem::take(&mut *self.unsaved.lock());
        insert_rows(&mut rows, new_rows);
        let rows: Vec<Row> = rows.into_values().collect();
        self.database.put(&rows);

        self.saved_index.store(state.applied_index(), Ordering::Relaxed);
        let changes_accounts = state.accounts != before.accounts;
        let changes_members =
            state.membership != before.membership || state.admissions != before.admissions;
        self.publish(state, changes_accounts, changes_members);
        self.node_keys_changed.send_replace(());
        self.secret_keys_changed.send_replace(());
        self.waiting_changes_changed.send_replace(());
        Ok(())
    }

    fn publish(&self, state: AppliedState, changes_accounts: bool, changes_members: bool) {
        self.current.store(Arc::new(state));
        if changes_accounts {
            self.accounts_changed.send_replace(());
        }
        if changes_members {
            self.notify_members_changed();
        }
    }

    /// Waits for a failure of the log that only a restart can repair, and returns its cause.
    pub(crate) async fn log_failed(&self) -> String {
        self.database.failed().await
    }

    pub(crate) fn notify_members_changed(&self) {
        self.members_changed.send_replace(());
    }

    /// Returns a receiver that is notified when the membership or the admissions change.
    pub(crate) fn members_changed(&self) -> watch::Receiver<()> {
        self.members_changed.subscribe()
    }

    pub(crate) fn watch_accounts(&self) -> watch::Receiver<()> {
        self.accounts_changed.subscribe()
    }

    pub(crate) fn watch_secret_keys(&self) -> watch::Receiver<()> {
        self.secret_keys_changed.subscribe()
    }

    pub(crate) fn watch_waiting_changes(&self) -> watch::Receiver<()> {
        self.waiting_changes_changed.subscribe()
    }

    pub(crate) fn watch_node_keys(&self) -> watch::Receiver<()> {
        self.node_keys_changed.subscribe()
    }

    /// The log entries that have not been applied here. The last ones may never be committed. Blocks.
    ///
    /// # Errors
    /// `InvalidData` if an entry is damaged.
    pub(crate) fn unapplied_entries(&self) -> io::Result<Vec<RaftEntry>> {
        let applied = self.current().applied_index();
        self.database.entries(applied + 1..)
    }

    /// Whether an entry may have been applied before the restart without being checkpointed.
    pub(super) fn may_be_applied(&self, entry: &LogId) -> bool {
        entry.index <= self.last_index_at_start
    }

    /// Whether an entry cannot be applied because of a local problem.
    pub(crate) fn is_stuck(&self) -> bool {
        self.stuck.load(Ordering::Relaxed)
    }

    pub(super) fn set_stuck(&self, stuck: bool) {
        self.stuck.store(stuck, Ordering::Relaxed);
    }
}

/// Adds rows by table and key. Each replaces any earlier version of itself.
fn insert_rows(rows: &mut BTreeMap<(String, String), Row>, newer: Vec<Row>) {
    for row in newer {
        rows.insert((row.table.clone(), row.key.clone()), row);
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_accounts::{AccountEdit, AccountId, Rights, StoredAccount};
    use ecconfigd_api::ANY_KEY;
    use ecconfigd_git::protocol::Id;
    use ecconfigd_git::refs::RefUpdate;
    use ecconfigd_state::{
        Command, Credential, JoinToken, JoinTokenChange, NodeKeyChange, NodeRegistration,
        Operation, Origin, RefTransaction, apply_command,
    };

    use super::*;
    use crate::tests::idempotency::command;

    fn change_default(change: Operation) -> Command {
        command("default", change)
    }

    fn moves(name: &str, old: u8, new: u8) -> RefTransaction {
        let id = |byte| Id::from_bytes([byte; 20]);
        let update = RefUpdate { name: name.into(), old: id(old), new: id(new) };
        RefTransaction { updates: vec![update], ..Default::default() }
    }

    fn account(name: &str, exists: bool) -> Command {
        let account =
            StoredAccount { id: AccountId(1), rights: Rights::ALL, password: None, demotions: 0 };
        let change = if exists {
            AccountEdit::Create(account).plan(name, None)
        } else {
            AccountEdit::Delete { revokes_nodes: false }.plan(name, Some(&account))
        };
        Command::ChangeAccount(change.unwrap())
    }

    /// Commands that change each table and undo some of the changes.
    fn commands() -> Vec<Command> {
        let admitted = |key: &str| Command::AdmitMember { name: "m2".into(), key: key.into() };
        vec![
            change_default(Operation::Create(moves("refs/heads/boot", 0, 1))),
            change_default(Operation::Move(moves("refs/heads/boot", 1, 2))),
            change_default(Operation::Move(RefTransaction {
                origin: Some(Origin::Pushed(vec![Id::from_bytes([4; 20])])),
                ..moves("refs/heads/boot", 2, 4)
            })),
            change_default(Operation::Move(moves("refs/heads/other", 0, 3))),
            change_default(Operation::Move(moves("refs/heads/other", 3, 0))),
            account("editor", true),
            change_default(Operation::BeginConflict),
            admitted("key"),
            Command::AnnounceMember { key: "key".into(), id: 7 },
            change_default(Operation::Pin { node: "m1".into() }),
            account("auditor", true),
            Command::ChangeJoinTokens(JoinTokenChange::Create {
                hash: "abcd".into(),
                token: JoinToken {
                    node: "mta7".into(),
                    subcluster: "default".into(),
                    parent: Credential::Server,
                    by: "root".into(),
                    expires: 2,
                    used_by: None,
                },
            }),
            Command::ChangeNodeKeys(NodeKeyChange::Register(NodeRegistration {
                key: "key".into(),
                node: "mta7".into(),
                subcluster: None,
                replaces: None,
            })),
            Command::ChangeNodeKeys(NodeKeyChange::Revoke {
                node: "mta7".into(),
                key: Some(ANY_KEY.into()),
            }),
            change_default(Operation::EndConflict),
            account("editor", false),
            change_default(Operation::Resume { node: "m1".into() }),
        ]
    }

    fn advance(store: &StateStore, command: &Command) {
        let mut state = (*store.current()).clone();
        state.state = apply_command(&state, 0, command).0;
        store.advance(state).unwrap();
    }

    #[test]
    fn checkpoint_writes_the_in_memory_state() {
        let dir = tempfile::tempdir().unwrap();
        let database = Arc::new(Database::open(&dir.path().join("log")).unwrap());
        let store = StateStore::open(database.clone(), 1, Vec::new()).unwrap();
        for command in commands() {
            let before = store.current();
            advance(&store, &command);
            assert_ne!(before, store.current(), "{command:?}");
            assert_eq!(AppliedState::load(&database).unwrap(), *before, "{command:?}");
            store.save(|| Ok(())).unwrap();
            assert_eq!(AppliedState::load(&database).unwrap(), *store.current(), "{command:?}");
        }
    }

    #[test]
    fn snapshot_installed_during_a_checkpoint_wins() {
        let dir = tempfile::tempdir().unwrap();
        let database = Arc::new(Database::open(&dir.path().join("log")).unwrap());
        let store = Arc::new(StateStore::open(database.clone(), 1, Vec::new()).unwrap());
        commands().iter().for_each(|command| advance(&store, command));
        let other = store.clone();
        let (sender, installed) = std::sync::mpsc::channel();
        let install = move || {
            other.put(AppliedState::default()).unwrap();
            let _ = sender.send(());
        };
        let mut installing = None;
        let sync = || {
            installing = Some(std::thread::spawn(install));
            // The installation must wait for the checkpoint, so this times out.
            let _ = installed.recv_timeout(std::time::Duration::from_millis(200));
            Ok(())
        };
        store.save(sync).unwrap();
        installing.unwrap().join().unwrap();
        assert_eq!(AppliedState::load(&database).unwrap(), *store.current());
    }

    #[test]
    fn replacing_the_state_leaves_no_old_rows() {
        let dir = tempfile::tempdir().unwrap();
        let database = Arc::new(Database::open(&dir.path().join("log")).unwrap());
        let store = StateStore::open(database.clone(), 1, Vec::new()).unwrap();
        let mut states = vec![AppliedState::default()];
        for command in commands() {
            advance(&store, &command);
            states.push((*store.current()).clone());
        }
        for state in states.iter().rev().chain(&states) {
            store.put(state.clone()).unwrap();
            assert_eq!(AppliedState::load(&database).unwrap(), *state);
            assert_eq!(*store.current(), *state);
        }
    }

    #[test]
    fn snapshot_keeps_the_changes_since_the_last_checkpoint() {
        let dir = tempfile::tempdir().unwrap();
        let database = Arc::new(Database::open(&dir.path().join("log")).unwrap());
        let store = StateStore::open(database.clone(), 1, Vec::new()).unwrap();
        for command in commands() {
            advance(&store, &command);
            let snapshot = (*store.current()).clone();
            store.put(snapshot.clone()).unwrap();
            assert_eq!(AppliedState::load(&database).unwrap(), snapshot, "{command:?}");
        }
    }

    #[test]
    fn snapshot_keeps_the_changes_of_a_failed_checkpoint() {
        let dir = tempfile::tempdir().unwrap();
        let database = Arc::new(Database::open(&dir.path().join("log")).unwrap());
        let store = StateStore::open(database.clone(), 1, Vec::new()).unwrap();
        for command in commands() {
            advance(&store, &command);
        }
        advance(&store, &change_default(Operation::Move(moves("refs/heads/other", 0, 3))));
        store.save(|| Ok(())).unwrap();
        advance(&store, &change_default(Operation::Move(moves("refs/heads/other", 3, 0))));
        store.save(|| Err(io::Error::other("fsync failed"))).unwrap_err();

        let snapshot = (*store.current()).clone();
        store.put(snapshot.clone()).unwrap();
        assert_eq!(AppliedState::load(&database).unwrap(), snapshot);
    }

    #[test]
    fn entry_writes_only_the_rows_that_it_changes() {
        let dir = tempfile::tempdir().unwrap();
        let database = Arc::new(Database::open(&dir.path().join("log")).unwrap());
        let store = StateStore::open(database, 1, Vec::new()).unwrap();
        commands().iter().for_each(|command| advance(&store, command));
        let before = store.current();
        let mut state = (*before).clone();
        state.state = apply_command(
            &state,
            0,
            &change_default(Operation::Move(moves("refs/heads/boot", 4, 5))),
        )
        .0;
        let rows = state.take_changed(&before).unwrap();
        let written: Vec<_> = rows.iter().map(|row| (&*row.table, &*row.key)).collect();
        let record = format!("default/{}", "05".repeat(20));
        let expected = [
            ("state", "applied"),
            ("refs", "default/refs/heads/boot"),
            ("committed_changes", &record),
            ("generations", "changes"),
        ];
        assert_eq!(written, expected);
    }
}
