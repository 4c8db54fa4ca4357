//! Admission control: allocates connection slots.
//!
//! Only a limited number of unauthenticated connections are served at a time, because each may send an endless request
//! head. Further connections wait, and cost only a descriptor. When no slot is free, the longest-idle connection of the
//! network with the most unauthenticated connections is evicted, so an attacker without an account only displaces its
//! own connections. The last eighth of the slots is reserved for networks with few connections, so that one account
//! cannot take all slots either.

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

pub use self::client::ConnectedClient;

/// Lets the server accept connections even if [`RESERVED_DESCRIPTORS`] uses up the descriptor limit.
const MIN_SLOTS: u64 = 16;

/// The connection slots, shared by all acceptors in the process.
#[derive(Clone)]
pub struct ConnectionSlots(Arc<Shared>);

struct Shared {
    slots: usize,
    max_unauthenticated: usize,
    table: Mutex<SlotTable>,
    released: Notify,
}

/// One connection's slot, released on drop.
pub struct ConnectionSlot {
    slots: ConnectionSlots,
    client: Arc<ConnectedClient>,
}

/// Whether an unauthenticated client may be served.
enum Admission {
    Admitted,
    /// The client must wait for this signal.
    Waiting(oneshot::Receiver<()>),
    /// Too many clients from the same network are already waiting.
    Rejected,
}

impl ConnectionSlots {
    /// Creates as many slots as the file descriptor limit allows.
    pub fn new(descriptors: u64) -> Self {
        let slots =
            descriptors.saturating_sub(RESERVED_DESCRIPTORS).clamp(MIN_SLOTS, MAX_CONNECTIONS);
        Self::with_limits(slots as usize, MAX_UNAUTHENTICATED)
    }

    fn with_limits(slots: usize, max_unauthenticated: usize) -> Self {
        let table = Mutex::default();
        let released = Notify::new();
        Self(Arc::new(Shared { slots, max_unauthenticated, table, released }))
    }

    /// Waits until a slot is free or an unauthenticated connection could be evicted.
    pub(crate) async fn available(&self) {
        loop {
            // Created before the check, so that a release in between is not missed.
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

    /// Allocates a slot for a connection from this address, or returns `None` if its network has reached its limit.
    pub fn take(&self, client: IpAddr) -> Option<ConnectionSlot> {
        let network = network(client);
        let mut table = self.lock();
        let count = table.networks.get(&network).map_or(0, |network| network.connections);
        let reserved =
            if count < FEW_CONNECTIONS { 0 } else { self.0.slots / RESERVED_CONNECTIONS };
        let is_full = table.connections >= self.0.slots - reserved;
        if is_full && !table.evict_for(network, Shortage::Connections) {
            table.warn(network, || {
                format!(
                    "connection limit reached: rejected a connection from {network}, which already has {count} \
                     open; if the cluster has this many nodes, raise LimitNOFILE in the service unit"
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
    /// The client that holds this slot.
    pub fn client(&self) -> &Arc<ConnectedClient> {
        &self.client
    }

    /// Waits until the unauthenticated client may be served. Returns false if it is rejected or the wait times out.
    pub async fn admitted(&self) -> bool {
        let mut ready = match self.admit() {
            Admission::Admitted => return true,
            Admission::Rejected => return false,
            Admission::Waiting(ready) => ready,
        };

        // No event signals that another connection has become idle, so check at intervals.
        let deadline = Instant::now() + HANDSHAKE_TIMEOUT.get();
        while Instant::now() < deadline {
            if let Ok(signal) = timeout(EVICTION_IDLE_TIME, &mut ready).await {
                self.client.record_activity();
                return signal.is_ok();
            }
            self.evict_idle();
        }
        false
    }

    /// Marks the client as authenticated. Repeated calls are nearly free.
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
        // A newcomer must not take a free slot ahead of the clients that are waiting.
        let is_free =
            table.unauthenticated < self.slots.0.max_unauthenticated && table.waiting == 0;
        if is_free || table.evict_for(network, Shortage::Unauthenticated) {
            table.admit(self.client.clone());
            return Admission::Admitted;
        }

        let queue = &mut table.networks.entry(network).or_default().waiting;
        if queue.len() >= MAX_WAITING_UNAUTHENTICATED {
            return Admission::Rejected;
        }
        let (sender, ready) = oneshot::channel();
        queue.push_back((self.client.clone(), sender));
        table.waiting += 1;
        Admission::Waiting(ready)
    }

    /// Evicts a connection that became idle while this client was waiting.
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

    /// Opens and admits `count` connections from one address.
    fn unauthenticated(slots: &ConnectionSlots, from: u8, count: usize) -> Vec<ConnectionSlot> {
        let connected = (0..count).map(|_| slots.take(address(from)).unwrap());
        connected.inspect(|slot| assert!(matches!(slot.admit(), Admission::Admitted))).collect()
    }

    /// Keeps the connections from counting as idle, however slow the machine is.
    fn mark_busy(connections: &[ConnectionSlot]) {
        let later = Instant::now() + Duration::from_secs(3600);
        connections.iter().for_each(|slot| slot.client().set_last_active(later));
    }

    fn authenticated(slots: &ConnectionSlots, from: u8, count: usize) -> Vec<ConnectionSlot> {
        let connections = unauthenticated(slots, from, count);
        connections.iter().for_each(|slot| slot.authenticated());
        connections
    }

    fn evicted(connections: &[ConnectionSlot]) -> usize {
        connections.iter().filter(|slot| slot.client().is_evicted()).count()
    }

    #[test]
    fn address_that_holds_all_slots_yields_to_another() {
        let slots = ConnectionSlots::with_limits(16, 100);
        let first = unauthenticated(&slots, 1, 14);
        let few = unauthenticated(&slots, 2, 7);
        assert_eq!((evicted(&first), evicted(&few)), (5, 0));
    }

    #[test]
    fn longest_idle_connection_is_evicted_first() {
        let slots = ConnectionSlots::with_limits(100, 3);
        let first = unauthenticated(&slots, 1, 3);
        mark_busy(&first[..1]);
        mark_busy(&first[2..]);
        let _other = unauthenticated(&slots, 2, 1);
        assert!(first[1].client().is_evicted());
        assert_eq!(evicted(&first), 1);
    }

    #[test]
    fn authenticated_connections_are_not_evicted() {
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
    fn one_account_cannot_take_all_slots() {
        let slots = ConnectionSlots::with_limits(32, 100);
        let mut nodes = authenticated(&slots, 1, 28);
        assert!(slots.take(address(1)).is_none());
        nodes.extend(authenticated(&slots, 2, 4));
        assert!(slots.take(address(3)).is_none());
        nodes.pop();
        assert!(slots.take(address(3)).is_some());
    }

    #[test]
    fn burst_from_one_address_waits_and_is_then_admitted() {
        let slots = ConnectionSlots::with_limits(100, 2);
        let mut active = unauthenticated(&slots, 1, 2);
        mark_busy(&active);
        let waiting = slots.take(address(1)).unwrap();
        let Admission::Waiting(mut ready) = waiting.admit() else { panic!("expected to wait") };
        assert!(ready.try_recv().is_err());
        active[0].authenticated();
        assert!(ready.try_recv().is_ok());
        assert_eq!(evicted(&active), 0);
        // The client that was waiting now holds the freed slot.
        mark_busy(std::slice::from_ref(&waiting));
        let other = slots.take(address(1)).unwrap();
        assert!(matches!(other.admit(), Admission::Waiting(_)));
        active.clear();
    }

    #[test]
    fn waiting_networks_with_the_fewest_connections_are_admitted_first() {
        let slots = ConnectionSlots::with_limits(100, 2);
        let mut active = unauthenticated(&slots, 1, 1);
        active.extend(unauthenticated(&slots, 2, 1));
        mark_busy(&active);
        let [one, two] = [1, 3].map(|from| slots.take(address(from)).unwrap());
        let (Admission::Waiting(mut one_ready), Admission::Waiting(mut two_ready)) =
            (one.admit(), two.admit())
        else {
            panic!("expected to wait")
        };
        drop(active.pop());
        assert!(one_ready.try_recv().is_err());
        assert!(two_ready.try_recv().is_ok());
    }

    #[test]
    fn table_is_empty_after_all_connections_close() {
        let slots = ConnectionSlots::with_limits(16, 3);
        for _ in 0..3 {
            let mut connections: Vec<ConnectionSlot> = Vec::new();
            for from in 0..40 {
                if let Some(slot) = slots.take(address(from % 5)) {
                    let _ = slot.admit();
                    connections.push(slot);
                }
            }
            connections.iter().step_by(2).for_each(|slot| slot.authenticated());
        }
        let table = slots.lock();
        assert_eq!((table.connections, table.unauthenticated, table.waiting), (0, 0, 0));
        assert!(table.networks.is_empty());
    }
}
