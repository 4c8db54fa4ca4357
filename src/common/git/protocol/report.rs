//! The status report of a push (`report-status` in `gitprotocol-pack(5)`).

use super::{Band, PushRequest, Reporting, pkt};

/// The result for one ref.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefResult {
    /// The full ref name.
    pub name: String,
    /// The reason, if the update was rejected. It must be a single line.
    pub rejection: Option<String>,
}

/// Encodes the response to a push. `unpack` is the result for the pack. git prints `message` with the prefix `remote:`.
pub fn report(
    request: &PushRequest,
    unpack: Result<(), &str>,
    results: &[RefResult],
    message: &str,
) -> Vec<u8> {
    let mut out = Vec::new();
    // eccfg treats each packet as one line.
    for line in message.split_inclusive('\n') {
        request.sideband.write(&mut out, Band::Progress, line.as_bytes());
    }
    if request.reporting == Reporting::Status {
        let status = status_lines(unpack, results);
        // Inside a side-band, the report is a nested stream with its own flush-pkt.
        request.sideband.write(&mut out, Band::Data, &status);
    }
    request.sideband.finish(&mut out);
    out
}

fn status_lines(unpack: Result<(), &str>, results: &[RefResult]) -> Vec<u8> {
    let mut out = Vec::new();
    pkt::line(&mut out, format_args!("unpack {}", unpack.err().unwrap_or("ok")));
    for result in results {
        match &result.rejection {
            None => pkt::line(&mut out, format_args!("ok {}", result.name)),
            Some(reason) => pkt::line(&mut out, format_args!("ng {} {reason}", result.name)),
        }
    }
    pkt::flush(&mut out);
    out
}

#[cfg(test)]
mod tests {
    use super::super::Sideband;
    use super::*;

    fn results() -> [RefResult; 2] {
        let done = RefResult { name: "refs/heads/a".into(), rejection: None };
        let rejection =
            RefResult { name: "refs/heads/b".into(), rejection: Some("fetch first".into()) };
        [done, rejection]
    }

    const STATUS: &str =
        "000eunpack ok\n0014ok refs/heads/a\n0020ng refs/heads/b fetch first\n0000";

    #[test]
    fn report_uses_sideband_1_only_if_requested() {
        let mut request = PushRequest { reporting: Reporting::Status, ..Default::default() };
        let bare = report(&request, Ok(()), &results(), "");
        assert_eq!(String::from_utf8(bare).unwrap(), STATUS);
        request.sideband = Sideband::Large;
        let framed = report(&request, Ok(()), &results(), "");
        let expected = format!("{:04x}\u{1}{STATUS}0000", STATUS.len() + 5);
        assert_eq!(String::from_utf8(framed).unwrap(), expected);
    }

    #[test]
    fn no_report_is_sent_unless_requested() {
        assert!(report(&PushRequest::default(), Ok(()), &results(), "").is_empty());
    }
}
