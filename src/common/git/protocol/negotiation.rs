//! Fetch negotiation: the response to the client's haves, which precedes the pack.

use super::{BatchEnd, FetchRequest, Id, MultiAck, pkt};

/// Looks up a client's haves in a repository.
pub trait ObjectLookup {
    /// Whether the repository has this object.
    fn has(&mut self, id: Id) -> bool;
    /// Whether every want has one of these common objects as an ancestor, so that further negotiation would not shrink
    /// the pack much (`ok_to_give_up` in git's upload-pack.c).
    fn is_ready(&mut self, common: &[Id]) -> bool;
}

/// The result of one negotiation round.
#[derive(Debug, PartialEq, Eq)]
pub struct Negotiated {
    /// The pkt-lines of the response.
    pub lines: Vec<u8>,
    /// The objects that both sides have.
    pub common: Vec<Id>,
    /// Whether the pack follows.
    pub pack_follows: bool,
}

/// Changes to the client's shallow boundary.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ShallowUpdate {
    /// Commits that become shallow.
    pub shallow: Vec<Id>,
    /// Commits that are no longer shallow, because their parents are being sent.
    pub unshallow: Vec<Id>,
}

impl ShallowUpdate {
    /// These lines have no trailing newline. git omits it here (`send_shallow` in upload-pack.c), and a libgit2 client
    /// rejects it (`shallow_pkt` in smart_pkt.c).
    fn write(&self, out: &mut Vec<u8>) {
        for id in &self.shallow {
            pkt::data(out, format!("shallow {id}").as_bytes());
        }
        for id in &self.unshallow {
            pkt::data(out, format!("unshallow {id}").as_bytes());
        }
    }
}

/// One round of protocol v0 or v1: any shallow lines, then the lines of `get_common_commits` in git's upload-pack.c.
/// Clients fail on a second NAK, so there is at most one.
pub fn negotiate_v0(
    request: &FetchRequest,
    end: BatchEnd,
    shallow: Option<&ShallowUpdate>,
    lookup: &mut impl ObjectLookup,
) -> Negotiated {
    let mut lines = Vec::new();
    if let Some(shallow) = shallow {
        shallow.write(&mut lines);
        pkt::flush(&mut lines);
    }
    if end == BatchEnd::Eof {
        return Negotiated { lines, common: Vec::new(), pack_follows: false };
    }
    let mut batch = Batch { lines, common: Vec::new(), has_unknown_have: false, ready: false };
    for &have in &request.haves {
        batch.add_have(have, request.multi_ack, lookup);
    }
    let pack_follows = match end {
        BatchEnd::Done => {
            batch.finish(request.multi_ack);
            true
        }
        _ => batch.flush(request, lookup),
    };
    Negotiated { lines: batch.lines, common: batch.common, pack_follows }
}

struct Batch {
    lines: Vec<u8>,
    common: Vec<Id>,
    has_unknown_have: bool,
    ready: bool,
}

impl Batch {
    fn add_have(&mut self, have: Id, multi_ack: MultiAck, lookup: &mut impl ObjectLookup) {
        if lookup.has(have) {
            self.common.push(have);
            match multi_ack {
                MultiAck::Detailed => self.ack(have, " common"),
                MultiAck::Continue => self.ack(have, " continue"),
                MultiAck::Single if self.common.len() == 1 => self.ack(have, ""),
                MultiAck::Single => {}
            }
            return;
        }
        self.has_unknown_have = true;
        if multi_ack != MultiAck::Single && (self.ready || lookup.is_ready(&self.common)) {
            self.ready = true;
            // Acknowledging an object that the server lacks stops the client from offering its ancestors.
            let state = if multi_ack == MultiAck::Detailed { " ready" } else { " continue" };
            self.ack(have, state);
        }
    }

    fn ack(&mut self, id: Id, state: &str) {
        pkt::line(&mut self.lines, format_args!("ACK {id}{state}"));
    }

    /// Responds to a flush-pkt. Returns whether the pack follows immediately.
    fn flush(&mut self, request: &FetchRequest, lookup: &mut impl ObjectLookup) -> bool {
        let last = self.common.last().copied();
        if request.multi_ack == MultiAck::Detailed
            && !self.has_unknown_have
            && let Some(last) = last
            && lookup.is_ready(&self.common)
        {
            self.ready = true;
            self.ack(last, " ready");
        }
        if self.common.is_empty() || request.multi_ack != MultiAck::Single {
            pkt::line(&mut self.lines, "NAK");
        }
        match last {
            Some(last) if request.no_done && self.ready => {
                self.ack(last, "");
                true
            }
            _ => false,
        }
    }

    /// Responds to `done`.
    fn finish(&mut self, multi_ack: MultiAck) {
        match self.common.last().copied() {
            Some(last) if multi_ack != MultiAck::Single => self.ack(last, ""),
            Some(_) => {}
            None => pkt::line(&mut self.lines, "NAK"),
        }
    }
}

/// One round of protocol v2: the sections before the pack, and the `packfile` header if the pack follows.
pub fn negotiate_v2(
    request: &FetchRequest,
    shallow: Option<&ShallowUpdate>,
    lookup: &mut impl ObjectLookup,
) -> Negotiated {
    let common: Vec<Id> = request.haves.iter().copied().filter(|&id| lookup.has(id)).collect();
    let mut lines = Vec::new();
    if !request.done && !request.haves.is_empty() {
        let ready = !request.wait_for_done && !common.is_empty() && lookup.is_ready(&common);
        acknowledgments(&mut lines, &common, ready);
        if !ready {
            pkt::flush(&mut lines);
            return Negotiated { lines, common, pack_follows: false };
        }
        pkt::delimiter(&mut lines);
    }
    if let Some(shallow) = shallow {
        pkt::line(&mut lines, "shallow-info");
        shallow.write(&mut lines);
        pkt::delimiter(&mut lines);
    }
    pkt::line(&mut lines, "packfile");
    Negotiated { lines, common, pack_follows: true }
}

fn acknowledgments(lines: &mut Vec<u8>, common: &[Id], ready: bool) {
    pkt::line(lines, "acknowledgments");
    if common.is_empty() {
        pkt::line(lines, "NAK");
    }
    for id in common {
        pkt::line(lines, format_args!("ACK {id}"));
    }
    if ready {
        pkt::line(lines, "ready");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct FakeLookup(Vec<Id>);

    impl ObjectLookup for FakeLookup {
        fn has(&mut self, id: Id) -> bool {
            self.0.contains(&id)
        }
        fn is_ready(&mut self, common: &[Id]) -> bool {
            !common.is_empty()
        }
    }

    fn id(number: u8) -> Id {
        Id::from_bytes([number; 20])
    }

    fn request(haves: &[u8], multi_ack: MultiAck) -> FetchRequest {
        let haves = haves.iter().map(|&number| id(number)).collect();
        FetchRequest { haves, multi_ack, ..Default::default() }
    }

    fn words(lines: &[u8]) -> Vec<String> {
        let mut reader = pkt::PktReader::new(lines);
        let mut words = Vec::new();
        while let Some(line) = reader.read().unwrap() {
            match line {
                pkt::Pkt::Data(line) => {
                    let text = std::str::from_utf8(line).unwrap();
                    words.push(text.replace(&"0".repeat(36), ""));
                }
                other => words.push(format!("{other:?}")),
            }
        }
        words
    }

    #[test]
    fn clone_gets_one_nak_and_a_pack() {
        let round = negotiate_v0(
            &request(&[], MultiAck::Detailed),
            BatchEnd::Done,
            None,
            &mut FakeLookup(vec![]),
        );
        assert_eq!(words(&round.lines), ["NAK"]);
        assert!(round.pack_follows);
    }

    #[test]
    fn no_common_objects_yields_one_nak_and_no_pack() {
        let round = negotiate_v0(
            &request(&[1, 2], MultiAck::Detailed),
            BatchEnd::Flush,
            None,
            &mut FakeLookup(vec![]),
        );
        assert_eq!(words(&round.lines), ["NAK"]);
        assert!(!round.pack_follows);
    }

    #[test]
    fn last_common_object_is_acknowledged_again_on_done() {
        let round = negotiate_v0(
            &request(&[1, 2], MultiAck::Detailed),
            BatchEnd::Done,
            None,
            &mut FakeLookup(vec![id(1)]),
        );
        let one = id(1);
        let two = id(2);
        let expected =
            [format!("ACK {one} common"), format!("ACK {two} ready"), format!("ACK {one}")];
        assert_eq!(words(&round.lines), expected);
        assert!(round.pack_follows);
    }

    #[test]
    fn pack_follows_ready_with_no_done() {
        let mut fetch = request(&[1], MultiAck::Detailed);
        fetch.no_done = true;
        let round = negotiate_v0(&fetch, BatchEnd::Flush, None, &mut FakeLookup(vec![id(1)]));
        let one = id(1);
        let expected = [
            format!("ACK {one} common"),
            format!("ACK {one} ready"),
            "NAK".into(),
            format!("ACK {one}"),
        ];
        assert_eq!(words(&round.lines), expected);
        assert!(round.pack_follows);
    }

    #[test]
    fn first_shallow_request_gets_only_the_boundary() {
        let update = ShallowUpdate { shallow: vec![id(3)], unshallow: vec![] };
        let fetch = request(&[], MultiAck::Detailed);
        let round = negotiate_v0(&fetch, BatchEnd::Eof, Some(&update), &mut FakeLookup(vec![]));
        assert_eq!(words(&round.lines), [format!("shallow {}", id(3)), "Flush".into()]);
        assert!(round.lines.starts_with(b"0034"), "libgit2 rejects a trailing newline");
        assert!(!round.pack_follows);
    }

    #[test]
    fn v2_sends_the_pack_after_ready() {
        let round =
            negotiate_v2(&request(&[1], MultiAck::Single), None, &mut FakeLookup(vec![id(1)]));
        let expected =
            ["acknowledgments", &format!("ACK {}", id(1)), "ready", "Delimiter", "packfile"];
        assert_eq!(words(&round.lines), expected);
        assert!(round.pack_follows);
    }

    #[test]
    fn v2_sends_nak_without_common_objects() {
        let round = negotiate_v2(&request(&[1], MultiAck::Single), None, &mut FakeLookup(vec![]));
        assert_eq!(words(&round.lines), ["acknowledgments", "NAK", "Flush"]);
        assert!(!round.pack_follows);
    }
}
