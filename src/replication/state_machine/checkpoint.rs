//! Entries are applied to the repositories without waiting for the disk, since the log has them. A
//! checkpoint syncs the repositories and then writes down how far they have come. After a restart the
//! entries since the last checkpoint are applied again, which changes nothing where they were not lost.

use std::io;
use std::time::Duration;

use ecconfigd_base::tunable::Tunable;
use tokio::task;
use tokio::time::sleep;

use super::machine::StateMachine;

/// How long after a change the next checkpoint is made. Changes that come meanwhile are in it, too.
static DELAY: Tunable = Tunable::new("CHECKPOINT_DELAY", Duration::from_secs(1));
/// Entries that may be applied after a checkpoint before the next one holds up others. Fewer than the
/// log keeps behind a snapshot.
pub(super) const MAX_UNSAVED: u64 = 500;

impl StateMachine {
    /// Makes checkpoints for as long as the server runs.
    pub(crate) async fn checkpoint_loop(self) {
        loop {
            self.state.advanced().await;
            sleep(DELAY.get()).await;
            if let Err(error) = self.checkpoint().await {
                tracing::error!(
                    "the disk does not take what has been changed: {error}; this server ends with the next change, and applies everything again from its log when it is started",
                );
                return;
            }
        }
    }

    /// Syncs the repositories, and writes down that all entries so far have been applied to them.
    ///
    /// # Errors
    /// If the disk fails, at this or an earlier checkpoint. The server must be restarted then: what was
    /// written may be lost, though it can still be read.
    pub(crate) async fn checkpoint(&self) -> io::Result<()> {
        let (state, store) = (self.state.clone(), self.store.clone());
        let saved = move || state.save(|| store.sync().map_err(io::Error::other));
        task::spawn_blocking(saved).await.map_err(io::Error::other)?
    }
}
