//! Password checks in progress, and the decision whether a login may start one.
//!
//! Any response that depends on the password tests a guess, even if it only comes sooner than another. So a login needs
//! a free slot before its password is compared with anything, and a new password keeps that slot until it has been
//! delayed, checked and counted. The number of slots and the delay therefore limit the rate of guesses.
//!
//! A check outlives the request that started it, so that a client cannot disconnect to free the slot. Concurrent
//! requests with the same password from the same address share one check, so a fleet of nodes with an outdated password
//! counts as a single guess.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use ecconfigd_accounts::Account;
use ecconfigd_http::network;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::throttle::{LoginThrottle, MAX_DELAYED, Standing};
use crate::error::Error;
use crate::limits::{MAX_LOGINS, MAX_LOGINS_PER_ADDRESS};

/// A name with fewer checks than this may exceed [`MAX_DELAYED`], so that guesses for one account do not lock out the
/// others. A fleet needs two while its password is being changed.
const RESERVED_PER_NAME: usize = 2;

/// `None` while the check is running.
type LoginResult = Option<Result<Account, LoginError>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LoginError {
    /// The name is unknown or the password is wrong.
    WrongPassword,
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
    by_network: HashMap<IpAddr, Vec<Slot>>,
    total: usize,
}

struct Slot {
    name: String,
    tag: [u8; 32],
    result: watch::Receiver<LoginResult>,
}

/// A login without its password.
#[derive(Clone, Copy)]
pub(crate) struct LoginRequest<'a> {
    pub(crate) client: IpAddr,
    pub(crate) name: &'a str,
    /// Identifies the name and password.
    pub(crate) tag: [u8; 32],
}

/// How a login that has found a free slot continues.
pub(crate) enum LoginAdmission {
    /// The password has been verified before.
    Verified(Account),
    /// Another request has started to check this password.
    Joined(PendingLogin),
    /// The caller must run this attempt.
    Started(PendingLogin, LoginAttempt),
}

/// A check that its holder must run. Dropping it frees the slot.
pub(crate) struct LoginAttempt {
    attempts: Arc<LoginAttempts>,
    network: IpAddr,
    tag: [u8; 32],
    result: watch::Sender<LoginResult>,
}

/// A handle for awaiting the result of a check.
pub(crate) struct PendingLogin(watch::Receiver<LoginResult>);

impl LoginAttempts {
    /// Admits a login. `recall` looks up the password among those that have been verified.
    ///
    /// # Errors
    /// [`Error::TooManyLogins`] if the address has no free slot, whatever the password is; [`Error::Unauthorized`] if
    /// this password was rejected recently; [`Error::Busy`] if the server has no free slot.
    pub(crate) fn admit(
        self: &Arc<Self>,
        throttle: &LoginThrottle,
        request: LoginRequest<'_>,
        recall: impl FnOnce() -> Option<Account>,
    ) -> Result<LoginAdmission, Error> {
        let LoginRequest { client, name, tag } = request;
        let network = network(client);
        // Held until the slot is taken, so that parallel guesses cannot all use the last one.
        let mut pending = self.0.lock();
        let slots = pending.by_network.get(&network).map_or(&[][..], Vec::as_slice);
        let standing = throttle.standing(client, name);
        let of_name = slots.iter().filter(|slot| slot.name == name).count();
        if slots.len() >= slot_limit(standing, of_name) {
            return Err(Error::TooManyLogins);
        }

        if standing == Standing::Trusted
            && let Some(account) = recall()
        {
            throttle.succeeded(client, name);
            return Ok(LoginAdmission::Verified(account));
        }
        if throttle.was_rejected(client, &tag) {
            return Err(Error::Unauthorized);
        }
        if let Some(slot) = slots.iter().find(|slot| slot.tag == tag) {
            return Ok(LoginAdmission::Joined(PendingLogin(slot.result.clone())));
        }

        if pending.total >= MAX_LOGINS {
            throttle.skipped(client);
            return Err(Error::Busy);
        }
        let (result, receiver) = watch::channel(None);
        let slot = Slot { name: name.to_owned(), tag, result: receiver.clone() };
        pending.by_network.entry(network).or_default().push(slot);
        pending.total += 1;
        let attempt = LoginAttempt { attempts: self.clone(), network, tag, result };
        Ok(LoginAdmission::Started(PendingLogin(receiver), attempt))
    }
}

/// How many slots an address has for a login whose name already occupies `of_name` of them.
fn slot_limit(standing: Standing, of_name: usize) -> usize {
    match standing {
        Standing::Blocked => 0,
        _ if of_name >= RESERVED_PER_NAME => MAX_DELAYED,
        Standing::Throttled => 2 * MAX_DELAYED,
        Standing::Trusted => MAX_LOGINS_PER_ADDRESS,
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
        pending.total -= 1;
        if let Some(slots) = pending.by_network.get_mut(&self.network) {
            slots.retain(|slot| slot.tag != self.tag);
            if slots.is_empty() {
                pending.by_network.remove(&self.network);
            }
        }
    }
}

impl PendingLogin {
    /// Waits for the result.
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
            LoginError::Busy => Self::Busy,
            LoginError::Failed => Self::Panicked,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::ops::Range;

    use ecconfigd_accounts::Rights;

    use super::*;

    const HERE: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 1));
    const THERE: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));
    /// The password of every account, which has been verified before.
    const CORRECT: usize = usize::MAX;

    #[derive(Default)]
    struct Server {
        attempts: Arc<LoginAttempts>,
        throttle: LoginThrottle,
    }

    fn tag(password: usize) -> [u8; 32] {
        let mut tag = [0; 32];
        tag[..8].copy_from_slice(&password.to_be_bytes());
        tag
    }

    impl Server {
        /// A server at which these accounts have logged in from [`HERE`], before that address was throttled.
        fn throttled(accounts: &[&str]) -> Self {
            let server = Self::default();
            for name in accounts {
                server.throttle.succeeded(HERE, name);
            }
            for _ in 0..20 {
                server.throttle.failed(HERE, [1; 32]);
            }
            server
        }

        fn admit(
            &self,
            client: IpAddr,
            name: &str,
            password: usize,
        ) -> Result<LoginAdmission, Error> {
            let account = Account::without_password(name.into(), Rights::ALL);
            let request = LoginRequest { client, name, tag: tag(password) };
            self.attempts
                .admit(&self.throttle, request, || (password == CORRECT).then_some(account))
        }

        fn guess(&self, name: &str, passwords: Range<usize>) -> Vec<LoginAdmission> {
            passwords.map(|password| self.admit(HERE, name, password).unwrap()).collect()
        }

        fn is_rejected(&self, name: &str, password: usize) -> bool {
            matches!(self.admit(HERE, name, password), Err(Error::TooManyLogins))
        }

        fn is_verified(&self, client: IpAddr, name: &str) -> bool {
            matches!(self.admit(client, name, CORRECT), Ok(LoginAdmission::Verified(_)))
        }
    }

    #[tokio::test]
    async fn same_password_from_the_same_address_shares_one_attempt() {
        let server = Server::default();
        let admit = |client| server.admit(client, "ecuser", 1).unwrap();
        let (LoginAdmission::Started(first, attempt), LoginAdmission::Joined(second)) =
            (admit(HERE), admit(HERE))
        else {
            panic!("the second login should join the first");
        };
        assert!(matches!(admit(THERE), LoginAdmission::Started(..)));
        attempt.finish(Err(LoginError::WrongPassword));
        for pending in [first, second] {
            assert!(matches!(pending.result().await, Err(Error::Unauthorized)));
        }
        assert!(matches!(admit(HERE), LoginAdmission::Started(..)));
    }

    #[test]
    fn without_a_free_slot_every_password_gets_the_same_response() {
        // An address is not yet throttled while its first guesses are being checked.
        for server in [Server::default(), Server::throttled(&["postmaster"])] {
            let being_checked = 0;
            let outdated = 100;
            let new = 101;
            server.throttle.failed(HERE, tag(outdated));
            let mut held = server.guess("postmaster", 0..MAX_DELAYED);
            for password in [CORRECT, being_checked, outdated, new] {
                assert!(server.is_rejected("postmaster", password), "{password}");
            }
            assert!(server.is_verified(THERE, "postmaster"));
            held.pop();
            assert!(server.is_verified(HERE, "postmaster"));
        }
    }

    #[test]
    fn guesses_for_one_name_do_not_lock_out_another() {
        let server = Server::throttled(&["ecuser"]);
        let _guesses = server.guess("admin", 0..MAX_DELAYED);
        let _outdated = server.guess("ecuser", 100..101);
        assert!(server.is_verified(HERE, "ecuser"));
        assert!(matches!(
            server.admit(HERE, "postmaster", CORRECT),
            Ok(LoginAdmission::Started(..))
        ));
        let _second = server.guess("ecuser", 101..102);
        assert!(server.is_rejected("ecuser", 102) && server.is_rejected("ecuser", CORRECT));
    }

    #[test]
    fn guesses_for_many_names_are_limited_and_do_not_lock_out_a_known_account() {
        let server = Server::throttled(&["ecuser"]);
        let guess = |number: usize| server.admit(HERE, &number.to_string(), number).ok();
        let held: Vec<_> = (0..1000).filter_map(guess).collect();
        assert_eq!(held.len(), 2 * MAX_DELAYED);
        assert!(server.is_verified(HERE, "ecuser"));
    }

    #[test]
    fn attempts_are_limited_per_address_and_removed_when_finished() {
        let server = Server::default();
        let guess = |number: usize| server.admit(HERE, &number.to_string(), number).ok();
        let held: Vec<_> = (0..1000).filter_map(guess).collect();
        assert_eq!(held.len(), MAX_LOGINS_PER_ADDRESS);
        drop(held);
        let pending = server.attempts.0.lock();
        assert!(pending.total == 0 && pending.by_network.is_empty());
    }

    #[test]
    fn busy_server_accepts_verified_passwords_but_gives_no_free_guesses() {
        let server = Server::default();
        let guess = |number: usize| server.admit(Ipv4Addr::from(number as u32).into(), "admin", 0);
        let _held: Vec<_> = (0..MAX_LOGINS).map(|number| guess(number).unwrap()).collect();
        assert!(server.is_verified(HERE, "admin"));
        assert!(matches!(server.admit(HERE, "admin", 0), Err(Error::Busy)));
        assert!(server.is_rejected("admin", CORRECT));
    }
}
