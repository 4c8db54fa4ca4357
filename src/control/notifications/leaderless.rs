//! Without a leader nothing gets into the log, so each member tells of that by itself, once each time.

use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::Event;
use ecconfigd_notify::new_event;
use ecconfigd_settings::{EventKind, EventReceiver};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::INTERVAL;
use crate::app::App;

/// No election takes so long.
const PATIENCE: Duration = Duration::from_secs(15);
/// The pause after an attempt that has failed.
const PAUSE: Duration = Duration::from_secs(60);

/// Runs for as long as the process does.
pub(crate) async fn watch(app: Arc<App>) {
    let wants = |receiver: &EventReceiver| receiver.wants(EventKind::NoLeader);
    let mut settings = app.settings.subscribe();
    while settings.wait_for(|it| it.settings.receivers.iter().any(wants)).await.is_ok() {
        // The attempts end with this set, when there is a leader again.
        let (since, mut attempts) = (Instant::now(), JoinSet::new());
        while !app.log.log_status().await.has_leader && !app.log.is_removed() {
            if since.elapsed() > PATIENCE && attempts.is_empty() {
                let name = app.log.members().own_name();
                let text = format!(
                    "{name} knows no leader, so nothing can be changed there: ecconfigd members tells which servers are away"
                );
                let event = new_event(EventKind::NoLeader, name, &text);
                attempts = settings
                    .borrow()
                    .settings
                    .receivers
                    .iter()
                    .filter(|it| wants(it))
                    .map(|it| tell(it.clone(), event.clone()))
                    .collect();
            }
            sleep(INTERVAL).await;
        }
        sleep(INTERVAL).await;
    }
}

async fn tell(receiver: EventReceiver, event: Event) {
    while let Err(why) = ecconfigd_notify::send(&receiver, event.clone(), |_| String::new()).await {
        tracing::warn!(
            "{} was not told that there is no leader, which is tried again: {why}",
            receiver.name
        );
        sleep(PAUSE).await;
    }
}
