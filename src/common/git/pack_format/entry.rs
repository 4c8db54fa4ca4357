//! Parses pack entry headers (gitformat-pack(5)) so that entries can be copied between packs.

use git2::Oid;

use super::writer::HASH;

/// The entry type of a delta that refers to its base by offset.
pub const OFS_DELTA: u8 = 6;
/// The entry type of a delta that refers to its base by ID.
pub const REF_DELTA: u8 = 7;
/// Maximum size of a header, in bytes: a size and an ID.
pub const MAX_HEADER: usize = 10 + HASH;

/// The header that precedes an entry's compressed data.
pub struct EntryHeader {
    /// The header's length in the source pack, in bytes.
    pub length: usize,
    /// The base, if the entry is a delta.
    pub base: Option<Oid>,
    /// A position-independent form of the header, with OFS_DELTA converted to REF_DELTA.
    pub relocatable: Vec<u8>,
}

impl EntryHeader {
    /// Parses the header of the entry at offset `start`. `objects` lists the pack's objects, sorted by offset. Returns
    /// `None` if the header is corrupt.
    pub fn parse(entry: &[u8], start: u64, objects: &[(Oid, u64)]) -> Option<Self> {
        let (size, rest) = split_varint(entry)?;
        let (base, length) = match size[0] >> 4 & 7 {
            REF_DELTA => (Oid::from_bytes(rest.get(..HASH)?).ok()?, HASH),
            OFS_DELTA => {
                let (distance, _) = split_varint(rest)?;
                let offset = start.checked_sub(decode_distance(distance)?)?;
                let base = objects.binary_search_by_key(&offset, |(_, offset)| *offset).ok()?;
                (objects[base].0, distance.len())
            }
            _ => return Some(Self { length: size.len(), base: None, relocatable: size.into() }),
        };
        let mut relocatable = [size, base.as_bytes()].concat();
        // REF_DELTA has all three type bits set, so the old type need not be cleared.
        relocatable[0] |= REF_DELTA << 4;
        Some(Self { length: size.len() + length, base: Some(base), relocatable })
    }
}

/// Decodes how far back an OFS_DELTA's base is: seven bits per byte, plus one for each byte but the last.
fn decode_distance(varint: &[u8]) -> Option<u64> {
    let mut sum = 0u64;
    for byte in varint {
        sum = sum.checked_mul(128)?.checked_add(u64::from(byte & 0x7f) + 1)?;
    }
    Some(sum - 1)
}

/// Splits off a varint, which ends at the first byte without the high bit.
fn split_varint(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    Some(bytes.split_at(bytes.iter().position(|byte| byte & 0x80 == 0)? + 1))
}
