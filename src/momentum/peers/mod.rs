//! The machines of a cluster, from the files of the messaging bus in `conf/global`.

mod mbus;
mod msgc_server;

use std::collections::HashMap;

pub use mbus::{from_mbus, read as read_mbus};
pub use msgc_server::{from_msgc_server, read as read_msgc_server};

use super::address::Address;
use super::config::{Code, Diagnostic, ParseError, Span, decode, excerpt};

/// The names of the two files, in the order in which [`from_files`] expects them.
pub const FILES: [&str; 2] = ["msgc_server.conf", "mbus.conf"];

/// A machine of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// The name, with or without a domain.
    pub name: String,
    /// The address. A port is an extension of this program.
    pub address: Address,
}

/// Why the machines cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{file}, {fault}")]
pub struct PeersError {
    /// The name of the file: `msgc_server.conf` or `mbus.conf`.
    pub file: &'static str,
    /// What is wrong, and where.
    pub fault: ParseError,
}

/// Reads the machines from these files. If there is a msgc_server.conf, the older mbus.conf is
/// ignored.
///
/// # Errors
/// Like [`from_msgc_server`] and [`from_mbus`].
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

/// Reads a file by `read`, which returns the first thing that is wrong with it.
fn read_file(
    file: &'static str,
    bytes: &[u8],
    read: impl Fn(&str) -> Result<Vec<Peer>, Diagnostic>,
) -> Result<Vec<Peer>, PeersError> {
    let (text, unreadable) = decode(bytes);
    let peers = unreadable.into_iter().next().map_or_else(|| read(&text), Err);
    peers.map_err(|error| PeersError { file, fault: ParseError::new(&error, &text) })
}

fn invalid(span: Span, message: impl Into<String>) -> Diagnostic {
    Diagnostic::error(span, Code::InvalidPeers, message)
}

/// The machines that have been read so far.
///
/// A repeated line counts once, because an mbus.conf with several subclusters repeats them. Two
/// addresses for one name are refused: a line that was copied and only half edited would silently
/// remove a member from the cluster.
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
            Some(known) => return Err(error(format!("its address above is {known}; keep one"))),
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
    fn the_newer_file_wins_even_over_a_broken_older_one() {
        assert_eq!(names(Some(MSGC_SERVER), Some(b"Spread_Segment")), ["a"]);
        assert_eq!(names(None, Some(MBUS)), ["b"]);
        assert!(names(None, None).is_empty());
    }

    #[test]
    fn a_repeated_peer_counts_once_and_a_contradiction_is_an_error() {
        let twice = b"msgc_server { peers = [ a = 192.0.2.1 A = 192.0.2.1 ] }";
        assert_eq!(names(Some(twice), None), ["a"]);
        let error = from_msgc_server(b"msgc_server { peers = [ a = 192.0.2.1 A = 192.0.2.2 ] }");
        let message = error.expect_err("two addresses").to_string();
        assert_eq!(
            message,
            "msgc_server.conf, line 1, column 39: peer \"A\": its address above is 192.0.2.1; keep one"
        );
    }
}
