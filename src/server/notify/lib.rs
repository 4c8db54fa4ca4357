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
use ecconfigd_settings::{EventChannel, EventReceiver, Mail};

pub use self::event::new_event;

/// The timeout of a webhook request, and of each SMTP response.
const TIME_LIMIT: Duration = Duration::from_secs(10);
/// Maximum number of bytes read from a file that is named in the settings.
const MAX_FILE: u64 = 1 << 20;
/// Maximum length of an error, in characters. It may quote the receiver.
const MAX_REASON: usize = 300;

/// Why an attempt has failed, and what the next one has to respect.
#[derive(Debug, Default)]
pub struct DeliveryFailure {
    /// On one line, and without secrets.
    pub reason: String,
    /// How long the receiver has asked to be left alone.
    pub retry_after: Duration,
    /// The recipients who have got the mail, although another has not.
    pub served: Vec<String>,
}

impl From<String> for DeliveryFailure {
    fn from(reason: String) -> Self {
        Self { reason, ..Self::default() }
    }
}

/// Makes one attempt to send an event, except to the recipients that earlier ones have `served`. `details` is only
/// called for mail, and may block.
pub async fn send(
    receiver: &EventReceiver,
    served: &[String],
    event: Event,
    details: impl FnOnce(&Event) -> String + Send + 'static,
) -> Result<(), DeliveryFailure> {
    let sent = match receiver.channel.clone() {
        EventChannel::Webhook(to) => webhook::send(to, &event).await,
        EventChannel::Mail(mail) => {
            let others = mail.to.iter().filter(|to| !served.contains(&to.email.to_string()));
            let mail = Mail { to: others.cloned().collect(), ..mail };
            if mail.to.is_empty() {
                return Ok(());
            }
            blocking(move || Ok(mail::send(&mail, &event, &details(&event)))).await?
        }
    };
    sent.map_err(|failure| DeliveryFailure {
        reason: printable_line(&failure.reason, MAX_REASON),
        ..failure
    })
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
