//! Checks passwords one at a time per address. A failure counts even if the request is canceled.

use std::net::IpAddr;
use std::sync::Arc;

use ecconfigd_accounts::Account;
use ecconfigd_base::events;
use ecconfigd_base::metrics::METRICS;
use tokio::time::sleep;

use super::attempts::LoginError;
use super::throttle::{Decision, FREE_FAILURES};
use crate::app::App;

/// The name and password in a request.
pub(crate) struct OfferedCredentials {
    pub(crate) name: String,
    pub(crate) password: String,
    pub(crate) client: IpAddr,
    /// Identifies the name and password.
    pub(crate) tag: [u8; 32],
}

impl OfferedCredentials {
    /// Returns the matching account. A correct password is cached, and a failure is counted and logged.
    ///
    /// # Errors
    /// If the login is rejected.
    pub(crate) async fn check(&self, app: &Arc<App>) -> Result<Account, LoginError> {
        let Self { name, client, .. } = self;
        let mut permit = app.logins.throttle.acquire(*client).await?;
        // The password may have been verified while this request waited for the lock.
        let cached = app.accounts.recall(name, &self.password);
        match app.logins.throttle.decide(*client, name, cached.is_some()) {
            Decision::Check => {}
            Decision::Reject => return Err(LoginError::TooMany),
            Decision::Delay(delay) => {
                drop(permit);
                sleep(delay).await;
                app.logins.throttle.delayed(*client);
                permit = app.logins.throttle.acquire(*client).await?;
            }
        }
        let account = match cached {
            Some(account) => account,
            None => self.verify(app).await?,
        };
        drop(permit);
        app.logins.throttle.succeeded(*client, &account.name);
        Ok(account)
    }

    async fn verify(&self, app: &Arc<App>) -> Result<Account, LoginError> {
        let (name, password, worker) = (self.name.clone(), self.password.clone(), app.clone());
        let verified = app.pools.hashes.run(self.client, move || {
            // The password may have been verified while this check waited for a worker.
            let cached = worker.accounts.recall(&name, &password);
            cached.or_else(|| worker.accounts.verify(&name, &password))
        });
        match verified.await {
            Ok(Some(account)) => Ok(account),
            Ok(None) => Err(reject_login(app, &self.name, self.client, self.tag)),
            Err(ecconfigd_http::Error::Busy) => Err(LoginError::Busy),
            Err(_) => Err(LoginError::Failed),
        }
    }
}

pub(crate) fn reject_login(app: &App, name: &str, client: IpAddr, tag: [u8; 32]) -> LoginError {
    METRICS.auth_failures.inc();
    let failures = app.logins.throttle.failed(client, tag);
    // A token may have been sent in place of the name.
    let account = ecconfigd_momentum::masking::mask(name).escape_default().to_string();
    log_failure(&account, client, failures);
    app.logins.record_failure(name, app.accounts.get(name).is_some(), client);
    LoginError::WrongPassword
}

/// Logs each of the first few failures and then exponentially fewer, so that an attacker cannot flood the log.
fn log_failure(account: &str, client: IpAddr, failures: u32) {
    if failures <= FREE_FAILURES {
        tracing::info!(
            account,
            %client,
            failures,
            "failed login for {account} from {client}: unknown user or wrong password",
        );
    } else if (failures - FREE_FAILURES).is_power_of_two() {
        tracing::warn!(
            message_id = events::LOGINS_FAILING,
            account,
            %client,
            failures,
            "throttling logins from {client} after {failures} failed logins, most recently for {account}",
        );
    }
}
