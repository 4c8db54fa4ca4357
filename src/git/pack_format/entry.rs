//! The header of an entry in a pack of the repository (gitformat-pack(5)), for those who copy entries.

use git2::Oid;

use super::writer::HASH;

/// The type of a delta that gives the distance to its base.
pub const OFS_DELTA: u8 = 6;
/// The type of a delta that gives the id of its base.
pub const REF_DELTA: u8 = 7;
/// Maximum number of bytes in a header: a length and an id.
pub const MAX_HEADER: usize = 10 + HASH;

/// What stands before the compressed content.
pub struct EntryHeader {
    /// Its length where it was read, in bytes.
    pub length: usize,
    /// The base, if the entry is a delta.
    pub base: Option<Oid>,
    /// The header with which the entry may stand anywhere: it names its base, and not the distance to it.
    pub movable: Vec<u8>,
}

impl EntryHeader {
    /// Reads the header of the entry at the offset `start` from its first bytes. `objects` are those of the pack, sorted
    /// by their offsets. `None` if it is damaged.
    pub fn parse(entry: &[u8], start: u64, objects: &[(Oid, u64)]) -> Option<Self> {
        let (size, rest) = split_number(entry)?;
        let (base, length) = match size[0] >> 4 & 7 {
            REF_DELTA => (Oid::from_bytes(rest.get(..HASH)?).ok()?, HASH),
            OFS_DELTA => {
                let (distance, _) = split_number(rest)?;
                let add = |sum: u64, byte: &u8| {
                    sum.checked_mul(128)?.checked_add(u64::from(byte & 0x7f) + 1)
                };
                let offset = start.checked_sub(distance.iter().try_fold(0, add)? - 1)?;
                let base = objects.binary_search_by_key(&offset, |(_, offset)| *offset).ok()?;
                (objects[base].0, distance.len())
            }
            _ => return Some(Self { length: size.len(), base: None, movable: size.into() }),
        };
        let mut movable = [size, base.as_bytes()].concat();
        movable[0] |= REF_DELTA << 4;
        Some(Self { length: size.len() + length, base: Some(base), movable })
    }
}

/// A number ends with the first byte whose highest bit is not set.
fn split_number(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    Some(bytes.split_at(bytes.iter().position(|byte| byte & 0x80 == 0)? + 1))
}
