//! Turns events into notifications. The leader compares the cluster's state with the last state recorded in the
//! replicated outbox (`observer`), writes the differences to the log, and sends pending notifications (`sender`). A new
//! leader therefore loses nothing, and at worst repeats a notification that the old leader was sending. Each member
//! monitors its own certificate, and reports the lack of a leader itself (`leaderless`).

mod gate_warning;
mod leaderless;
mod observer;
mod sender;
mod servers;
mod waiting;

use std::sync::Arc;
use std::time::Duration;

use ecconfigd_settings::{EventKind, EventReceiver};
use tokio::task;
use tokio::time::{Instant, sleep};

pub(crate) use self::leaderless::watch as watch_leader;
use self::observer::Observer;
use self::sender::NotificationSender;
pub(crate) use self::waiting::report_delay;
use crate::app::App;

/// How often the cluster's state is checked.
const INTERVAL: Duration = Duration::from_secs(1);
/// How often node reports are collected. Nodes that fail within one interval share a notification.
const NODES_INTERVAL: Duration = Duration::from_secs(3);

/// The notification loop. It is idle while no receivers are configured.
pub(crate) async fn run(app: Arc<App>) {
    let mut settings = app.settings.subscribe();
    let mut sender = NotificationSender::default();
    let mut nodes_due = Instant::now();
    loop {
        let active = settings.borrow_and_update().clone();
        let receivers = &active.settings.receivers;
        let outbox = app.log.state().outbox.clone();
        let is_needed = !receivers.is_empty()
            || outbox.observed("").next().is_some()
            || outbox.notifications().any(|(_, notification)| !notification.is_finished);
        // Without the settings, all receivers would appear to have been removed.
        let has_settings = app.store.get(ecconfigd_momentum::GLOBAL).is_ok() && !active.is_locked();
        if is_needed && has_settings && app.log.impairment().is_none() {
            // A partitioned or newly elected leader may not know what has already been sent.
            let is_leader = app.log.is_leader() && app.log.catch_up().await.is_ok();
            observe(&app, receivers, is_leader, &mut nodes_due).await;
            if is_leader {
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
    is_leader: bool,
    nodes_due: &mut Instant,
) {
    let observer = Observer {
        app: app.clone(),
        outbox: app.log.state().outbox.clone(),
        receivers: receivers.to_vec(),
    };
    let mut reports = None;
    let needs_reports =
        observer.is_wanted(EventKind::NodeFailed) || observer.is_wanted(EventKind::Drift);
    if is_leader && needs_reports && Instant::now() >= *nodes_due {
        reports = Some(app.nodes.recent().await);
        *nodes_due = Instant::now() + NODES_INTERVAL;
    }
    let changes =
        task::spawn_blocking(move || observer.detect(is_leader, reports.as_deref())).await;
    for change in changes.unwrap_or_default() {
        if let Err(error) = app.log.change_outbox(change).await {
            tracing::debug!("cannot record an event in the log, will retry: {error}");
            return;
        }
    }
}
