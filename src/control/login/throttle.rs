//! Slows down clients that guess passwords, and no others.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ecconfigd_http::limits::QUEUE_TIMEOUT;
use ecconfigd_http::network;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::attempts::LoginRefusal;

/// Failed logins that are not slowed down: people mistype.
pub(crate) const FREE_FAILURES: u32 = 5;
/// One failure is forgotten after this time.
const FORGIVEN_AFTER: Duration = Duration::from_secs(30);
/// The delay after the first failure that counts; each further one doubles it.
const FIRST_DELAY: Duration = Duration::from_millis(250);
/// The longest delay.
const MAX_DELAY: Duration = Duration::from_secs(8);
/// Logins of one address that may be delayed at once.
const MAX_DELAYED: u32 = 16;
/// Addresses that are remembered. The one with the fewest failures is forgotten for a new one.
const MAX_ADDRESSES: usize = 16_384;
/// Accounts that are remembered to have logged in from one address.
const MAX_ACCOUNTS: usize = 64;
/// Who shows a wrong password again within this time has not guessed again.
const REFUSED_FOR: Duration = Duration::from_secs(60);
/// Refused passwords that are remembered of one address.
const MAX_REFUSED: usize = 16;
/// Bytes that all refused passwords take.
#[cfg(test)]
pub(crate) const REFUSED_BYTES: usize =
    MAX_ADDRESSES * MAX_REFUSED * size_of::<([u8; 32], Instant)>();

/// Failed logins by address.
#[derive(Default)]
pub(crate) struct LoginThrottle {
    addresses: Mutex<HashMap<IpAddr, Record>>,
}

struct Record {
    failures: u32,
    last: Instant,
    delayed: u32,
    /// Passwords of one address are checked one after the other.
    turn: Arc<Semaphore>,
    /// Accounts that have logged in from this address: their known passwords are no guesses.
    trusted: Vec<String>,
    /// The tags of names and passwords that were refused of late, and when.
    refused: Vec<([u8; 32], Instant)>,
}

/// What happens to a login.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    /// The password is checked now.
    Check,
    /// The login waits this long first, and calls [`LoginThrottle::delayed`] then.
    Delay(Duration),
    /// The login is refused without a check.
    Refuse,
}

impl LoginThrottle {
    /// Waits for the turn of a login among those of its address. Guesses that are made all at once
    /// are counted one by one so, and do not keep other addresses waiting.
    ///
    /// # Errors
    /// [`LoginRefusal::Busy`] if the turn does not come in time.
    pub(crate) async fn turn(&self, client: IpAddr) -> Result<OwnedSemaphorePermit, LoginRefusal> {
        let turn = {
            let mut addresses = self.addresses.lock();
            record(&mut addresses, client).turn.clone()
        };
        match timeout(QUEUE_TIMEOUT, turn.acquire_owned()).await {
            Ok(turn) => Ok(turn.expect("the semaphore is never closed")),
            Err(_) => Err(LoginRefusal::Busy),
        }
    }

    /// Whether a password of `account` that was verified before may skip all of this. If so, the
    /// login has succeeded.
    pub(crate) fn lets_pass(&self, client: IpAddr, account: &str) -> bool {
        let mut addresses = self.addresses.lock();
        let record = record(&mut addresses, client);
        let passes = record.lets_pass(account);
        if passes {
            record.trust(account);
        }
        passes
    }

    /// Decides on a login. A password that was verified before (`is_recalled`), of an `account`
    /// that has logged in from this address before, is no guess and is never delayed.
    pub(crate) fn decide(&self, client: IpAddr, account: &str, is_recalled: bool) -> Decision {
        let mut addresses = self.addresses.lock();
        let Some(record) = addresses.get_mut(&network(client)) else { return Decision::Check };
        let counted = record.counted();
        if counted == 0 || is_recalled && record.lets_pass(account) {
            return Decision::Check;
        }
        if record.delayed == MAX_DELAYED {
            return Decision::Refuse;
        }
        record.delayed += 1;
        Decision::Delay((FIRST_DELAY * (1 << (counted - 1).min(16))).min(MAX_DELAY))
    }

    /// Whether logins of this address wait because others have failed.
    pub(crate) fn is_slowed(&self, client: IpAddr) -> bool {
        self.addresses.lock().get_mut(&network(client)).is_some_and(|record| record.counted() > 0)
    }

    /// Notes that the delay of a login is over.
    pub(crate) fn delayed(&self, client: IpAddr) {
        if let Some(record) = self.addresses.lock().get_mut(&network(client)) {
            record.delayed = record.delayed.saturating_sub(1);
        }
    }

    /// Whether this name and password, for which `tag` stands, were refused a moment ago. So many nodes that
    /// still have an old password make no guesses, and lock nobody out who has their address, too.
    pub(crate) fn was_refused(&self, client: IpAddr, tag: &[u8; 32]) -> bool {
        let addresses = self.addresses.lock();
        let refused = addresses.get(&network(client)).map(|record| &record.refused);
        refused.into_iter().flatten().any(|(it, at)| it == tag && at.elapsed() < REFUSED_FOR)
    }

    /// Counts a failed login. Returns how many failures the address has.
    pub(crate) fn failed(&self, client: IpAddr, tag: [u8; 32]) -> u32 {
        let mut addresses = self.addresses.lock();
        let record = record(&mut addresses, client);
        record.refused.retain(|(it, at)| *it != tag && at.elapsed() < REFUSED_FOR);
        if record.refused.len() == MAX_REFUSED {
            record.refused.remove(0);
        }
        record.refused.push((tag, Instant::now()));
        record.forgive();
        record.failures = record.failures.saturating_add(1);
        record.last = Instant::now();
        record.failures
    }

    /// Notes a successful login of `account`. It forgives no failures, or whoever knows one
    /// password could guess at the others for ever.
    pub(crate) fn succeeded(&self, client: IpAddr, account: &str) {
        let mut addresses = self.addresses.lock();
        record(&mut addresses, client).trust(account);
    }
}

impl Record {
    fn new() -> Self {
        let turn = Arc::new(Semaphore::new(1));
        let (trusted, refused) = Default::default();
        Self { failures: 0, last: Instant::now(), delayed: 0, turn, trusted, refused }
    }

    fn lets_pass(&mut self, account: &str) -> bool {
        self.counted() == 0 || self.trusted.iter().any(|name| name == account)
    }

    fn trust(&mut self, account: &str) {
        if self.trusted.len() < MAX_ACCOUNTS && !self.trusted.iter().any(|name| name == account) {
            self.trusted.push(account.to_owned());
        }
    }

    /// Failures that count.
    fn counted(&mut self) -> u32 {
        self.forgive();
        self.failures.saturating_sub(FREE_FAILURES)
    }

    fn forgive(&mut self) {
        let forgiven = self.last.elapsed().as_secs() / FORGIVEN_AFTER.as_secs();
        if forgiven > 0 {
            self.failures =
                self.failures.saturating_sub(u32::try_from(forgiven).unwrap_or(u32::MAX));
            self.last = Instant::now();
        }
    }
}

fn record(addresses: &mut HashMap<IpAddr, Record>, client: IpAddr) -> &mut Record {
    let network = network(client);
    if !addresses.contains_key(&network) {
        make_room(addresses);
    }
    addresses.entry(network).or_insert_with(Record::new)
}

fn make_room(addresses: &mut HashMap<IpAddr, Record>) {
    if addresses.len() < MAX_ADDRESSES {
        return;
    }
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

    fn guessed(times: u32) -> LoginThrottle {
        let throttle = LoginThrottle::default();
        for _ in 0..times {
            throttle.failed(HERE, [0; 32]);
        }
        throttle
    }

    #[test]
    fn a_few_failures_cost_nothing_and_more_cost_ever_more() {
        assert_eq!(guessed(FREE_FAILURES).decide(HERE, "admin", false), Decision::Check);
        let sixth = guessed(FREE_FAILURES + 1).decide(HERE, "admin", false);
        let seventh = guessed(FREE_FAILURES + 2).decide(HERE, "admin", false);
        assert_eq!(sixth, Decision::Delay(FIRST_DELAY));
        assert!(!guessed(FREE_FAILURES).is_slowed(HERE));
        assert!(guessed(FREE_FAILURES + 1).is_slowed(HERE));
        assert_eq!(seventh, Decision::Delay(FIRST_DELAY * 2));
        assert_eq!(guessed(1000).decide(HERE, "admin", false), Decision::Delay(MAX_DELAY));
    }

    #[test]
    fn other_addresses_are_not_affected() {
        assert_eq!(guessed(100).decide(THERE, "admin", false), Decision::Check);
    }

    #[test]
    fn a_known_password_from_where_it_was_used_before_does_not_wait() {
        let throttle = guessed(100);
        throttle.succeeded(HERE, "ecuser");
        assert_eq!(throttle.decide(HERE, "ecuser", true), Decision::Check);
        assert_eq!(throttle.decide(HERE, "ecuser", false), Decision::Delay(MAX_DELAY));
        assert_eq!(throttle.decide(HERE, "admin", true), Decision::Delay(MAX_DELAY));
    }

    #[test]
    fn a_refused_password_is_known_where_it_came_from() {
        let throttle = LoginThrottle::default();
        (0..=MAX_REFUSED as u8).for_each(|number| _ = throttle.failed(HERE, [number; 32]));
        assert!(throttle.was_refused(HERE, &[1; 32]) && !throttle.was_refused(THERE, &[1; 32]));
        assert!(!throttle.was_refused(HERE, &[0; 32]), "the oldest one is forgotten");
    }

    #[test]
    fn only_so_many_are_delayed_at_once() {
        let throttle = guessed(100);
        for _ in 0..MAX_DELAYED {
            assert_eq!(throttle.decide(HERE, "admin", false), Decision::Delay(MAX_DELAY));
        }
        assert_eq!(throttle.decide(HERE, "admin", false), Decision::Refuse);
        throttle.delayed(HERE);
        assert_eq!(throttle.decide(HERE, "admin", false), Decision::Delay(MAX_DELAY));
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
    fn an_ipv6_host_cannot_change_its_address_to_go_on() {
        let throttle = LoginThrottle::default();
        for number in 0..100 {
            throttle.failed(format!("2001:db8::{number:x}").parse().unwrap(), [0; 32]);
        }
        let other = "2001:db8::ffff".parse().unwrap();
        assert_eq!(throttle.decide(other, "admin", false), Decision::Delay(MAX_DELAY));
    }
}
