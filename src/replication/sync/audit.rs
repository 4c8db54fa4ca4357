//! Adds audit records to the replicated state. The server where a change was made also logs it.

use std::sync::Arc;
use std::time::Duration;

use ecconfigd_base::audit::{AuditNotes, AuditRecord};
use ecconfigd_state::Command;
use tokio::task;
use tokio::time::sleep;

use crate::Error;
use crate::member::Member;
use crate::proposal::submit::submit;

/// How often to poll for audit notes from local subcommands.
const INTERVAL: Duration = Duration::from_secs(1);

/// Replicates the record of a local change that has already been logged.
pub(crate) async fn record(local: &Member, record: AuditRecord) {
    if let Err(error) = submit_record(local, record).await {
        tracing::warn!(
            "cannot replicate the audit record of a change, so `ecconfigd audit` may not list it: {error}",
        );
    }
}

pub(super) async fn submit_record(local: &Member, record: AuditRecord) -> Result<(), Error> {
    let id = getrandom::u64().map_err(std::io::Error::other)?;
    submit(local, Command::RecordAudit { id, record }).await
}

/// Logs and replicates the audit notes of local subcommands.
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
            // Without a quorum, the notes stay queued.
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
            tracing::warn!(
                "cannot remove the local copy of replicated audit records, so `ecconfigd audit` will list them \
                 twice: {error}"
            );
        }
    }
}
