//! The local requests that wait for the outcome of a change. The state machine resolves them directly, because a
//! success need not wait for the leader's response, and that response lacks the cause of a local failure.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::entry::CommandResult;
use crate::Error;

#[derive(Default)]
pub(crate) struct PendingProposals {
    by_nonce: Mutex<HashMap<u64, oneshot::Sender<Result<CommandResult, Error>>>>,
}

/// A pending request. Dropping it cancels the wait.
pub(super) struct AwaitedProposal {
    all: Arc<PendingProposals>,
    /// The nonce of the request ID.
    nonce: u64,
    outcome: oneshot::Receiver<Result<CommandResult, Error>>,
}

impl PendingProposals {
    pub(super) fn register(self: &Arc<Self>, nonce: u64) -> AwaitedProposal {
        let (sender, outcome) = oneshot::channel();
        self.by_nonce.lock().insert(nonce, sender);
        AwaitedProposal { all: self.clone(), nonce, outcome }
    }

    /// Resolves the request with this nonce, if it is waiting on this member.
    pub(crate) fn resolve(&self, nonce: u64, outcome: Result<CommandResult, Error>) {
        if let Some(sender) = self.by_nonce.lock().remove(&nonce) {
            // The client may have just disconnected.
            let _ = sender.send(outcome);
        }
    }
}

impl AwaitedProposal {
    /// Waits for the result of the change, which can arrive in two ways: directly from this member's state machine, or
    /// from `committed`, which submits the entry and yields the log's response. The direct result is preferred.
    ///
    /// # Errors
    /// The reason why this server abandoned the change, or the error of `committed`.
    pub(super) async fn outcome(
        mut self,
        committed: impl Future<Output = Result<CommandResult, Error>>,
    ) -> Result<CommandResult, Error> {
        let mut committed = pin!(committed);
        let outcome = tokio::select! {
            biased;
            Ok(outcome) = &mut self.outcome => outcome,
            result = &mut committed => {
                let result = result?;
                // The state machine runs on another thread, so both may have arrived since the first branch was polled.
                return self.outcome.try_recv().unwrap_or(Ok(result));
            }
        };
        if outcome.is_err() {
            // The log responds after a checkpoint. Until then, a restart would replay the abandoned change.
            committed.await?;
        }
        outcome
    }
}

impl Drop for AwaitedProposal {
    fn drop(&mut self) {
        self.all.by_nonce.lock().remove(&self.nonce);
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_repository::Error::DiskFull;

    use super::*;

    #[tokio::test]
    async fn request_receives_only_its_own_outcome() {
        let all = Arc::new(PendingProposals::default());
        let one = all.register(1);
        let other = all.register(2);
        all.resolve(0, Ok(CommandResult::Failed));
        all.resolve(one.nonce, Ok(CommandResult::Failed));
        assert_eq!(one.outcome(std::future::pending()).await.unwrap(), CommandResult::Failed);
        assert!(all.by_nonce.lock().contains_key(&other.nonce));
    }

    #[tokio::test]
    async fn cause_of_a_failure_is_kept_if_it_arrives_with_the_response() {
        let all = Arc::new(PendingProposals::default());
        let pending = all.register(3);
        let nonce = pending.nonce;
        let committed = async {
            all.resolve(nonce, Err(DiskFull.into()));
            Ok(CommandResult::Failed)
        };
        let outcome = pending.outcome(committed).await;
        assert!(matches!(outcome, Err(Error::Repository(DiskFull))), "{outcome:?}");
    }

    #[tokio::test]
    async fn failure_that_the_log_has_not_recorded_is_an_unknown_outcome() {
        let all = Arc::new(PendingProposals::default());
        let pending = all.register(4);
        all.resolve(pending.nonce, Err(DiskFull.into()));
        let outcome =
            pending.outcome(async { Err(Error::OutcomeUnknown(String::new().into())) }).await;
        assert!(matches!(outcome, Err(Error::OutcomeUnknown(_))), "{outcome:?}");
    }

    #[test]
    fn dropped_request_is_unregistered() {
        let all = Arc::new(PendingProposals::default());
        let pending = all.register(5);
        let nonce = pending.nonce;
        drop(pending);
        assert!(all.by_nonce.lock().is_empty());
        all.resolve(nonce, Ok(CommandResult::Failed));
    }
}
