//! Imports the notes that local subcommands leave. See [`ecconfigd_base::audit`].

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

pub(crate) async fn import_loop(local: Arc<Member>) {
    let notes = Arc::new(AuditNotes::of(&local.layout));
    loop {
        sleep(POLL_INTERVAL).await;
        let reader = notes.clone();
        let Ok(Ok(found)) = task::spawn_blocking(move || reader.read()).await else { continue };
        for note in found {
            let mut id = None;
            while let Err(error) = import(&local, &note, &mut id).await {
                tracing::debug!("cannot import an audit note, will retry: {error}");
                sleep(POLL_INTERVAL).await;
            }
            remove(&notes, note).await;
        }
    }
}

/// `id` is that of the previous attempt, if there was one.
async fn import(local: &Member, note: &AuditNote, id: &mut Option<RequestId>) -> Result<(), Error> {
    local.catch_up().await?;
    let state = local.machine.state.current();
    // A duplicate record is better than none.
    if id.is_none_or(|id| state.outcomes.get(id) == Some(Err(Rejection::Expired))) {
        *id = Some(new_request_id(local)?);
    }
    let mut what = note.what.clone();
    if unix_now() - note.when > MAX_SILENT_DELAY {
        what.push_str(&format!(" (at {})", utc(note.when)));
    }
    let authority = Authority::new(&note.who, &note.from, Credential::Host);
    let intent = vec![AuditEvent::new(AuditAction::Host, what)];
    submit(local, Submission { authority, intent, id: *id }, Command::RecordAudit).await
}

/// Returns only when the note is gone, because it would otherwise be imported again.
async fn remove(notes: &Arc<AuditNotes>, note: AuditNote) {
    let mut is_logged = false;
    loop {
        let notes = notes.clone();
        let imported = [note.clone()];
        let removed = task::spawn_blocking(move || notes.remove(&imported)).await;
        let Err(error) = removed.map_err(io::Error::other).flatten() else { return };
        if !std::mem::replace(&mut is_logged, true) {
            tracing::warn!(
                "cannot remove an imported note from the file audit-notes, will retry: {error}"
            );
        }
        sleep(POLL_INTERVAL).await;
    }
}
