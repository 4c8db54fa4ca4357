//! One WAL record. Records are sector-aligned and checksummed, so each can be found and verified even if earlier ones
//! are damaged.

use std::io;

use flate2::Crc;
use serde::{Deserialize, Serialize};

use super::append_queue::EncodedEntry;
use super::database::LogChange;
use super::file_identity::FileIdentity;
use super::tables::{METADATA, Row};
use crate::raft::LogId;

/// The unit that a disk writes atomically, in bytes.
pub(super) const SECTOR: usize = 512;
/// The first bytes of a record.
const MAGIC: &[u8; 8] = b"ecclog1\n";
/// The offsets of the little-endian `u32` fields after the magic. The checksum covers all that follows it, except the
/// padding.
const CHECKSUM_AT: usize = 8;
const HEADER_LENGTH_AT: usize = 12;
const RECORD_LENGTH_AT: usize = 16;
/// The offset of the header, which is the JSON of a [`Record`]. The content follows it.
const HEADER_AT: usize = 20;

/// One write, plus the metadata needed to identify this member if everything else is lost.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Record {
    /// The sequence number of the write, which the database also stores.
    pub(super) number: u64,
    /// The identity of the WAL file that the record was written to.
    pub(super) file: FileIdentity,
    /// The last entry ever written to this log.
    pub(super) last: Option<LogId>,
    /// The inclusive range of indexes that the write removed.
    removed: Option<(u64, u64)>,
    /// The index and length of each appended entry. Their content follows the header.
    entries: Vec<(u64, usize)>,
    /// The key and length of each metadata value written. The values follow the entries.
    metadata: Vec<(String, usize)>,
    /// The key and length of each metadata value that defines this member.
    member_metadata: Vec<(String, usize)>,
    /// The table, key and length of every other row written; a deletion has no length.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    rows: Vec<(String, String, Option<usize>)>,
    #[serde(skip)]
    content: Vec<u8>,
}

/// A metadata key and its JSON value.
pub(super) type NamedValue = (String, Vec<u8>);

impl Record {
    /// Builds the record of one write. All values are joined into `content`, and the other fields keep their keys and
    /// lengths.
    pub(super) fn new(
        number: u64,
        last: Option<LogId>,
        change: LogChange<'_>,
        written: &[Row],
        member_metadata: &[NamedValue],
    ) -> Self {
        // The header has only the lengths, so `unpack` must take the values in the order in which they are added here.
        let mut content = Vec::new();
        let mut add = |value: &[u8]| {
            content.extend_from_slice(value);
            value.len()
        };

        let mut removed = None;
        let mut entries = Vec::new();
        match change {
            LogChange::None => {}
            LogChange::Append(appended) => {
                entries = appended.iter().map(|(index, entry)| (*index, add(entry))).collect();
            }
            LogChange::Remove { from, to } => removed = Some((from, to)),
        }

        let mut metadata = Vec::new();
        let mut other_rows = Vec::new();
        for row in written {
            match &row.value {
                Some(value) if row.table == METADATA => {
                    metadata.push((row.key.clone(), add(value)))
                }
                _ => other_rows.push(row),
            }
        }
        let member_metadata =
            member_metadata.iter().map(|(name, value)| (name.clone(), add(value))).collect();
        let mut rows = Vec::new();
        for row in other_rows {
            let length = row.value.as_deref().map(&mut add);
            rows.push((row.table.clone(), row.key.clone(), length));
        }

        // The WAL's thread sets this, once it has chosen the file.
        let file = FileIdentity::default();
        Self { number, file, last, removed, entries, metadata, rows, member_metadata, content }
    }

    /// Splits the content by the lengths in the header, in the order in which [`Self::new`] has joined it.
    pub(super) fn unpack(&self) -> RecordedWrite {
        let mut rest = self.content.as_slice();
        let mut take = |length: &usize| {
            let (taken, left) = rest.split_at((*length).min(rest.len()));
            rest = left;
            taken.to_vec()
        };
        let entries = self.entries.iter().map(|(index, length)| (*index, take(length))).collect();
        let mut rows = Vec::new();
        for (name, length) in &self.metadata {
            let value = Some(take(length));
            rows.push(Row { table: METADATA.to_owned(), key: name.clone(), value });
        }
        let mut member_metadata = Vec::new();
        for (name, length) in &self.member_metadata {
            member_metadata.push((name.clone(), take(length)));
        }
        for (table, key, length) in &self.rows {
            let value = length.as_ref().map(&mut take);
            rows.push(Row { table: table.clone(), key: key.clone(), value });
        }
        RecordedWrite { removed: self.removed, entries, rows, member_metadata }
    }

    /// Encodes the record, padded to a multiple of the sector size.
    pub(super) fn bytes(&self) -> io::Result<Vec<u8>> {
        let header = serde_json::to_vec(self)?;
        let length = HEADER_AT + header.len() + self.content.len();
        // If records shared a sector, a torn write could damage one that is already acknowledged.
        let padded_length = length.next_multiple_of(SECTOR);

        let mut bytes = Vec::with_capacity(padded_length);
        bytes.extend_from_slice(MAGIC);
        bytes.resize(HEADER_AT, 0);
        bytes.extend_from_slice(&header);
        bytes.extend_from_slice(&self.content);

        write_u32(&mut bytes, HEADER_LENGTH_AT, header.len().try_into().map_err(io::Error::other)?);
        write_u32(&mut bytes, RECORD_LENGTH_AT, length.try_into().map_err(io::Error::other)?);
        let checksum = crc32(&bytes[HEADER_LENGTH_AT..]);
        write_u32(&mut bytes, CHECKSUM_AT, checksum);
        bytes.resize(padded_length, 0);
        Ok(bytes)
    }

    /// Decodes the record at the start of `bytes`, if it is intact. Also returns its padded length.
    pub(super) fn read(bytes: &[u8]) -> Option<(Self, usize)> {
        if !bytes.starts_with(MAGIC) {
            return None;
        }
        let checksum = read_u32(bytes, CHECKSUM_AT)?;
        let header_length = read_u32(bytes, HEADER_LENGTH_AT)? as usize;
        let length = read_u32(bytes, RECORD_LENGTH_AT)? as usize;

        // The lengths may be damaged too, so they are checked before they are used as indexes.
        let covered = bytes.get(HEADER_LENGTH_AT..length)?;
        let content_at = HEADER_AT.checked_add(header_length)?;
        if crc32(covered) != checksum || content_at > length {
            return None;
        }

        let mut record: Self = serde_json::from_slice(&bytes[HEADER_AT..content_at]).ok()?;
        record.content = bytes[content_at..length].to_vec();
        Some((record, length.next_multiple_of(SECTOR)))
    }
}

fn read_u32(bytes: &[u8], offset: usize) -> Option<u32> {
    Some(u32::from_le_bytes(*bytes.get(offset..)?.first_chunk()?))
}

fn write_u32(bytes: &mut [u8], offset: usize, value: u32) {
    bytes[offset..offset + size_of::<u32>()].copy_from_slice(&value.to_le_bytes());
}

/// The content of a [`Record`].
pub(super) struct RecordedWrite {
    removed: Option<(u64, u64)>,
    pub(super) entries: Vec<EncodedEntry>,
    pub(super) rows: Vec<Row>,
    /// The identity and the vote as of this write, whether or not it has changed them.
    pub(super) member_metadata: Vec<NamedValue>,
}

impl RecordedWrite {
    pub(super) fn change(&self) -> LogChange<'_> {
        match self.removed {
            Some((from, to)) => LogChange::Remove { from, to },
            None if self.entries.is_empty() => LogChange::None,
            None => LogChange::Append(&self.entries),
        }
    }
}

pub(super) fn crc32(bytes: &[u8]) -> u32 {
    let mut crc = Crc::new();
    crc.update(bytes);
    crc.sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(table: &str, key: &str, value: Option<&str>) -> Row {
        let value = value.map(|value| value.as_bytes().to_vec());
        Row { table: table.to_owned(), key: key.to_owned(), value }
    }

    fn record() -> Record {
        let entries = vec![(7, vec![b'a'; 600]), (8, vec![b'b'; 3])];
        let member_metadata =
            [("self".to_owned(), b"me".to_vec()), ("vote".to_owned(), b"you".to_vec())];
        let rows = [
            row("facts", "vote", Some("you")),
            row("some", "a", Some("1")),
            row("some", "b", None),
        ];
        Record::new(4, None, LogChange::Append(&entries), &rows, &member_metadata)
    }

    #[test]
    fn record_round_trips() {
        let bytes = record().bytes().unwrap();
        assert_eq!(bytes.len() % SECTOR, 0);
        let (read, length) = Record::read(&bytes).unwrap();
        assert_eq!((&read, length), (&record(), bytes.len()));
        let RecordedWrite { entries, rows, member_metadata, .. } = read.unpack();
        assert_eq!(entries, [(7, vec![b'a'; 600]), (8, vec![b'b'; 3])]);
        let written = [row("facts", "vote", Some("you")), row("some", "a", Some("1"))];
        assert_eq!(rows, [&written[..], &[row("some", "b", None)]].concat());
        assert_eq!(member_metadata[0], ("self".to_owned(), b"me".to_vec()));
    }

    #[test]
    fn every_bit_flip_and_truncation_is_detected() {
        let bytes = record().bytes().unwrap();
        let length = u32::from_le_bytes(bytes[16..20].try_into().unwrap()) as usize;
        for bit in 0..length * 8 {
            let mut bytes = bytes.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(Record::read(&bytes).is_none(), "bit {bit}");
        }
        assert!((0..length).all(|end| Record::read(&bytes[..end]).is_none()));
    }
}
