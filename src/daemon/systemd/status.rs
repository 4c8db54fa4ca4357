//! The line that `systemctl status` shows.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_control::App;
use ecconfigd_repository::{Snapshot, SubclusterName};
use ecconfigd_settings::SettingsProblem;
use tokio::time::sleep;

use super::notify;

/// Maximum number of subclusters listed by name. The rest are only counted.
const MAX_NAMED: usize = 8;
/// How often to check whether the line has changed.
const INTERVAL: Duration = Duration::from_secs(1);

/// The parts of the server that the line describes.
pub(crate) struct Status {
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) app: Arc<App>,
}

impl Status {
    pub(crate) fn line(&self) -> String {
        let addresses: Vec<String> = self.addresses.iter().map(ToString::to_string).collect();
        format!(
            "listening on {}; {}; {}; certificate valid until {}",
            addresses.join(", "),
            self.app.log.status(),
            self.subclusters(),
            self.app.tls.expiry_date(),
        )
    }

    /// Describes the subclusters and their problems, as in `2 subclusters (default at 7, global at 3, 1 IN CONFLICT)`.
    fn subclusters(&self) -> String {
        let all = self.app.store.snapshots();
        let mut parts: Vec<String> =
            all.iter().take(MAX_NAMED).map(|(name, snapshot)| revision(name, snapshot)).collect();
        if all.len() > MAX_NAMED {
            parts.push(format!("{} more", all.len() - MAX_NAMED));
        }
        match all.iter().filter(|(_, snapshot)| snapshot.overrides.conflict.is_some()).count() {
            0 => {}
            in_conflict => parts.push(format!("{in_conflict} IN CONFLICT")),
        }
        match self.app.store.count_unreadable() {
            0 => {}
            broken => parts.push(format!("{broken} CANNOT BE READ")),
        }
        if matches!(self.app.settings().problem, Some(SettingsProblem::Invalid { .. })) {
            parts.push("SETTINGS INVALID".to_owned());
        }
        format!("{} subclusters ({})", all.len(), parts.join(", "))
    }

    /// Sends the line to systemd whenever it differs from `sent`.
    ///
    /// This polls instead of reacting to events. The line covers many parts of the server, and a missed event would
    /// leave it wrong until the next one, which may be days away.
    pub(crate) async fn send_changes(self: Arc<Self>, mut sent: String) {
        loop {
            sleep(INTERVAL).await;
            let line = self.line();
            if line != sent {
                notify::status(&line);
                sent = line;
            }
        }
    }
}

fn revision(name: &SubclusterName, snapshot: &Snapshot) -> String {
    format!("{name} at {}", snapshot.head.map_or(0, |head| head.revision))
}
