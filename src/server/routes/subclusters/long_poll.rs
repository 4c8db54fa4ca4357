//! The answer that is held back until there is something new.

use std::sync::Arc;
use std::time::Duration;

use ecconfigd_control::changes::ChangeListener;
use ecconfigd_control::{App, Error};
use tokio::time::sleep;

use super::status_list::status_list;
use crate::routes::files::conditional::TaggedContent;

/// Returns the state of these subclusters as soon as it has another tag than `known`, and the
/// unchanged state when the time is over or the server stops.
///
/// # Errors
/// If one of the subclusters does not exist any more.
pub(super) async fn wait_for_change(
    app: &Arc<App>,
    (names, node): (&[String], Option<&str>),
    known: &str,
    limit: Duration,
) -> Result<TaggedContent, Error> {
    let mut drain = app.drain.clone();
    let over = async {
        tokio::select! {
            () = drain.requested() => {}
            () = sleep(limit) => {}
        }
    };
    tokio::pin!(over);
    loop {
        // Listens before it looks, so that no change between the two is missed.
        let mut changes = ChangeListener::new(app, names);
        let status = status_list(app, names, node)?;
        if status.tag() != known {
            return Ok(status);
        }
        tracing::trace!("a question waits for news");
        tokio::select! {
            () = changes.changed() => {}
            () = &mut over => return Ok(status),
        }
    }
}
