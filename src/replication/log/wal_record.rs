//! One WAL record. Records are sector-aligned and checksummed, so each can be found and verified even if earlier ones
//! are damaged.

use std::io;

use flate2::Crc;
use serde::{Deserialize, Serialize};

use super::database::LogChange;
use super::file_identity::FileIdentity;
use super::tables::{METADATA, Row};
use crate::raft::LogId;

/// The unit that a disk writes atomically, in bytes.
pub(super) const SECTOR: usize = 512;
/// The first bytes of a record.
const MAGIC: &[u8; 8] = b"ecclog1\n";
/// The size of the magic, the checksum, the header length and the record length.
const PREFIX: usize = 20;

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
    pub(super) fn new(
        (number, last): (u64, Option<LogId>),
        change: LogChange<'_>,
        written: &[Row],
        member_metadata: &[NamedValue],
    ) -> Self {
        let (removed, appended) = match change {
            LogChange::None => (None, &[][..]),
            LogChange::Append(entries) => (None, entries),
            LogChange::Remove(from, to) => (Some((from, to)), &[][..]),
        };
        let mut content = Vec::new();
        let mut add = |value: &[u8]| {
            content.extend_from_slice(value);
            value.len()
        };
        let entries = appended.iter().map(|(index, entry)| (*index, add(entry))).collect();
        let mut metadata = Vec::new();
        let mut rows = Vec::new();
        let (metadata_rows, others): (Vec<&Row>, Vec<&Row>) =
            written.iter().partition(|row| row.table == METADATA && row.value.is_some());
        for row in metadata_rows {
            metadata.push((row.key.clone(), row.value.as_deref().map_or(0, &mut add)));
        }
        let member_metadata =
            member_metadata.iter().map(|(name, value)| (name.clone(), add(value)));
        let member_metadata = member_metadata.collect();
        for row in others {
            rows.push((row.table.clone(), row.key.clone(), row.value.as_deref().map(&mut add)));
        }
        let file = FileIdentity::default();
        Self { number, file, last, removed, entries, metadata, rows, member_metadata, content }
    }

    /// The change to the entries, the rows written with it, and the metadata that defines this member.
    pub(super) fn parts(&self) -> (RecordedChange, Vec<Row>, Vec<NamedValue>) {
        let mut rest = self.content.as_slice();
        let mut take = |length: &usize| {
            let (taken, left) = rest.split_at((*length).min(rest.len()));
            rest = left;
            taken.to_vec()
        };
        let entries = self.entries.iter().map(|(index, length)| (*index, take(length))).collect();
        let mut rows = Vec::new();
        for (name, length) in &self.metadata {
            let table = METADATA.to_owned();
            let key = name.clone();
            rows.push(Row { table, key, value: Some(take(length)) });
        }
        let member_metadata =
            self.member_metadata.iter().map(|(name, length)| (name.clone(), take(length)));
        let member_metadata = member_metadata.collect();
        for (table, key, length) in &self.rows {
            let table = table.clone();
            let key = key.clone();
            rows.push(Row { table, key, value: length.as_ref().map(&mut take) });
        }
        (RecordedChange { removed: self.removed, entries }, rows, member_metadata)
    }

    /// Encodes the record, padded to a multiple of the sector size.
    pub(super) fn bytes(&self) -> io::Result<Vec<u8>> {
        let head = serde_json::to_vec(self)?;
        let length = PREFIX + head.len() + self.content.len();
        let mut bytes = Vec::with_capacity(length.next_multiple_of(SECTOR));
        bytes.extend_from_slice(MAGIC);
        bytes.extend_from_slice(&[0; 4]);
        for length in [head.len(), length] {
            let length = u32::try_from(length).map_err(io::Error::other)?;
            bytes.extend_from_slice(&length.to_le_bytes());
        }
        bytes.extend_from_slice(&head);
        bytes.extend_from_slice(&self.content);
        let sum = crc32(&bytes[12..]);
        bytes[8..12].copy_from_slice(&sum.to_le_bytes());
        bytes.resize(length.next_multiple_of(SECTOR), 0);
        Ok(bytes)
    }

    /// Decodes the record at the start of `bytes`, if it is intact. Also returns its padded length.
    pub(super) fn read(bytes: &[u8]) -> Option<(Self, usize)> {
        let rest = bytes.strip_prefix(MAGIC)?;
        let number = |at: usize| Some(u32::from_le_bytes(*rest.get(at..)?.first_chunk()?));
        let sum = number(0)?;
        let head = number(4)? as usize;
        let length = number(8)? as usize;
        let all = bytes.get(12..length)?;
        let content = PREFIX.checked_add(head)?;
        if crc32(all) != sum || content > length {
            return None;
        }
        let mut record: Self = serde_json::from_slice(&bytes[PREFIX..content]).ok()?;
        record.content = bytes[content..length].to_vec();
        Some((record, length.next_multiple_of(SECTOR)))
    }
}

/// An owned [`LogChange`], read from a record.
pub(super) struct RecordedChange {
    pub(super) removed: Option<(u64, u64)>,
    pub(super) entries: Vec<(u64, Vec<u8>)>,
}

impl RecordedChange {
    pub(super) fn change(&self) -> LogChange<'_> {
        match self.removed {
            Some((from, to)) => LogChange::Remove(from, to),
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
        Record::new((4, None), LogChange::Append(&entries), &rows, &member_metadata)
    }

    #[test]
    fn record_round_trips() {
        let bytes = record().bytes().unwrap();
        assert_eq!(bytes.len() % SECTOR, 0);
        let (read, length) = Record::read(&bytes).unwrap();
        assert_eq!((&read, length), (&record(), bytes.len()));
        let (done, rows, member_metadata) = read.parts();
        assert_eq!(done.entries, [(7, vec![b'a'; 600]), (8, vec![b'b'; 3])]);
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
