//! Tracks connection slots by network, and chooses which connection to evict.

use std::collections::{HashMap, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ecconfigd_base::events;
use tokio::sync::oneshot;

use super::client::ConnectedClient;
use crate::limits::EVICTION_IDLE_TIME;

/// The minimum interval between warnings about the connection limit.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// All open connections.
#[derive(Default)]
pub(crate) struct SlotTable {
    pub(crate) connections: usize,
    pub(crate) unauthenticated: usize,
    pub(crate) waiting: usize,
    pub(crate) networks: HashMap<IpAddr, NetworkConnections>,
    warned: Option<Instant>,
}

#[derive(Default)]
pub(crate) struct NetworkConnections {
    pub(crate) connections: usize,
    unauthenticated: Vec<Arc<ConnectedClient>>,
    /// Clients waiting for an unauthenticated slot.
    pub(crate) waiting: VecDeque<(Arc<ConnectedClient>, oneshot::Sender<()>)>,
}

/// Which limit has been reached.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shortage {
    Connections,
    /// The limit on unauthenticated connections, for which new clients can wait.
    Unauthenticated,
}

impl Shortage {
    fn count(self, network: &NetworkConnections) -> usize {
        match self {
            Self::Connections => network.connections,
            Self::Unauthenticated => network.unauthenticated.len(),
        }
    }
}

impl SlotTable {
    /// Adds a client as unauthenticated.
    pub(crate) fn admit(&mut self, client: Arc<ConnectedClient>) {
        self.unauthenticated += 1;
        self.networks.entry(client.network).or_default().unauthenticated.push(client);
    }

    /// Removes a client from the unauthenticated or the waiting list.
    pub(crate) fn remove(&mut self, client: &Arc<ConnectedClient>) {
        let Some(network) = self.networks.get_mut(&client.network) else { return };
        let is_client = |other: &Arc<ConnectedClient>| Arc::ptr_eq(other, client);
        if let Some(index) = network.unauthenticated.iter().position(is_client) {
            network.unauthenticated.swap_remove(index);
            self.unauthenticated -= 1;
        } else if let Some(index) = network.waiting.iter().position(|(other, _)| is_client(other)) {
            network.waiting.remove(index);
            self.waiting -= 1;
        }
    }

    /// Evicts an unauthenticated connection in favor of `newcomer`, if that is fair. Returns whether one was evicted.
    pub(crate) fn evict_for(&mut self, newcomer: IpAddr, shortage: Shortage) -> bool {
        let Some(client) = self.eviction_candidate(newcomer, shortage) else { return false };
        let from = client.network;
        let total = self.unauthenticated;
        let count = self.networks.get(&from).map_or(0, |network| network.unauthenticated.len());
        self.remove(&client);
        client.evict();
        self.warn(from, || {
            format!(
                "connection limit reached: closing idle unauthenticated connections to accept new ones ({total} \
                 are open, {count} of them from {from})"
            )
        });
        true
    }

    /// The longest-idle client of the network with the most connections of this kind.
    ///
    /// A connection is never evicted for a network that has more connections than its own, and a busy connection is not
    /// evicted for a network that has equally many. Within one network, any connection can be evicted for a new one.
    fn eviction_candidate(
        &self,
        newcomer: IpAddr,
        shortage: Shortage,
    ) -> Option<Arc<ConnectedClient>> {
        let candidates =
            self.networks.iter().filter(|(_, network)| !network.unauthenticated.is_empty());
        let (address, largest) = candidates.max_by_key(|(_, network)| shortage.count(network))?;
        let oldest = largest.unauthenticated.iter().min_by_key(|client| client.last_active())?;

        let most = shortage.count(largest);
        let own = self.networks.get(&newcomer).map_or(0, |network| shortage.count(network));
        let is_idle = || oldest.last_active().elapsed() >= EVICTION_IDLE_TIME;
        let replaces_own = *address == newcomer && shortage == Shortage::Connections;
        // With a difference of one, an eviction would only swap the two networks' counts.
        let evens_out = most > own + 1;
        let is_fair = evens_out || (most >= own && (replaces_own || is_idle()));
        is_fair.then(|| oldest.clone())
    }

    /// Admits waiting clients while slots are free, starting with the networks that hold the fewest slots.
    pub(crate) fn admit_waiting(&mut self, max_unauthenticated: usize) {
        while self.waiting > 0 && self.unauthenticated < max_unauthenticated {
            let waiting = self.networks.values_mut().filter(|network| !network.waiting.is_empty());
            let fewest = waiting.min_by_key(|network| network.unauthenticated.len());
            let Some((client, ready)) = fewest.and_then(|network| network.waiting.pop_front())
            else {
                return;
            };
            self.waiting -= 1;
            // Sending fails if the client has stopped waiting, and it must not hold a slot then.
            if ready.send(()).is_ok() {
                self.admit(client);
            }
        }
    }

    /// Logs a rate-limited warning about rejected or evicted connections.
    pub(crate) fn warn(&mut self, client: IpAddr, message: impl FnOnce() -> String) {
        if self.warned.is_none_or(|warned| warned.elapsed() >= WARNING_INTERVAL) {
            self.warned = Some(Instant::now());
            tracing::warn!(message_id = events::CONNECTION_LIMIT, %client, "{}", message());
        }
    }
}
