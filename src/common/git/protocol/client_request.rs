//! Encodes the requests that eccfg and other members send: protocol v2 commands, and the command list of a push.

use super::{AGENT, Id, RefCommand, pkt};

/// The capability for `git push -o`.
pub const PUSH_OPTIONS: &str = "push-options";

/// A `fetch` request, without negotiation, for the objects that are reachable from `wants` but not from `haves`. The
/// server may respond with a thin pack.
pub fn encode_fetch(wants: &[Id], haves: &[Id]) -> Vec<u8> {
    let wants = wants.iter().map(|id| format!("want {id}"));
    let haves = haves.iter().map(|id| format!("have {id}"));
    let allowed = ["thin-pack", "ofs-delta", "done"].map(String::from);
    command("fetch", allowed.into_iter().chain(wants).chain(haves))
}

/// An `ls-refs` request for the refs that start with one of these prefixes.
pub fn encode_ls_refs(prefixes: &[&str]) -> Vec<u8> {
    command("ls-refs", prefixes.iter().map(|prefix| format!("ref-prefix {prefix}")))
}

/// The part of a single-ref push that precedes the pack. Pass options only if the server advertises [`PUSH_OPTIONS`].
pub fn encode_push_head(change: &RefCommand, options: &[String]) -> Vec<u8> {
    let RefCommand { old, new, name } = change;
    let mut capabilities =
        format!("report-status side-band-64k ofs-delta object-format=sha1 agent={AGENT}");
    if !options.is_empty() {
        capabilities.push_str(&format!(" {PUSH_OPTIONS}"));
    }
    let mut out = Vec::new();
    pkt::data(&mut out, format!("{old} {new} {name}\0{capabilities}").as_bytes());
    pkt::flush(&mut out);
    if !options.is_empty() {
        options.iter().for_each(|option| pkt::line(&mut out, option));
        pkt::flush(&mut out);
    }
    out
}

fn command(name: &str, arguments: impl Iterator<Item = String>) -> Vec<u8> {
    let mut out = Vec::new();
    pkt::line(&mut out, format_args!("command={name}"));
    pkt::line(&mut out, format_args!("agent={AGENT}"));
    pkt::line(&mut out, "object-format=sha1");
    pkt::delimiter(&mut out);
    arguments.for_each(|argument| pkt::line(&mut out, argument));
    pkt::flush(&mut out);
    out
}

#[cfg(test)]
mod tests {
    use super::super::{PushRequest, Reporting, Sideband, V2Command, parse_v2};
    use super::*;

    const ONE: Id = Id::from_bytes([1; 20]);
    const TWO: Id = Id::from_bytes([2; 20]);

    #[test]
    fn server_parses_encoded_fetch_and_ls_refs() {
        let Ok(Some(V2Command::Fetch(fetch))) = parse_v2(&encode_fetch(&[ONE], &[TWO])[..]) else {
            panic!("no fetch")
        };
        assert_eq!((fetch.wants, fetch.haves, fetch.done), (vec![ONE], vec![TWO], true));
        let refs = parse_v2(&encode_ls_refs(&["refs/heads/boot"])[..]);
        assert!(matches!(refs, Ok(Some(V2Command::LsRefs(_)))));
    }

    #[test]
    fn options_come_between_the_commands_and_the_pack() {
        let change = RefCommand { old: ONE, new: TWO, name: "refs/heads/boot".into() };
        let options = ["force-invalid=it must".to_owned()];
        let body = [encode_push_head(&change, &options), b"PACK".to_vec()].concat();
        let (request, pack) = PushRequest::parse(&body[..]).unwrap();
        assert_eq!((request.options, pack), (options.to_vec(), &b"PACK"[..]));
    }

    #[test]
    fn server_parses_encoded_push() {
        let change = RefCommand { old: ONE, new: TWO, name: "refs/heads/boot".into() };
        let body = [encode_push_head(&change, &[]), b"PACK".to_vec()].concat();
        let (request, pack) = PushRequest::parse(&body[..]).unwrap();
        assert_eq!(request.commands, [change]);
        assert_eq!((request.reporting, request.sideband), (Reporting::Status, Sideband::Large));
        assert_eq!(pack, b"PACK");
    }
}
