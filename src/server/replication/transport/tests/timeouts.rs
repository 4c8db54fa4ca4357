//! A member that responds late because its disk is slow, or not at all because the network is down.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use ecconfigd_tls::{KeyId, KnownKeys, Names, ServerTls, ensure};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use crate::raft::MemberInfo;
use crate::transport::link::{PeerError, PeerLink, SUSPECT_AFTER};

/// Shorter than a write to a slow disk.
const SHORT: Duration = Duration::from_millis(10);
const LONG: Duration = Duration::from_secs(60);

/// A link to a member that counts its connections.
struct FakeMember {
    link: PeerLink,
    connections: Arc<AtomicUsize>,
    _dir: TempDir,
}

#[derive(Debug)]
struct AnyKey;

impl KnownKeys for AnyKey {
    fn knows(&self, _key: &KeyId) -> bool {
        true
    }
}

impl FakeMember {
    async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let names = Names::for_machine("mgr.example.com").unwrap();
        let (pair, _) = ensure(dir.path(), &names, std::time::SystemTime::now()).unwrap();
        let tls = Arc::new(ServerTls::new(pair).unwrap());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let key = tls.key().to_string();
        let acceptor: TlsAcceptor = Arc::new(tls.for_members(Arc::new(AnyKey)).unwrap()).into();
        let connections = Arc::new(AtomicUsize::new(0));
        tokio::spawn(serve(listener, acceptor, connections.clone()));
        let link =
            PeerLink::new(MemberInfo { name: "m1".into(), address, key }, Arc::default(), tls);
        Self { link, connections, _dir: dir }
    }

    async fn request(&self, path: &str, limit: Duration) -> Result<Bytes, PeerError> {
        self.link.call(path, Vec::new(), limit).await
    }

    fn connections(&self) -> usize {
        self.connections.load(Ordering::SeqCst)
    }
}

async fn serve(listener: TcpListener, tls: TlsAcceptor, connections: Arc<AtomicUsize>) {
    while let Ok((stream, _)) = listener.accept().await {
        let stream = tls.accept(stream).await.unwrap();
        connections.fetch_add(1, Ordering::SeqCst);
        let service = service_fn(respond);
        let io = TokioIo::new(stream);
        tokio::spawn(http2::Builder::new(TokioExecutor::new()).serve_connection(io, service));
    }
}

async fn respond(request: Request<Incoming>) -> Result<Response<Full<Bytes>>, Infallible> {
    if request.uri().path() == "/never" {
        std::future::pending::<()>().await;
    }
    Ok(Response::new(Full::default()))
}

#[tokio::test]
async fn connection_survives_a_single_timeout() {
    let other = FakeMember::start().await;
    other.request("/soon", LONG).await.unwrap();
    assert!(matches!(other.request("/never", SHORT).await, Err(PeerError::Timeout(_))));
    other.request("/soon", LONG).await.unwrap();
    assert_eq!(other.connections(), 1);
}

#[tokio::test]
async fn silent_connection_is_replaced() {
    let other = FakeMember::start().await;
    other.request("/soon", LONG).await.unwrap();
    assert!(matches!(
        other.request("/never", SUSPECT_AFTER + SHORT).await,
        Err(PeerError::Timeout(_))
    ));
    other.request("/soon", LONG).await.unwrap();
    assert_eq!(other.connections(), 2);
}
