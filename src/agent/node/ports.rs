//! The TCP ports on which this machine listens.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader};

/// The state of a listening socket in the kernel's tables.
const LISTEN: &str = "0A";

/// Empty if the kernel does not say.
pub fn listening_ports() -> BTreeSet<u16> {
    let tables =
        ["/proc/net/tcp", "/proc/net/tcp6"].into_iter().filter_map(|path| File::open(path).ok());
    tables.flat_map(|table| ports_in(BufReader::new(table))).collect()
}

/// The kernel lists the listening sockets first. The rest is not read, because it is long on a mail server.
fn ports_in(table: impl BufRead) -> Vec<u16> {
    let port_of = |row: String| {
        let fields: Vec<&str> = row.split_whitespace().take(4).collect();
        let [_, local, _, LISTEN] = fields[..] else { return None };
        u16::from_str_radix(local.rsplit_once(':')?.1, 16).ok()
    };
    table.lines().skip(1).map_while(|row| port_of(row.ok()?)).collect()
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn listener_is_found_and_its_client_is_not() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let ports = listening_ports();
        assert!(ports.contains(&listener.local_addr().unwrap().port()));
        assert!(!ports.contains(&client.local_addr().unwrap().port()));
    }
}
