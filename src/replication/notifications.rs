//! The door to the replicated outbox.

use ecconfigd_repository::Error;

use super::proposal::entry::StateChange;
use super::{Log, Outbox, OutboxChange};

impl Log {
    /// The outbox as this member has applied it.
    pub fn outbox(&self) -> Outbox {
        self.member.machine.state.now().outbox.clone()
    }

    /// Changes it, and returns when this member has applied that.
    ///
    /// # Errors
    /// If no majority answers.
    pub async fn change_outbox(&self, change: OutboxChange) -> Result<(), Error> {
        self.member.until_stopped(self.member.submit(StateChange::outbox(change))).await.map(drop)
    }

    /// The host name of this server in the cluster.
    pub fn own_name(&self) -> &str {
        &self.member.name
    }
}
