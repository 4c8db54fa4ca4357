//! openraft's log storage interface.

use std::collections::HashSet;
use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::sync::Arc;

use ecconfigd_repository::{Inbox, InlinePack};
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{EntryPayload, LogState, OptionalSend, RaftLogReader};
use parking_lot::Mutex;
use tokio::task;

use super::append_queue::{AppendQueue, EncodedEntry};
use super::committed::CommittedEntries;
use super::database::{Database, VOTE, metadata_row};
use super::entry_cache::EntryCache;
use crate::raft::{LogId, RaftEntry, Types, Vote};

/// The metadata key for the ID of the last purged entry.
pub(super) const PURGED: &str = "purged";
/// The maximum total size of the entries in one append request.
const MAX_SENT_BYTES: usize = 64 << 10;

/// The entries, the vote, and the commit index.
#[derive(Clone)]
pub(crate) struct LogStore {
    database: Arc<Database>,
    cache: Arc<Mutex<EntryCache>>,
    pub(crate) append_queue: Arc<AppendQueue>,
    /// A copy of the stored vote, which openraft reads while it replicates.
    vote: Arc<Mutex<Option<Vote>>>,
    /// Holds the large packs that entries refer to.
    pub(crate) inbox: Arc<Inbox>,
}

impl LogStore {
    /// Packs in `inbox` are retained as long as any entry refers to them.
    pub(crate) fn new(database: Arc<Database>, inbox: Arc<Inbox>) -> io::Result<Self> {
        let append_queue = AppendQueue::start(database.clone())?;
        let vote = Arc::new(Mutex::new(database.get(VOTE)?));
        Ok(Self { database, cache: Arc::default(), append_queue, vote, inbox })
    }

    /// The entries that are waiting to be applied.
    pub(crate) fn committed(&self) -> CommittedEntries {
        CommittedEntries::new(self.cache.clone())
    }

    /// Runs `work` on a thread that may block, once the queued entries are written.
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        // Otherwise a read would miss them, and they would be written after a truncation that should remove them.
        self.append_queue.wait_all().await;
        let this = self.clone();
        task::spawn_blocking(move || work(&this)).await?
    }

    /// Deletes the packs that only these purged entries have referred to. Blocks.
    fn remove_packs_of(&self, purged: &[RaftEntry]) -> io::Result<()> {
        let candidates = large_packs_of(purged);
        if candidates.is_empty() {
            return Ok(());
        }

        // The same pack may have been pushed again.
        let remaining: Vec<RaftEntry> = self.database.entries(..)?;
        let referenced = large_packs_of(&remaining);
        // A leftover pack only wastes space.
        let _ = self
            .inbox
            .remove_unreferenced(|pack| candidates.contains(pack) && !referenced.contains(pack));
        Ok(())
    }
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<RaftEntry>> {
        if let Some(entries) = self.cache.lock().get(&range) {
            return Ok(entries);
        }
        let range = (range.start_bound().cloned(), range.end_bound().cloned());
        self.blocking(move |this| this.database.entries(range)).await
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(*self.vote.lock())
    }

    /// Limits a batch to what a slow link can carry between two heartbeats, but returns at least one entry. A slower
    /// request times out, and openraft then resends the same batch.
    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> io::Result<Vec<RaftEntry>> {
        let mut entries = self.try_get_log_entries(start..end).await?;
        let mut bytes = 0;
        let mut fitting = 0;
        for entry in &entries {
            bytes += payload_bytes(entry);
            if bytes > MAX_SENT_BYTES {
                break;
            }
            fitting += 1;
        }
        entries.truncate(fitting.max(1));
        Ok(entries)
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        self.blocking(|this| {
            let last_purged_log_id = this.database.get(PURGED)?;
            Ok(LogState { last_purged_log_id, last_log_id: last_log_id(&this.database)? })
        })
        .await
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let vote = *vote;
        self.blocking(move |this| {
            this.database.put(&[metadata_row(VOTE, &vote)?]);
            Ok(())
        })
        .await?;
        // The copy changes last, so that no reader sees a vote that a crash could undo.
        *self.vote.lock() = Some(vote);
        Ok(())
    }

    /// Keeps the commit index in memory only, because the leader reports it again after a restart.
    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        self.cache.lock().committed = committed.map_or(0, |id| id.index);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = RaftEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<RaftEntry> = entries.into_iter().collect();
        let on_durable = Box::new(move || flushed.io_completed(Ok(())));
        self.append_queue.write(encode(&entries)?, on_durable).await?;
        // The cache lets openraft read and replicate the entries while they are still being written.
        self.cache.lock().append(entries);
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let from = last.map_or(0, |id| id.index + 1);
        self.blocking(move |this| {
            this.cache.lock().truncate(from);
            this.database.remove(from.., &[]);
            Ok(())
        })
        .await
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        self.blocking(move |this| {
            this.cache.lock().purge(log_id.index);
            // The entries are read only to find their packs in the inbox.
            let purged: Vec<RaftEntry> = if this.inbox.is_empty() {
                // Avoid blocking all commits while thousands of entries are read needlessly.
                Vec::new()
            } else {
                this.database.entries(..=log_id.index)?
            };
            this.database.remove(..=log_id.index, &[metadata_row(PURGED, &Some(log_id))?]);
            // The packs go last, so that a crash leaves no entry without its pack.
            this.remove_packs_of(&purged)
        })
        .await
    }
}

/// The ID of the last entry, even if it has been purged. Blocks.
pub(crate) fn last_log_id(database: &Database) -> io::Result<Option<LogId>> {
    let last: Option<RaftEntry> = database.last()?;
    match last {
        Some(entry) => Ok(Some(entry.log_id)),
        None => database.get(PURGED),
    }
}

/// The size of an entry's request and inline packs.
fn payload_bytes(entry: &RaftEntry) -> usize {
    let EntryPayload::Normal(proposal) = &entry.payload else { return 0 };
    let request = serde_json::to_vec(&proposal.request).map_or(0, |json| json.len());
    request + proposal.packs.values().map(InlinePack::bytes).sum::<usize>()
}

fn encode(entries: &[RaftEntry]) -> io::Result<Vec<EncodedEntry>> {
    let written = |entry: &RaftEntry| Ok((entry.log_id.index, serde_json::to_vec(entry)?));
    entries.iter().map(written).collect()
}

/// The packs that these entries refer to but do not contain.
pub(crate) fn large_packs_of(entries: &[RaftEntry]) -> HashSet<&str> {
    let packs = entries.iter().filter_map(|entry| match &entry.payload {
        EntryPayload::Normal(proposal) => Some(proposal.large_packs()),
        _ => None,
    });
    packs.flatten().collect()
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::time::Duration;

    use ecconfigd_state::{Operation, RefTransaction};
    use openraft::storage::RaftLogStorageExt;
    use openraft::testing::log::StoreBuilder;
    use openraft::vote::leader_id_adv::LeaderId;

    use tokio::time::timeout;

    use super::*;

    use crate::tests::idempotency::command;
    use crate::tests::openraft_suite::Builder;

    /// Long enough for any operation that is not blocked.
    const SHORT_TIMEOUT: Duration = Duration::from_millis(100);
    const PACK: &str = "0123456789abcdef0123456789abcdef01234567";

    fn log_id(index: u64) -> LogId {
        LogId::new(LeaderId { term: 1, node_id: 1 }, index)
    }

    fn push_entry(index: u64) -> RaftEntry {
        let change = RefTransaction { pack: Some(PACK.into()), ..RefTransaction::default() };
        let proposal =
            crate::tests::idempotency::proposal(command("default", Operation::Move(change)));
        RaftEntry { log_id: log_id(index), payload: EntryPayload::Normal(proposal) }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn unwritten_entry_can_be_replicated_but_is_neither_acknowledged_nor_applied() {
        let (_dir, mut log, machine) = Builder.build().await.unwrap();
        let mut reader = log.clone();
        let database = log.database.clone();
        let slow = database.block_writes();
        let entry = RaftEntry { log_id: log_id(1), payload: EntryPayload::Blank };
        let mut acknowledged = pin!(log.blocking_append([entry.clone()]));
        assert!(timeout(SHORT_TIMEOUT, &mut acknowledged).await.is_err());
        assert_eq!(reader.try_get_log_entries(1..).await.unwrap().len(), 1);
        let mut applied = pin!(machine.apply_committed(entry));
        assert!(timeout(SHORT_TIMEOUT, &mut applied).await.is_err());
        assert_eq!(machine.state.current().applied, None);
        drop(slow);
        acknowledged.await.unwrap();
        applied.await.unwrap();
        assert_eq!(last_log_id(&database).unwrap(), Some(log_id(1)));
        assert_eq!(machine.state.current().applied, Some(log_id(1)));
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
        std::fs::create_dir_all(&inbox).unwrap();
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
