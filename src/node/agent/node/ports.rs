//! The TCP ports on which this machine listens.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader};

/// The state of a listening socket in the kernel's tables.
const LISTEN: &str = "0A";

/// A socket that accepts connections.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ListeningSocket {
    pub port: u16,
    /// In the kernel's notation.
    address: String,
}

/// Empty if the kernel does not say.
pub fn listening_sockets() -> BTreeSet<ListeningSocket> {
    let tables =
        ["/proc/net/tcp", "/proc/net/tcp6"].into_iter().filter_map(|path| File::open(path).ok());
    tables.flat_map(|table| sockets_in(BufReader::new(table))).collect()
}

/// Parses the listening sockets in a table such as `/proc/net/tcp`. After the heading, a row starts with a number,
/// the local address, the remote address and the state: `0: 0100007F:0019 00000000:0000 0A`.
///
/// The kernel lists the listening sockets first. The rest is not read, because it is long on a mail server.
fn sockets_in(table: impl BufRead) -> Vec<ListeningSocket> {
    let socket_of = |row: String| {
        let fields: Vec<&str> = row.split_whitespace().take(4).collect();
        let [_, local, _, LISTEN] = fields[..] else { return None };
        let (address, port) = local.rsplit_once(':')?;
        Some(ListeningSocket {
            port: u16::from_str_radix(port, 16).ok()?,
            address: address.to_owned(),
        })
    };
    table.lines().skip(1).map_while(|row| socket_of(row.ok()?)).collect()
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn listener_is_found_and_its_client_is_not() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let ports = Vec::from_iter(listening_sockets().iter().map(|socket| socket.port));
        assert!(ports.contains(&listener.local_addr().unwrap().port()));
        assert!(!ports.contains(&client.local_addr().unwrap().port()));
    }
}
