//! A member's address and credentials, which stay valid while it restarts.

use std::io::{Error, Result};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};

use headers::Authorization;
use headers::authorization::Credentials;

use crate::fixture::machines::Machines;
use crate::fixture::{Raw, Reply};

/// A member as clients see it.
pub(super) struct Endpoint {
    address: SocketAddr,
    certificate: PathBuf,
    authorization: String,
    /// Incremented at each stop and start, so it is odd while the member is down.
    generation: AtomicUsize,
}

impl Endpoint {
    pub(super) fn of(machines: &Machines, number: usize) -> Self {
        let server = machines.all[number].running();
        let Authorization(basic) = Authorization::basic("admin", &machines.password);
        Self {
            address: server.address,
            certificate: server.certificate(),
            authorization: basic.encode().to_str().unwrap().to_owned(),
            generation: AtomicUsize::new(0),
        }
    }

    pub(super) fn down_while<T>(&self, work: impl FnOnce() -> T) -> T {
        self.generation.fetch_add(1, Ordering::SeqCst);
        let result = work();
        self.generation.fetch_add(1, Ordering::SeqCst);
        result
    }

    pub(super) fn generation(&self) -> usize {
        self.generation.load(Ordering::SeqCst)
    }

    pub(super) fn is_up(&self) -> bool {
        self.generation().is_multiple_of(2)
    }
}

/// A client's persistent connection to one member.
#[derive(Default)]
pub(super) struct Connection(Option<Raw>);

impl Connection {
    /// Fails if the member does not respond.
    pub(super) fn request(
        &mut self,
        endpoint: &Endpoint,
        line: &str,
        body: &[u8],
    ) -> Result<Reply> {
        let mut raw = match self.0.take() {
            Some(raw) => raw,
            None => {
                let socket = TcpStream::connect(endpoint.address)?;
                Raw::trusting(&endpoint.certificate, socket, b"http/1.1")?
            }
        };
        let authorization = &endpoint.authorization;
        let length = body.len();
        let head = format!(
            "{line} HTTP/1.1\r\nhost: localhost\r\nauthorization: {authorization}\r\n\
             content-type: application/x-git-receive-pack-request\r\ncontent-length: {length}\r\n\r\n"
        );
        raw.try_send([head.as_bytes(), body].concat())?;
        let reply = raw.reply().ok_or_else(|| Error::other("the connection was closed"))?;
        if reply.header("connection") != Some("close") {
            self.0 = Some(raw);
        }
        Ok(reply)
    }
}
