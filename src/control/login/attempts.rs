//! Password checks in progress.
//!
//! A check outlives the request that started it, so that a client cannot disconnect to keep a guess from being counted.
//! Concurrent requests with the same password from the same address share one check, so a fleet of nodes with an
//! outdated password counts as a single guess.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use ecconfigd_accounts::Account;
use ecconfigd_http::network;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::error::Error;
use crate::limits::{MAX_LOGINS, MAX_LOGINS_PER_ADDRESS};

/// The client's network, and the tag of the name and password.
type Key = (IpAddr, [u8; 32]);

/// `None` while the check is running.
type LoginResult = Option<Result<Account, LoginError>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LoginError {
    /// The name is unknown or the password is wrong.
    WrongPassword,
    /// The address has too many failed logins and too many delayed ones.
    TooMany,
    /// Timed out waiting for a worker.
    Busy,
    /// The check itself failed.
    Failed,
}

/// All password checks in progress.
#[derive(Default)]
pub(crate) struct LoginAttempts(Mutex<PendingLogins>);

#[derive(Default)]
struct PendingLogins {
    results: HashMap<Key, watch::Receiver<LoginResult>>,
    by_network: HashMap<IpAddr, usize>,
}

/// A check that its holder must run. Dropping it unregisters the attempt.
pub(crate) struct LoginAttempt {
    attempts: Arc<LoginAttempts>,
    key: Key,
    result: watch::Sender<LoginResult>,
}

/// A handle for awaiting the result of a check.
pub(crate) struct PendingLogin(watch::Receiver<LoginResult>);

impl LoginAttempts {
    /// Joins the check for `tag`, which identifies a name and password. If none is running, this also returns an
    /// attempt that the caller must run.
    ///
    /// # Errors
    /// [`Error::Busy`] or [`Error::TooManyLogins`] if too many checks are running in total or for this address.
    pub(crate) fn join(
        self: &Arc<Self>,
        client: IpAddr,
        tag: [u8; 32],
    ) -> Result<(PendingLogin, Option<LoginAttempt>), Error> {
        let key = (network(client), tag);
        let mut pending = self.0.lock();
        if let Some(result) = pending.results.get(&key) {
            return Ok((PendingLogin(result.clone()), None));
        }
        if pending.results.len() >= MAX_LOGINS {
            return Err(Error::Busy);
        }
        let network_total = pending.by_network.entry(key.0).or_default();
        if *network_total >= MAX_LOGINS_PER_ADDRESS {
            return Err(Error::TooManyLogins);
        }
        *network_total += 1;
        let (result, receiver) = watch::channel(None);
        pending.results.insert(key, receiver.clone());
        Ok((PendingLogin(receiver), Some(LoginAttempt { attempts: self.clone(), key, result })))
    }
}

impl LoginAttempt {
    /// Sends the result to all waiting requests.
    pub(crate) fn finish(self, result: Result<Account, LoginError>) {
        self.result.send_replace(Some(result));
    }
}

impl Drop for LoginAttempt {
    fn drop(&mut self) {
        let mut pending = self.attempts.0.lock();
        pending.results.remove(&self.key);
        if let Some(count) = pending.by_network.get_mut(&self.key.0) {
            *count -= 1;
            if *count == 0 {
                pending.by_network.remove(&self.key.0);
            }
        }
    }
}

impl PendingLogin {
    /// Waits for the result.
    ///
    /// # Errors
    /// If the login is rejected.
    pub(crate) async fn result(mut self) -> Result<Account, Error> {
        match self.0.wait_for(Option::is_some).await.as_deref() {
            Ok(Some(result)) => result.clone().map_err(Error::from),
            _ => Err(Error::Panicked),
        }
    }
}

impl From<LoginError> for Error {
    fn from(error: LoginError) -> Self {
        match error {
            LoginError::WrongPassword => Self::Unauthorized,
            LoginError::TooMany => Self::TooManyLogins,
            LoginError::Busy => Self::Busy,
            LoginError::Failed => Self::Panicked,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    const HERE: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 1));
    const THERE: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));

    fn tag(number: usize) -> [u8; 32] {
        let mut tag = [0; 32];
        tag[..8].copy_from_slice(&number.to_be_bytes());
        tag
    }

    #[tokio::test]
    async fn same_password_from_the_same_address_shares_one_attempt() {
        let attempts = Arc::new(LoginAttempts::default());
        let (first, attempt) = attempts.join(HERE, tag(1)).unwrap();
        let (second, none) = attempts.join(HERE, tag(1)).unwrap();
        assert!(none.is_none());
        assert!(attempts.join(THERE, tag(1)).unwrap().1.is_some());
        attempt.unwrap().finish(Err(LoginError::WrongPassword));
        for pending in [first, second] {
            assert!(matches!(pending.result().await, Err(Error::Unauthorized)));
        }
        assert!(attempts.join(HERE, tag(1)).unwrap().1.is_some(), "a new attempt should start");
    }

    #[test]
    fn attempts_are_limited_per_address() {
        let attempts = Arc::new(LoginAttempts::default());
        let join = |client, number| attempts.join(client, tag(number)).map(|joined| joined.1);
        let mut held: Vec<_> =
            (0..MAX_LOGINS_PER_ADDRESS).map(|number| join(HERE, number).unwrap()).collect();
        let more = join(HERE, MAX_LOGINS_PER_ADDRESS);
        assert!(matches!(more, Err(Error::TooManyLogins)));
        assert!(join(THERE, 0).is_ok());
        drop(held.pop());
        assert!(join(HERE, MAX_LOGINS_PER_ADDRESS).is_ok());
    }

    #[test]
    fn finished_attempts_are_removed() {
        let attempts = Arc::new(LoginAttempts::default());
        for number in 0..3 * MAX_LOGINS_PER_ADDRESS {
            drop(attempts.join(HERE, tag(number)).unwrap());
        }
        let pending = attempts.0.lock();
        assert!(pending.results.is_empty() && pending.by_network.is_empty());
    }

    #[test]
    fn attempts_are_limited_in_total() {
        let attempts = Arc::new(LoginAttempts::default());
        let client = |number: usize| IpAddr::V4(Ipv4Addr::from(number as u32));
        let held: Vec<_> = (0..MAX_LOGINS)
            .map(|number| attempts.join(client(number), tag(number)).unwrap())
            .collect();
        assert!(matches!(attempts.join(HERE, tag(0)), Err(Error::Busy)));
        drop(held);
        assert!(attempts.join(HERE, tag(0)).is_ok());
    }
}
