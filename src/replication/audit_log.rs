//! Who changed what, in the journal of the server on which it happened and in the replicated state.

use std::sync::Arc;
use std::time::Duration;

use ecconfigd_base::audit::{AuditNotes, AuditRecord};
use tokio::task;
use tokio::time::sleep;

use super::member::Member;
use super::proposal::entry::StateChange;

/// Time between two looks for notes of commands on this host.
const INTERVAL: Duration = Duration::from_secs(1);

impl Member {
    /// All records, the oldest first.
    pub(super) fn audit_records(&self) -> Vec<AuditRecord> {
        self.machine.state.now().audit.iter().map(|(_, record)| record.clone()).collect()
    }

    /// Replicates a record of a change that has just been made here. The journal has it already.
    pub(super) async fn record(&self, record: AuditRecord) {
        if let Err(error) = self.submit(StateChange::record(record)).await {
            tracing::warn!(
                "the change above is in this server's journal only, and not in the list of ecconfigd audit: {error}",
            );
        }
    }

    /// Takes up what commands on this host have noted, for as long as this server runs.
    pub(super) async fn audit_loop(self: Arc<Self>, notes: Arc<AuditNotes>) {
        let mut logged: Vec<AuditRecord> = Vec::new();
        loop {
            sleep(INTERVAL).await;
            let reader = notes.clone();
            let Ok(Ok(found)) = task::spawn_blocking(move || reader.read()).await else { continue };
            let mut recorded = Vec::new();
            for note in found {
                if !logged.contains(&note) {
                    tracing::info!(account = note.who, "{note}");
                    logged.push(note.clone());
                }
                // While nothing can be committed, the notes stay where they are.
                if self.submit(StateChange::record(note.clone())).await.is_err() {
                    break;
                }
                recorded.push(note);
            }
            if recorded.is_empty() {
                continue;
            }
            logged.retain(|note| !recorded.contains(note));
            let writer = notes.clone();
            let removed = task::spawn_blocking(move || writer.remove(&recorded)).await;
            if let Ok(Err(error)) = removed {
                tracing::warn!(
                    "notes of changes cannot be removed, and are recorded again: {error}"
                );
            }
        }
    }
}
