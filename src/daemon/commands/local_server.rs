//! Finds the server on this host, for the commands that send requests to it.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::Once;
use std::thread::sleep;
use std::time::{Duration, Instant};

use ecconfigd_base::message::Message;
use ecconfigd_replication::{Cut, HostClient, is_clustered};

use crate::daemon::args::{Args, PORT};
use crate::daemon::failure::Failure;
use crate::daemon::logging;
use crate::daemon::start::lock::ServerLock;
use crate::daemon::start::{OpenedState, lock};
use crate::daemon::systemd::socket_unit;

/// How long a server may take to start, or another command to release the lock.
const START_TIME: Duration = Duration::from_secs(60);
/// The syslog level.
const WARNINGS: u8 = 4;
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// This host's log, in the running server or opened by this process.
pub(crate) struct LocalLog {
    pub(crate) client: HostClient,
    opened: Option<OpenedState>,
}

impl LocalLog {
    /// `lock` is the result of [`lock_if_stopped`].
    ///
    /// # Errors
    /// If the server is a stopped cluster member, or its files are unusable.
    pub(crate) fn open(args: &Args, lock: Option<ServerLock>) -> Result<Self, Failure> {
        let Some(lock) = lock else { return Ok(Self { client: client(args), opened: None }) };
        if is_clustered(&args.layout()) {
            return Err(Failure::unavailable(
                Message::new("this cluster member is not running")
                    .note("nothing was changed")
                    .hint(
                        "run `systemctl start ecconfigd`, or repeat the command on another member",
                    ),
            ));
        }
        // Opening the log can repair it, and only this process can report that.
        static LOGGING: Once = Once::new();
        LOGGING.call_once(|| {
            let _ = logging::start(WARNINGS);
        });
        let opened = OpenedState::with_lock(args, lock)?;
        Ok(Self { client: HostClient::InProcess(opened.log.clone()), opened: Some(opened) })
    }
}

impl Drop for LocalLog {
    fn drop(&mut self) {
        if let Some(opened) = &self.opened {
            opened.runtime.block_on(opened.log.stop());
        }
    }
}

/// Acquires the server's lock, or returns `None` if the server is running. Waits for a server that is starting, and for
/// other commands.
///
/// # Errors
/// If the lock file cannot be written, or stays locked by a process that does not serve.
pub(crate) fn lock_if_stopped(args: &Args) -> Result<Option<ServerLock>, Failure> {
    let started = Instant::now();
    while !is_running_or_activated(args) {
        match lock::acquire(&args.layout()) {
            Err(failure) if failure.is_temporary() && started.elapsed() < START_TIME => {
                sleep(POLL_INTERVAL)
            }
            acquired => return acquired.map(Some),
        }
    }
    Ok(None)
}

/// The state for a backup, from the running server or else from its files; `None` without a usable log. Waits while a
/// command or a starting server holds the lock. This neither starts the server nor keeps it from starting.
pub(crate) fn cut(args: &Args) -> Result<Option<Cut>, Failure> {
    let layout = args.layout();
    let started = Instant::now();
    while lock::server_address(&layout).is_none() && started.elapsed() < START_TIME {
        if !lock::is_held(&layout) {
            let cut = Cut::of_stopped(&layout);
            // A server that has started meanwhile may have changed what was read.
            if !lock::is_held(&layout) {
                return cut.map_err(Failure::data);
            }
        }
        sleep(POLL_INTERVAL);
    }
    Ok(Some(client(args).cut()?))
}

/// The client for the running server.
pub(crate) fn client(args: &Args) -> HostClient {
    HostClient::Server { layout: args.layout(), address: address(args) }
}

/// The address at which this host reaches the server.
pub(crate) fn address(args: &Args) -> SocketAddr {
    reachable(listening_address(args))
}

/// The `HOST:PORT` at which other hosts reach the server.
pub(crate) fn public_address(args: &Args) -> String {
    // In a request to the server, `--listen` is often a loopback address although the server listens on all.
    let own = lock::server_address(&args.layout());
    let address = own.unwrap_or_else(|| listening_address(args));
    match nix::unistd::gethostname() {
        Ok(host) if address.ip().is_unspecified() => {
            format!("{}:{}", host.to_string_lossy(), address.port())
        }
        _ => reachable(address).to_string(),
    }
}

/// Tries `--listen`, the lock file, systemd's socket and the default port, in that order.
fn listening_address(args: &Args) -> SocketAddr {
    if let Some(address) = args.listen.or_else(|| lock::server_address(&args.layout())) {
        return address;
    }
    if args.root.is_none()
        && let Some(address) = socket_unit::address()
    {
        return address;
    }
    (Ipv4Addr::UNSPECIFIED, PORT).into()
}

/// Whether the server is running, after triggering socket activation if possible.
fn is_running_or_activated(args: &Args) -> bool {
    let is_running = || lock::server_address(&args.layout()).is_some();
    if !is_running() && args.root.is_none() {
        // The server closes this non-TLS connection once it is up. If nothing is listening, the connect call fails.
        let _ = TcpStream::connect_timeout(&address(args), START_TIME).and_then(|mut stream| {
            stream.set_read_timeout(Some(START_TIME))?;
            stream.write_all(b"GET /livez HTTP/1.0\r\n\r\n")?;
            stream.read(&mut [0])
        });
    }
    is_running()
}

/// Replaces a wildcard address with a loopback address.
fn reachable(address: SocketAddr) -> SocketAddr {
    if !address.ip().is_unspecified() {
        return address;
    }
    let has_ipv4 = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).is_ok();
    if has_ipv4 {
        (Ipv4Addr::LOCALHOST, address.port()).into()
    } else {
        (Ipv6Addr::LOCALHOST, address.port()).into()
    }
}
