//! A scriptable TLS server.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

use ecconfigd_momentum::Address;
use ecconfigd_tls::Fingerprint;
use rcgen::{CertificateParams, KeyPair};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::CertificateDer;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ServerConfig, ServerConnection, StreamOwned};

use crate::fixture::node::Node;

pub struct FakeServer {
    pub address: Address,
    pub certificate: Fingerprint,
    requests: Arc<Mutex<Vec<Vec<u8>>>>,
}

/// One connection.
pub struct FakeConnection {
    stream: StreamOwned<ServerConnection, TcpStream>,
    requests: Arc<Mutex<Vec<Vec<u8>>>>,
}

impl FakeServer {
    /// Starts a server with a self-signed certificate. `handler` is called with each connection and its number.
    pub fn new(handler: impl Fn(usize, &mut FakeConnection) + Send + 'static) -> Self {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new(["localhost".to_owned()]).unwrap();
        let certificate = params.self_signed(&key).unwrap().der().clone();
        Self::with(vec![certificate], &key, handler)
    }

    pub fn with(
        chain: Vec<CertificateDer<'static>>,
        key: &KeyPair,
        handler: impl Fn(usize, &mut FakeConnection) + Send + 'static,
    ) -> Self {
        let certificate = Fingerprint::of(&chain[0]);
        let config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            // rustls does not check that the key matches the certificate, which one test relies on.
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(
                chain,
                any_supported_type(&key.serialize_der().try_into().unwrap()).unwrap(),
            ))));
        let config = Arc::new(config);
        let requests = Arc::new(Mutex::new(Vec::new()));
        let shared_requests = requests.clone();
        let address = listen(move |number, socket| {
            let session = ServerConnection::new(config.clone()).unwrap();
            let stream = StreamOwned::new(session, socket);
            handler(number, &mut FakeConnection { stream, requests: shared_requests.clone() });
        });
        Self { address, certificate, requests }
    }

    /// Starts a server that sends the same response to every request.
    pub fn responding_with(response: impl Into<Vec<u8>>) -> Self {
        let response = response.into();
        Self::new(move |_, connection| {
            while connection.request().is_some() {
                connection.send(&response);
            }
        })
    }

    /// A node that trusts this server.
    #[track_caller]
    pub fn node(&self) -> Node {
        let mut node = Node::new();
        node.accept(&self.address, self.certificate);
        node
    }

    /// The request line and headers of all requests so far.
    pub fn requests(&self) -> Vec<String> {
        let requests = self.requests.lock().unwrap();
        requests.iter().map(|request| String::from_utf8_lossy(request).into_owned()).collect()
    }
}

impl FakeConnection {
    /// The next request, with its body; `None` if the client closes the connection.
    pub fn request(&mut self) -> Option<Vec<u8>> {
        let mut request = Vec::new();
        let head = loop {
            if let Some(at) = request.windows(4).position(|bytes| bytes == b"\r\n\r\n") {
                break at + 4;
            }
            self.read_more(&mut request)?;
        };
        let text = String::from_utf8_lossy(&request[..head]).to_lowercase();
        let length = text.lines().find_map(|line| line.strip_prefix("content-length: "));
        let length = head + length.map_or(0, |length| length.parse::<usize>().unwrap());
        while request.len() < length {
            self.read_more(&mut request)?;
        }
        self.requests.lock().unwrap().push(request[..head].to_vec());
        Some(request)
    }

    fn read_more(&mut self, request: &mut Vec<u8>) -> Option<()> {
        let mut buffer = [0; 16 << 10];
        match self.stream.read(&mut buffer) {
            Ok(0) | Err(_) => None,
            Ok(length) => {
                request.extend(&buffer[..length]);
                Some(())
            }
        }
    }

    /// Sends bytes. The client may have closed the connection.
    pub fn send(&mut self, bytes: &[u8]) {
        let _ = self.stream.write_all(bytes);
        let _ = self.stream.flush();
    }
}

/// Listens on a free port. A background thread calls `serve` with each socket and its number.
pub fn listen(serve: impl FnMut(usize, TcpStream) + Send + 'static) -> Address {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let mut serve = serve;
    thread::spawn(move || {
        for (number, socket) in listener.incoming().enumerate() {
            serve(number, socket.unwrap());
        }
    });
    address.to_string().parse().unwrap()
}

/// An HTTP response with a `Content-Length`.
pub fn response(
    status: &str,
    headers: &[&str],
    content_type: &str,
    body: impl AsRef<[u8]>,
) -> Vec<u8> {
    let body = body.as_ref();
    let headers: String = headers.iter().map(|header| format!("{header}\r\n")).collect();
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Type: {content_type}\r\nContent-Length: {}\r\n{headers}\r\n",
        body.len()
    );
    [head.as_bytes(), body].concat()
}

pub fn text(status: &str, body: &str) -> Vec<u8> {
    response(status, &[], "text/plain; charset=utf-8", body)
}

pub fn json(body: &str) -> Vec<u8> {
    response("200 OK", &[], "application/json", body)
}
