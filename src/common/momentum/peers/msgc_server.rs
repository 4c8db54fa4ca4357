//! Parses `msgc_server.conf`, the configuration file of the messaging bus.

use super::{Peer, Peers, PeersError, invalid, read_file};
use crate::config::{Diagnostic, OptionAssignment, Value, parse_strict};

/// Parses the `peers` dictionary of every `msgc_server` stanza. Includes are not followed.
///
/// # Errors
/// If the file or an address is invalid, or a name has two addresses.
pub fn from_msgc_server(bytes: &[u8]) -> Result<Vec<Peer>, PeersError> {
    read_file("msgc_server.conf", bytes, read)
}

/// Like [`from_msgc_server`], for text that is already decoded.
///
/// # Errors
/// The first error in the file.
pub fn read(text: &str) -> Result<Vec<Peer>, Diagnostic> {
    let syntax = parse_strict(text);
    if let Some(error) = syntax.diagnostics.into_iter().next() {
        return Err(error);
    }
    let mut peers = Peers::default();
    for stanza in syntax.scope.stanzas("msgc_server") {
        for option in stanza.body.options("peers") {
            add_all(option, &mut peers)?;
        }
    }
    Ok(peers.peers)
}

fn add_all(option: &OptionAssignment<'_>, peers: &mut Peers) -> Result<(), Diagnostic> {
    let malformed = |at: &OptionAssignment<'_>| {
        invalid(at.name.span, "expected `peers = [ NAME = \"ADDRESS\" ... ]`")
    };
    let Value::Dictionary(entries, _) = &option.value else {
        return Err(malformed(option));
    };
    for entry in entries {
        let Value::Text(address) = &entry.value else {
            return Err(malformed(entry));
        };
        peers.add(entry.name.span, entry.name.text, address.text)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_keep_their_order_names_and_addresses() {
        let text = "# global\nMSGC_Server {\n  port = 4809\n  Peers = [\n    node1 = \"192.168.0.10\"\n    \
                    manager.example.com = \"[2001:db8::1]:2028\"\n  ]\n}\nmsgcserver_listener { }\n";
        let peers = from_msgc_server(text.as_bytes()).expect("valid");
        let read: Vec<_> = peers.iter().map(|p| format!("{} {}", p.name, p.address)).collect();
        assert_eq!(read, ["node1 192.168.0.10", "manager.example.com [2001:db8::1]:2028"]);
    }

    #[test]
    fn file_without_peers_yields_an_empty_list() {
        assert_eq!(from_msgc_server(b"msgc_server { port = 4809 }"), Ok(Vec::new()));
    }

    #[test]
    fn errors_name_the_file_position_and_peer() {
        let message = |text: &str| from_msgc_server(text.as_bytes()).expect_err(text).to_string();
        assert_eq!(
            message("msgc_server {\n  peers = ( a b )\n}"),
            "msgc_server.conf, line 2, column 3: expected `peers = [ NAME = \"ADDRESS\" ... ]`"
        );
        assert!(message("msgc_server { peers = [\n a = \"10.0.0.1:x\" ] }").starts_with(
            "msgc_server.conf, line 2, column 2: peer \"a\": invalid address \"10.0.0.1:x\""
        ));
        assert!(
            message("msgc_server { peers = [ a = ( b ) ] }")
                .contains("column 25: expected `peers =")
        );
        assert!(message("msgc_server {").starts_with("msgc_server.conf, line 1, column 13: "));
    }
}
