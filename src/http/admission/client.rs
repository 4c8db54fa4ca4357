//! The state that admission control tracks for each connection.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::{Duration, Instant};

use ecconfigd_tls::KeyId;
use hyper::Request;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::Error;
use crate::connection::read_ahead::ReadAhead;
use crate::limits::MAX_UNAUTHENTICATED_HEADS;
use crate::request_body::head_bytes;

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
    /// The total size of the request heads that are waiting for authentication.
    waiting_heads: AtomicUsize,
    pub(crate) read_ahead: Arc<ReadAhead>,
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
            waiting_heads: AtomicUsize::new(0),
            read_ahead: Arc::default(),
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
        let is_first = !self.is_authenticated.load(Ordering::Relaxed)
            && !self.is_authenticated.swap(true, Ordering::Relaxed);
        if is_first {
            self.read_ahead.lift_limit();
        }
        is_first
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

    /// Counts a request head until the client is authenticated, because HTTP/2 can deliver many at a time. A request
    /// over the limit is dropped immediately, so that it holds no memory while its rejection is pending.
    ///
    /// # Errors
    /// [`Error::TooManyLogins`] if too many bytes are already waiting.
    pub(crate) fn count_head<B>(
        self: &Arc<Self>,
        request: Request<B>,
    ) -> Result<CountedRequest<B>, Error> {
        if self.is_authenticated.load(Ordering::Relaxed) {
            return Ok((request, None));
        }
        let bytes = head_bytes(request.headers());
        let before = self.waiting_heads.fetch_add(bytes, Ordering::Relaxed);
        // Created before the check, so that dropping it also uncounts a rejected head.
        let head = WaitingHead { client: self.clone(), bytes };
        // A single head is always allowed, because it has already passed the connection's size limit.
        if before == 0 || before + bytes <= MAX_UNAUTHENTICATED_HEADS {
            Ok((request, Some(head)))
        } else {
            Err(Error::TooManyLogins)
        }
    }
}

/// A request and, if its head is being counted, the guard for that head.
pub(crate) type CountedRequest<B> = (Request<B>, Option<WaitingHead>);

/// Counts a request head as waiting for authentication. Drop it once the password has been checked.
pub struct WaitingHead {
    client: Arc<ConnectedClient>,
    bytes: usize,
}

impl Drop for WaitingHead {
    fn drop(&mut self) {
        self.client.waiting_heads.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn request(bytes: usize) -> Request<()> {
        Request::builder().header("x", "x".repeat(bytes)).body(()).unwrap()
    }

    fn client() -> Arc<ConnectedClient> {
        ConnectedClient::new(Ipv4Addr::LOCALHOST.into())
    }

    #[test]
    fn waiting_heads_of_an_unauthenticated_client_are_limited() {
        let client = client();
        let mut waiting = Vec::new();
        while let Ok(counted) = client.count_head(request(8 << 10)) {
            waiting.push(counted);
        }
        assert_eq!(waiting.len(), 3);
        waiting.pop();
        assert!(client.count_head(request(8 << 10)).is_ok());
        waiting.clear();
        assert_eq!(client.waiting_heads.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn one_large_head_or_many_small_ones_are_accepted() {
        let client = client();
        assert!(client.count_head(request(MAX_UNAUTHENTICATED_HEADS + 1)).is_ok());
        let counted: Vec<_> = (0..64).map(|_| client.count_head(request(300))).collect();
        assert!(counted.iter().all(Result::is_ok));
    }

    #[test]
    fn request_heads_of_an_authenticated_client_are_not_counted() {
        let client = client();
        client.authenticate();
        let counted: Vec<_> = (0..64).map(|_| client.count_head(request(16 << 10))).collect();
        assert!(counted.iter().all(|counted| matches!(counted, Ok((_, None)))));
    }
}
