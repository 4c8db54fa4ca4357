//! Accepts connections, and drains them at shutdown.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_tls::ServerTls;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::Handler;
use crate::admission::ConnectionSlots;
use crate::connection::Connection;
use crate::drain::Drain;
use crate::limits::{ANONYMOUS_DRAIN_TIMEOUT, DRAIN_TIMEOUT};

/// How long to wait for a connection to close when there are no file descriptors left.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(500);

/// A listening socket.
pub struct Listener {
    /// The socket, which must already be bound and listening.
    pub socket: std::net::TcpListener,
    /// Whether another process, such as systemd, also holds the socket, so that its backlog survives our exit.
    pub is_shared: bool,
}

/// A liveness check. The acceptor replies through it if it is still accepting connections.
pub type Ping = oneshot::Sender<()>;

/// Accepts connections on one socket.
pub struct Acceptor<H> {
    handler: Arc<H>,
    tls: Arc<ServerTls>,
    drain: Drain,
    slots: ConnectionSlots,
    connections: JoinSet<()>,
    pings: mpsc::Receiver<Ping>,
    out_of_descriptors: bool,
}

impl<H: Handler> Acceptor<H> {
    /// Creates an acceptor, which replies to `pings` while it accepts connections.
    pub fn new(
        handler: Arc<H>,
        tls: Arc<ServerTls>,
        drain: Drain,
        slots: ConnectionSlots,
        pings: mpsc::Receiver<Ping>,
    ) -> Self {
        Self {
            handler,
            tls,
            drain,
            slots,
            connections: JoinSet::new(),
            pings,
            out_of_descriptors: false,
        }
    }

    /// Accepts connections until shutdown, then waits up to [`DRAIN_TIMEOUT`] for them to close.
    pub async fn run(mut self, listener: Listener) -> io::Result<()> {
        listener.socket.set_nonblocking(true)?;
        let socket = TcpListener::from_std(listener.socket)?;
        self.accept(&socket).await;

        let socket = socket.into_std()?;
        if !listener.is_shared {
            self.accept_backlog(&socket);
        }
        drop(socket);
        self.finish().await;
        Ok(())
    }

    async fn accept(&mut self, socket: &TcpListener) {
        let mut drain = self.drain.clone();
        loop {
            tokio::select! {
                () = drain.requested() => return,
                Some(_) = self.connections.join_next() => {}
                Some(ping) = self.pings.recv() => {
                    let _ = ping.send(());
                }
                accepted = accept_one(self.slots.clone(), socket) => match accepted {
                    Ok((stream, client)) => self.serve(stream, client),
                    Err(error) => self.handle_failure(error).await,
                },
            }
        }
    }

    /// Serves a connection in its own task, or closes it if no slot is available.
    fn serve(&mut self, stream: TcpStream, client: SocketAddr) {
        self.out_of_descriptors = false;
        let client = client.ip().to_canonical();
        let Some(slot) = self.slots.take(client) else { return };
        let connection = Connection {
            handler: self.handler.clone(),
            tls: self.tls.clone(),
            client,
            drain: self.drain.clone(),
            slot: slot.into(),
        };
        self.connections.spawn(serve(connection, stream));
    }

    /// Backs off if there are no file descriptors left. Any other error means that the client closed the connection
    /// before it was accepted.
    async fn handle_failure(&mut self, error: io::Error) {
        const EMFILE: i32 = 24;
        const ENFILE: i32 = 23;
        if !matches!(error.raw_os_error(), Some(EMFILE | ENFILE)) {
            tracing::debug!("cannot accept a connection: {error}");
            return;
        }
        if !self.out_of_descriptors {
            tracing::error!(
                "cannot accept connections until others close: {error}; \
                 raise LimitNOFILE in the service unit",
            );
        }
        self.out_of_descriptors = true;
        tokio::select! {
            Some(_) = self.connections.join_next() => {}
            () = sleep(ACCEPT_BACKOFF) => {}
        }
    }

    /// Accepts the connections in the kernel's backlog, which would otherwise be reset when the socket is closed.
    fn accept_backlog(&mut self, socket: &std::net::TcpListener) {
        while let Ok((stream, client)) = socket.accept() {
            if stream.set_nonblocking(true).is_ok()
                && let Ok(stream) = TcpStream::from_std(stream)
            {
                self.serve(stream, client);
            }
        }
    }

    async fn finish(mut self) {
        let all = async { while self.connections.join_next().await.is_some() {} };
        if timeout(DRAIN_TIMEOUT, all).await.is_err() {
            tracing::warn!(
                "shutdown timed out after {} s, aborting connections that were still open: {}",
                DRAIN_TIMEOUT.as_secs(),
                self.connections.len(),
            );
        }
    }
}

/// Serves a connection until it closes or is evicted.
async fn serve(connection: Connection<impl Handler>, stream: TcpStream) {
    let slot = connection.slot.clone();
    let client = connection.client;
    let mut drain = connection.drain.clone();

    // An anonymous client must not be able to prolong a restart by stalling in the handshake or in a request.
    let drain_deadline = async {
        drain.requested().await;
        Box::pin(sleep(ANONYMOUS_DRAIN_TIMEOUT.get())).await;
        if slot.client().is_authenticated() {
            std::future::pending().await
        }
    };
    let served = async {
        if connection.slot.admitted().await {
            connection.run(stream).await
        } else {
            tracing::debug!(%client, "closed connection from {client}: too many unauthenticated connections")
        }
    };
    tokio::select! {
        () = served => {}
        () = drain_deadline => tracing::debug!(%client, "closed unauthenticated connection from {client}: the server is shutting down"),
        () = slot.client().evicted() => tracing::debug!(%client, "closed connection from {client}: evicted to free a connection slot"),
    }
}

/// Waits for a slot first, so that a connection stays in the kernel's backlog instead of being accepted and closed.
async fn accept_one(
    slots: ConnectionSlots,
    socket: &TcpListener,
) -> io::Result<(TcpStream, SocketAddr)> {
    slots.available().await;
    socket.accept().await
}
