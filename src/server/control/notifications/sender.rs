//! Sends pending notifications, one at a time per receiver, so that a hung receiver does not delay the others.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

use ecconfigd_api::Event;
use ecconfigd_base::backoff::Backoff;
use ecconfigd_changes::{summarize_proposal, summarize_revisions};
use ecconfigd_notify::DeliveryFailure;
use ecconfigd_replication::{Notification, OutboxChange};
use ecconfigd_repository::browse;
use ecconfigd_settings::EventReceiver;
use tokio::task::{self, JoinSet};

use crate::app::App;
use crate::approval;

/// The delays between the attempts to send one notification.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(600));
/// A failing notification is abandoned this many seconds after its event.
const GIVE_UP_AFTER: i64 = 24 * 60 * 60;

/// This leader's delivery attempts.
#[derive(Default)]
pub(super) struct NotificationSender {
    running: JoinSet<Option<DeliveryFailure>>,
    /// The receiver that each running task is sending to, and the key of the notification.
    busy: HashMap<task::Id, (String, String)>,
    /// By notification key.
    tried: HashMap<String, Attempts>,
    /// Until when each receiver has asked to be left alone.
    resting: HashMap<String, Instant>,
}

/// The attempts to send one notification.
struct Attempts {
    last: Instant,
    /// The number of attempts before the last.
    retries: u32,
    /// See [`DeliveryFailure::served`].
    served: Vec<String>,
}

impl NotificationSender {
    /// Starts an attempt for each idle receiver that has a notification due.
    pub(super) fn start_due(&mut self, app: &Arc<App>, receivers: &[EventReceiver]) {
        let outbox = app.log.state().outbox.clone();
        let mut waiting: Vec<_> =
            outbox.notifications().filter(|(_, notification)| !notification.is_finished).collect();
        self.tried.retain(|key, _| waiting.binary_search_by_key(&key, |(key, _)| key).is_ok());
        // A notification that always fails must not starve later ones.
        waiting.sort_by_key(|(key, _)| self.tried.get(*key).map(|attempts| attempts.last));
        self.resting.retain(|_, until| Instant::now() < *until);
        for (key, notification) in waiting {
            let name = &notification.receiver;
            let before = self.tried.get(key);
            if before.is_some_and(|before| before.last.elapsed() < BACKOFF.delay(before.retries))
                || self.resting.contains_key(name)
                || self.busy.values().any(|(busy, _)| busy == name)
            {
                continue;
            }
            let retries = before.map_or(0, |before| before.retries.saturating_add(1));
            let served = before.map(|before| before.served.clone()).unwrap_or_default();
            self.tried.insert(
                key.clone(),
                Attempts { last: Instant::now(), retries, served: served.clone() },
            );
            let receiver = receivers.iter().find(|receiver| receiver.name == *name).cloned();
            let task = self.running.spawn(attempt(
                app.clone(),
                key.clone(),
                notification.clone(),
                receiver,
                served,
            ));
            self.busy.insert(task.id(), (name.clone(), key.clone()));
        }
    }

    /// Waits for an attempt to finish. Never returns if none is running.
    pub(super) async fn finished(&mut self) {
        let (id, failure) = match self.running.join_next_with_id().await {
            Some(Ok(finished)) => finished,
            Some(Err(error)) => (error.id(), None),
            None => std::future::pending().await,
        };
        if let Some(((name, key), failure)) = self.busy.remove(&id).zip(failure) {
            self.resting.insert(name, Instant::now() + failure.retry_after);
            self.tried.entry(key).and_modify(|attempts| attempts.served.extend(failure.served));
        }
    }
}

async fn attempt(
    app: Arc<App>,
    key: String,
    notification: Notification,
    receiver: Option<EventReceiver>,
    served: Vec<String>,
) -> Option<DeliveryFailure> {
    let reader = app.clone();
    let failure = match &receiver {
        Some(receiver) => {
            let app = app.clone();
            let about = notification.event.clone();
            let changes = task::spawn_blocking(move || effective_changes(&app, &about)).await;
            let effective_changes = changes.ok().flatten().unwrap_or_default();
            let details = move |event: &Event| details(&reader, event).unwrap_or_default();
            let event = Event { effective_changes, ..notification.event.clone() };
            ecconfigd_notify::send(receiver, &served, event, details).await.err()
        }
        None => Some(
            "its webhook or mail stanza was removed from global/ecconfigd.conf".to_owned().into(),
        ),
    };
    let reason = failure.as_ref().map(|failure| failure.reason.clone());
    record(&app, key, notification, receiver.is_some(), reason).await;
    failure
}

/// Logs and stores the outcome of an attempt.
async fn record(
    app: &App,
    key: String,
    notification: Notification,
    has_receiver: bool,
    failure: Option<String>,
) {
    let Notification { receiver: name, event, failure: before, .. } = notification;
    let age = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs().cast_signed() - event.time;
    let is_finished = failure.is_none() || age > GIVE_UP_AFTER || !has_receiver && before.is_some();
    let Event { event: kind, id, .. } = event;
    match &failure {
        None => tracing::debug!("notified {name} of {kind} event {id}"),
        Some(reason) if is_finished => {
            tracing::error!("cannot notify {name} of {kind} event {id}, giving up: {reason}")
        }
        // Recording the same failure again would add a log entry for each retry.
        Some(_) if failure == before => return,
        Some(reason) => tracing::warn!(
            "cannot notify {name} of {kind} event {id}, will retry for up to a day: {reason}"
        ),
    }
    if let Err(error) =
        app.log.change_outbox(OutboxChange::Attempt { key, failure, is_finished }).await
    {
        tracing::debug!(
            "cannot record the attempt to notify {name} of event {id}, so it may be sent twice: \
             {error}"
        );
    }
}

/// The short form of the effective diff, for a commit or for a proposal that still exists. Blocks.
fn effective_changes(app: &App, event: &Event) -> Option<Vec<String>> {
    let subcluster = event.subcluster.as_deref()?;
    if let Some(name) = &event.proposal {
        let review = approval::review(app, subcluster, name)
            .ok()
            .filter(|review| review.record.is_open())?;
        return Some(summarize_proposal(&app.store, &review, &|_| true));
    }
    summarize_revisions(&app.store, subcluster, event.previous?, event.revision?).ok()
}

/// The message and patch of a commit event, or the node names of any other event. Blocks.
fn details(app: &App, event: &Event) -> Option<String> {
    let Some((from, to)) = event.previous.zip(event.revision) else {
        return Some(event.nodes.join("\n"));
    };
    let subcluster = app.store.get(event.subcluster.as_deref()?).ok()?;
    let entries = browse::changed_entries(&subcluster, from, to).ok()?;
    let patch = browse::diff(&subcluster, &entries).ok()?.text();
    Some(format!("{}\n\n{patch}", browse::revision_info(&subcluster, to).ok()?.message))
}
