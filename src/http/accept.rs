//! Accepting connections, and ending them when the server stops.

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

/// How long to wait for a connection to end when the system has no descriptor for another one.
const NO_DESCRIPTOR_PAUSE: Duration = Duration::from_millis(500);

/// A socket that listens.
pub struct Listener {
    /// The socket.
    pub socket: std::net::TcpListener,
    /// Whether another process, such as systemd, has the socket too, so that connections may wait
    /// in it after this process has stopped.
    pub is_shared: bool,
}

/// A question whether connections are still accepted. The answer is sent through it.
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
    /// Makes an acceptor, which answers `pings` while it accepts connections.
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

    /// Accepts connections until the server stops, then waits for them to end, for
    /// [`DRAIN_TIMEOUT`] at the most.
    ///
    /// # Errors
    /// If the socket cannot be used.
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

    /// Serves a connection in a task of its own, or closes it if there is no place for it.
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

    /// Waits for another connection to end if there is no descriptor for the next one. All other
    /// failures are of connections that the client gave up before they were accepted.
    async fn handle_failure(&mut self, error: io::Error) {
        const EMFILE: i32 = 24;
        const ENFILE: i32 = 23;
        if !matches!(error.raw_os_error(), Some(EMFILE | ENFILE)) {
            return tracing::debug!("a connection could not be accepted: {error}");
        }
        if !self.out_of_descriptors {
            tracing::error!(
                "no more connections can be accepted until others end: {error}; raise LimitNOFILE of the service",
            );
        }
        self.out_of_descriptors = true;
        tokio::select! {
            Some(_) = self.connections.join_next() => {}
            () = sleep(NO_DESCRIPTOR_PAUSE) => {}
        }
    }

    /// Accepts the connections that the system has already completed. They would be reset with the
    /// socket.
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
                "{} connections were cut: they had not ended {} s after the server was told to stop",
                self.connections.len(),
                DRAIN_TIMEOUT.as_secs(),
            );
        }
    }
}

/// Serves a connection until it ends, or has to make room for another one.
async fn serve(connection: Connection<impl Handler>, stream: TcpStream) {
    let (slot, client) = (connection.slot.clone(), connection.client);
    let mut drain = connection.drain.clone();
    // Anybody can connect and stall in the handshake or in a request, and nobody is served during a restart.
    let delays_stop = async {
        drain.requested().await;
        Box::pin(sleep(ANONYMOUS_DRAIN_TIMEOUT.get())).await;
        if slot.client().is_authenticated() {
            std::future::pending().await
        }
    };
    let served = async {
        match connection.slot.admitted().await {
            true => connection.run(stream).await,
            false => {
                tracing::debug!(%client, "the connection of {client} is closed: too many others have shown no password yet")
            }
        }
    };
    tokio::select! {
        () = served => {}
        () = delays_stop => tracing::debug!(%client, "closed the unauthenticated connection of {client} to stop the server"),
        () = slot.client().evicted() => tracing::debug!(%client, "the connection of {client} is closed to make room for others"),
    }
}

async fn accept_one(
    slots: ConnectionSlots,
    socket: &TcpListener,
) -> io::Result<(TcpStream, SocketAddr)> {
    slots.available().await;
    socket.accept().await
}
