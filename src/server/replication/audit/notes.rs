//! Imports the notes of local subcommands and of secrets that nodes have read. See [`ecconfigd_base::audit`].
//!
//! A *note* is an event that waits in the local file `audit-notes` until this member has submitted it to the log.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::AuditAction;
use ecconfigd_base::audit::{AuditNote, AuditNotes};
use ecconfigd_base::time::{unix_now, utc};
use ecconfigd_state::{AuditEvent, Authority, Command, Credential, Rejection, RequestId};
use tokio::task;
use tokio::time::sleep;

use crate::member::Member;
use crate::proposal::submit::{new_request_id, submit};
use crate::{Error, Submission};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A record has the time of its import. If the note is older than this many seconds, its own time is added.
const MAX_SILENT_DELAY: i64 = 60;

/// Imports new notes as they appear. Of consecutive failures, only the first is logged.
pub(crate) async fn import_loop(local: Arc<Member>) {
    let notes = Arc::new(AuditNotes::of(&local.layout));
    // The notes before this offset are in the audit log. After a crash, they are imported again.
    let mut offset = 0;
    let mut is_failing = false;
    loop {
        let imported = import_batch(&local, &notes, offset).await;
        if let Err(error) = &imported
            && !is_failing
        {
            tracing::warn!("cannot read or empty the file audit-notes, will retry: {error}");
        }
        is_failing = imported.is_err();
        let previous = offset;
        offset = imported.unwrap_or(offset);
        // After progress, more notes may be waiting.
        if offset <= previous {
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Imports the notes at `offset`, or empties the file if there are none. Returns the next offset.
async fn import_batch(local: &Member, notes: &Arc<AuditNotes>, offset: u64) -> io::Result<u64> {
    let notes = notes.clone();
    let read = move || {
        let mut batch = notes.read(offset)?;
        let is_fully_imported = offset > 0 && batch.end == offset;
        if is_fully_imported && notes.clear_if_ends_at(offset)? {
            batch.end = 0;
        }
        io::Result::Ok(batch)
    };
    let batch = task::spawn_blocking(read).await.map_err(io::Error::other)??;

    // Consecutive reads of secrets share one entry. A command needs its own, which names its operator as the sender.
    for entry in batch.notes.chunk_by(|note, next| note.secrets.is_some() && next.secrets.is_some())
    {
        let mut id = None;
        while let Err(error) = import(local, entry, &mut id).await {
            tracing::debug!("cannot import an audit note, will retry: {error}");
            sleep(POLL_INTERVAL).await;
        }
    }
    Ok(batch.end)
}

/// Submits one entry, with the note of one command or several notes of nodes. `id` keeps the request ID between
/// attempts, and is `None` before the first.
async fn import(
    local: &Member,
    notes: &[AuditNote],
    id: &mut Option<RequestId>,
) -> Result<(), Error> {
    local.catch_up().await?;
    let state = local.machine.state.current();
    // Reusing the ID prevents a duplicate record. An expired ID would be rejected forever, and a duplicate is better
    // than none.
    if id.is_none_or(|id| state.outcomes.get(id) == Some(Err(Rejection::Expired))) {
        *id = Some(new_request_id(local)?);
    }
    let authority = match notes {
        [AuditNote { who, from, secrets: None, .. }] => Authority::new(who, from, Credential::Host),
        // The entry must not depend on a node's key, which may have been revoked since.
        _ => Authority::server(),
    };
    let intent = notes.iter().map(event_of).collect();
    submit(local, Submission { intent, id: *id, ..authority.into() }, Command::RecordAudit).await
}

/// The audit event for a note, which records a node's read of secrets or a subcommand on this host.
fn event_of(note: &AuditNote) -> AuditEvent {
    let mut what = note.what.clone();
    if unix_now() - note.when > MAX_SILENT_DELAY {
        what.push_str(&format!(" (at {})", utc(note.when)));
    }
    let Some(reader) = &note.secrets else { return AuditEvent::new(AuditAction::Host, what) };
    let node = Authority::new(&note.who, &note.from, Credential::NodeKey(reader.key.clone()));
    AuditEvent {
        sender: Some(node),
        ..AuditEvent::in_subcluster(AuditAction::Secret, &reader.subcluster, what)
    }
}
