//! Who changed what, in the journal of the server on which it happened and in the replicated state.

use std::sync::Arc;
use std::time::Duration;

use ecconfigd_base::audit::{AuditNotes, AuditRecord};
use ecconfigd_repository::Error;
use ecconfigd_state::Command;
use tokio::task;
use tokio::time::sleep;

use crate::member::Member;
use crate::proposal::submit::submit;

/// Time between two looks for notes of commands on this host.
const INTERVAL: Duration = Duration::from_secs(1);

/// Replicates a record of a change that has just been made here. The journal has it already.
pub(crate) async fn record(local: &Member, record: AuditRecord) {
    if let Err(error) = submit_record(local, record).await {
        tracing::warn!(
            "the change above is in this server's journal only, and not in the list of ecconfigd audit: {error}",
        );
    }
}

async fn submit_record(local: &Member, record: AuditRecord) -> Result<(), Error> {
    let id = getrandom::u64().map_err(std::io::Error::other)?;
    submit(local, Command::RecordAudit { id, record }).await
}

/// Takes up what commands on this host have noted, for as long as this server runs.
pub(crate) async fn audit_loop(local: Arc<Member>, notes: Arc<AuditNotes>) {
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
            if submit_record(&local, note.clone()).await.is_err() {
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
            tracing::warn!("notes of changes cannot be removed, and are recorded again: {error}");
        }
    }
}
