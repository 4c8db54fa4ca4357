//! Without a leader nothing can be written to the log, so each member reports that outage itself, once per outage.

use std::sync::Arc;
use std::time::Duration;

use ecconfigd_api::Event;
use ecconfigd_notify::DeliveryFailure;
use ecconfigd_notify::new_event;
use ecconfigd_replication::MemberHealth;
use ecconfigd_settings::{EventKind, EventReceiver};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::INTERVAL;
use crate::app::App;

/// How long to wait for a leader before notifying. This is longer than any election takes.
const GRACE_PERIOD: Duration = Duration::from_secs(15);
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// Sends a notification whenever the cluster has had no leader for too long.
pub(crate) async fn watch(app: Arc<App>) {
    let wants = |receiver: &EventReceiver| receiver.wants(EventKind::NoLeader);
    let mut settings = app.settings.subscribe();
    while settings.wait_for(|active| active.settings.receivers.iter().any(wants)).await.is_ok() {
        let since = Instant::now();
        // Dropping the set cancels the retries once there is a leader again.
        let mut attempts = JoinSet::new();
        while let MemberHealth { has_leader: false, impairment: Some(impairment), .. } =
            app.log.health().current()
            && !app.log.is_removed()
        {
            if since.elapsed() > GRACE_PERIOD && attempts.is_empty() {
                let name = app.log.members().own_name();
                let text = format!(
                    "{name} has no leader ({impairment}). To see all members, run \
                     `ecconfigd members`."
                );
                let event = new_event(EventKind::NoLeader, name, &text);
                attempts = settings
                    .borrow()
                    .settings
                    .receivers
                    .iter()
                    .filter(|receiver| wants(receiver))
                    .map(|receiver| notify(receiver.clone(), event.clone()))
                    .collect();
            }
            sleep(INTERVAL).await;
        }
        sleep(INTERVAL).await;
    }
}

async fn notify(receiver: EventReceiver, event: Event) {
    let mut all_served = Vec::new();
    while let Err(DeliveryFailure { reason, retry_after, served }) =
        ecconfigd_notify::send(&receiver, &all_served, event.clone(), |_| String::new()).await
    {
        all_served.extend(served);
        tracing::warn!(
            "cannot notify {} that the cluster has no leader, will retry: {reason}",
            receiver.name
        );
        sleep(RETRY_INTERVAL.max(retry_after)).await;
    }
}
