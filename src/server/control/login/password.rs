//! Checks passwords one at a time per address. A failure counts even if the request is canceled.

use std::net::IpAddr;
use std::sync::Arc;

use ecconfigd_accounts::Account;
use ecconfigd_base::events;
use ecconfigd_base::metrics::METRICS;
use tokio::time::sleep;
use tracing::Instrument;

use super::attempts::{LoginAdmission, LoginError, LoginRequest};
use super::throttle::FREE_FAILURES;
use crate::{App, Error};

/// Checks a password, subject to throttling. `bytes` returns the memory that the request holds while it waits.
pub(super) async fn check(
    app: &Arc<App>,
    name: &str,
    password: &str,
    client: IpAddr,
    bytes: impl FnOnce() -> usize,
) -> Result<Account, Error> {
    let tag = app.accounts.tag(name, password);
    let request = LoginRequest { client, name, tag };
    let recall = || app.accounts.recall(name, password);
    let pending = match app.logins.attempts.admit(&app.logins.throttle, request, recall)? {
        LoginAdmission::Verified(account) => return Ok(account),
        LoginAdmission::Joined(pending) => pending,
        LoginAdmission::Started(pending, attempt) => {
            let credentials = OfferedCredentials {
                name: name.to_owned(),
                password: password.to_owned(),
                client,
                tag,
            };
            let app = app.clone();
            let check = async move {
                let result = credentials.check(&app).await;
                if matches!(result, Err(LoginError::Busy | LoginError::Failed)) {
                    app.logins.throttle.skipped(client);
                }
                attempt.finish(result);
            };
            // Not supervised: after a panic, the requests that wait for this check fail.
            tokio::spawn(check.in_current_span());
            pending
        }
    };
    // Taken after the check has started, so that a client cannot exhaust its quota to get uncounted guesses.
    let _share = app.quotas.requests.take(client, bytes())?;
    // Boxed to keep the future of every request small.
    Box::pin(pending.result()).await
}

/// The name and password in a request.
struct OfferedCredentials {
    name: String,
    password: String,
    client: IpAddr,
    /// Identifies the name and password.
    tag: [u8; 32],
}

impl OfferedCredentials {
    /// Returns the matching account. A correct password is cached, and a failure is counted and logged.
    async fn check(&self, app: &Arc<App>) -> Result<Account, LoginError> {
        let throttle = &app.logins.throttle;
        let mut permit = throttle.acquire(self.client).await?;
        if let Some(delay) = throttle.delay(self.client) {
            // Holding the permit would make the delays of this address add up.
            drop(permit);
            sleep(delay).await;
            permit = throttle.acquire(self.client).await?;
        }
        // A failure is counted under the permit, so that the next guess already sees it.
        let account = self.verify(app).await?;
        drop(permit);
        throttle.succeeded(self.client, &account.name);
        Ok(account)
    }

    async fn verify(&self, app: &Arc<App>) -> Result<Account, LoginError> {
        let name = self.name.clone();
        let password = self.password.clone();
        let worker = app.clone();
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
            "throttling logins from {client} after {failures} failed logins, most recently for \
             {account}",
        );
    }
}
