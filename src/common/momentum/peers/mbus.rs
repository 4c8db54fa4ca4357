//! Parses `mbus.conf`, the older configuration file of the messaging bus.

use super::{Peer, Peers, PeersError, invalid, read_file};
use crate::config::{Diagnostic, Escapes, Kind, LexerLayout, Token, excerpt, tokens};

/// Reads the members of every `Spread_Segment`. All other settings belong to the Spread daemon and
/// are ignored.
///
/// # Errors
/// If a segment or an address is invalid, or a name has two addresses.
pub fn from_mbus(bytes: &[u8]) -> Result<Vec<Peer>, PeersError> {
    read_file("mbus.conf", bytes, read)
}

/// Like [`from_mbus`], for text that is already decoded.
///
/// # Errors
/// The first error in the file.
pub fn read(text: &str) -> Result<Vec<Peer>, Diagnostic> {
    let (tokens, errors) = tokens(text, LexerLayout::Ignored, Escapes::Literal);
    if let Some(error) = errors.into_iter().next() {
        return Err(error);
    }
    let mut tokens = tokens.into_iter().filter(|token| token.kind != Kind::Blank).peekable();
    let mut peers = Peers::default();
    while let Some(token) = tokens.next() {
        if token.kind == Kind::Word && token.text(text).eq_ignore_ascii_case("Spread_Segment") {
            segment(text, token, &mut tokens, &mut peers)?;
        }
    }
    Ok(peers.peers)
}

fn segment(
    text: &str,
    start: Token,
    tokens: &mut impl Iterator<Item = Token>,
    peers: &mut Peers,
) -> Result<(), Diagnostic> {
    let has_address = tokens.next().is_some_and(|token| token.kind == Kind::Word);
    let has_brace = tokens.next().is_some_and(|token| token.kind == Kind::Mark('{'));
    if !has_address || !has_brace {
        return Err(invalid(start.span, "expected `Spread_Segment ADDRESS:PORT {`"));
    }
    loop {
        let Some(name) = tokens.next().filter(|token| token.kind != Kind::End) else {
            return Err(invalid(start.span, "Spread_Segment is missing its closing `}`"));
        };
        match name.kind {
            Kind::Mark('}') => return Ok(()),
            Kind::Word => {}
            _ => {
                let found = excerpt(name.text(text));
                let message = format!("expected a node name or `}}`, found {found}");
                return Err(invalid(name.span, message));
            }
        }
        // A word on a later line is the name of the next peer.
        let address =
            tokens.next().filter(|next| next.kind == Kind::Word && next.line == name.line);
        let Some(address) = address else {
            let name_text = excerpt(name.text(text));
            let message = format!("missing address after {name_text}");
            return Err(invalid(name.span, message));
        };
        peers.add(name.span, name.text(text), address.text(text))?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Vec<String> {
        let peers = from_mbus(text.as_bytes()).expect("valid");
        peers.iter().map(|peer| format!("{} {}", peer.name, peer.address)).collect()
    }

    #[test]
    fn finds_peers_in_all_segments_and_ignores_other_options() {
        let text = concat!(
            "SocketPortReuse = on\nDebugFlags = { EXIT CONFIGURATION }\nEventTimeStamp\n",
            "# Subcluster: default => manager\n",
            "Spread_Segment  10.0.0.255:4803 {         # the broadcast address\n",
            "    manager   10.0.0.91     # management node\n",
            "    ec-0-1    10.0.0.191\n}\n",
            "DangerousMonitor = false\n",
            "spread_segment 10.0.1.255:4803{ec-1-1 10.0.1.191}\n",
        );
        assert_eq!(read(text), ["manager 10.0.0.91", "ec-0-1 10.0.0.191", "ec-1-1 10.0.1.191"]);
    }

    #[test]
    fn a_file_without_segments_has_no_peers() {
        assert!(read("DaemonUser = ecspread\n").is_empty());
    }

    #[test]
    fn errors_include_the_line() {
        let message = |text: &str| from_mbus(text.as_bytes()).expect_err(text).to_string();
        let head = "mbus.conf, line 1, column 1: expected `Spread_Segment ADDRESS:PORT {`";
        assert_eq!(message("Spread_Segment { a 10.0.0.1 }"), head);
        assert_eq!(message("Spread_Segment"), head);
        let unclosed = message("Spread_Segment 10.0.0.255:4803 {\n a 10.0.0.1\n");
        assert!(
            unclosed
                .starts_with("mbus.conf, line 1, column 1: Spread_Segment is missing its closing")
        );
        let without_address = message("Spread_Segment 10.0.0.255:4803 {\n a\n b 10.0.0.2\n}");
        assert!(
            without_address.starts_with("mbus.conf, line 2, column 2: missing address after \"a\"")
        );
        let address = message("Spread_Segment 10.0.0.255:4803 {\n a 10/8\n}");
        assert!(
            address
                .starts_with("mbus.conf, line 2, column 2: peer \"a\": invalid address \"10/8\"")
        );
    }
}
