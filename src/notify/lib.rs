//! Tells people of events, by webhook and by mail. `docs/notifications.md` has the formats.
//!
//! | file | what it knows |
//! |---|---|
//! | `event` | what can be told |
//! | `webhook`, `destination` | a signed request over TLS, and to which addresses none goes |
//! | `mail` | a message by SMTP |
//!
//! Invariant: a webhook connects only to addresses that `destination` allows, over verified TLS, and every wait for a
//! receiver has a time limit. Retries are up to the caller.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod destination;
mod event;
mod mail;
mod webhook;

use std::time::Duration;

use ecconfigd_api::Event;
use ecconfigd_settings::{EventChannel, EventReceiver};

pub use self::event::new_event;

/// Time limit for a request to a webhook, and for each answer of a mail server.
const TIME_LIMIT: Duration = Duration::from_secs(10);
/// Maximum number of characters of a reason for a failure: it may quote the other side.
const MAX_REASON: usize = 300;

/// Sends an event once. `details` is what only a mail has room for; it may block.
///
/// # Errors
/// A sentence that says why the receiver has not taken it, without any secret.
pub async fn send(
    receiver: &EventReceiver,
    event: Event,
    details: impl FnOnce(&Event) -> String + Send + 'static,
) -> Result<(), String> {
    let sent = match receiver.channel.clone() {
        EventChannel::Webhook(to) => webhook::send(to, &event).await,
        EventChannel::Mail(to) => blocking(move || mail::send(&to, &event, &details(&event))).await,
    };
    sent.map_err(|why| {
        why.chars().map(ecconfigd_base::print::printable_char).take(MAX_REASON).collect()
    })
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|_| "a worker of the server failed".to_owned())?
}
