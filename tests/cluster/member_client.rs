//! A client that uses a server's key and speaks the member protocol.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_base::layout::Layout;
use ecconfigd_tls::{Pair, ServerTls, key_of};
use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use hyper::client::conn::http2::{self, SendRequest};
use hyper::{Method, Request};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

const TIMEOUT: Duration = Duration::from_secs(20);

pub struct MemberClient {
    runtime: Runtime,
    sender: SendRequest<Full<Bytes>>,
}

impl MemberClient {
    /// Connects to `address` with the key of the server under `root`.
    pub fn connect(root: &Path, address: SocketAddr, other_root: &Path) -> Result<Self, String> {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let pair = Pair::load(&Layout::new(root).certificates()).unwrap();
        let server_key = key_of(&Layout::new(other_root).certificates()).unwrap();
        let config = ServerTls::new(pair).unwrap().to_member(server_key).unwrap();
        let connected = async {
            let stream = TcpStream::connect(address).await.map_err(|e| e.to_string())?;
            let name = ServerName::try_from("member").unwrap();
            let stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await;
            let stream = TokioIo::new(stream.map_err(|e| e.to_string())?);
            let handshake = http2::handshake(TokioExecutor::new(), stream).await;
            let (sender, connection) = handshake.map_err(|e| e.to_string())?;
            tokio::spawn(connection);
            Ok::<_, String>(sender)
        };
        let sender = runtime.block_on(async { timeout(TIMEOUT, connected).await.unwrap() })?;
        Ok(Self { runtime, sender })
    }

    /// Returns the status and body of the response.
    pub fn request(&mut self, path: &str, body: &str) -> Result<(u16, String), String> {
        let body = Full::new(Bytes::from(body.to_owned()));
        let url = format!("https://member{path}");
        let request = Request::builder().method(Method::POST).uri(url).body(body).unwrap();
        let exchange = async {
            let response = self.sender.send_request(request).await.map_err(|e| format!("{e:?}"))?;
            let status = response.status().as_u16();
            let body = response.into_body().collect().await.map_err(|e| e.to_string())?.to_bytes();
            Ok((status, String::from_utf8_lossy(&body).into_owned()))
        };
        self.runtime.block_on(async { timeout(TIMEOUT, exchange).await.unwrap() })
    }

    /// Whether the server has closed the connection.
    pub fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }
}
