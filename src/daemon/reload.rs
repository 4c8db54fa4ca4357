//! Reading files again that have changed, while connections stay open.

use std::sync::Arc;

use ecconfigd_control::App;
use tokio::task;

use super::certificate::Certificate;

/// The parts of the server that can be reloaded.
pub(super) struct Reload {
    pub(super) app: Arc<App>,
    pub(super) certificate: Arc<Certificate>,
}

impl Reload {
    /// Reloads accounts, certificate and repositories.
    pub(super) async fn everything(self: &Arc<Self>) {
        let this = self.clone();
        let done = task::spawn_blocking(move || {
            this.accounts();
            this.certificate.reload();
            this.app.log.reread_repositories();
        });
        if done.await.is_ok() {
            tracing::info!("accounts, certificate and repositories have been read again");
        }
    }

    /// Reads the accounts again whenever another member has changed them, for as long as the
    /// process runs.
    pub(super) async fn follow_accounts(self: Arc<Self>) {
        let mut moved = self.app.log.watch_accounts().await;
        loop {
            let this = self.clone();
            let _ = task::spawn_blocking(move || this.load_accounts()).await;
            if moved.changed().await.is_err() {
                return;
            }
        }
    }

    /// Reads the accounts again, which somebody has changed on this host. Blocks.
    pub(super) fn accounts(&self) {
        self.load_accounts();
        self.app.log.accounts_changed();
    }

    fn load_accounts(&self) {
        match self.app.accounts.reload() {
            Ok(()) => tracing::debug!("the accounts have been read again"),
            Err(error) => tracing::error!(
                "the accounts could not be read again, and those that were known stay in use: {error}"
            ),
        }
    }
}
