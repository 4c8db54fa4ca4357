//! Connections to the server under test.

use std::error::Error;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use ecconfigd_tls as tls;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper::header::{AUTHORIZATION, HOST};
use hyper::{Request, Response, Uri, http::request};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// Any error aborts the measurement.
pub type Failure = Box<dyn Error + Send + Sync>;
/// The streamed body of a request to etcd.
pub type StreamBody = http_body_util::channel::Channel<Bytes>;

/// A TLS server on a local port.
#[derive(Clone)]
pub struct Peer {
    tls: ClientConfig,
    address: SocketAddr,
    authority: String,
    /// The path of the repository.
    pub path: String,
    authorization: Option<String>,
}

/// A persistent HTTP/1.1 connection.
pub struct Connection {
    peer: Peer,
    sender: http1::SendRequest<Full<Bytes>>,
}

impl Peer {
    pub fn new(certificates: &Path, url: &Uri, account: Option<&str>) -> Result<Self, Failure> {
        let port = url.port_u16().ok_or("the URL has no port")?;
        let authority = url.authority().ok_or("the URL has no host")?.to_string();
        Ok(Self {
            tls: tls::trust_only(tls::fingerprint(certificates)?)?,
            address: SocketAddr::from(([127, 0, 0, 1], port)),
            authority,
            path: url.path().to_owned(),
            authorization: account.map(|account| format!("Basic {}", STANDARD.encode(account))),
        })
    }

    /// Registers a new key for `node` using this peer's password, and returns a peer that authenticates with it.
    pub async fn with_key(&self, node: &str) -> Result<Self, Failure> {
        let mut peer = self.clone();
        // Real nodes do not share TLS sessions.
        peer.tls.resumption = rustls::client::Resumption::disabled();
        tls::NodePrivateKey::generate()?.configure_client(&mut peer.tls)?;
        let mut connection = peer.connect().await?;
        let request = connection.request(&format!("/nodes/{node}/key")).method("PUT");
        connection.call(request.body(Full::default())?).await?;
        Ok(Self { authorization: None, ..peer })
    }

    /// Connects with HTTP/1.1, as nodes do.
    pub async fn connect(&self) -> Result<Connection, Failure> {
        let stream = TokioIo::new(self.stream(&self.tls.alpn_protocols).await?);
        let (sender, connection) = http1::handshake(stream).await?;
        tokio::spawn(connection);
        Ok(Connection { peer: self.clone(), sender })
    }

    /// Connects with HTTP/2, as etcd's clients do.
    pub async fn connect_http2(&self) -> Result<http2::SendRequest<StreamBody>, Failure> {
        let stream = TokioIo::new(self.stream(&[b"h2".to_vec()]).await?);
        let (sender, connection) = http2::handshake(TokioExecutor::new(), stream).await?;
        tokio::spawn(connection);
        Ok(sender)
    }

    async fn stream(&self, protocols: &[Vec<u8>]) -> Result<TlsStream<TcpStream>, Failure> {
        let mut tls = self.tls.clone();
        tls.alpn_protocols = protocols.to_vec();
        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        Ok(TlsConnector::from(Arc::new(tls)).connect("localhost".try_into()?, stream).await?)
    }

    fn request(&self, path: &str) -> request::Builder {
        let request = Request::builder().uri(path).header(HOST, &self.authority);
        match &self.authorization {
            Some(authorization) => request.header(AUTHORIZATION, authorization),
            None => request,
        }
    }

    pub fn request_http2(&self, path: &str) -> request::Builder {
        Request::builder().uri(format!("https://{}{path}", self.authority))
    }
}

impl Connection {
    pub fn request(&self, path: &str) -> request::Builder {
        self.peer.request(path)
    }

    /// Appends `relative` to the repository's path.
    pub fn path(&self, relative: &str) -> String {
        format!("{}/{relative}", self.peer.path)
    }

    /// Sends a request, and returns before the response body has arrived.
    pub async fn send(
        &mut self,
        request: Request<Full<Bytes>>,
    ) -> Result<Response<Incoming>, Failure> {
        self.sender.ready().await?;
        Ok(self.sender.send_request(request).await?)
    }

    /// Sends a request and reads the entire response. Fails unless the status is a success or 304.
    pub async fn call(
        &mut self,
        request: Request<Full<Bytes>>,
    ) -> Result<Response<Bytes>, Failure> {
        let (head, body) = self.send(request).await?.into_parts();
        let body = body.collect().await?.to_bytes();
        if !head.status.is_success() && head.status != 304 {
            return Err(format!("{}: {}", head.status, String::from_utf8_lossy(&body)).into());
        }
        Ok(Response::from_parts(head, body))
    }
}
