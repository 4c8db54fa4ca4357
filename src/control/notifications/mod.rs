//! From what happens to a notification. The leader compares the cluster with what the replicated outbox has noticed
//! last (`observer`), puts what is new into the log, and sends what waits there (`sender`). So a new leader loses
//! nothing, and repeats at most what the old one was just sending. Each member watches its own certificate, and tells by
//! itself when there is no leader (`leaderless`).

mod leaderless;
mod observer;
mod sender;

use std::sync::Arc;
use std::time::Duration;

use ecconfigd_settings::{EventKind, EventReceiver};
use tokio::task;
use tokio::time::{Instant, sleep};

pub(crate) use self::leaderless::watch as watch_leader;
use self::observer::Observer;
use self::sender::NotificationSender;
use crate::app::App;

/// How often the cluster is looked at.
const INTERVAL: Duration = Duration::from_secs(1);
/// How often the members are asked for the nodes. Those that fail within this time are told of together.
const NODES_INTERVAL: Duration = Duration::from_secs(3);

/// Runs for as long as the process does. Nothing is done where nobody wants to be told.
pub(crate) async fn run(app: Arc<App>) {
    let (mut settings, mut sender) = (app.settings.subscribe(), NotificationSender::default());
    let mut nodes_due = Instant::now();
    loop {
        let active = settings.borrow_and_update().clone();
        let receivers = &active.settings.receivers;
        let outbox = app.log.state().outbox.clone();
        let is_needed = !receivers.is_empty()
            || outbox.noticed("").next().is_some()
            || outbox.notifications().any(|(_, it)| !it.is_over);
        // Without the settings, all receivers would seem to be gone.
        let has_settings =
            app.store.get_if_open(ecconfigd_momentum::GLOBAL).is_some() && !active.is_locked();
        if is_needed && has_settings && app.log.impairment().is_none() {
            // A leader that is cut off, or has just begun, does not know what has been sent.
            let leads = app.log.is_leader() && app.log.catch_up().await.is_ok();
            observe(&app, receivers, leads, &mut nodes_due).await;
            if leads {
                sender.start_due(&app, receivers);
            }
        }
        tokio::select! {
            _ = settings.changed() => {}
            () = sender.finished() => {}
            () = sleep(INTERVAL), if is_needed => {}
        }
    }
}

async fn observe(
    app: &Arc<App>,
    receivers: &[EventReceiver],
    leads: bool,
    nodes_due: &mut Instant,
) {
    let observer = Observer {
        app: app.clone(),
        outbox: app.log.state().outbox.clone(),
        receivers: receivers.to_vec(),
    };
    let mut reports = None;
    if leads && observer.is_wanted(EventKind::NodeFailed) && Instant::now() >= *nodes_due {
        reports = Some(app.nodes.recent().await);
        *nodes_due = Instant::now() + NODES_INTERVAL;
    }
    let changes = task::spawn_blocking(move || observer.look(leads, reports.as_deref())).await;
    for change in changes.unwrap_or_default() {
        if let Err(error) = app.log.change_outbox(change).await {
            return tracing::debug!(
                "an event is not in the log yet, and is noticed again: {error}"
            );
        }
    }
}
