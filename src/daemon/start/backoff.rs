//! Delays the start after repeated crashes. systemd can do that only since version 254 (`RestartSteps=`), and
//! its start limit closes the port permanently.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use ecconfigd_base::backoff::Backoff;
use ecconfigd_base::layout::Layout;

use crate::daemon::systemd::notify;
use crate::daemon::systemd::sockets::PassedSockets;

/// A server that has run this long is considered stable.
const STABLE_AFTER: Duration = Duration::from_secs(60);
/// After fewer consecutive failures, the server restarts at once.
const FAILURES_BEFORE_DELAY: u32 = 3;
const FIRST_DELAY: Duration = Duration::from_secs(2);
/// The maximum backoff delay, which also bounds how long the server stays down once the cause has been fixed.
const MAX_DELAY: Duration = Duration::from_secs(15);

/// The file that counts consecutive failed runs. A run counts as failed until it resets the file, so that SIGKILL
/// counts too. Errors are ignored, because the only consequence is that restarts are not delayed.
#[derive(Clone)]
pub(crate) struct FailureCount {
    path: PathBuf,
}

impl FailureCount {
    pub(crate) fn of(layout: &Layout) -> Self {
        Self { path: layout.runtime().join("failures") }
    }

    /// Waits for the backoff delay and counts this run. Rejects clients in the meantime, so that they fail over
    /// without waiting for a timeout.
    pub(crate) fn wait_and_count(&self, sockets: &PassedSockets) {
        // Only a service manager restarts the server.
        if std::env::var_os("NOTIFY_SOCKET").is_none() {
            return;
        }
        let failures =
            fs::read_to_string(&self.path).ok().and_then(|text| text.trim().parse().ok());
        let failures: u32 = failures.unwrap_or(0);
        if let Some(delay) = delay(failures) {
            // A manual restart during the wait starts the server immediately.
            self.reset();
            let text = format!(
                "waiting {} s before starting, because the last {failures} runs failed",
                delay.as_secs()
            );
            tracing::warn!("{text}");
            notify::status(&text);
            sockets.reject_clients_for(delay);
        }
        let _ = fs::write(&self.path, format!("{}\n", failures.saturating_add(1)));
    }

    pub(crate) fn reset(&self) {
        let _ = fs::remove_file(&self.path);
    }

    pub(crate) async fn reset_when_stable(self) {
        tokio::time::sleep(STABLE_AFTER).await;
        let _ = tokio::task::spawn_blocking(move || self.reset()).await;
    }
}

fn delay(failures: u32) -> Option<Duration> {
    let earlier_delays = failures.checked_sub(FAILURES_BEFORE_DELAY)?;
    Some(Backoff::new(FIRST_DELAY, MAX_DELAY).delay(earlier_delays))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_starts_at_the_third_failure_and_doubles_up_to_a_limit() {
        let seconds =
            [0, 2, 3, 4, 5, 6, u32::MAX].map(|failures| delay(failures).map(|time| time.as_secs()));
        assert_eq!(seconds, [None, None, Some(2), Some(4), Some(8), Some(15), Some(15)]);
    }
}
