//! Where the server of this machine listens: for the commands that ask it.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use super::args::{Args, PORT};
use super::lock;

/// What tells that systemd runs (sd_booted(3)).
const SYSTEMD: &str = "/run/systemd/system";

/// The address that `--listen` names, or else that of the running server, or else that of the socket at
/// which systemd waits for a first connection, or else the usual one.
pub(super) fn address(args: &Args) -> SocketAddr {
    let found = args.listen.or_else(|| lock::server_address(&args.layout()));
    let found = found.or_else(|| args.root.is_none().then(address_of_socket_unit).flatten());
    reachable(found.unwrap_or((Ipv4Addr::UNSPECIFIED, PORT).into()))
}

/// Whether the server runs, after systemd has been made to start it if that waits at its port.
pub(super) fn runs_or_starts(args: &Args) -> bool {
    const START_TIME: Duration = Duration::from_secs(60);
    let runs = || lock::server_address(&args.layout()).is_some();
    if !runs() && args.root.is_none() {
        // A server that has started ends this connection, which is no TLS. If nobody listens, that is the answer.
        let _ = TcpStream::connect_timeout(&address(args), START_TIME).and_then(|mut stream| {
            stream.set_read_timeout(Some(START_TIME))?;
            stream.write_all(b"GET /livez HTTP/1.0\r\n\r\n")?;
            stream.read(&mut [0])
        });
    }
    runs()
}

/// The first address of `ecconfigd.socket`, as its administrator may have changed it.
fn address_of_socket_unit() -> Option<SocketAddr> {
    if !Path::new(SYSTEMD).exists() {
        return None;
    }
    // Without an end of its own systemctl waits for a systemd that hangs.
    let mut command = Command::new("timeout");
    command.args(["5", "systemctl", "show", "--property=Listen", "--value", "ecconfigd.socket"]);
    parse(&String::from_utf8(command.output().ok()?.stdout).ok()?)
}

/// Reads what systemctl shows: `[::]:2027 (Stream)`, and a line for each further address.
fn parse(shown: &str) -> Option<SocketAddr> {
    shown.split_whitespace().find_map(|word| word.parse().ok())
}

/// The address by which this machine reaches a server that listens on all of its addresses.
fn reachable(address: SocketAddr) -> SocketAddr {
    let has_ipv4 = || TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).is_ok();
    match address.ip().is_unspecified() {
        false => address,
        true if has_ipv4() => (Ipv4Addr::LOCALHOST, address.port()).into(),
        true => (Ipv6Addr::LOCALHOST, address.port()).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_address_of_the_unit_is_taken() {
        let shown = "[::]:2028 (Stream)\n192.0.2.1:2029 (Stream)\n";
        assert_eq!(parse(shown), "[::]:2028".parse().ok());
        assert_eq!(parse("/run/ecconfigd (Stream)\n"), None);
        assert_eq!(reachable(parse(shown).unwrap()).port(), 2028);
    }
}
