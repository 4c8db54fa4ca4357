//! Quotas on resources such as memory, with a per-address limit and a reserve for administrators.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::Error;

/// The sender of a request, as quotas and queues see it.
pub trait Requester: Sync {
    /// The address that the request came from.
    fn address(&self) -> IpAddr;

    /// Whether the sender may use the share reserved for administrators.
    fn is_privileged(&self) -> bool;
}

/// A client that has not authenticated.
impl Requester for IpAddr {
    fn address(&self) -> IpAddr {
        *self
    }

    fn is_privileged(&self) -> bool {
        false
    }
}

/// An administrator at this address.
#[cfg(test)]
pub(crate) struct Privileged(pub(crate) IpAddr);

#[cfg(test)]
impl Requester for Privileged {
    fn address(&self) -> IpAddr {
        self.0
    }

    fn is_privileged(&self) -> bool {
        true
    }
}

/// A limited resource from which requests take shares.
pub struct Quota {
    total: usize,
    per_address: usize,
    /// The part of `total` that only administrators may use.
    reserved: usize,
    taken: Mutex<Taken>,
}

#[derive(Default)]
struct Taken {
    total: usize,
    by_network: HashMap<IpAddr, usize>,
}

/// A share of a [`Quota`], released on drop. Store it alongside the resource that it accounts for.
pub struct QuotaShare {
    quota: Arc<Quota>,
    network: IpAddr,
    is_privileged: bool,
    amount: usize,
}

impl Quota {
    /// A quota of `total`, of which one address may use at most `per_address`.
    pub fn new(total: usize, per_address: usize) -> Arc<Self> {
        Self::with_reserve(0, total, per_address)
    }

    /// Like [`Quota::new`], with `reserved` set aside for administrators. They are also exempt from the per-address
    /// limit, because other clients at their address may have reached it.
    pub fn with_reserve(reserved: usize, total: usize, per_address: usize) -> Arc<Self> {
        Arc::new(Self { total, per_address, reserved, taken: Mutex::default() })
    }

    /// Takes a share for an unprivileged or unauthenticated client.
    ///
    /// # Errors
    /// [`Error::Busy`] if less than `amount` is left for this client.
    pub fn take(self: &Arc<Self>, client: IpAddr, amount: usize) -> Result<QuotaShare, Error> {
        self.take_for(&client, amount)
    }

    /// Reserves part of the quota for a caller.
    ///
    /// # Errors
    /// [`Error::Busy`] if less than `amount` is left for this caller.
    pub fn take_for(
        self: &Arc<Self>,
        caller: &(impl Requester + ?Sized),
        amount: usize,
    ) -> Result<QuotaShare, Error> {
        let quota = self.clone();
        let network = network(caller.address());
        let is_privileged = caller.is_privileged();
        let mut share = QuotaShare { quota, network, is_privileged, amount: 0 };
        share.resize(amount)?;
        Ok(share)
    }

    /// The total amount in use.
    pub fn taken(&self) -> usize {
        self.taken.lock().total
    }
}

impl QuotaShare {
    /// Grows or shrinks the share.
    ///
    /// # Errors
    /// [`Error::Busy`] if not enough is left, in which case the share is unchanged.
    pub fn resize(&mut self, amount: usize) -> Result<(), Error> {
        if amount == self.amount {
            return Ok(());
        }
        let mut taken = self.quota.taken.lock();
        let network_taken = taken.by_network.get(&self.network).copied().unwrap_or_default();
        let new_total = taken.total - self.amount + amount;
        let new_network_total = network_taken - self.amount + amount;

        let Quota { total, per_address, reserved, .. } = *self.quota;
        let exceeds_limit = if self.is_privileged {
            new_total > total
        } else {
            new_total > total - reserved || new_network_total > per_address
        };
        // Shrinking must succeed even above the limit, where the shares of administrators can take the totals.
        if amount > self.amount && exceeds_limit {
            return Err(Error::Busy);
        }

        taken.total = new_total;
        if new_network_total == 0 {
            // Otherwise the map would grow with every address that has ever had a share.
            taken.by_network.remove(&self.network);
        } else {
            taken.by_network.insert(self.network, new_network_total);
        }
        drop(taken);
        self.amount = amount;
        Ok(())
    }
}

impl Drop for QuotaShare {
    fn drop(&mut self) {
        self.resize(0).expect("shrinking a share cannot fail");
    }
}

/// The network that limits apply to: an IPv4 address, or the /64 of an IPv6 address, because one host can use any
/// address in its /64.
pub fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(v6) => {
            let [a, b, c, d, ..] = v6.segments();
            Ipv6Addr::new(a, b, c, d, 0, 0, 0, 0).into()
        }
        v4 => v4,
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    const HERE: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
    const THERE: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 2));

    #[test]
    fn one_address_cannot_exhaust_the_quota() {
        let quota = Quota::new(3, 2);
        let mut held = vec![quota.take(HERE, 1).unwrap(), quota.take(HERE, 1).unwrap()];
        assert!(quota.take(HERE, 1).is_err());
        held.push(quota.take(THERE, 1).unwrap());
        assert!(quota.take(THERE, 1).is_err());
        held.remove(0);
        assert!(quota.take(HERE, 1).is_ok());
    }

    #[test]
    fn reserve_remains_available_to_administrators() {
        let quota = Quota::with_reserve(1, 4, 2);
        let others = [HERE, HERE, THERE].map(|client| quota.take(client, 1).unwrap());
        assert!(quota.take(THERE, 1).is_err());
        let administrator = Privileged(HERE);
        assert!(quota.take_for(&THERE, 1).is_err());
        let reserved = quota.take_for(&administrator, 1).unwrap();
        assert!(quota.take_for(&administrator, 1).is_err());
        drop((others, reserved));
        assert_eq!(quota.taken(), 0);
    }

    #[test]
    fn released_shares_can_be_reused() {
        let quota = Quota::new(100, 80);
        let mut share = quota.take(HERE, 50).unwrap();
        assert!(share.resize(81).is_err());
        share.resize(80).unwrap();
        let other = quota.take(THERE, 20).unwrap();
        assert!(quota.take(THERE, 1).is_err());
        share.resize(10).unwrap();
        assert!(quota.take(HERE, 70).is_ok());
        drop((share, other));
        let taken = quota.taken.lock();
        assert!(taken.total == 0 && taken.by_network.is_empty());
    }

    #[test]
    fn ipv6_addresses_are_grouped_by_network_but_ipv4_addresses_are_not() {
        let of = |text: &str| network(text.parse().unwrap());
        assert_eq!(of("2001:db8::1"), of("2001:db8::ffff:1"));
        assert_ne!(of("2001:db8::1"), of("2001:db8:0:1::1"));
        assert_ne!(of("192.0.2.1"), of("192.0.2.2"));
        assert_eq!(of("::ffff:192.0.2.1"), of("192.0.2.1"));
    }
}
