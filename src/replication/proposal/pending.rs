//! The local requests that wait for the outcome of a change. They are resolved as soon as local readers see the
//! change, which is before it reaches the repository on disk.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::entry::CommandResult;
use crate::Error;

/// The ticket of a change that no local request waits for.
pub(crate) const NO_TICKET: u64 = 0;

#[derive(Default)]
pub(crate) struct PendingProposals(
    Mutex<HashMap<u64, oneshot::Sender<Result<CommandResult, Error>>>>,
);

/// A pending request. Dropping it cancels the wait.
pub(super) struct PendingProposal {
    all: Arc<PendingProposals>,
    /// Included in the log entry of the change.
    pub(super) ticket: u64,
    outcome: oneshot::Receiver<Result<CommandResult, Error>>,
}

impl PendingProposals {
    pub(super) fn register(self: &Arc<Self>) -> io::Result<PendingProposal> {
        let ticket = getrandom::u64().map_err(io::Error::other)?;
        let (sender, outcome) = oneshot::channel();
        self.0.lock().insert(ticket, sender);
        Ok(PendingProposal { all: self.clone(), ticket, outcome })
    }

    /// Resolves the request with this ticket, if it is waiting on this member.
    pub(crate) fn resolve(&self, ticket: u64, outcome: Result<CommandResult, Error>) {
        if let Some(sender) = self.0.lock().remove(&ticket) {
            // The client may have just disconnected.
            let _ = sender.send(outcome);
        }
    }
}

impl PendingProposal {
    /// Never returns unless the request is resolved.
    pub(super) async fn outcome(&mut self) -> Result<CommandResult, Error> {
        match (&mut self.outcome).await {
            Ok(outcome) => outcome,
            Err(_) => std::future::pending().await,
        }
    }
}

impl Drop for PendingProposal {
    fn drop(&mut self) {
        self.all.0.lock().remove(&self.ticket);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn request_receives_only_its_own_outcome() {
        let all = Arc::new(PendingProposals::default());
        let (mut one, other) = (all.register().unwrap(), all.register().unwrap());
        all.resolve(0, Ok(CommandResult::Failed));
        all.resolve(one.ticket, Ok(CommandResult::Failed));
        assert_eq!(one.outcome().await.unwrap(), CommandResult::Failed);
        assert!(all.0.lock().contains_key(&other.ticket));
    }

    #[test]
    fn dropped_request_is_unregistered() {
        let all = Arc::new(PendingProposals::default());
        let pending = all.register().unwrap();
        let ticket = pending.ticket;
        drop(pending);
        assert!(all.0.lock().is_empty());
        all.resolve(ticket, Ok(CommandResult::Failed));
    }
}
