//! Listening sockets, either passed by systemd or opened by the server.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener};
use std::os::fd::AsRawFd;
use std::thread;
use std::time::{Duration, Instant};

use ecconfigd_base::message::Message;
use ecconfigd_http::Listener;
use listenfd::ListenFd;
use nix::sys::socket::sockopt::{AcceptConn, Ipv6V6Only, ReuseAddr};
use nix::sys::socket::{
    self, AddressFamily, Backlog, SockFlag, SockType, SockaddrIn6, getsockopt, setsockopt,
};

use super::socket_unit;
use crate::daemon::args::Args;
use crate::daemon::failure::Failure;

/// `SD_LISTEN_FDS_START` in sd_listen_fds(3).
const FIRST_PASSED_DESCRIPTOR: usize = 3;
/// The minimum interval between client-triggered starts while the configuration is invalid.
const RETRIGGER_INTERVAL: Duration = Duration::from_secs(2);
/// The maximum time that a client waits before it is rejected.
const REJECT_INTERVAL: Duration = Duration::from_millis(50);

/// Named sockets inherited from systemd or another parent process.
pub(crate) struct PassedSockets {
    sockets: Vec<TcpListener>,
    names: String,
}

impl PassedSockets {
    /// Takes the sockets from the environment. Must be called before any thread is spawned.
    pub(crate) fn take() -> Result<Self, Failure> {
        let names = std::env::var("LISTEN_FDNAMES").unwrap_or_default();
        let mut passed = ListenFd::from_env();
        let mut sockets = Vec::new();
        for index in 0..passed.len() {
            let socket = passed.take_tcp_listener(index).ok().flatten();
            let socket = socket.filter(is_listening).ok_or_else(|| {
                Failure::config(
                    Message::new(format!(
                        "file descriptor {} (from LISTEN_FDS) is not a listening TCP socket",
                        FIRST_PASSED_DESCRIPTOR + index
                    ))
                    .hint("check ListenStream= and Accept= in ecconfigd.socket"),
                )
            })?;
            sockets.push(socket);
        }
        Ok(Self { sockets, names })
    }

    /// Call this before exiting with an error that systemd does not retry. Otherwise a pending connection would
    /// reactivate the service immediately, in an endless loop.
    pub(crate) fn reject_waiting_clients(&self) {
        if self.close_backlog() > 0 {
            self.reject_clients_for(RETRIGGER_INTERVAL);
        }
    }

    /// Blocks for `time`, closing every connection that arrives.
    pub(crate) fn reject_clients_for(&self, time: Duration) {
        let start = Instant::now();
        while start.elapsed() < time {
            thread::sleep(REJECT_INTERVAL);
            self.close_backlog();
        }
    }

    /// Closes all pending connections and returns their count.
    fn close_backlog(&self) -> usize {
        /// Matches `Backlog=` in the unit. The limit prevents a connection flood from stalling this loop.
        const MAX_WAITING: usize = 4096;
        let sockets = self.sockets.iter().filter(|socket| socket.set_nonblocking(true).is_ok());
        sockets.flat_map(|socket| socket.incoming().take(MAX_WAITING).map_while(Result::ok)).count()
    }
}

/// Without this check, a connected socket would look like a listener until the first accept.
fn is_listening(socket: &TcpListener) -> bool {
    getsockopt(socket, AcceptConn).unwrap_or(false)
}

/// Returns the passed sockets, or else binds a new one.
pub(crate) fn listen(args: &Args, passed: &mut PassedSockets) -> Result<Vec<Listener>, Failure> {
    if passed.sockets.is_empty() {
        let socket = match args.listen {
            Some(address) => bind(address)?,
            None => bind_first(&args.default_addresses())?,
        };
        return Ok(vec![Listener { socket, is_shared: false }]);
    }
    if let Some(address) = args.listen {
        tracing::warn!("--listen {address} is ignored: sockets were passed in ({})", passed.names);
    }
    let listeners = passed.sockets.drain(..);
    Ok(listeners.map(|socket| Listener { socket, is_shared: true }).collect())
}

pub(crate) fn addresses(listeners: &[Listener]) -> Vec<SocketAddr> {
    listeners.iter().filter_map(|listener| listener.socket.local_addr().ok()).collect()
}

/// Binds the first address that works, or returns the error of the last.
fn bind_first(addresses: &[SocketAddr]) -> Result<TcpListener, Failure> {
    let mut result = Err(Failure::unavailable("no address to listen on"));
    for &address in addresses {
        result = bind(address);
        if result.is_ok() {
            break;
        }
    }
    result
}

fn bind(address: SocketAddr) -> Result<TcpListener, Failure> {
    bind_dual_stack(address).map_err(|error| bind_failure(address, error))
}

fn bind_failure(address: SocketAddr, error: io::Error) -> Failure {
    let is_held_by_unit =
        |unit: SocketAddr| unit.port() == address.port() && socket_unit::is_active();
    if error.kind() == ErrorKind::AddrInUse && socket_unit::address().is_some_and(is_held_by_unit) {
        return Failure::unavailable(
            Message::new(format!(
                "cannot listen on {address}, because systemd holds the port for ecconfigd.socket"
            ))
            .hint(socket_unit::STOP_HINT),
        );
    }
    let message = Message::new(format!("cannot listen on {address}")).because(&error);
    Failure::unavailable(match error.kind() {
        ErrorKind::AddrInUse => message
            .hint("to see which program is using the port, run `ss -ltnp`")
            .hint("to use another port, add `--listen ADDR`"),
        ErrorKind::AddrNotAvailable => {
            message.hint("pass one of this host's own addresses to `--listen`")
        }
        ErrorKind::PermissionDenied => message
            .hint("ports below 1024 require root, or socket activation through ecconfigd.socket"),
        _ => message,
    })
}

/// Like [`TcpListener::bind`], but `[::]` accepts IPv4 even if `net.ipv6.bindv6only` is set.
fn bind_dual_stack(address: SocketAddr) -> io::Result<TcpListener> {
    let SocketAddr::V6(address) = address else { return TcpListener::bind(address) };
    let flags = SockFlag::SOCK_CLOEXEC;
    let listener = socket::socket(AddressFamily::Inet6, SockType::Stream, flags, None)?;
    setsockopt(&listener, Ipv6V6Only, &false)?;
    setsockopt(&listener, ReuseAddr, &true)?;
    socket::bind(listener.as_raw_fd(), &SockaddrIn6::from(address))?;
    socket::listen(&listener, Backlog::MAXALLOWABLE)?;
    Ok(listener.into())
}
