//! Throttles clients that guess passwords, without affecting other clients.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ecconfigd_base::backoff::Backoff;
use ecconfigd_http::limits::QUEUE_TIMEOUT;
use ecconfigd_http::network;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::attempts::LoginError;

/// How many failed logins are allowed without a delay, to tolerate typos.
pub(crate) const FREE_FAILURES: u32 = 5;
/// The failure count drops by one per interval.
const DECAY_INTERVAL: Duration = Duration::from_secs(30);
/// The delay after the first counted failure. Each further failure doubles it.
const FIRST_DELAY: Duration = Duration::from_millis(250);
const MAX_DELAY: Duration = Duration::from_secs(8);
/// Maximum number of concurrently delayed passwords per address and name, and of delayed tokens per address.
pub(super) const MAX_DELAYED: usize = 16;
/// The time that one guess costs at the longest delay.
const GUESS_INTERVAL: Duration = MAX_DELAY.checked_div(MAX_DELAYED as u32).expect("not zero");
/// Maximum number of tracked addresses. The one with the fewest failures is evicted first.
const MAX_ADDRESSES: usize = 16_384;
/// Maximum number of trusted accounts per address.
const MAX_ACCOUNTS: usize = 64;
/// Repeating a wrong password within this time does not count as another guess.
const REJECTION_TTL: Duration = Duration::from_secs(60);
/// Maximum number of rejected passwords that are remembered per address.
const MAX_REJECTED: usize = 16;
/// Worst-case memory for rejected passwords.
#[cfg(test)]
pub(crate) const REJECTED_BYTES: usize =
    MAX_ADDRESSES * MAX_REJECTED * size_of::<([u8; 32], Instant)>();

/// Failed logins by address.
#[derive(Default)]
pub(crate) struct LoginThrottle {
    addresses: Mutex<HashMap<IpAddr, Record>>,
}

struct Record {
    failures: u32,
    last: Instant,
    /// The number of unknown tokens that are being delayed.
    delayed: usize,
    /// No password is looked at before this time.
    blocked_until: Instant,
    /// Serializes the password checks of this address.
    semaphore: Arc<Semaphore>,
    /// Accounts that have logged in from this address. Their verified passwords are not delayed.
    trusted: Vec<String>,
    /// The tags of recently rejected credentials, with the time of rejection.
    rejected: Vec<([u8; 32], Instant)>,
}

/// What an address's past logins mean for its next one with a certain name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// The address is not throttled, or the account has logged in from it before.
    Trusted,
    /// Even a verified password is delayed.
    Throttled,
    /// See [`LoginThrottle::skipped`].
    Blocked,
}

/// How to handle an unknown token.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    /// Check the token now.
    Check,
    /// Wait this long first, then call [`LoginThrottle::delayed`].
    Delay(Duration),
    /// Reject the login without checking the token.
    Reject,
}

impl LoginThrottle {
    /// Acquires the address's login lock, so that parallel guesses are counted one by one and cannot starve other
    /// addresses.
    ///
    /// # Errors
    /// [`LoginError::Busy`] on timeout.
    pub(crate) async fn acquire(&self, client: IpAddr) -> Result<OwnedSemaphorePermit, LoginError> {
        let semaphore = {
            let mut addresses = self.addresses.lock();
            record(&mut addresses, client).semaphore.clone()
        };
        match timeout(QUEUE_TIMEOUT, semaphore.acquire_owned()).await {
            Ok(permit) => Ok(permit.expect("the semaphore is never closed")),
            Err(_) => Err(LoginError::Busy),
        }
    }

    pub(crate) fn standing(&self, client: IpAddr, name: &str) -> Standing {
        let mut addresses = self.addresses.lock();
        let Some(record) = addresses.get_mut(&network(client)) else { return Standing::Trusted };
        if Instant::now() < record.blocked_until {
            Standing::Blocked
        } else if record.counted() == 0 || record.trusted.iter().any(|trusted| trusted == name) {
            Standing::Trusted
        } else {
            Standing::Throttled
        }
    }

    /// How long a password from this address waits for its check.
    pub(crate) fn delay(&self, client: IpAddr) -> Option<Duration> {
        self.addresses.lock().get_mut(&network(client))?.delay()
    }

    /// Records that the server was too busy to check a password. The client has still learned that it is not a verified
    /// one, so the address is blocked for the time that a guess costs.
    pub(crate) fn skipped(&self, client: IpAddr) {
        let mut addresses = self.addresses.lock();
        let record = record(&mut addresses, client);
        record.blocked_until = record.blocked_until.max(Instant::now()) + GUESS_INTERVAL;
    }

    /// Decides how to handle an unknown token.
    pub(crate) fn decide(&self, client: IpAddr) -> Decision {
        let mut addresses = self.addresses.lock();
        let Some(record) = addresses.get_mut(&network(client)) else { return Decision::Check };
        let Some(delay) = record.delay() else { return Decision::Check };
        if record.delayed == MAX_DELAYED {
            return Decision::Reject;
        }
        record.delayed += 1;
        Decision::Delay(delay)
    }

    /// Whether logins from this address are being delayed.
    pub(crate) fn is_throttled(&self, client: IpAddr) -> bool {
        self.addresses.lock().get_mut(&network(client)).is_some_and(|record| record.counted() > 0)
    }

    /// Records that a token's delay has elapsed.
    pub(crate) fn delayed(&self, client: IpAddr) {
        if let Some(record) = self.addresses.lock().get_mut(&network(client)) {
            record.delayed = record.delayed.saturating_sub(1);
        }
    }

    /// Whether these credentials were rejected recently. This keeps nodes with an outdated password from counting as
    /// guesses and locking out other users at the same address.
    pub(crate) fn was_rejected(&self, client: IpAddr, tag: &[u8; 32]) -> bool {
        let addresses = self.addresses.lock();
        let Some(record) = addresses.get(&network(client)) else { return false };
        record.rejected.iter().any(|(known, at)| known == tag && at.elapsed() < REJECTION_TTL)
    }

    /// Counts a failed login and returns the address's failure count.
    pub(crate) fn failed(&self, client: IpAddr, tag: [u8; 32]) -> u32 {
        let mut addresses = self.addresses.lock();
        let record = record(&mut addresses, client);
        record.rejected.retain(|(known, at)| *known != tag && at.elapsed() < REJECTION_TTL);
        if record.rejected.len() == MAX_REJECTED {
            record.rejected.remove(0);
        }
        record.rejected.push((tag, Instant::now()));
        record.decay();
        record.failures = record.failures.saturating_add(1);
        record.last = Instant::now();
        record.failures
    }

    /// Records a successful login. This does not reset the failure count; otherwise, anyone who knows one password
    /// could guess the others indefinitely.
    pub(crate) fn succeeded(&self, client: IpAddr, account: &str) {
        let mut addresses = self.addresses.lock();
        record(&mut addresses, client).trust(account);
    }
}

impl Record {
    fn new() -> Self {
        let now = Instant::now();
        Self {
            failures: 0,
            last: now,
            delayed: 0,
            blocked_until: now,
            semaphore: Arc::new(Semaphore::new(1)),
            trusted: Vec::new(),
            rejected: Vec::new(),
        }
    }

    fn delay(&mut self) -> Option<Duration> {
        let doublings = self.counted().checked_sub(1)?;
        Some(Backoff::new(FIRST_DELAY, MAX_DELAY).delay(doublings))
    }

    fn trust(&mut self, account: &str) {
        if self.trusted.len() < MAX_ACCOUNTS && !self.trusted.iter().any(|name| name == account) {
            self.trusted.push(account.to_owned());
        }
    }

    /// The number of failures beyond [`FREE_FAILURES`].
    fn counted(&mut self) -> u32 {
        self.decay();
        self.failures.saturating_sub(FREE_FAILURES)
    }

    fn decay(&mut self) {
        let decayed = self.last.elapsed().as_secs() / DECAY_INTERVAL.as_secs();
        if decayed > 0 {
            self.failures =
                self.failures.saturating_sub(u32::try_from(decayed).unwrap_or(u32::MAX));
            self.last = Instant::now();
        }
    }
}

fn record(addresses: &mut HashMap<IpAddr, Record>, client: IpAddr) -> &mut Record {
    let network = network(client);
    if !addresses.contains_key(&network) {
        evict(addresses);
    }
    addresses.entry(network).or_insert_with(Record::new)
}

fn evict(addresses: &mut HashMap<IpAddr, Record>) {
    if addresses.len() < MAX_ADDRESSES {
        return;
    }
    // Evicting an address with delayed tokens would reset its count of them.
    let idle = addresses.iter().filter(|(_, record)| record.delayed == 0);
    let quietest = idle.min_by_key(|(_, record)| (record.failures, record.last));
    if let Some(address) = quietest.map(|(address, _)| *address) {
        addresses.remove(&address);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(127, 0, 0, 1));
    const THERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(127, 0, 0, 2));

    fn after_failures(times: u32) -> LoginThrottle {
        let throttle = LoginThrottle::default();
        for _ in 0..times {
            throttle.failed(HERE, [0; 32]);
        }
        throttle
    }

    #[test]
    fn delay_doubles_after_the_free_failures() {
        assert_eq!(after_failures(FREE_FAILURES).decide(HERE), Decision::Check);
        let sixth = after_failures(FREE_FAILURES + 1).decide(HERE);
        let seventh = after_failures(FREE_FAILURES + 2).decide(HERE);
        assert_eq!(sixth, Decision::Delay(FIRST_DELAY));
        assert!(!after_failures(FREE_FAILURES).is_throttled(HERE));
        assert!(after_failures(FREE_FAILURES + 1).is_throttled(HERE));
        assert_eq!(seventh, Decision::Delay(FIRST_DELAY * 2));
        assert_eq!(after_failures(1000).decide(HERE), Decision::Delay(MAX_DELAY));
    }

    #[test]
    fn other_addresses_are_not_affected() {
        assert_eq!(after_failures(100).decide(THERE), Decision::Check);
    }

    #[test]
    fn only_accounts_that_have_logged_in_are_trusted_at_a_throttled_address() {
        let throttle = after_failures(100);
        throttle.succeeded(HERE, "ecuser");
        assert_eq!(throttle.standing(HERE, "ecuser"), Standing::Trusted);
        assert_eq!(throttle.standing(HERE, "admin"), Standing::Throttled);
        assert_eq!(throttle.delay(HERE), Some(MAX_DELAY));
    }

    #[test]
    fn rejected_passwords_are_remembered_per_address() {
        let throttle = LoginThrottle::default();
        (0..=MAX_REJECTED as u8).for_each(|number| _ = throttle.failed(HERE, [number; 32]));
        assert!(throttle.was_rejected(HERE, &[1; 32]) && !throttle.was_rejected(THERE, &[1; 32]));
        assert!(!throttle.was_rejected(HERE, &[0; 32]), "the oldest entry is evicted");
    }

    #[test]
    fn delayed_logins_are_limited() {
        let throttle = after_failures(100);
        for _ in 0..MAX_DELAYED {
            assert_eq!(throttle.decide(HERE), Decision::Delay(MAX_DELAY));
        }
        assert_eq!(throttle.decide(HERE), Decision::Reject);
        throttle.delayed(HERE);
        assert_eq!(throttle.decide(HERE), Decision::Delay(MAX_DELAY));
    }

    #[test]
    fn the_table_does_not_grow_without_bound() {
        let throttle = LoginThrottle::default();
        for number in 0..MAX_ADDRESSES as u32 + 100 {
            throttle.failed(IpAddr::V4(number.into()), [0; 32]);
        }
        assert!(throttle.addresses.lock().len() <= MAX_ADDRESSES);
    }

    #[test]
    fn ipv6_host_cannot_evade_throttling_by_changing_its_address() {
        let throttle = LoginThrottle::default();
        for number in 0..100 {
            throttle.failed(format!("2001:db8::{number:x}").parse().unwrap(), [0; 32]);
        }
        let other = "2001:db8::ffff".parse().unwrap();
        assert_eq!(throttle.decide(other), Decision::Delay(MAX_DELAY));
    }
}
