//! Shutting down a member: it transfers leadership, and requests that wait for other members time out.

use std::time::Duration;

use ecconfigd_base::message::Message;
use openraft::rt::WatchReceiver;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use super::member::Member;
use crate::Error;
use crate::leadership::transfer;

/// Timeout for a commit after leadership has been transferred.
const LAST_COMMITS_TIMEOUT: Duration = Duration::from_secs(3);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long closing waits for the entry being applied. A stuck entry must not prevent the final checkpoint.
const LAST_ENTRY_TIMEOUT: Duration = Duration::from_millis(500);

/// The deadline for requests that wait for other members. It is set only during shutdown.
pub(super) struct ShutdownDeadline {
    stage: watch::Sender<Stage>,
}

#[derive(Clone, Copy)]
enum Stage {
    Running,
    /// Each commit gets the time `limit`, from `since` or from its own start, whichever is later.
    Stopping {
        since: Instant,
        limit: Duration,
    },
    /// All waiting requests fail immediately.
    Closing,
}

impl ShutdownDeadline {
    pub(super) fn new() -> Self {
        Self { stage: watch::Sender::new(Stage::Running) }
    }

    fn begin(&self, limit: Duration) {
        self.stage.send_replace(Stage::Stopping { since: Instant::now(), limit });
    }

    fn close(&self) {
        self.stage.send_replace(Stage::Closing);
    }

    /// Returns when the deadline for work that starts now has passed.
    async fn ended(&self) {
        let started = Instant::now();
        let mut stage = self.stage.subscribe();
        loop {
            let current = *stage.borrow_and_update();
            let expired = async {
                match current {
                    Stage::Running => std::future::pending().await,
                    Stage::Stopping { since, limit } => {
                        sleep_until(started.max(since) + limit).await
                    }
                    Stage::Closing => {}
                }
            };
            tokio::select! {
                () = expired => return,
                _ = stage.changed() => {}
            }
        }
    }
}

impl Member {
    /// Transfers leadership and sets a deadline for pending commits. A standalone server depends on no other member,
    /// so it finishes its commits without a deadline.
    pub(super) async fn prepare_stop(&self) {
        if self.members().len() < 2 {
            return;
        }
        transfer::before_stop(self).await;
        self.shutdown.begin(LAST_COMMITS_TIMEOUT);
    }

    /// Fails all waiting requests, stops openraft, and writes a last checkpoint.
    pub(super) async fn stop(&self) {
        self.shutdown.close();
        let machine = self.machine.clone();
        let closed = async {
            let _ = self.raft.shutdown().await;
            // A client gets its response just before its entry counts as applied. Without this wait, the
            // checkpoint could miss an acknowledged entry, and the next start would replay it.
            drop(timeout(LAST_ENTRY_TIMEOUT, machine.apply_lock.lock()).await);
            let _ = machine.checkpoint().await;
        };
        // Giving up loses nothing, because the next start replays what the checkpoint would have saved.
        let _ = timeout(CLOSE_TIMEOUT, closed).await;
    }

    /// Waits until openraft stops on its own, and returns the cause.
    pub(super) async fn failed(&self) -> String {
        let mut metrics = self.raft.metrics();
        let ended = tokio::select! {
            ended = metrics.wait_until(|latest| latest.running_state.is_err()) => ended,
            cause = self.machine.state.log_failed() => return cause,
        };
        if let Ok(latest) = ended
            && let Err(cause) = &latest.running_state
        {
            return cause.to_string();
        }
        "internal error: replication stopped unexpectedly".into()
    }

    /// The result of `work`, or an error if the shutdown deadline passes first.
    pub(super) async fn until_stopped<T>(
        &self,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        tokio::select! {
            biased;
            () = self.shutdown.ended() => Err(Error::OutcomeUnknown(Message::new(
                "this server is shutting down, and the change may or may not have been committed; check \
                 before you retry"
            ))),
            done = work => done,
        }
    }

    /// Like [`Self::until_stopped`], for a thread that may block.
    pub(super) fn block_on<T>(
        &self,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        self.runtime.block_on(self.until_stopped(work))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn closing_ends_all_waits() {
        let deadline = ShutdownDeadline::new();
        let ended = deadline.ended();
        tokio::pin!(ended);
        assert!(timeout(Duration::from_millis(10), &mut ended).await.is_err());
        deadline.begin(Duration::from_secs(600));
        assert!(timeout(Duration::from_millis(10), &mut ended).await.is_err());
        deadline.close();
        ended.await;
    }

    #[tokio::test]
    async fn commit_started_during_shutdown_gets_the_full_timeout() {
        const TIME: Duration = Duration::from_millis(200);
        let deadline = ShutdownDeadline::new();
        deadline.begin(TIME);
        deadline.ended().await;
        assert!(timeout(TIME / 2, deadline.ended()).await.is_err());
    }
}
