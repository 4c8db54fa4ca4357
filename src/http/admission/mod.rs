//! The places for connections, and who gets them.
//!
//! A client that has not shown a right password yet is unauthenticated. Only so many of them are
//! served at once, as each may send a request head that does not end; more wait, and cost a
//! descriptor. When there is no place, the network with the most unauthenticated connections loses
//! the one that has been idle longest. So whoever has no account takes places from himself, and
//! from nobody else. The last eighth of all places is reserved for networks that have few
//! connections, so that one account cannot take them all either.

mod client;
mod table;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, oneshot};
use tokio::time::timeout;

use self::table::{Shortage, SlotTable};
use crate::limits::{
    EVICTION_IDLE_TIME, FEW_CONNECTIONS, HANDSHAKE_TIMEOUT, MAX_CONNECTIONS, MAX_UNAUTHENTICATED,
    MAX_WAITING_UNAUTHENTICATED, RESERVED_CONNECTIONS, RESERVED_DESCRIPTORS,
};
use crate::quota::network;

pub use self::client::{ConnectedClient, WaitingHead};

/// The places for connections, which all acceptors of the process share.
#[derive(Clone)]
pub struct ConnectionSlots(Arc<Shared>);

struct Shared {
    slots: usize,
    max_unauthenticated: usize,
    table: Mutex<SlotTable>,
    released: Notify,
}

/// A connection's place. Dropping it gives the place back.
pub struct ConnectionSlot {
    slots: ConnectionSlots,
    client: Arc<ConnectedClient>,
}

/// Whether a client is served that has not shown a password yet.
enum Admission {
    Admitted,
    /// The client has to wait for this.
    Waiting(oneshot::Receiver<()>),
    /// Too many clients of its network wait already.
    Refused,
}

impl ConnectionSlots {
    /// As many places as the descriptors of the process allow.
    pub fn new(descriptors: u64) -> Self {
        let slots = descriptors.saturating_sub(RESERVED_DESCRIPTORS).clamp(16, MAX_CONNECTIONS);
        Self::with_limits(slots as usize, MAX_UNAUTHENTICATED)
    }

    fn with_limits(slots: usize, max_unauthenticated: usize) -> Self {
        let (table, released) = (Mutex::default(), Notify::new());
        Self(Arc::new(Shared { slots, max_unauthenticated, table, released }))
    }

    /// Returns when a connection that is accepted may get a place: one is free, or an
    /// unauthenticated connection could be closed.
    pub(crate) async fn available(&self) {
        loop {
            let released = self.0.released.notified();
            let is_available = {
                let table = self.lock();
                table.connections < self.0.slots || table.unauthenticated > 0
            };
            if is_available {
                return;
            }
            released.await;
        }
    }

    /// A place for a connection from this address, unless its network has enough of them.
    pub fn take(&self, client: IpAddr) -> Option<ConnectionSlot> {
        let network = network(client);
        let mut table = self.lock();
        let has = table.networks.get(&network).map_or(0, |network| network.connections);
        let reserved = if has < FEW_CONNECTIONS { 0 } else { self.0.slots / RESERVED_CONNECTIONS };
        let is_full = table.connections >= self.0.slots - reserved;
        if is_full && !table.evict_for(network, Shortage::Connections) {
            table.warn(network, || {
                format!(
                    "no place is left for another connection from {network}, which has {has}: the new one is closed; raise LimitNOFILE of the service if there are so many nodes"
                )
            });
            return None;
        }
        table.connections += 1;
        table.networks.entry(network).or_default().connections += 1;
        Some(ConnectionSlot { slots: self.clone(), client: ConnectedClient::new(network) })
    }

    fn lock(&self) -> MutexGuard<'_, SlotTable> {
        self.0.table.lock()
    }
}

impl ConnectionSlot {
    /// The client of the connection.
    pub fn client(&self) -> &Arc<ConnectedClient> {
        &self.client
    }

    /// Waits until the client may be served before it has shown a password. Returns false if it may
    /// not in time.
    pub async fn admitted(&self) -> bool {
        let mut turn = match self.admit() {
            Admission::Admitted => return true,
            Admission::Refused => return false,
            Admission::Waiting(turn) => turn,
        };
        let deadline = Instant::now() + HANDSHAKE_TIMEOUT.get();
        while Instant::now() < deadline {
            if let Ok(turn) = timeout(EVICTION_IDLE_TIME, &mut turn).await {
                self.client.is_active();
                return turn.is_ok();
            }
            self.evict_idle();
        }
        false
    }

    /// Notes that the client has shown a right password. Costs next to nothing but for the first
    /// time.
    pub fn authenticated(&self) {
        if self.client.authenticate() {
            let mut table = self.slots.lock();
            table.remove(&self.client);
            table.admit_waiting(self.slots.0.max_unauthenticated);
        }
    }

    fn admit(&self) -> Admission {
        let network = self.client.network;
        let mut table = self.slots.lock();
        let is_free =
            table.unauthenticated < self.slots.0.max_unauthenticated && table.waiting == 0;
        if is_free || table.evict_for(network, Shortage::Unauthenticated) {
            table.admit(self.client.clone());
            return Admission::Admitted;
        }
        let network = table.networks.entry(network).or_default();
        if network.waiting.len() >= MAX_WAITING_UNAUTHENTICATED {
            return Admission::Refused;
        }
        let (sender, turn) = oneshot::channel();
        network.waiting.push_back((self.client.clone(), sender));
        table.waiting += 1;
        Admission::Waiting(turn)
    }

    /// Closes a connection that has become idle while this client waited.
    fn evict_idle(&self) {
        let mut table = self.slots.lock();
        if table.evict_for(self.client.network, Shortage::Unauthenticated) {
            table.admit_waiting(self.slots.0.max_unauthenticated);
        }
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut table = self.slots.lock();
        table.remove(&self.client);
        table.connections -= 1;
        let address = self.client.network;
        if let Some(network) = table.networks.get_mut(&address) {
            network.connections -= 1;
            if network.connections == 0 {
                table.networks.remove(&address);
            }
        }
        table.admit_waiting(self.slots.0.max_unauthenticated);
        drop(table);
        self.slots.0.released.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::time::Duration;

    use super::*;

    fn address(number: u8) -> IpAddr {
        Ipv4Addr::new(192, 0, 2, number).into()
    }

    /// Connections from there that are served.
    fn unauthenticated(slots: &ConnectionSlots, from: u8, count: usize) -> Vec<ConnectionSlot> {
        let connected = (0..count).map(|_| slots.take(address(from)).unwrap());
        connected.inspect(|place| assert!(matches!(place.admit(), Admission::Admitted))).collect()
    }

    /// They are not idle, however slow the machine is.
    fn are_busy(places: &[ConnectionSlot]) {
        let later = Instant::now() + Duration::from_secs(3600);
        places.iter().for_each(|place| place.client().was_active(later));
    }

    fn authenticated(slots: &ConnectionSlots, from: u8, count: usize) -> Vec<ConnectionSlot> {
        let places = unauthenticated(slots, from, count);
        places.iter().for_each(|place| place.authenticated());
        places
    }

    fn evicted(places: &[ConnectionSlot]) -> usize {
        places.iter().filter(|place| place.client().is_evicted()).count()
    }

    #[test]
    fn one_address_with_all_places_makes_room_for_another() {
        let slots = ConnectionSlots::with_limits(16, 100);
        let first = unauthenticated(&slots, 1, 14);
        let few = unauthenticated(&slots, 2, 7);
        assert_eq!((evicted(&first), evicted(&few)), (5, 0));
    }

    #[test]
    fn the_one_that_has_been_idle_longest_goes_first() {
        let slots = ConnectionSlots::with_limits(100, 3);
        let first = unauthenticated(&slots, 1, 3);
        are_busy(&first[..1]);
        are_busy(&first[2..]);
        let _other = unauthenticated(&slots, 2, 1);
        assert!(first[1].client().is_evicted());
        assert_eq!(evicted(&first), 1);
    }

    #[test]
    fn those_with_an_account_are_not_evicted() {
        let slots = ConnectionSlots::with_limits(16, 100);
        let nodes = authenticated(&slots, 1, 14);
        let others = unauthenticated(&slots, 2, 2);
        assert!(slots.take(address(3)).is_none_or(|_| evicted(&others) == 1));
        assert_eq!(evicted(&nodes), 0);
    }

    #[test]
    fn one_account_does_not_evict_unauthenticated_clients_of_other_addresses() {
        let slots = ConnectionSlots::with_limits(16, 100);
        let _nodes = authenticated(&slots, 1, 14);
        let others = unauthenticated(&slots, 2, 1);
        assert!(slots.take(address(1)).is_none());
        assert_eq!(evicted(&others), 0);
    }

    #[test]
    fn one_account_does_not_take_all_places() {
        let slots = ConnectionSlots::with_limits(32, 100);
        let mut nodes = authenticated(&slots, 1, 28);
        assert!(slots.take(address(1)).is_none());
        nodes.extend(authenticated(&slots, 2, 4));
        assert!(slots.take(address(3)).is_none());
        nodes.pop();
        assert!(slots.take(address(3)).is_some());
    }

    #[test]
    fn whoever_comes_all_at_once_from_one_address_waits_and_is_let_in() {
        let slots = ConnectionSlots::with_limits(100, 2);
        let mut talking = unauthenticated(&slots, 1, 2);
        are_busy(&talking);
        let waiting = slots.take(address(1)).unwrap();
        let Admission::Waiting(mut turn) = waiting.admit() else { panic!("no wait") };
        assert!(turn.try_recv().is_err());
        talking[0].authenticated();
        assert!(turn.try_recv().is_ok());
        assert_eq!(evicted(&talking), 0);
        // Its place among the unauthenticated is taken.
        are_busy(std::slice::from_ref(&waiting));
        let other = slots.take(address(1)).unwrap();
        assert!(matches!(other.admit(), Admission::Waiting(_)));
        talking.clear();
    }

    #[test]
    fn of_those_who_wait_the_networks_with_fewest_come_first() {
        let slots = ConnectionSlots::with_limits(100, 2);
        let mut talking = unauthenticated(&slots, 1, 1);
        talking.extend(unauthenticated(&slots, 2, 1));
        are_busy(&talking);
        let [one, two] = [1, 3].map(|from| slots.take(address(from)).unwrap());
        let (Admission::Waiting(mut one_turn), Admission::Waiting(mut two_turn)) =
            (one.admit(), two.admit())
        else {
            panic!("no wait")
        };
        drop(talking.pop());
        assert!(one_turn.try_recv().is_err());
        assert!(two_turn.try_recv().is_ok());
    }

    #[test]
    fn nothing_is_left_when_all_have_gone() {
        let slots = ConnectionSlots::with_limits(16, 3);
        for _ in 0..3 {
            let mut places: Vec<ConnectionSlot> = Vec::new();
            for from in 0..40 {
                if let Some(place) = slots.take(address(from % 5)) {
                    let _ = place.admit();
                    places.push(place);
                }
            }
            places.iter().step_by(2).for_each(|place| place.authenticated());
        }
        let table = slots.lock();
        assert_eq!((table.connections, table.unauthenticated, table.waiting), (0, 0, 0));
        assert!(table.networks.is_empty());
    }
}
