//! Keeps this member's copy of the audit log complete. A snapshot has only its index, and files can be lost or damaged.

use std::sync::Arc;
use std::time::Duration;

use ecconfigd_base::backoff::Backoff;
use ecconfigd_state::State;
use tokio::task;
use tokio::time::timeout;

use crate::audit::read_or_repair;
use crate::member::Member;

/// The first check waits, so that it does not compete with the start.
const FIRST_DELAY: Duration = Duration::from_secs(30);
const CHECK_INTERVAL: Duration = Duration::from_secs(6 * 60 * 60);
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(2), CHECK_INTERVAL);
/// A problem is reported after this many attempts, because the other members may still be starting.
const QUIET_ATTEMPTS: u32 = 4;

/// Fetches from other members whatever `state` refers to and this member lacks. Returns a description of each item that
/// is still missing. Blocks.
pub(crate) fn fetch_missing(local: &Member, state: &State) -> Vec<String> {
    let mut missing = Vec::new();
    for (name, file) in state.audit.files() {
        if read_or_repair(local, name, file).is_err() {
            missing.push(local.layout.audit().join(name).display().to_string());
        }
    }
    missing
}

pub(crate) async fn check_loop(local: Arc<Member>) {
    let mut delay = FIRST_DELAY;
    let mut failures = 0;
    loop {
        let _ = timeout(delay, local.snapshot_installed.notified()).await;
        let member = local.clone();
        let check = move || {
            let state = member.machine.state.current();
            if let Err(error) = member.machine.audit.remove_expired(&state.audit) {
                tracing::warn!(
                    "cannot remove expired files from {}: {error}",
                    member.layout.audit().display()
                );
            }
            fetch_missing(&member, &state)
        };
        let missing = task::spawn_blocking(check).await.unwrap_or_default();
        failures = if missing.is_empty() { 0 } else { failures + 1 };
        if failures == QUIET_ATTEMPTS {
            for item in missing {
                tracing::error!(
                    "{item} is missing or damaged, and no reachable member has a copy; extract it from a backup"
                );
            }
        }
        delay = failures.checked_sub(1).map_or(CHECK_INTERVAL, |count| BACKOFF.delay(count));
    }
}
