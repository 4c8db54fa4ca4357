//! Resets systemd's watchdog as long as the server accepts connections and the disk responds. Otherwise systemd
//! restarts the server.

use std::sync::Arc;
use std::time::Duration;

use ecconfigd_control::App;
use ecconfigd_http::{Drain, Ping};
use tokio::sync::{mpsc, oneshot};
use tokio::task;
use tokio::time::{interval, timeout};

use super::notify;

/// Pings the watchdog twice per timeout period.
pub(crate) async fn run(
    app: Arc<App>,
    mut acceptors: Vec<mpsc::Sender<Ping>>,
    drain: Drain,
    limit: Duration,
) {
    let mut ticks = interval(limit / 2);
    loop {
        ticks.tick().await;
        if drain.is_requested() {
            // The acceptors have stopped, so they no longer need to respond.
            acceptors.clear();
        }
        match timeout(limit / 2, is_healthy(&app, &acceptors, limit / 4)).await {
            Ok(true) => notify::watchdog(),
            _ => tracing::error!(
                "the server is not accepting connections or its disk is not responding; not resetting the \
                 watchdog, so systemd will restart the server",
            ),
        }
    }
}

/// Whether each acceptor responds within `limit`, and the directory of the repositories can be read.
async fn is_healthy(app: &Arc<App>, acceptors: &[mpsc::Sender<Ping>], limit: Duration) -> bool {
    for acceptor in acceptors {
        let (ping, pong) = oneshot::channel();
        let responded = async { acceptor.send(ping).await.is_ok() && pong.await.is_ok() };
        if !timeout(limit, responded).await.unwrap_or(false) {
            return false;
        }
    }
    let app = app.clone();
    let disk = task::spawn_blocking(move || app.store.dir().read_dir().is_ok());
    disk.await.unwrap_or(false)
}
