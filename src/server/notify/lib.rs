//! Delivers events by webhook and by mail. `docs/notifications.md` describes the formats.
//!
//! | file | contents |
//! |---|---|
//! | `event` | creates events |
//! | `webhook`, `destination` | a signed request over TLS, and the addresses that are blocked |
//! | `mail` | a message over SMTP, optionally with STARTTLS and a login |
//!
//! Invariant: a webhook connects only to addresses that `destination` allows, over verified TLS, and every wait for a
//! receiver has a time limit. Retries are up to the caller.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod destination;
mod event;
mod mail;
mod webhook;

use std::fs::{self, File};
use std::io::{self, Read};
use std::time::Duration;

use ecconfigd_api::Event;
use ecconfigd_base::message::shorten;
use ecconfigd_base::print::printable_char;
use ecconfigd_settings::{EventChannel, EventReceiver};

pub use self::event::new_event;

/// The timeout of a webhook request, and of each SMTP response.
const TIME_LIMIT: Duration = Duration::from_secs(10);
/// Maximum number of bytes read from a file that is named in the settings.
const MAX_FILE: u64 = 1 << 20;
/// Maximum length of an error, in characters. It may quote the receiver.
const MAX_REASON: usize = 300;

/// Makes one attempt to send an event. `details` is only called for mail, and may block.
///
/// # Errors
/// The reason that delivery failed, on one line and without secrets.
pub async fn send(
    receiver: &EventReceiver,
    event: Event,
    details: impl FnOnce(&Event) -> String + Send + 'static,
) -> Result<(), String> {
    let sent = match receiver.channel.clone() {
        EventChannel::Webhook(to) => webhook::send(to, &event).await,
        EventChannel::Mail(to) => blocking(move || mail::send(&to, &event, &details(&event))).await,
    };
    sent.map_err(|reason| printable_line(&reason, MAX_REASON))
}

/// Replaces control characters, including line breaks, and shortens the text to `max_chars`.
fn printable_line(text: &str, max_chars: usize) -> String {
    let printable: String = text.chars().map(printable_char).collect();
    shorten(&printable, max_chars)
}

/// Reads up to [`MAX_FILE`] bytes of a non-empty regular file. Blocks.
fn read(path: &str) -> Result<Vec<u8>, String> {
    read_regular_file(path).map_err(|error| format!("cannot read {path}: {error}"))
}

fn read_regular_file(path: &str) -> io::Result<Vec<u8>> {
    // Checked before the file is opened, because opening a FIFO would block.
    let metadata = fs::metadata(path)?;
    if !metadata.is_file() || metadata.len() == 0 {
        return Err(io::Error::other("file is empty or not a regular file"));
    }
    let mut content = Vec::new();
    File::open(path)?.take(MAX_FILE).read_to_end(&mut content)?;
    Ok(content)
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|_| "internal error in the delivery task".to_owned())?
}
