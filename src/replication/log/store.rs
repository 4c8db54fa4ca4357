//! openraft's log storage interface.

use std::collections::HashSet;
use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::sync::Arc;

use ecconfigd_repository::{Inbox, InlinePack};
use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{
    Entry, EntryPayload, ErrorSubject, ErrorVerb, LogState, OptionalSend, RaftLogId, RaftLogReader,
    Vote,
};
use parking_lot::Mutex;
use tokio::task;

use super::committed::CommittedEntries;
use super::database::{Database, VOTE, metadata_row};
use super::entry_cache::EntryCache;
use super::leader_append::{EncodedEntry, LeaderAppend, MAX_QUEUED_ENTRIES};
use crate::raft::{LogId, StorageError, Types};

/// The metadata key for the ID of the last purged entry.
pub(super) const PURGED: &str = "purged";
/// The maximum total size of the entries in one append request.
const MAX_SENT_BYTES: usize = 64 << 10;

/// The entries, the vote, and the commit index.
#[derive(Clone)]
pub(crate) struct LogStore {
    database: Arc<Database>,
    cache: Arc<Mutex<EntryCache>>,
    pub(crate) leader_append: Arc<LeaderAppend>,
    /// This member's log ID.
    id: u64,
    vote: Arc<Mutex<Option<Vote<u64>>>>,
    /// Holds the large packs that entries refer to.
    pub(crate) inbox: Arc<Inbox>,
}

impl LogStore {
    /// Packs in `inbox` are retained as long as any entry refers to them.
    pub(crate) fn new(id: u64, database: Arc<Database>, inbox: Arc<Inbox>) -> io::Result<Self> {
        let leader_append = LeaderAppend::start(database.clone())?;
        Ok(Self { database, cache: Arc::default(), leader_append, id, vote: Arc::default(), inbox })
    }

    /// The entries that are waiting to be applied.
    pub(crate) fn committed(&self) -> CommittedEntries {
        CommittedEntries::new(self.cache.clone())
    }

    /// Whether this member is the leader and created these entries. Only the leader creates entries in its term.
    fn are_own_new_entries(&self, entries: &[Entry<Types>]) -> bool {
        let vote = *self.vote.lock();
        let Some(leader) = vote.filter(Vote::is_committed).map(|vote| vote.leader_id) else {
            return false;
        };
        let is_own = |entry: &Entry<Types>| entry.log_id.leader_id == leader;
        leader.node_id == self.id
            && entries.len() <= MAX_QUEUED_ENTRIES
            && entries.iter().all(is_own)
    }

    async fn blocking<T: Send + 'static>(
        &self,
        subject: ErrorSubject<u64>,
        verb: ErrorVerb,
        work: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> Result<T, StorageError> {
        // Preserve the order of operations.
        self.leader_append.wait_all().await;
        let this = self.clone();
        let done = task::spawn_blocking(move || work(&this)).await.map_err(io::Error::other);
        done.flatten().map_err(|error| StorageError::from_io_error(subject, verb, error))
    }
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<Entry<Types>>, StorageError> {
        if let Some(entries) = self.cache.lock().get(&range) {
            return Ok(entries);
        }
        let range = (range.start_bound().cloned(), range.end_bound().cloned());
        self.blocking(ErrorSubject::Logs, ErrorVerb::Read, move |this| this.database.entries(range))
            .await
    }

    /// Limits a batch to what a slow link can carry between two heartbeats, but returns at least one entry. openraft
    /// cancels a slower request and then resends the same batch.
    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry<Types>>, StorageError> {
        let mut entries = self.try_get_log_entries(start..end).await?;
        let mut bytes = 0;
        let is_within_limit = |entry: &&Entry<Types>| {
            bytes += payload_bytes(entry);
            bytes <= MAX_SENT_BYTES
        };
        let sent = entries.iter().take_while(is_within_limit).count();
        entries.truncate(sent.max(1));
        Ok(entries)
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, StorageError> {
        self.blocking(ErrorSubject::Logs, ErrorVerb::Read, |this| {
            let last_purged_log_id = this.database.get(PURGED)?;
            Ok(LogState { last_purged_log_id, last_log_id: last_log_id(&this.database)? })
        })
        .await
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<u64>) -> Result<(), StorageError> {
        let vote = *vote;
        self.blocking(ErrorSubject::Vote, ErrorVerb::Write, move |this| {
            this.database.put(&[metadata_row(VOTE, &vote)?]);
            Ok(())
        })
        .await?;
        *self.vote.lock() = Some(vote);
        Ok(())
    }

    /// Keeps a restarted leader from resuming its term, which openraft would allow. It may have replicated entries
    /// that it never wrote, and would create different entries with the same IDs.
    async fn read_vote(&mut self) -> Result<Option<Vote<u64>>, StorageError> {
        let read = |this: &Self| this.database.get::<Vote<u64>>(VOTE);
        let vote = self.blocking(ErrorSubject::Vote, ErrorVerb::Read, read).await?;
        Ok(vote.map(|vote| match vote.leader_id().node_id == self.id {
            true => Vote::new(vote.leader_id().term, self.id),
            false => vote,
        }))
    }

    /// Keeps the commit index in memory only, because the leader reports it again after a restart.
    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), StorageError> {
        self.cache.lock().committed = committed.map_or(0, |id| id.index);
        Ok(())
    }

    async fn append<I>(
        &mut self,
        entries: I,
        flushed: LogFlushed<Types>,
    ) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = Entry<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry<Types>> = entries.into_iter().collect();
        let failed =
            |error| StorageError::from_io_error(ErrorSubject::Logs, ErrorVerb::Write, error);
        let written = encode(&entries).map_err(failed)?;
        let last = written.last().map(|(index, _)| *index);
        self.leader_append.write(written).await.map_err(failed)?;
        if let Some(last) = last.filter(|_| !self.are_own_new_entries(&entries)) {
            self.leader_append.written(last).await;
        }
        self.cache.lock().append(entries);
        flushed.log_io_completed(Ok(()));
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), StorageError> {
        self.blocking(ErrorSubject::Log(log_id), ErrorVerb::Delete, move |this| {
            this.cache.lock().truncate(log_id.index);
            this.database.remove(log_id.index.., &[]);
            Ok(())
        })
        .await
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), StorageError> {
        self.blocking(ErrorSubject::Log(log_id), ErrorVerb::Delete, move |this| {
            this.cache.lock().purge(log_id.index);
            let purged: Vec<Entry<Types>> = match this.inbox.is_empty() {
                // Avoid blocking all commits while thousands of entries are read needlessly.
                true => Vec::new(),
                false => this.database.entries(..=log_id.index)?,
            };
            this.database.remove(..=log_id.index, &[metadata_row(PURGED, &Some(log_id))?]);
            if packs(&purged).is_empty() {
                return Ok(());
            }
            // The same pack may have been pushed again.
            let remaining: Vec<Entry<Types>> = this.database.entries(..)?;
            let referenced = packs(&remaining);
            let unreferenced: HashSet<&str> =
                packs(&purged).difference(&referenced).copied().collect();
            // A leftover pack only wastes space.
            let _ = this.inbox.remove_unreferenced(|pack| unreferenced.contains(pack));
            Ok(())
        })
        .await
    }
}

pub(crate) fn last_log_id(database: &Database) -> io::Result<Option<LogId>> {
    let last: Option<Entry<Types>> = database.last()?;
    match last {
        Some(entry) => Ok(Some(*entry.get_log_id())),
        None => database.get(PURGED),
    }
}

/// The size of an entry's request and inline packs.
fn payload_bytes(entry: &Entry<Types>) -> usize {
    let EntryPayload::Normal(proposal) = &entry.payload else { return 0 };
    let request = serde_json::to_vec(&proposal.request).map_or(0, |json| json.len());
    request + proposal.packs.values().map(InlinePack::bytes).sum::<usize>()
}

fn encode(entries: &[Entry<Types>]) -> io::Result<Vec<EncodedEntry>> {
    let written = |entry: &Entry<Types>| Ok((entry.log_id.index, serde_json::to_vec(entry)?));
    entries.iter().map(written).collect()
}

/// The packs that these entries refer to but do not contain.
pub(crate) fn packs(entries: &[Entry<Types>]) -> HashSet<&str> {
    let packs = entries.iter().filter_map(|entry| match &entry.payload {
        EntryPayload::Normal(proposal) => Some(proposal.large_packs()),
        _ => None,
    });
    packs.flatten().collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ecconfigd_state::{Operation, RefTransaction};
    use openraft::CommittedLeaderId;
    use openraft::network::{RPCOption, RaftNetwork, RaftNetworkFactory};
    use openraft::raft::AppendEntriesRequest;
    use openraft::storage::{RaftLogStorageExt, RaftStateMachine};
    use openraft::testing::StoreBuilder;
    use tokio::net::TcpListener;
    use tokio::time::timeout;

    use super::*;

    use crate::raft::MemberInfo;
    use crate::tests::idempotency::command;
    use crate::tests::openraft_suite::Builder;
    use crate::transport::NetworkFactory;

    /// Long enough for any operation that is not blocked.
    const SHORT_TIMEOUT: Duration = Duration::from_millis(100);
    const PACK: &str = "0123456789abcdef0123456789abcdef01234567";

    fn log_id(index: u64) -> LogId {
        LogId::new(CommittedLeaderId::new(1, 1), index)
    }

    fn push_entry(index: u64) -> Entry<Types> {
        let change = RefTransaction { pack: Some(PACK.into()), ..RefTransaction::default() };
        let proposal =
            crate::tests::idempotency::proposal(command("default", Operation::Move(change)));
        Entry { log_id: log_id(index), payload: EntryPayload::Normal(proposal) }
    }

    #[tokio::test]
    async fn restarted_leader_does_not_resume_its_term() {
        let (_dir, mut log, _machine) = Builder.build().await.unwrap();
        for (id, expected) in [(log.id, false), (log.id + 1, true)] {
            log.save_vote(&Vote::new_committed(7, id)).await.unwrap();
            let read = log.read_vote().await.unwrap().unwrap();
            assert_eq!((read.leader_id().term, read.leader_id().node_id), (7, id));
            assert_eq!(read.is_committed(), expected);
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn only_a_leaders_own_entries_are_replicated_before_they_are_durable() {
        let (_dir, mut log, _machine) = Builder.build().await.unwrap();
        let id = log.id;
        for (vote, is_own) in [
            (Vote::new_committed(1, id), true),
            (Vote::new(1, id), false),
            (Vote::new_committed(1, id + 1), false),
            (Vote::new_committed(2, id), false),
        ] {
            log.save_vote(&vote).await.unwrap();
            assert_eq!(log.are_own_new_entries(&[push_entry(1)]), is_own, "{vote}");
        }
        log.save_vote(&Vote::new_committed(1, id)).await.unwrap();
        let database = log.database.clone();
        let slow = database.block_writes();
        log.blocking_append([push_entry(1), push_entry(2)]).await.unwrap();
        assert_eq!(log.try_get_log_entries(1..).await.unwrap().len(), 2);
        assert!(timeout(SHORT_TIMEOUT, log.leader_append.written(2)).await.is_err());
        drop(slow);
        log.leader_append.written(2).await;
        assert_eq!(last_log_id(&log.database).unwrap(), Some(log_id(2)));
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn unwritten_entry_is_not_applied() {
        let (_dir, mut log, mut machine) = Builder.build().await.unwrap();
        log.save_vote(&Vote::new_committed(1, log.id)).await.unwrap();
        let database = log.database.clone();
        let slow = database.block_writes();
        let entry = Entry { log_id: log_id(1), payload: EntryPayload::Blank };
        log.blocking_append([entry.clone()]).await.unwrap();
        let state = machine.state.clone();
        let applying = machine.apply([entry]);
        tokio::pin!(applying);
        assert!(timeout(SHORT_TIMEOUT, &mut applying).await.is_err());
        assert_eq!(state.current().applied, None);
        drop(slow);
        applying.await.unwrap();
        assert_eq!(state.current().applied, Some(log_id(1)));
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn unwritten_entry_is_not_reported_as_committed() {
        let (_dir, mut log, machine) = Builder.build().await.unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let key = "sha256//AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=".to_owned();
        let other = MemberInfo { name: "m1".into(), address, key };
        let peers = machine.peers.clone();
        let mut network = NetworkFactory { peers, leader_append: log.leader_append.clone() };
        let mut to_other = network.new_client(2, &other).await;
        let vote = Vote::new_committed(1, log.id);
        log.save_vote(&vote).await.unwrap();
        let database = log.database.clone();
        let slow = database.block_writes();
        log.blocking_append([push_entry(1)]).await.unwrap();
        let request = |committed| AppendEntriesRequest {
            vote,
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: committed,
        };
        let option = || RPCOption::new(Duration::from_secs(60));
        // The peer only accepts the connection and closes it.
        let hung_up = async || drop(listener.accept().await.unwrap());
        let (result, ()) =
            tokio::join!(to_other.append_entries(request(None), option()), hung_up());
        result.unwrap_err();
        let result = to_other.append_entries(request(Some(log_id(1))), option());
        tokio::pin!(result);
        assert!(timeout(SHORT_TIMEOUT, &mut result).await.is_err());
        assert!(timeout(SHORT_TIMEOUT, listener.accept()).await.is_err());
        drop(slow);
        let (result, ()) = tokio::join!(result, hung_up());
        result.unwrap_err();
    }

    #[tokio::test]
    async fn append_request_size_is_limited() {
        let (_dir, mut log, _machine) = Builder.build().await.unwrap();
        let large = |index| {
            let mut entry = push_entry(index);
            if let EntryPayload::Normal(proposal) = &mut entry.payload {
                proposal.packs.insert(PACK.into(), InlinePack::of_bytes(MAX_SENT_BYTES / 5));
                proposal.request.authority.from = "x".repeat(MAX_SENT_BYTES / 5);
            }
            entry
        };
        log.blocking_append((1..=3).map(large).chain((4..=9).map(push_entry))).await.unwrap();
        let mut sent = Vec::new();
        for start in [1, 3, 4] {
            sent.push(log.limited_get_log_entries(start, 10).await.unwrap().len());
        }
        assert_eq!(sent, [2, 7, 6]);
    }

    #[tokio::test]
    async fn pack_is_retained_until_its_last_entry_is_purged() {
        let (dir, mut log, machine) = Builder.build().await.unwrap();
        let inbox = dir.path().join("repo/.inbox");
        for extension in ["idx", "pack"] {
            std::fs::write(inbox.join(format!("{PACK}-1-100.{extension}")), "").unwrap();
        }
        log.blocking_append([push_entry(1), push_entry(2)]).await.unwrap();
        log.purge(log_id(1)).await.unwrap();
        assert!(machine.inbox.find(PACK).is_some());
        log.purge(log_id(2)).await.unwrap();
        assert!(machine.inbox.find(PACK).is_none());
    }
}
