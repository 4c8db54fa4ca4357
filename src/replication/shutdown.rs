//! The stop of a member: it hands over, and whoever waits for the other members gives up.

use std::time::Duration;

use ecconfigd_repository::Error;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use super::member::Member;

/// Time limit for a commit once another member leads.
const LAST_COMMITS_TIME: Duration = Duration::from_secs(3);
/// Time limit for closing the log.
const CLOSE_TIME: Duration = Duration::from_secs(2);
/// How much of that time the entry that is being applied may take. One that is stuck must not prevent the
/// last checkpoint.
const LAST_ENTRY_TIME: Duration = Duration::from_millis(500);

/// Until when to wait for the other members; there is no limit while the server runs.
pub(super) struct ShutdownDeadline(watch::Sender<Stage>);

#[derive(Clone, Copy)]
enum Stage {
    Running,
    /// Each commit has so much time, from this moment or from its own beginning on.
    Stopping(Instant, Duration),
    /// Nobody waits any longer.
    Closing,
}

impl ShutdownDeadline {
    pub(super) fn new() -> Self {
        Self(watch::Sender::new(Stage::Running))
    }

    fn begin(&self, time: Duration) {
        self.0.send_replace(Stage::Stopping(Instant::now(), time));
    }

    fn close(&self) {
        self.0.send_replace(Stage::Closing);
    }

    /// Returns when the time for what begins now is over.
    async fn ended(&self) {
        let begun = Instant::now();
        let mut stage = self.0.subscribe();
        loop {
            let now = *stage.borrow_and_update();
            let over = async {
                match now {
                    Stage::Running => std::future::pending().await,
                    Stage::Stopping(since, time) => sleep_until(begun.max(since) + time).await,
                    Stage::Closing => {}
                }
            };
            tokio::select! {
                () = over => return,
                _ = stage.changed() => {}
            }
        }
    }
}

impl Member {
    /// Prepares the stop: another member takes over, and what is not committed soon is given up. A server
    /// that stands alone waits for nobody, and finishes what it has begun.
    pub(super) async fn prepare_stop(&self) {
        if self.members().len() < 2 {
            return;
        }
        if self.is_leader() {
            self.leadership.transfer_before_stop().await;
        }
        self.shutdown.begin(LAST_COMMITS_TIME);
    }

    /// Closes the log.
    pub(super) async fn stop(&self) {
        self.shutdown.close();
        let machine = self.machine.clone();
        let closed = async {
            let _ = self.raft.shutdown().await;
            // A client gets its response just before its entry counts as applied. Without this wait, the
            // checkpoint could miss an acknowledged entry, and the next start would replay it.
            drop(timeout(LAST_ENTRY_TIME, machine.apply_lock.lock()).await);
            let _ = machine.checkpoint().await;
        };
        let _ = timeout(CLOSE_TIME, closed).await;
    }

    /// Returns the cause when openraft has stopped by itself.
    pub(super) async fn failed(&self) -> String {
        let mut metrics = self.raft.metrics();
        let ended = tokio::select! {
            ended = metrics.wait_for(|now| now.running_state.is_err()) => ended,
            cause = self.machine.state.log_failed() => return cause,
        };
        let cause =
            ended.ok().and_then(|now| now.running_state.as_ref().err().map(ToString::to_string));
        cause.unwrap_or_else(|| "it has been closed".into())
    }

    /// The result of `work`, or an error if the server stops before.
    pub(super) async fn until_stopped<T>(
        &self,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        tokio::select! {
            biased;
            () = self.shutdown.ended() => Err(Error::OutcomeUnknown(String::from(
                "this server stops, and the others have not said in time what came of it: \
                 it may or may not have been made, look before you try again"
            ))),
            done = work => done,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn nobody_waits_longer_than_the_last_deadline() {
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
    async fn a_commit_that_begins_during_the_stop_has_its_time_too() {
        const TIME: Duration = Duration::from_millis(200);
        let deadline = ShutdownDeadline::new();
        deadline.begin(TIME);
        deadline.ended().await;
        assert!(timeout(TIME / 2, deadline.ended()).await.is_err());
    }
}
