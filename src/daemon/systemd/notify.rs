//! Telling systemd the state of the server (sd_notify(3)). Without systemd, nothing is sent.

use std::sync::LazyLock;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;
use std::time::Duration;

use ecconfigd_base::supervisor;
use sd_notify::NotifyState;

/// Maximum number of messages that wait for systemd to read them.
const MAX_QUEUED: usize = 64;

/// How long the process waits at its end for the last messages to be sent.
const FINISH_TIMEOUT: Duration = Duration::from_secs(1);

/// What the thread does next.
enum Message {
    Send(String),
    /// Replies through this, which means that all messages before have been sent.
    Flush(SyncSender<()>),
}

/// The thread that sends the messages. The socket of systemd takes few of them and then blocks
/// until they are read, so no thread that serves requests may send any.
static SENDER: LazyLock<SyncSender<Message>> = LazyLock::new(|| {
    let (sender, messages) = sync_channel(MAX_QUEUED);
    let started = thread::Builder::new().name("notify".into()).spawn(supervisor::thread(
        "sd_notify",
        move || {
            for message in messages {
                match message {
                    Message::Send(state) => notify(&state),
                    // The process may not wait any more.
                    Message::Flush(done) => _ = done.send(()),
                }
            }
        },
    ));
    if let Err(error) = started {
        tracing::error!(
            "systemd will not be told that the server is ready, as a thread could not be started: {error}"
        );
    }
    sender
});

fn notify(state: &str) {
    if let Err(error) = sd_notify::notify(&[NotifyState::Custom(state)]) {
        tracing::warn!("the state of the server could not be sent to systemd: {error}");
    }
}

fn send(states: &[NotifyState<'_>]) {
    let lines: Vec<String> = states.iter().map(ToString::to_string).collect();
    if SENDER.try_send(Message::Send(lines.join("\n"))).is_err() {
        tracing::debug!("systemd reads no messages, and was not told {}", lines.join(" "));
    }
}

/// The server is ready to serve.
pub(crate) fn ready(status: &str) {
    send(&[NotifyState::Ready, NotifyState::Status(status)]);
}

/// The line for `systemctl status` has changed.
pub(crate) fn status(status: &str) {
    send(&[NotifyState::Status(status)]);
}

/// The server reloads; [`ready`] follows.
pub(crate) fn reloading() {
    match NotifyState::monotonic_usec_now() {
        Ok(now) => send(&[NotifyState::Reloading, now]),
        Err(error) => tracing::warn!("the clock could not be read: {error}"),
    }
}

/// The server stops.
pub(crate) fn stopping() {
    send(&[NotifyState::Stopping, NotifyState::Status("Finishing what is in flight")]);
}

/// The server works: resets the watchdog.
pub(crate) fn watchdog() {
    send(&[NotifyState::Watchdog]);
}

/// Waits until all messages have been sent, for a short time at the most. Blocks.
pub(crate) fn finish() {
    let (done, is_done) = sync_channel(1);
    if SENDER.try_send(Message::Flush(done)).is_ok() {
        let _ = is_done.recv_timeout(FINISH_TIMEOUT);
    }
}
