//! Passwords that are being checked.
//!
//! A check does not belong to the request that started it: it goes on when that request has been
//! given up, or guesses could be made without being counted. A request that brings the same
//! password from the same address meanwhile is answered by the same check. So many nodes that have
//! one password, maybe an old one, do not make many guesses.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use ecconfigd_accounts::Account;
use ecconfigd_http::network;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::error::Error;
use crate::limits::{MAX_LOGINS, MAX_LOGINS_PER_ADDRESS};

/// The network that an attempt comes from, and the tag of its name and password.
type Key = (IpAddr, [u8; 32]);

/// The result of an attempt, as soon as there is one.
type LoginResult = Option<Result<Account, LoginRefusal>>;

/// Why a login is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LoginRefusal {
    /// The name is unknown or the password wrong.
    WrongPassword,
    /// Too many logins from the address have failed, and too many wait.
    TooMany,
    /// There was no place for the check in time.
    Busy,
    /// The check itself failed.
    Failed,
}

/// All attempts that are being checked.
#[derive(Default)]
pub(crate) struct LoginAttempts(Mutex<PendingLogins>);

#[derive(Default)]
struct PendingLogins {
    results: HashMap<Key, watch::Receiver<LoginResult>>,
    by_network: HashMap<IpAddr, usize>,
}

/// An attempt that is to be checked. Dropping it ends the attempt.
pub(crate) struct LoginAttempt {
    attempts: Arc<LoginAttempts>,
    key: Key,
    result: watch::Sender<LoginResult>,
}

/// The result of an attempt that somebody waits for.
pub(crate) struct PendingLogin(watch::Receiver<LoginResult>);

impl LoginAttempts {
    /// The result to wait for, and the attempt to check if nobody does so yet. `tag` stands for
    /// name and password.
    ///
    /// # Errors
    /// [`Error::Busy`] or [`Error::TooManyLogins`] if too many attempts are being checked, in all
    /// or for this address.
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
        let of_network = pending.by_network.entry(key.0).or_default();
        if *of_network >= MAX_LOGINS_PER_ADDRESS {
            return Err(Error::TooManyLogins);
        }
        *of_network += 1;
        let (result, receiver) = watch::channel(None);
        pending.results.insert(key, receiver.clone());
        Ok((PendingLogin(receiver), Some(LoginAttempt { attempts: self.clone(), key, result })))
    }
}

impl LoginAttempt {
    /// Gives the result to everybody who waits for it.
    pub(crate) fn finish(self, result: Result<Account, LoginRefusal>) {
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
    /// Why the login is refused.
    pub(crate) async fn result(mut self) -> Result<Account, Error> {
        match self.0.wait_for(Option::is_some).await.as_deref() {
            Ok(Some(result)) => result.clone().map_err(Error::from),
            _ => Err(Error::Panicked),
        }
    }
}

impl From<LoginRefusal> for Error {
    fn from(refusal: LoginRefusal) -> Self {
        match refusal {
            LoginRefusal::WrongPassword => Self::Unauthorized,
            LoginRefusal::TooMany => Self::TooManyLogins,
            LoginRefusal::Busy => Self::Busy,
            LoginRefusal::Failed => Self::Panicked,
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
    async fn the_same_password_from_the_same_address_is_one_attempt() {
        let attempts = Arc::new(LoginAttempts::default());
        let (first, attempt) = attempts.join(HERE, tag(1)).unwrap();
        let (second, none) = attempts.join(HERE, tag(1)).unwrap();
        assert!(none.is_none());
        assert!(attempts.join(THERE, tag(1)).unwrap().1.is_some());
        attempt.unwrap().finish(Err(LoginRefusal::WrongPassword));
        for pending in [first, second] {
            assert!(matches!(pending.result().await, Err(Error::Unauthorized)));
        }
        assert!(attempts.join(HERE, tag(1)).unwrap().1.is_some(), "a new one");
    }

    #[test]
    fn one_address_makes_only_so_many_and_leaves_places_to_others() {
        let attempts = Arc::new(LoginAttempts::default());
        let begin = |client, number| attempts.join(client, tag(number)).map(|joined| joined.1);
        let mut held: Vec<_> =
            (0..MAX_LOGINS_PER_ADDRESS).map(|number| begin(HERE, number).unwrap()).collect();
        let more = begin(HERE, MAX_LOGINS_PER_ADDRESS);
        assert!(matches!(more, Err(Error::TooManyLogins)));
        assert!(begin(THERE, 0).is_ok());
        drop(held.pop());
        assert!(begin(HERE, MAX_LOGINS_PER_ADDRESS).is_ok());
    }

    #[test]
    fn nothing_is_left_of_those_that_have_ended() {
        let attempts = Arc::new(LoginAttempts::default());
        for number in 0..3 * MAX_LOGINS_PER_ADDRESS {
            drop(attempts.join(HERE, tag(number)).unwrap());
        }
        let pending = attempts.0.lock();
        assert!(pending.results.is_empty() && pending.by_network.is_empty());
    }

    #[test]
    fn there_are_only_so_many_in_all() {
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
