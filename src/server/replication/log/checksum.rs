//! Checksums of the entries in the database, so that a corrupt entry is neither applied nor replicated. The checksum is
//! the last field of the entry's JSON.

use std::io;

use super::wal_record::crc32;

const BEGIN: &[u8] = b",\"crc32\":\"";
const END: &[u8] = b"\"}";
const DIGITS: usize = 8;
const LENGTH: usize = BEGIN.len() + DIGITS + END.len();

/// Returns the entry with its checksum appended.
pub(super) fn add(entry: &[u8]) -> Vec<u8> {
    let Some(fields) = entry.strip_suffix(b"}") else { return entry.to_vec() };
    let sum = format!("{:08x}", crc32(fields));
    [fields, BEGIN, sum.as_bytes(), END].concat()
}

/// Compares an entry with its checksum.
///
/// # Errors
/// `InvalidData` if they differ, or it has none.
pub(super) fn check(entry: &[u8]) -> io::Result<()> {
    let (fields, trailer) = entry.split_at(entry.len().saturating_sub(LENGTH));
    let written = trailer.strip_prefix(BEGIN).and_then(|rest| rest.strip_suffix(END));
    if written == Some(format!("{:08x}", crc32(fields)).as_bytes()) {
        return Ok(());
    }
    let message = "corrupt replication log entry: checksum mismatch";
    Err(io::Error::new(io::ErrorKind::InvalidData, message))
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
        for at in 0..sealed.len() {
            let mut damaged = sealed.clone();
            damaged[at] ^= 1;
            check(&damaged).unwrap_err();
        }
    }
}
