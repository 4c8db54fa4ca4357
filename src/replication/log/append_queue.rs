//! The thread that appends entries to the local log. openraft does not wait for it, so a leader replicates its entries
//! while it is still writing them.

use std::sync::Arc;
use std::{io, thread};

use ecconfigd_base::supervisor;
use tokio::sync::{mpsc, watch};

use super::database::Database;
use super::wal::OnDurable;

const MAX_QUEUED_ENTRIES: usize = 32;

/// The index and JSON of an entry.
pub(super) type EncodedEntry = (u64, Vec<u8>);

struct Batch {
    entries: Vec<EncodedEntry>,
    on_durable: OnDurable,
}

/// The queue of entries that are not durable yet.
pub(crate) struct AppendQueue {
    queue: mpsc::Sender<Batch>,
    /// The half-open range of indexes that are not durable yet.
    range: watch::Sender<Option<(u64, u64)>>,
}

impl AppendQueue {
    /// Starts the writer thread, which exits when the returned handle is dropped.
    pub(crate) fn start(database: Arc<Database>) -> io::Result<Arc<Self>> {
        let (queue, entries) = mpsc::channel(MAX_QUEUED_ENTRIES);
        let this = Arc::new(Self { queue, range: watch::Sender::new(None) });
        let range = this.range.clone();
        thread::Builder::new().name("log".into()).spawn(supervisor::finite_thread(
            "log writer",
            move || {
                let _failure = FailOnPanic(&database);
                write_all(entries, &database, &range);
            },
        ))?;
        Ok(this)
    }

    /// Queues entries that continue the log without a gap. Waits for the disk if the queue is full.
    pub(super) async fn write(
        &self,
        entries: Vec<EncodedEntry>,
        on_durable: OnDurable,
    ) -> io::Result<()> {
        let (Some(&(first, _)), Some(&(last, _))) = (entries.first(), entries.last()) else {
            self.wait_all().await;
            on_durable();
            return Ok(());
        };
        let end = last + 1;
        if (*self.range.borrow()).is_some_and(|(from, _)| end - from > MAX_QUEUED_ENTRIES as u64) {
            self.wait_all().await;
        }
        self.range.send_modify(|range| *range = Some((range.map_or(first, |(from, _)| from), end)));
        self.queue.send(Batch { entries, on_durable }).await.map_err(|_| {
            io::Error::other(
                "internal error: the thread that writes the replication log has exited",
            )
        })
    }

    /// Waits until the entry at this index is durable, if it is in the log.
    pub(crate) async fn written(&self, index: u64) {
        // The sender lives as long as `self`.
        let _ = self
            .range
            .subscribe()
            .wait_for(|range| range.is_none_or(|(from, _)| from > index))
            .await;
    }

    /// Waits until the currently queued entries are durable. It ignores later ones, because the queue may never empty.
    pub(super) async fn wait_all(&self) {
        let range = *self.range.borrow();
        if let Some((_, end)) = range {
            self.written(end - 1).await;
        }
    }
}

/// Makes the server exit if the writer thread panics. Otherwise callers would wait for it forever.
struct FailOnPanic<'a>(&'a Database);

impl Drop for FailOnPanic<'_> {
    fn drop(&mut self) {
        if thread::panicking() {
            self.0
                .fail("internal error: the thread that writes the replication log panicked".into());
        }
    }
}

fn write_all(
    mut queue: mpsc::Receiver<Batch>,
    database: &Database,
    range: &watch::Sender<Option<(u64, u64)>>,
) {
    let mut batches = Vec::new();
    while queue.blocking_recv_many(&mut batches, MAX_QUEUED_ENTRIES) > 0 {
        let mut entries = Vec::new();
        let mut callbacks = Vec::new();
        for batch in batches.drain(..) {
            entries.extend(batch.entries);
            callbacks.push(batch.on_durable);
        }
        let Some(end) = entries.last().map(|(last, _)| last + 1) else { continue };
        let range = range.clone();
        database.append(&entries, move || {
            range.send_modify(|range| {
                *range = range.filter(|&(_, to)| to > end).map(|(_, to)| (end, to));
            });
            for on_durable in callbacks {
                on_durable();
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::{Value, json};
    use tokio::time::timeout;

    use super::*;

    /// Whether the future completes without waiting.
    async fn is_ready(future: impl Future<Output = ()>) -> bool {
        timeout(Duration::ZERO, future).await.is_ok()
    }

    fn entries(indexes: std::ops::Range<u64>) -> Vec<EncodedEntry> {
        indexes.map(|index| (index, json!({ "index": index }).to_string().into_bytes())).collect()
    }

    fn stored_indexes(database: &Database) -> Vec<u64> {
        let entries = database.entries::<Value>(..).unwrap();
        entries.iter().map(|entry| entry["index"].as_u64().unwrap()).collect()
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn queued_entries_are_not_reported_as_written() {
        let dir = tempfile::tempdir().unwrap();
        let database = Arc::new(Database::open(&dir.path().join("log")).unwrap());
        let append_queue = AppendQueue::start(database.clone()).unwrap();
        assert!(is_ready(append_queue.wait_all()).await);
        let slow = database.block_writes();
        for part in [5..7, 7..8] {
            append_queue.write(entries(part), Box::new(|| ())).await.unwrap();
        }
        assert!(is_ready(append_queue.written(4)).await);
        assert!(!is_ready(append_queue.written(5)).await);
        assert!(!is_ready(append_queue.wait_all()).await);
        drop(slow);
        append_queue.written(7).await;
        append_queue.wait_all().await;
        assert_eq!(stored_indexes(&database), [5, 6, 7]);
    }

    #[tokio::test]
    async fn wait_all_ignores_entries_queued_later() {
        let dir = tempfile::tempdir().unwrap();
        let database = Arc::new(Database::open(&dir.path().join("log")).unwrap());
        let append_queue = AppendQueue::start(database).unwrap();
        append_queue.range.send_replace(Some((5, 7)));
        let all = append_queue.wait_all();
        tokio::pin!(all);
        assert!(!is_ready(&mut all).await);
        append_queue.range.send_replace(Some((6, 9)));
        assert!(!is_ready(&mut all).await);
        append_queue.range.send_replace(Some((7, 9)));
        assert!(is_ready(&mut all).await);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn write_waits_when_the_queue_is_full() {
        let dir = tempfile::tempdir().unwrap();
        let database = Arc::new(Database::open(&dir.path().join("log")).unwrap());
        let append_queue = AppendQueue::start(database.clone()).unwrap();
        let slow = database.block_writes();
        let limit = MAX_QUEUED_ENTRIES as u64;
        append_queue.write(entries(0..limit), Box::new(|| ())).await.unwrap();
        let more = append_queue.write(entries(limit..limit + 1), Box::new(|| ()));
        tokio::pin!(more);
        assert!(timeout(Duration::ZERO, &mut more).await.is_err());
        drop(slow);
        more.await.unwrap();
        append_queue.wait_all().await;
        assert_eq!(stored_indexes(&database), (0..=limit).collect::<Vec<_>>());
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn writer_panic_fails_the_log() {
        let dir = tempfile::tempdir().unwrap();
        let database = Arc::new(Database::open(&dir.path().join("log")).unwrap());
        let append_queue = AppendQueue::start(database.clone()).unwrap();
        database.stop_wal();
        append_queue.write(entries(5..7), Box::new(|| ())).await.unwrap();
        assert!(database.failed().await.contains("panicked"));
    }
}
