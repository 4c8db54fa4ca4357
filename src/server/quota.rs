//! A limited amount of something, such as bytes of memory, of which one address and everybody but
//! administrators get only a part.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use super::caller::Caller;
use super::error::Error;
use super::network::network;

/// An amount that requests take shares of.
pub(super) struct Quota {
    total: usize,
    per_address: usize,
    /// The part of `total` that only administrators get.
    reserved: usize,
    taken: Mutex<Taken>,
}

#[derive(Default)]
struct Taken {
    total: usize,
    by_network: HashMap<IpAddr, usize>,
}

/// A part of a [`Quota`] that somebody holds. Dropping it gives the part back, so whatever uses the
/// part holds this.
pub(super) struct QuotaShare {
    quota: Arc<Quota>,
    network: IpAddr,
    is_administrators: bool,
    amount: usize,
}

impl Quota {
    /// A quota of `total`, of which one address gets `per_address` at the most.
    pub(super) fn new(total: usize, per_address: usize) -> Arc<Self> {
        Self::with_reserve(0, total, per_address)
    }

    /// The same, with `reserved` of it for administrators alone. The limit for one address does not
    /// hold for them either, as others behind their address may have reached it.
    pub(super) fn with_reserve(reserved: usize, total: usize, per_address: usize) -> Arc<Self> {
        Arc::new(Self { total, per_address, reserved, taken: Mutex::default() })
    }

    /// Takes a share for a client whose account does not matter or is not known yet.
    ///
    /// # Errors
    /// [`Error::Busy`] if less than `amount` is left for this client.
    pub(super) fn take(
        self: &Arc<Self>,
        client: IpAddr,
        amount: usize,
    ) -> Result<QuotaShare, Error> {
        self.share(false, client, amount)
    }

    /// Takes a share for a caller.
    ///
    /// # Errors
    /// [`Error::Busy`] if less than `amount` is left for this caller.
    pub(super) fn take_for(
        self: &Arc<Self>,
        caller: &Caller,
        amount: usize,
    ) -> Result<QuotaShare, Error> {
        self.share(caller.is_administrator(), caller.client, amount)
    }

    fn share(
        self: &Arc<Self>,
        is_administrators: bool,
        client: IpAddr,
        amount: usize,
    ) -> Result<QuotaShare, Error> {
        let (quota, network) = (self.clone(), network(client));
        let mut share = QuotaShare { quota, network, is_administrators, amount: 0 };
        share.resize(amount)?;
        Ok(share)
    }

    /// How much is taken.
    pub(super) fn taken(&self) -> usize {
        self.lock().total
    }

    fn lock(&self) -> MutexGuard<'_, Taken> {
        self.taken.lock()
    }
}

impl QuotaShare {
    /// Takes more, or gives some back.
    ///
    /// # Errors
    /// [`Error::Busy`] if there is not so much left; the share stays as it is.
    pub(super) fn resize(&mut self, amount: usize) -> Result<(), Error> {
        if amount == self.amount {
            return Ok(());
        }
        let mut taken = self.quota.lock();
        let others = taken.total - self.amount;
        let of_network = taken.by_network.get(&self.network).copied().unwrap_or_default();
        let of_network = of_network - self.amount;
        let Quota { total, per_address, reserved, .. } = *self.quota;
        let is_too_much = match self.is_administrators {
            true => others + amount > total,
            false => others + amount > total - reserved || of_network + amount > per_address,
        };
        if amount > self.amount && is_too_much {
            return Err(Error::Busy);
        }
        taken.total = others + amount;
        match of_network + amount {
            0 => drop(taken.by_network.remove(&self.network)),
            some => drop(taken.by_network.insert(self.network, some)),
        }
        drop(taken);
        self.amount = amount;
        Ok(())
    }
}

impl Drop for QuotaShare {
    fn drop(&mut self) {
        self.resize(0).expect("giving back is never refused");
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use ecconfigd_accounts::{Account, Role};

    use super::*;

    const HERE: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
    const THERE: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 2));

    #[test]
    fn one_address_does_not_get_all() {
        let quota = Quota::new(3, 2);
        let mut held = vec![quota.take(HERE, 1).unwrap(), quota.take(HERE, 1).unwrap()];
        assert!(quota.take(HERE, 1).is_err());
        held.push(quota.take(THERE, 1).unwrap());
        assert!(quota.take(THERE, 1).is_err());
        held.remove(0);
        assert!(quota.take(HERE, 1).is_ok());
    }

    #[test]
    fn administrators_have_some_left_when_others_have_all_they_may() {
        let quota = Quota::with_reserve(1, 4, 2);
        let others = [HERE, HERE, THERE].map(|client| quota.take(client, 1).unwrap());
        assert!(quota.take(THERE, 1).is_err());
        let caller = |role, client| Caller {
            account: Account { name: "x".into(), role },
            client,
            node: None,
        };
        let administrator = caller(Role::Administrator, HERE);
        assert!(quota.take_for(&caller(Role::Service, THERE), 1).is_err());
        let reserved = quota.take_for(&administrator, 1).unwrap();
        assert!(quota.take_for(&administrator, 1).is_err());
        drop((others, reserved));
        assert_eq!(quota.taken(), 0);
    }

    #[test]
    fn what_is_given_back_can_be_had_and_nothing_is_left_in_the_end() {
        let quota = Quota::new(100, 80);
        let mut share = quota.take(HERE, 50).unwrap();
        assert!(share.resize(81).is_err());
        share.resize(80).unwrap();
        let other = quota.take(THERE, 20).unwrap();
        assert!(quota.take(THERE, 1).is_err());
        share.resize(10).unwrap();
        assert!(quota.take(HERE, 70).is_ok());
        drop((share, other));
        let taken = quota.lock();
        assert!(taken.total == 0 && taken.by_network.is_empty());
    }
}
