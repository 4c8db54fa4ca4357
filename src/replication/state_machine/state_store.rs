//! The replicated state in memory and on disk.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use arc_swap::ArcSwap;
use ecconfigd_state::State;
use openraft::Entry;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use super::member_directory::AnnouncedMembers;
use super::state::AppliedState;
use crate::log::{Database, Row, fact};
use crate::raft::{LogId, MemberInfo, Types};

/// The fact that holds the names in the original's password file.
const OLD_NAMES: &str = "old-names";

/// The state, whom it is told to, and what belongs to this member alone.
pub(crate) struct StateStore {
    database: Arc<Database>,
    pub(super) now: ArcSwap<AppliedState>,
    /// The number of this member.
    pub(super) id: u64,
    pub(super) announced: ArcSwap<AnnouncedMembers>,
    members_changed: watch::Sender<()>,
    /// The index of the last entry that was in the log when this server was started.
    pub(crate) last_index_at_start: u64,
    stuck: AtomicBool,
    /// Rows that entries have changed since the last checkpoint.
    unsaved: Mutex<BTreeMap<(String, String), Row>>,
    /// Held while rows are written: older ones must not come to the disk after newer ones.
    saving: Mutex<()>,
    /// The index of the last entry whose effects are on the disk.
    saved_index: AtomicU64,
    /// Whether the disk has failed to take what was written to the repositories.
    unsyncable: AtomicBool,
    /// Notified when an entry has been applied.
    advanced: Notify,
    accounts_changed: watch::Sender<()>,
    node_keys_changed: watch::Sender<()>,
    /// See [`ecconfigd_accounts::OfCluster`].
    old_names: ArcSwap<BTreeSet<String>>,
    /// Has an entry that could not be applied be retried at once.
    pub(crate) retry_now: Notify,
}

impl StateStore {
    /// Reads the state. `announced` are the members of which this server was told when it was admitted.
    /// Blocks.
    ///
    /// # Errors
    /// If the database holds something that this program cannot read.
    pub(crate) fn open(
        database: Arc<Database>,
        id: u64,
        announced: Vec<MemberInfo>,
    ) -> io::Result<Self> {
        let state = AppliedState::load(&database)?;
        let last: Option<Entry<Types>> = database.last()?;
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
            saved_index: state.applied.map_or(0, |id| id.index).into(),
            unsyncable: AtomicBool::default(),
            advanced: Notify::default(),
            now: ArcSwap::new(state),
            id,
            announced: ArcSwap::default(),
            members_changed: watch::Sender::default(),
            last_index_at_start,
            stuck: AtomicBool::default(),
            accounts_changed: watch::Sender::default(),
            node_keys_changed: watch::Sender::default(),
            old_names: ArcSwap::default(),
            retry_now: Notify::default(),
        }
    }

    /// The store as it is after a restart that has found this state, and a log up to this index.
    #[cfg(test)]
    pub(crate) fn restarted(&self, state: Arc<AppliedState>, last_index_at_start: u64) -> Self {
        Self::with(self.database.clone(), self.id, state, last_index_at_start)
    }

    /// The newest state.
    pub(crate) fn now(&self) -> Arc<AppliedState> {
        self.now.load_full()
    }

    /// Replaces the state by what an entry has made of it. Returns whether accounts have changed. The rows
    /// that the entry has changed are written by the next [`Self::save`]: a server that is killed before
    /// applies the entry again, which changes nothing.
    ///
    /// # Errors
    /// If a row has no form in JSON.
    pub(super) fn advance(&self, mut state: AppliedState) -> io::Result<bool> {
        let before = self.now();
        let rows = state.take_changed(&before)?;
        let changes = |table| rows.iter().any(|row| row.table == table);
        let (changes_accounts, changes_node_keys) =
            (changes(State::ACCOUNTS), changes(State::NODE_KEYS));
        let changes_members = changes(State::ADMISSIONS) || state.membership != before.membership;
        let mut unsaved = self.unsaved.lock();
        unsaved.extend(rows.into_iter().map(|row| ((row.table.clone(), row.key.clone()), row)));
        self.show(state, changes_accounts, changes_members);
        drop(unsaved);
        if changes_node_keys {
            self.node_keys_changed.send_replace(());
        }
        self.advanced.notify_one();
        Ok(changes_accounts)
    }

    /// Returns when an entry has been applied since the last call.
    pub(super) async fn advanced(&self) {
        self.advanced.notified().await;
    }

    /// The number of entries that a restart would have to apply again.
    pub(super) fn unsaved_entries(&self) -> u64 {
        let applied = self.now.load().applied.map_or(0, |id| id.index);
        applied.saturating_sub(self.saved_index.load(Ordering::Relaxed))
    }

    /// Writes the rows that entries have changed, after `sync` has brought the effects of these entries
    /// beside the state to the disk. Blocks.
    ///
    /// # Errors
    /// If `sync` fails, now or at an earlier call: a second attempt would succeed although something is
    /// lost (fsync(2)).
    pub(super) fn save(&self, sync: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let _one_at_a_time = self.saving.lock();
        self.must_be_synced()?;
        let (rows, index) = {
            let mut unsaved = self.unsaved.lock();
            let applied = self.now.load().applied.map_or(0, |id| id.index);
            (std::mem::take(&mut *unsaved), applied)
        };
        sync().inspect_err(|_| self.unsyncable.store(true, Ordering::Relaxed))?;
        let rows: Vec<Row> = rows.into_values().collect();
        if !rows.is_empty() {
            self.database.put(&rows);
        }
        self.saved_index.fetch_max(index, Ordering::Relaxed);
        Ok(())
    }

    /// Fails if the disk has failed to take what was written to the repositories.
    pub(super) fn must_be_synced(&self) -> io::Result<()> {
        match self.unsyncable.load(Ordering::Relaxed) {
            false => Ok(()),
            true => Err(io::Error::other("the disk has lost what was written to a repository")),
        }
    }

    /// Makes sure that the log has room for another entry. Blocks.
    ///
    /// # Errors
    /// If the disk is full.
    pub(crate) fn reserve_space(&self) -> io::Result<()> {
        self.database.reserve_space()
    }

    /// Whether the disk has room for another change. Blocks.
    pub(crate) fn has_space(&self) -> bool {
        self.database.has_space()
    }

    /// Replaces the state by one that is not made from it, such as that of a snapshot, and writes all of it.
    /// Blocks.
    ///
    /// # Errors
    /// If a row has no form in JSON.
    pub(crate) fn put(&self, mut state: AppliedState) -> io::Result<()> {
        let _one_at_a_time = self.saving.lock();
        let before = self.now();
        state.state.supersede(before.state.clone());
        // What entries have changed before is replaced, too.
        self.unsaved.lock().clear();
        self.database.put(&state.take_changed(&before)?);
        self.saved_index.store(state.applied.map_or(0, |id| id.index), Ordering::Relaxed);
        let changes_accounts = state.accounts != before.accounts;
        let changes_members =
            state.membership != before.membership || state.admissions != before.admissions;
        self.show(state, changes_accounts, changes_members);
        self.node_keys_changed.send_replace(());
        Ok(())
    }

    fn show(&self, state: AppliedState, changes_accounts: bool, changes_members: bool) {
        self.now.store(Arc::new(state));
        if changes_accounts {
            self.accounts_changed.send_replace(());
        }
        if changes_members {
            self.notify_members_changed();
        }
    }

    /// Returns why the log cannot be used before the server is started again, once that is so.
    pub(crate) async fn log_failed(&self) -> String {
        self.database.failed().await
    }

    /// Tells those who watch that the members, or those who were admitted, have changed.
    pub(crate) fn notify_members_changed(&self) {
        self.members_changed.send_replace(());
    }

    /// Notified when the members, or those who were admitted, have changed.
    pub(crate) fn members_changed(&self) -> watch::Receiver<()> {
        self.members_changed.subscribe()
    }

    /// Notified when accounts have changed.
    pub(crate) fn watch_accounts(&self) -> watch::Receiver<()> {
        self.accounts_changed.subscribe()
    }

    /// Notified when keys of nodes have changed.
    pub(crate) fn watch_node_keys(&self) -> watch::Receiver<()> {
        self.node_keys_changed.subscribe()
    }

    /// See [`ecconfigd_accounts::OfCluster`].
    pub(crate) fn old_names(&self) -> BTreeSet<String> {
        (**self.old_names.load()).clone()
    }

    /// Records the names that were in the original's password file when this server became a member
    /// (`in_file` counts the first time only), without those that have been accounts of the cluster since.
    /// Blocks.
    ///
    /// # Errors
    /// If the database holds something that this program cannot read.
    pub(crate) fn store_old_names(&self, in_file: BTreeSet<String>) -> io::Result<()> {
        let known: Option<BTreeSet<String>> = self.database.get(OLD_NAMES)?;
        let mut names = known.clone().unwrap_or(in_file);
        names.retain(|name| !self.now.load().accounts.contains_key(name));
        if known.as_ref() != Some(&names) {
            self.database.put(&[fact(OLD_NAMES, &names)?]);
        }
        self.old_names.store(Arc::new(names));
        Ok(())
    }

    /// The entries of the log that have not been applied here. Those at its end may never be committed.
    /// Blocks.
    ///
    /// # Errors
    /// `InvalidData` if an entry is damaged.
    pub(crate) fn unapplied_entries(&self) -> io::Result<Vec<Entry<Types>>> {
        let applied = self.now().applied.map_or(0, |id| id.index);
        self.database.entries(applied + 1..)
    }

    /// Whether an entry may have been applied before this server was started, although the state does not
    /// say so.
    pub(super) fn may_be_applied(&self, entry: &LogId) -> bool {
        entry.index <= self.last_index_at_start
    }

    /// Whether an entry cannot be applied, for a reason of this host's.
    pub(crate) fn is_stuck(&self) -> bool {
        self.stuck.load(Ordering::Relaxed)
    }

    pub(super) fn set_stuck(&self, stuck: bool) {
        self.stuck.store(stuck, Ordering::Relaxed);
    }
}

impl std::fmt::Debug for StateStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("StateStore").field(&self.now.load()).finish()
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_accounts::{AccountChange, Role, StoredAccount};
    use ecconfigd_git::protocol::Id;
    use ecconfigd_state::{
        Command, NodeKey, NodeKeyChange, Operation, Origin, RefTransaction, RefUpdate, apply,
    };

    use super::*;
    use crate::tests::decided_twice::command;

    fn of_subcluster(change: Operation) -> Command {
        command("default", change)
    }

    fn moves(name: &str, old: u8, new: u8) -> RefTransaction {
        let id = |byte| Id::from_bytes([byte; 20]);
        let update = RefUpdate { name: name.into(), old: id(old), new: id(new) };
        RefTransaction { updates: vec![update], ..Default::default() }
    }

    fn account(name: &str, is_there: bool) -> Command {
        let record = || StoredAccount { role: Role::Reader, hash: String::new() };
        let (from, account) = ((!is_there).then(record), is_there.then(record));
        Command::ChangeAccount(AccountChange { name: name.into(), from, account })
    }

    /// Entries that change each table, some of them back.
    fn commands() -> Vec<Command> {
        let admitted = |key: &str| Command::AdmitMember { name: "m2".into(), key: key.into() };
        vec![
            of_subcluster(Operation::Create(moves("refs/heads/boot", 0, 1))),
            of_subcluster(Operation::Move(moves("refs/heads/boot", 1, 2))),
            of_subcluster(Operation::Move(RefTransaction {
                origin: Some(Origin::Pushed(vec![Id::from_bytes([4; 20])])),
                ..moves("refs/heads/boot", 2, 4)
            })),
            of_subcluster(Operation::Move(moves("refs/heads/other", 0, 3))),
            of_subcluster(Operation::Move(moves("refs/heads/other", 3, 0))),
            account("jane", true),
            of_subcluster(Operation::BeginConflict),
            admitted("key"),
            Command::AnnounceMember { key: "key".into(), id: 7 },
            of_subcluster(Operation::Pin { node: "m1".into() }),
            account("john", true),
            Command::ChangeNodeKeys(NodeKeyChange::AddToken {
                hash: "abcd".into(),
                node: "mta7".into(),
                by: "root".into(),
                when: 1,
                until: 2,
            }),
            Command::ChangeNodeKeys(NodeKeyChange::Register {
                key: "key".into(),
                of: NodeKey {
                    node: "mta7".into(),
                    subcluster: None,
                    by: "admin".into(),
                    when: 1,
                    revoked: None,
                },
                replaces: None,
                token: Some("abcd".into()),
            }),
            Command::ChangeNodeKeys(NodeKeyChange::Revoke { node: "mta7".into(), when: 1 }),
            of_subcluster(Operation::EndConflict),
            account("jane", false),
            of_subcluster(Operation::Resume { node: "m1".into() }),
        ]
    }

    fn advance(store: &StateStore, command: &Command) {
        let mut state = (*store.now()).clone();
        state.state = apply(&state, 0, command).0;
        store.advance(state).unwrap();
    }

    #[test]
    fn after_each_checkpoint_the_disk_has_the_state_that_memory_has() {
        let dir = tempfile::tempdir().unwrap();
        let database = Arc::new(Database::open(&dir.path().join("log")).unwrap());
        let store = StateStore::open(database.clone(), 1, Vec::new()).unwrap();
        for command in commands() {
            let before = store.now();
            advance(&store, &command);
            assert_ne!(before, store.now(), "{command:?}");
            assert_eq!(AppliedState::load(&database).unwrap(), *before, "{command:?}");
            store.save(|| Ok(())).unwrap();
            assert_eq!(AppliedState::load(&database).unwrap(), *store.now(), "{command:?}");
        }
    }

    #[test]
    fn a_snapshot_that_comes_during_a_checkpoint_is_what_the_disk_has_in_the_end() {
        let dir = tempfile::tempdir().unwrap();
        let database = Arc::new(Database::open(&dir.path().join("log")).unwrap());
        let store = Arc::new(StateStore::open(database.clone(), 1, Vec::new()).unwrap());
        commands().iter().for_each(|command| advance(&store, command));
        let (other, (tell, installed)) = (store.clone(), std::sync::mpsc::channel());
        let install = move || {
            other.put(AppliedState::default()).unwrap();
            let _ = tell.send(());
        };
        let mut installing = None;
        let sync = || {
            installing = Some(std::thread::spawn(install));
            // It must wait for the checkpoint, so nothing comes.
            let _ = installed.recv_timeout(std::time::Duration::from_millis(200));
            Ok(())
        };
        store.save(sync).unwrap();
        installing.unwrap().join().unwrap();
        assert_eq!(AppliedState::load(&database).unwrap(), *store.now());
    }

    #[test]
    fn a_state_that_replaces_another_leaves_nothing_of_it() {
        let dir = tempfile::tempdir().unwrap();
        let database = Arc::new(Database::open(&dir.path().join("log")).unwrap());
        let store = StateStore::open(database.clone(), 1, Vec::new()).unwrap();
        let mut states = vec![AppliedState::default()];
        for command in commands() {
            advance(&store, &command);
            states.push((*store.now()).clone());
        }
        for state in states.iter().rev().chain(&states) {
            store.put(state.clone()).unwrap();
            assert_eq!(AppliedState::load(&database).unwrap(), *state);
            assert_eq!(*store.now(), *state);
        }
    }

    #[test]
    fn an_entry_writes_the_rows_that_it_changes_and_no_others() {
        let dir = tempfile::tempdir().unwrap();
        let database = Arc::new(Database::open(&dir.path().join("log")).unwrap());
        let store = StateStore::open(database, 1, Vec::new()).unwrap();
        commands().iter().for_each(|command| advance(&store, command));
        let before = store.now();
        let mut state = (*before).clone();
        state.state =
            apply(&state, 0, &of_subcluster(Operation::Move(moves("refs/heads/boot", 4, 5)))).0;
        let rows = state.take_changed(&before).unwrap();
        let written: Vec<_> = rows.iter().map(|row| (&*row.table, &*row.key)).collect();
        assert_eq!(written, [("state", "applied"), ("refs", "default/refs/heads/boot")]);
    }
}
