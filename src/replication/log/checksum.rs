//! Checksums of the entries in the database, so that a corrupt entry is neither applied nor replicated. The checksum is
//! the last field of the entry's JSON. Older versions ignore it, and their entries have none.

use std::io;

use super::wal_record::crc32;

const BEGIN: &[u8] = b",\"crc32\":\"";
const END: &[u8] = b"\"}";
const DIGITS: usize = 8;
const LENGTH: usize = BEGIN.len() + DIGITS + END.len();

/// Returns the entry with its checksum appended.
pub(super) fn add(entry: &[u8]) -> Vec<u8> {
    let Some(open) = entry.strip_suffix(b"}") else { return entry.to_vec() };
    let sum = format!("{:08x}", crc32(open));
    [open, BEGIN, sum.as_bytes(), END].concat()
}

/// Compares an entry with its checksum, if it has one.
///
/// # Errors
/// `InvalidData` if they differ.
pub(super) fn check(entry: &[u8]) -> io::Result<()> {
    let Some(at) = entry.len().checked_sub(LENGTH) else { return Ok(()) };
    let (open, end) = entry.split_at(at);
    let written = end.strip_prefix(BEGIN).and_then(|end| end.strip_suffix(END));
    match written {
        Some(written) if written != format!("{:08x}", crc32(open)).as_bytes() => {
            Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "corrupt replication log entry: checksum mismatch",
            ))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksum_detects_a_changed_entry() {
        let sealed = add(br#"{"log_id":1,"payload":"some"}"#);
        check(&sealed).unwrap();
        let read: serde_json::Value = serde_json::from_slice(&sealed).unwrap();
        assert_eq!(read["payload"], "some");
        for at in 0..sealed.len() - LENGTH {
            let mut damaged = sealed.clone();
            damaged[at] ^= 1;
            check(&damaged).unwrap_err();
        }
    }

    #[test]
    fn entry_without_a_checksum_is_accepted() {
        check(br#"{"log_id":1,"payload":"some"}"#).unwrap();
        check(b"7").unwrap();
    }
}
