//! The state that admission control tracks for each connection.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::{Duration, Instant};

use ecconfigd_tls::KeyId;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The origin for times that are stored in atomic integers.
static EPOCH: LazyLock<Instant> = LazyLock::new(Instant::now);

/// The client of one connection.
pub struct ConnectedClient {
    /// The client's IPv4 address, or the /64 of its IPv6 address.
    pub(crate) network: IpAddr,
    /// The ID of the node key that the client authenticated with, if any.
    key: OnceLock<Arc<str>>,
    /// Identifies the name and password of the last login, if it succeeded.
    login: Mutex<Option<[u8; 32]>>,
    is_authenticated: AtomicBool,
    /// The time of the last activity, in milliseconds since [`EPOCH`].
    last_active: AtomicU64,
    is_evicted: AtomicBool,
    evicted: Notify,
}

impl ConnectedClient {
    pub(crate) fn new(network: IpAddr) -> Arc<Self> {
        let client = Self {
            network,
            key: OnceLock::new(),
            login: Mutex::default(),
            is_authenticated: AtomicBool::new(false),
            last_active: AtomicU64::new(0),
            is_evicted: AtomicBool::new(false),
            evicted: Notify::new(),
        };
        client.record_activity();
        Arc::new(client)
    }

    /// Records the key that the client authenticated with in the handshake.
    pub(crate) fn set_key(&self, key: &KeyId) {
        let _ = self.key.set(key.to_string().into());
    }

    /// The ID of the key that the client authenticated with in the handshake.
    pub fn key(&self) -> Option<&Arc<str>> {
        self.key.get()
    }

    /// Records a successful login. `tag` is a keyed hash of its name and password.
    pub fn set_login(&self, tag: [u8; 32]) {
        *self.login.lock() = Some(tag);
    }

    /// Whether this is the tag of the last login. Any other tag clears that login, so that it cannot be guessed on a
    /// connection that a proxy shares between clients.
    pub fn repeats_login(&self, tag: &[u8; 32]) -> bool {
        let mut login = self.login.lock();
        login.take_if(|known| known != tag);
        login.is_some()
    }

    /// Marks the client as authenticated. Returns true the first time; later calls are nearly free.
    pub(crate) fn authenticate(&self) -> bool {
        !self.is_authenticated.load(Ordering::Relaxed)
            && !self.is_authenticated.swap(true, Ordering::Relaxed)
    }

    pub(crate) fn is_authenticated(&self) -> bool {
        self.is_authenticated.load(Ordering::Relaxed)
    }

    /// Records activity, which only matters for unauthenticated clients.
    pub fn record_activity(&self) {
        if !self.is_authenticated.load(Ordering::Relaxed) {
            self.set_last_active(Instant::now());
        }
    }

    pub(crate) fn set_last_active(&self, when: Instant) {
        let since = when.saturating_duration_since(*EPOCH).as_millis() as u64;
        self.last_active.store(since, Ordering::Relaxed);
    }

    pub(crate) fn last_active(&self) -> Instant {
        *EPOCH + Duration::from_millis(self.last_active.load(Ordering::Relaxed))
    }

    /// Signals the connection to close, to free its slot.
    pub(crate) fn evict(&self) {
        self.is_evicted.store(true, Ordering::Relaxed);
        self.evicted.notify_one();
    }

    #[cfg(test)]
    pub(crate) fn is_evicted(&self) -> bool {
        self.is_evicted.load(Ordering::Relaxed)
    }

    /// Returns when the connection is evicted.
    pub(crate) async fn evicted(&self) {
        self.evicted.notified().await;
    }
}
