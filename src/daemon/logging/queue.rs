//! A bounded queue between the logging threads and the writer thread.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};
use std::{io, thread};

use ecconfigd_base::supervisor;
use prometheus_client::metrics::counter::Counter;
use tracing::Level;

/// Maximum number of queued messages.
const CAPACITY: usize = 4096;
/// The queue limit for request logs and debug output. The rest is reserved for errors, warnings and the audit trail.
const VERBOSE_CAPACITY: usize = CAPACITY * 3 / 4;
/// A stalled log must not delay the exit for longer than this.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// The number of messages that are queued or being written.
#[derive(Default)]
pub(super) struct Backlog(AtomicUsize);

impl Backlog {
    /// Blocks until the queue is empty, for at most [`FLUSH_TIMEOUT`].
    pub(super) fn wait_until_empty(&self) {
        let start = Instant::now();
        while self.len() > 0 && start.elapsed() < FLUSH_TIMEOUT {
            thread::sleep(Duration::from_millis(1));
        }
    }

    fn len(&self) -> usize {
        self.0.load(Ordering::Acquire)
    }
}

/// The sending side, which never blocks.
pub(super) struct Queue<T> {
    /// Bounded by `backlog`.
    sender: Sender<T>,
    backlog: Arc<Backlog>,
    dropped: Counter,
}

impl<T: Send + 'static> Queue<T> {
    /// Starts the thread that calls `write` for each message. `dropped` counts the messages lost to a full queue.
    /// Once the queue has drained, `report` is called with the number of lost messages.
    pub(super) fn start(
        mut write: impl FnMut(T) + Send + 'static,
        dropped: Counter,
        report: impl Fn(u64) + Send + 'static,
    ) -> io::Result<Self> {
        let (sender, messages) = channel();
        let queue = Self { sender, backlog: Arc::default(), dropped: dropped.clone() };
        let backlog = queue.backlog();
        thread::Builder::new().name("logging".into()).spawn(supervisor::finite_thread(
            "logging",
            move || {
                let mut reported = 0;
                for message in messages {
                    write(message);
                    let total = dropped.get();
                    // The report is a log message itself, so it needs room in the queue.
                    if total > reported && backlog.len() <= CAPACITY / 2 {
                        report(total - reported);
                        reported = total;
                    }
                    backlog.0.fetch_sub(1, Ordering::Release);
                }
            },
        ))?;
        Ok(queue)
    }

    /// Queues a message, or counts it as dropped if the queue is full for its level.
    pub(super) fn push(&self, level: Level, message: T) {
        let limit = if level <= Level::INFO { CAPACITY } else { VERBOSE_CAPACITY };
        let reserve = |length| (length < limit).then_some(length + 1);
        let reserved = self.backlog.0.try_update(Ordering::AcqRel, Ordering::Acquire, reserve);
        if reserved.is_err() || self.sender.send(message).is_err() {
            self.dropped.inc();
        }
    }

    pub(super) fn backlog(&self) -> Arc<Backlog> {
        self.backlog.clone()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::sync_channel;

    use super::*;

    #[test]
    fn stalled_writer_drops_verbose_messages_first_and_reports_the_loss_once() {
        let (write, written) = sync_channel(0);
        let (report, reports) = channel();
        let write = move |level| write.send(level).unwrap();
        let report = move |count| report.send(count).unwrap();
        let queue = Queue::start(write, Counter::default(), report).unwrap();
        for level in [Level::DEBUG, Level::INFO] {
            (0..CAPACITY).for_each(|_| queue.push(level, level));
        }
        drop(queue);
        let written: Vec<Level> = written.iter().collect();
        assert_eq!(written.len(), CAPACITY);
        assert_eq!(written.iter().position(|level| *level == Level::INFO), Some(VERBOSE_CAPACITY));
        assert_eq!(reports.iter().collect::<Vec<_>>(), [CAPACITY as u64]);
    }
}
