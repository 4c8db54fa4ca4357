//! The thread that appends entries to the local log. openraft does not wait for it, so a leader replicates its entries
//! while it is still writing them.

use std::sync::Arc;
use std::{io, thread};

use ecconfigd_base::supervisor;
use tokio::sync::{mpsc, watch};

use super::database::Database;
use super::wal::OnDurable;

/// How far openraft may get ahead of the disk. Without a bound, entries would pile up in memory while it hangs.
const MAX_QUEUED_ENTRIES: usize = 32;

/// The index and JSON of an entry.
pub(super) type EncodedEntry = (u64, Vec<u8>);

struct Batch {
    entries: Vec<EncodedEntry>,
    on_durable: OnDurable,
}

/// The indexes of the entries that are not durable yet. The range is never empty.
#[derive(Clone, Copy)]
struct Unwritten {
    first: u64,
    /// The index after the last entry.
    end: u64,
}

/// The queue of entries that are not durable yet.
pub(crate) struct AppendQueue {
    queue: mpsc::Sender<Batch>,
    unwritten: watch::Sender<Option<Unwritten>>,
}

impl AppendQueue {
    /// Starts the writer thread, which exits when the returned handle is dropped.
    pub(crate) fn start(database: Arc<Database>) -> io::Result<Arc<Self>> {
        let (queue, batches) = mpsc::channel(MAX_QUEUED_ENTRIES);
        let this = Arc::new(Self { queue, unwritten: watch::Sender::new(None) });
        let unwritten = this.unwritten.clone();
        thread::Builder::new().name("log".into()).spawn(supervisor::finite_thread(
            "log writer",
            move || {
                let _failure = FailOnPanic(&database);
                write_all(batches, &database, &unwritten);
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
            // openraft takes the callback to mean that all earlier entries are durable too.
            self.wait_all().await;
            on_durable();
            return Ok(());
        };
        let end = last + 1;

        let queued = *self.unwritten.borrow();
        if queued.is_some_and(|queued| end - queued.first > MAX_QUEUED_ENTRIES as u64) {
            self.wait_all().await;
        }

        // Extend the range before sending. The writer could otherwise finish first, and nothing would clear the range.
        self.unwritten.send_modify(|unwritten| match unwritten {
            Some(range) => range.end = end,
            None => *unwritten = Some(Unwritten { first, end }),
        });
        self.queue.send(Batch { entries, on_durable }).await.map_err(|_| {
            io::Error::other(
                "internal error: the thread that writes the replication log has exited",
            )
        })
    }

    /// Waits until the entry at this index is durable, if it is in the log.
    pub(crate) async fn wait_until_durable(&self, index: u64) {
        let mut unwritten = self.unwritten.subscribe();
        // The sender lives as long as `self`.
        let _ = unwritten.wait_for(|range| range.is_none_or(|range| range.first > index)).await;
    }

    /// Waits until the currently queued entries are durable. It ignores later ones, because the queue may never empty.
    pub(super) async fn wait_all(&self) {
        let unwritten = *self.unwritten.borrow();
        if let Some(range) = unwritten {
            self.wait_until_durable(range.end - 1).await;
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

/// Writes until the queue is closed. All waiting batches become one write, so that they share its fsync.
fn write_all(
    mut queue: mpsc::Receiver<Batch>,
    database: &Database,
    unwritten: &watch::Sender<Option<Unwritten>>,
) {
    let mut batches = Vec::new();
    while queue.blocking_recv_many(&mut batches, MAX_QUEUED_ENTRIES) > 0 {
        let mut entries = Vec::new();
        let mut callbacks = Vec::new();
        for batch in batches.drain(..) {
            entries.extend(batch.entries);
            callbacks.push(batch.on_durable);
        }
        let Some(&(last, _)) = entries.last() else { continue };
        let written_end = last + 1;

        let unwritten = unwritten.clone();
        database.append(&entries, move || {
            unwritten.send_modify(|unwritten| match unwritten {
                // More entries were queued during the write.
                Some(range) if range.end > written_end => range.first = written_end,
                _ => *unwritten = None,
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
        assert!(is_ready(append_queue.wait_until_durable(4)).await);
        assert!(!is_ready(append_queue.wait_until_durable(5)).await);
        assert!(!is_ready(append_queue.wait_all()).await);
        drop(slow);
        append_queue.wait_until_durable(7).await;
        append_queue.wait_all().await;
        assert_eq!(stored_indexes(&database), [5, 6, 7]);
    }

    #[tokio::test]
    async fn wait_all_ignores_entries_queued_later() {
        let dir = tempfile::tempdir().unwrap();
        let database = Arc::new(Database::open(&dir.path().join("log")).unwrap());
        let append_queue = AppendQueue::start(database).unwrap();
        append_queue.unwritten.send_replace(Some(Unwritten { first: 5, end: 7 }));
        let all = append_queue.wait_all();
        tokio::pin!(all);
        assert!(!is_ready(&mut all).await);
        append_queue.unwritten.send_replace(Some(Unwritten { first: 6, end: 9 }));
        assert!(!is_ready(&mut all).await);
        append_queue.unwritten.send_replace(Some(Unwritten { first: 7, end: 9 }));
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
