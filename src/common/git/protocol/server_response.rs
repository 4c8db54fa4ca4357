//! Decodes server responses: refs, packs and status reports. The server may be another implementation, and the response
//! may be truncated.

use std::io::Read;

use super::{Band, Error, Id, Pkt, PktReader, RefResult};

/// Demultiplexes the side-band packets of a response.
pub struct SidebandReader<R> {
    lines: PktReader<R>,
}

/// The status report of a push.
#[derive(Debug, PartialEq, Eq)]
pub struct PushReport {
    /// The result for the pack.
    pub unpack: Result<(), String>,
    /// The result for each ref.
    pub results: Vec<RefResult>,
}

impl<R: Read> SidebandReader<R> {
    /// Reads a fetch response up to the start of the pack.
    ///
    /// # Errors
    /// [`Error::Rejected`] if the server sent an `ERR` line, or another error if the response is invalid.
    pub fn for_pack(input: R) -> Result<Self, Error> {
        let mut lines = PktReader::new(input);
        loop {
            match lines.read()? {
                Some(Pkt::Data(b"packfile")) => return Ok(Self { lines }),
                // A section before the pack, such as `acknowledgments` or `shallow-info`.
                Some(Pkt::Data(line)) => check_err_line(line)?,
                Some(Pkt::Delimiter) => {}
                Some(other) => return Err(Error::UnexpectedLine(format!("{other:?}"))),
                None => return Err(Error::Truncated),
            }
        }
    }

    /// Reads a response that consists only of side-band packets.
    pub fn new(input: R) -> Self {
        Self { lines: PktReader::new(input) }
    }

    /// Reads the next packet. Returns `None` at the end of the response.
    ///
    /// # Errors
    /// If the response is invalid or truncated.
    pub fn packet(&mut self) -> Result<Option<(Band, &[u8])>, Error> {
        match self.lines.read_raw()? {
            Some(Pkt::Flush) => Ok(None),
            Some(Pkt::Data([band, content @ ..])) => match band {
                1 => Ok(Some((Band::Data, content))),
                2 => Ok(Some((Band::Progress, content))),
                3 => Ok(Some((Band::Fatal, content))),
                _ => Err(Error::unexpected(content)),
            },
            Some(other) => Err(Error::UnexpectedLine(format!("{other:?}"))),
            None => Err(Error::Truncated),
        }
    }
}

impl PushReport {
    /// Decodes a report, which was received on [`Band::Data`].
    ///
    /// # Errors
    /// If the report is invalid or incomplete.
    pub fn parse(input: &[u8]) -> Result<Self, Error> {
        let mut lines = PktReader::new(input);
        let mut report = Self { unpack: Ok(()), results: Vec::new() };
        let mut is_first = true;
        loop {
            match lines.read()? {
                Some(Pkt::Data(line)) => report.parse_line(line, is_first)?,
                Some(Pkt::Flush) if !is_first => return Ok(report),
                Some(other) => return Err(Error::UnexpectedLine(format!("{other:?}"))),
                None => return Err(Error::Truncated),
            }
            is_first = false;
        }
    }

    fn parse_line(&mut self, line: &[u8], is_first: bool) -> Result<(), Error> {
        let text = String::from_utf8_lossy(line);
        match text.split_once(' ') {
            Some(("unpack", "ok")) if is_first => {}
            Some(("unpack", reason)) if is_first => self.unpack = Err(reason.to_owned()),
            Some(("ok", name)) if !is_first => {
                self.results.push(RefResult { name: name.to_owned(), rejection: None });
            }
            Some(("ng", rest)) if !is_first => {
                let (name, reason) = rest.split_once(' ').unwrap_or((rest, "no reason given"));
                let rejection = Some(reason.to_owned());
                self.results.push(RefResult { name: name.to_owned(), rejection });
            }
            _ => return Err(Error::unexpected(line)),
        }
        Ok(())
    }
}

/// Decodes an `ls-refs` response into full ref names and their targets.
///
/// # Errors
/// [`Error::Rejected`] if the server sent an `ERR` line, or another error if the response is invalid.
pub fn read_refs(input: impl Read) -> Result<Vec<(String, Id)>, Error> {
    let mut lines = PktReader::new(input);
    let mut refs = Vec::new();
    loop {
        match lines.read()? {
            Some(Pkt::Data(line)) => {
                check_err_line(line)?;
                refs.push(reference(line)?);
            }
            Some(Pkt::Flush) => return Ok(refs),
            Some(other) => return Err(Error::UnexpectedLine(format!("{other:?}"))),
            None => return Err(Error::Truncated),
        }
    }
}

fn check_err_line(line: &[u8]) -> Result<(), Error> {
    match line.strip_prefix(b"ERR ") {
        Some(reason) => Err(Error::Rejected(String::from_utf8_lossy(reason).into_owned())),
        None => Ok(()),
    }
}

fn reference(line: &[u8]) -> Result<(String, Id), Error> {
    let mut words = line.split(|&byte| byte == b' ');
    let id = words.next().and_then(Id::from_hex);
    let name = words.next().and_then(|name| std::str::from_utf8(name).ok());
    match (name, id) {
        (Some(name), Some(id)) => Ok((name.to_owned(), id)),
        _ => Err(Error::unexpected(line)),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::{Advertised, LsRefs, PushRequest, Reporting, Sideband, pkt, report};
    use super::*;

    const ONE: Id = Id::from_bytes([1; 20]);

    fn bands(mut bands: SidebandReader<&[u8]>) -> Result<Vec<(Band, Vec<u8>)>, Error> {
        let mut all = Vec::new();
        while let Some((band, content)) = bands.packet()? {
            all.push((band, content.to_owned()));
        }
        Ok(all)
    }

    #[test]
    fn pack_data_keeps_trailing_newlines() {
        let mut body = Vec::new();
        for line in ["acknowledgments", "ready"] {
            pkt::line(&mut body, line);
        }
        pkt::delimiter(&mut body);
        pkt::line(&mut body, "packfile");
        Sideband::Large.write(&mut body, Band::Progress, b"counting\n");
        Sideband::Large.write(&mut body, Band::Data, b"PACK\n");
        let cut = body.len();
        Sideband::Large.finish(&mut body);
        let pack = SidebandReader::for_pack(&body[..]).unwrap();
        let expected =
            vec![(Band::Progress, b"counting\n".to_vec()), (Band::Data, b"PACK\n".to_vec())];
        assert_eq!(bands(pack).unwrap(), expected);
        let pack = SidebandReader::for_pack(&body[..cut]).unwrap();
        assert!(matches!(bands(pack), Err(Error::Truncated)));
    }

    #[test]
    fn err_line_is_returned_as_an_error() {
        let mut body = Vec::new();
        pkt::line(&mut body, "ERR not our ref");
        for rejection in
            [SidebandReader::for_pack(&body[..]).map(|_| ()), read_refs(&body[..]).map(|_| ())]
        {
            let Err(Error::Rejected(reason)) = rejection else { panic!("no reason") };
            assert_eq!(reason, "not our ref");
        }
    }

    #[test]
    fn status_report_round_trips() {
        let request = PushRequest { reporting: Reporting::Status, ..Default::default() };
        let rejection = Some("fetch first".to_owned());
        let results = [RefResult { name: "refs/heads/boot".into(), rejection }];
        let body = report(&request, Ok(()), &results, "");
        let read = PushReport::parse(&body).unwrap();
        assert_eq!(read, PushReport { unpack: Ok(()), results: results.to_vec() });
        let body = report(&request, Err("disk full"), &[], "");
        assert_eq!(PushReport::parse(&body).unwrap().unpack, Err("disk full".to_owned()));
        assert!(matches!(PushReport::parse(&body[..body.len() - 4]), Err(Error::Truncated)));
    }

    #[test]
    fn ls_refs_response_round_trips() {
        let refs = [Advertised { name: "refs/heads/boot", target: ONE, peeled: None }];
        let body = LsRefs::default().response("refs/heads/boot", refs.into_iter());
        let expected = [("HEAD".to_owned(), ONE), ("refs/heads/boot".to_owned(), ONE)];
        assert_eq!(read_refs(&body[..]).unwrap(), expected);
        assert!(read_refs(&body[..body.len() - 4]).is_err());
    }

    proptest! {
        #[test]
        fn arbitrary_responses_do_not_panic(bytes: Vec<u8>, line in "[0-9a-f]{39,41} ?[a-z/ ]{0,20}") {
            let mut framed = Vec::new();
            pkt::line(&mut framed, line);
            framed.extend(&bytes);
            for input in [&bytes, &framed] {
                let _ = read_refs(&input[..]);
                let _ = PushReport::parse(input);
                let _ = bands(SidebandReader::new(input));
                let _ = SidebandReader::for_pack(&input[..]).map(|_| ());
            }
        }
    }
}
