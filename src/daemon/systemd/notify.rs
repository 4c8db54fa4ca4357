//! Reports the server's state to systemd (sd_notify(3)). Without systemd, nothing is sent.

use std::sync::LazyLock;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;
use std::time::Duration;

use ecconfigd_base::supervisor;
use sd_notify::NotifyState;

use crate::daemon::logging::single_line;

/// Maximum number of messages queued for systemd.
const MAX_QUEUED: usize = 64;

/// How long to wait at exit for the last messages to be sent.
const FINISH_TIMEOUT: Duration = Duration::from_secs(1);

enum Request {
    Send(String),
    /// Replies on this channel once all earlier messages have been sent.
    Flush(SyncSender<()>),
}

/// The channel to the sender thread. systemd's socket buffers only a few messages and then blocks, so threads that
/// serve requests must not write to it.
static SENDER: LazyLock<SyncSender<Request>> = LazyLock::new(|| {
    let (sender, messages) = sync_channel(MAX_QUEUED);
    let started = thread::Builder::new().name("notify".into()).spawn(supervisor::thread(
        "sd_notify",
        move || {
            for message in messages {
                match message {
                    Request::Send(state) => notify(&state),
                    // The caller may have stopped waiting.
                    Request::Flush(done) => {
                        let _ = done.send(());
                    }
                }
            }
        },
    ));
    if let Err(error) = started {
        tracing::error!("cannot start the thread that reports readiness to systemd: {error}");
    }
    sender
});

fn notify(state: &str) {
    if let Err(error) = sd_notify::notify(&[NotifyState::Custom(state)]) {
        tracing::warn!("cannot notify systemd: {error}");
    }
}

fn send(states: &[NotifyState<'_>]) {
    let lines: Vec<String> = states.iter().map(|state| single_line(state.to_string())).collect();
    if SENDER.try_send(Request::Send(lines.join("\n"))).is_err() {
        tracing::debug!("systemd is not reading notifications; dropped {}", lines.join(" "));
    }
}

pub(crate) fn ready(status: &str) {
    send(&[NotifyState::Ready, NotifyState::Status(status)]);
}

/// Updates the line that `systemctl status` shows.
pub(crate) fn status(status: &str) {
    send(&[NotifyState::Status(status)]);
}

/// Must be followed by [`ready`].
pub(crate) fn reloading() {
    match NotifyState::monotonic_usec_now() {
        Ok(now) => send(&[NotifyState::Reloading, now]),
        Err(error) => tracing::warn!("cannot read the monotonic clock: {error}"),
    }
}

pub(crate) fn stopping() {
    send(&[NotifyState::Stopping, NotifyState::Status("Finishing requests in flight")]);
}

/// Resets the watchdog timer.
pub(crate) fn watchdog() {
    send(&[NotifyState::Watchdog]);
}

/// Blocks for up to [`FINISH_TIMEOUT`], until all messages have been sent.
pub(crate) fn finish() {
    let (done, is_done) = sync_channel(1);
    if SENDER.try_send(Request::Flush(done)).is_ok() {
        let _ = is_done.recv_timeout(FINISH_TIMEOUT);
    }
}
