//! Reads the cluster's peers from the messaging bus files in `conf/global`.

mod mbus;
mod msgc_server;

use std::collections::HashMap;

pub use mbus::{from_mbus, read as read_mbus};
pub use msgc_server::{from_msgc_server, read as read_msgc_server};

use super::address::Address;
use super::config::{Code, Diagnostic, ParseError, Span, decode, excerpt};

/// The names of the messaging bus files, in the order that [`from_files`] expects.
pub const FILES: [&str; 2] = ["msgc_server.conf", "mbus.conf"];

/// A host in the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// The name, with or without a domain.
    pub name: String,
    /// The address. Specifying a port is our extension to the format.
    pub address: Address,
}

/// An error in the list of peers.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{file}, {error}")]
pub struct PeersError {
    /// The name of the file: `msgc_server.conf` or `mbus.conf`.
    pub file: &'static str,
    /// The error and its position.
    pub error: ParseError,
}

/// Parses the peers from `msgc_server.conf`, or from the older `mbus.conf` if the former does not exist.
pub fn from_files(
    msgc_server: Option<&[u8]>,
    mbus: Option<&[u8]>,
) -> Result<Vec<Peer>, PeersError> {
    match (msgc_server, mbus) {
        (Some(bytes), _) => from_msgc_server(bytes),
        (None, Some(bytes)) => from_mbus(bytes),
        (None, None) => Ok(Vec::new()),
    }
}

/// Decodes a file and parses it with `read`, which returns the first error.
fn read_file(
    file: &'static str,
    bytes: &[u8],
    read: impl Fn(&str) -> Result<Vec<Peer>, Diagnostic>,
) -> Result<Vec<Peer>, PeersError> {
    let (text, decode_errors) = decode(bytes);
    let peers = match decode_errors.into_iter().next() {
        Some(error) => Err(error),
        None => read(&text),
    };
    peers.map_err(|error| PeersError { file, error: ParseError::new(&error, &text) })
}

fn invalid(span: Span, message: impl Into<String>) -> Diagnostic {
    Diagnostic::error(span, Code::InvalidPeers, message)
}

/// The peers parsed so far.
///
/// Duplicate lines count once, because an mbus.conf with several subclusters repeats them. Two addresses for one name
/// are rejected: a line that was copied and only partly edited would silently remove a member from the cluster.
#[derive(Default)]
struct Peers {
    peers: Vec<Peer>,
    known: HashMap<String, Address>,
}

impl Peers {
    fn add(&mut self, span: Span, name: &str, address: &str) -> Result<(), Diagnostic> {
        let error = |message| invalid(span, format!("peer {}: {message}", excerpt(name)));
        let address: Address = address.parse().map_err(|cause| error(format!("{cause}")))?;
        match self.known.insert(name.to_ascii_lowercase(), address.clone()) {
            None => self.peers.push(Peer { name: name.to_owned(), address }),
            Some(known) if known == address => {}
            Some(known) => return Err(error(format!("already listed with address {known}"))),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MSGC_SERVER: &[u8] = b"msgc_server { peers = [ a = 192.0.2.1 ] }";
    const MBUS: &[u8] = b"Spread_Segment 192.0.2.255:4803 { b 192.0.2.2 }";

    fn names(msgc_server: Option<&[u8]>, mbus: Option<&[u8]>) -> Vec<String> {
        let peers = from_files(msgc_server, mbus).expect("valid files");
        peers.into_iter().map(|peer| peer.name).collect()
    }

    #[test]
    fn msgc_server_conf_takes_precedence_over_an_invalid_mbus_conf() {
        assert_eq!(names(Some(MSGC_SERVER), Some(b"Spread_Segment")), ["a"]);
        assert_eq!(names(None, Some(MBUS)), ["b"]);
        assert!(names(None, None).is_empty());
    }

    #[test]
    fn duplicate_peer_counts_once_and_conflicting_addresses_are_rejected() {
        let twice = b"msgc_server { peers = [ a = 192.0.2.1 A = 192.0.2.1 ] }";
        assert_eq!(names(Some(twice), None), ["a"]);
        let error = from_msgc_server(b"msgc_server { peers = [ a = 192.0.2.1 A = 192.0.2.2 ] }");
        let message = error.expect_err("two addresses").to_string();
        assert_eq!(
            message,
            "msgc_server.conf, line 1, column 39: peer \"A\": already listed with address 192.0.2.1"
        );
    }
}
