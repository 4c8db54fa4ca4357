//! The framing of a joint push, which carries the pushes for a subcluster and for `global` in one request.
//!
//! The body is a pkt-line with the length of the first push, then both pushes as `git-receive-pack` reads them. A pack
//! does not state its own length, and its readers expect it to end with their input.

use std::io::Read;

use super::{Error, Pkt, PktReader, pkt};

/// The content type of a joint push.
pub const JOINT_PUSH_TYPE: &str = "application/x-ecconfigd-joint-push-request";

/// The start of a joint push whose first push has `length` bytes. Its own size does not depend on `length`, so it can
/// be filled in afterwards.
pub fn encode_joint_head(length: u64) -> Vec<u8> {
    let mut out = Vec::new();
    pkt::line(&mut out, format_args!("length {length:020}"));
    out
}

/// Reads the start of a joint push, and returns the length of the first push. Returns `None` for a flush-pkt, which a
/// client sends to find out whether the server accepts joint pushes.
///
/// # Errors
/// If the line is invalid or incomplete.
pub fn parse_joint_head(input: impl Read) -> Result<Option<u64>, Error> {
    match PktReader::new(input).read()? {
        Some(Pkt::Flush) => Ok(None),
        Some(Pkt::Data(line)) => {
            let digits = line.strip_prefix(b"length ");
            let digits = digits.filter(|digits| digits.iter().all(u8::is_ascii_digit));
            let length = digits.and_then(|digits| std::str::from_utf8(digits).ok()?.parse().ok());
            length.map(Some).ok_or_else(|| Error::unexpected(line))
        }
        Some(other) => Err(Error::UnexpectedLine(format!("{other:?}"))),
        None => Err(Error::Truncated),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn head_has_a_fixed_size_and_round_trips() {
        for length in [0, 7, u64::MAX] {
            let head = encode_joint_head(length);
            assert_eq!(head.len(), 32);
            assert_eq!(parse_joint_head(&head[..]).unwrap(), Some(length));
        }
    }

    #[test]
    fn malformed_head_is_rejected() {
        let too_large = "001flength 99999999999999999999";
        for head in ["", "0001", "000blength ", "000dlength +1", "000dlength 1", too_large] {
            assert!(parse_joint_head(head.as_bytes()).is_err(), "{head}");
        }
    }
}
