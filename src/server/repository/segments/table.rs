//! The table at the end of a segment file, which describes the pack before it.

use std::io;

use git2::Oid;
use sha1::{Digest, Sha1};

/// The length of the footer in bytes: magic, length of the pack, five counts, and a hash.
pub(super) const FOOTER_LEN: usize = 8 + 8 + 5 * 4 + HASH;
const HASH: usize = 20;
/// The last byte is the version of the format.
const MAGIC: &[u8; 8] = b"ECSEGM\0\x01";

/// The contents of a segment: all objects that are reachable from `tips` but not from `bases`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Table {
    /// Commits whose objects the client must have, sorted. Empty for a base pack.
    pub(super) bases: Vec<Oid>,
    /// The commits at which the segment ends, sorted.
    pub(super) tips: Vec<Oid>,
    /// The other commits of the segment. Empty for a base pack.
    pub(super) inner: Vec<Oid>,
    /// The IDs of all objects, sorted.
    pub(super) ids: Vec<Oid>,
    /// The number of segments joined since the last delta search.
    pub(super) joined: u32,
}

/// The counts in the footer.
pub(super) struct Footer {
    pub(super) pack: u64,
    ids: usize,
    bases: usize,
    tips: usize,
    inner: usize,
    joined: u32,
}

impl Table {
    /// Encodes the table, which follows a pack of `pack` bytes.
    pub(super) fn encode(&self, pack: u64) -> Vec<u8> {
        let lists = [&self.ids, &self.bases, &self.tips, &self.inner];
        let length: usize = lists.iter().map(|list| list.len() * HASH).sum();
        let mut bytes = Vec::with_capacity(length + FOOTER_LEN);
        lists.into_iter().flatten().for_each(|id| bytes.extend_from_slice(id.as_bytes()));
        bytes.extend_from_slice(MAGIC);
        bytes.extend_from_slice(&pack.to_be_bytes());
        for list in lists {
            let count = u32::try_from(list.len()).expect("a pack's object count fits in 32 bits");
            bytes.extend_from_slice(&count.to_be_bytes());
        }
        bytes.extend_from_slice(&self.joined.to_be_bytes());
        let hash = Sha1::digest(&bytes);
        bytes.extend_from_slice(&hash);
        bytes
    }

    /// Decodes a table. `footer` must have been decoded from the end of `bytes`.
    pub(super) fn decode(bytes: &[u8], footer: &Footer) -> io::Result<Self> {
        let (content, hash) = bytes.split_last_chunk::<HASH>().ok_or_else(corrupt)?;
        if Sha1::digest(content)[..] != hash[..] {
            return Err(corrupt());
        }
        let (ids, _) = content.as_chunks::<HASH>();
        let mut ids =
            ids.iter().map(|id| Oid::from_bytes(id).expect("the array has the length of an id"));
        let mut list = |count: usize| ids.by_ref().take(count).collect::<Vec<_>>();
        let all = list(footer.ids);
        let bases = list(footer.bases);
        let tips = list(footer.tips);
        let inner = list(footer.inner);
        Ok(Self { bases, tips, inner, ids: all, joined: footer.joined })
    }
}

impl Footer {
    pub(super) fn decode(bytes: &[u8; FOOTER_LEN]) -> io::Result<Self> {
        let mut fields = bytes.strip_prefix(MAGIC).ok_or_else(corrupt)?;
        let pack = u64::from_be_bytes(take(&mut fields)?);
        let mut next_count = || take(&mut fields).map(u32::from_be_bytes);
        Ok(Self {
            pack,
            ids: next_count()? as usize,
            bases: next_count()? as usize,
            tips: next_count()? as usize,
            inner: next_count()? as usize,
            joined: next_count()?,
        })
    }

    /// The length of the table in bytes, including the footer.
    pub(super) fn table(&self) -> u64 {
        ((self.ids + self.bases + self.tips + self.inner) * HASH + FOOTER_LEN) as u64
    }
}

fn take<const N: usize>(bytes: &mut &[u8]) -> io::Result<[u8; N]> {
    let (first, rest) = bytes.split_first_chunk::<N>().ok_or_else(corrupt)?;
    *bytes = rest;
    Ok(*first)
}

fn corrupt() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "corrupt segment")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: u8) -> Oid {
        Oid::from_bytes(&[number; HASH]).unwrap()
    }

    #[test]
    fn table_round_trips_and_corruption_is_detected() {
        let table = Table {
            bases: vec![id(1)],
            tips: vec![id(2), id(3)],
            inner: vec![id(4)],
            ids: vec![id(2), id(3), id(4), id(5)],
            joined: 7,
        };
        let mut bytes = table.encode(1 << 33);
        let footer = Footer::decode(bytes.last_chunk().unwrap()).unwrap();
        assert_eq!((footer.pack, footer.table()), (1 << 33, bytes.len() as u64));
        assert_eq!(Table::decode(&bytes, &footer).unwrap(), table);
        bytes[0] ^= 1;
        assert!(Table::decode(&bytes, &footer).is_err());
    }
}
