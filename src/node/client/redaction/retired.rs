//! Hashes of the secrets that a node has deleted. The mail server may print an old secret until it is restarted, and a
//! command may quote a log that is older still.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};

use sha2::{Digest, Sha256};

use super::{MIN_BYTES, parts_of};

/// Maximum number of lines and values. The oldest are dropped.
const MAX_PARTS: usize = 4096;
const BUCKETS: u32 = 4096;

type Salt = [u8; 8];
type Hash = [u8; 16];

/// The salted hashes of the lines and values of deleted secrets.
pub struct RetiredSecrets {
    salt: Salt,
    /// Oldest first.
    parts: Vec<RetiredPart>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct RetiredPart {
    /// Derived from the first bytes, so that most positions in a text need no hashing.
    bucket: u32,
    length: u32,
    hash: Hash,
}

impl RetiredSecrets {
    /// Reads the result of [`Self::to_bytes`], or starts an empty list if there are no bytes.
    pub fn from_bytes(bytes: &[u8]) -> Self {
        let Some((salt, records)) = bytes.split_first_chunk() else {
            return Self { salt: RandomState::new().hash_one(0).to_be_bytes(), parts: Vec::new() };
        };
        let parts = records.chunks(size_of::<RetiredPart>()).filter_map(|record| {
            let (bucket, rest) = record.split_first_chunk()?;
            let (length, hash) = rest.split_first_chunk()?;
            Some(RetiredPart {
                bucket: u32::from_be_bytes(*bucket),
                length: u32::from_be_bytes(*length),
                hash: hash.try_into().ok()?,
            })
        });
        Self { salt: *salt, parts: parts.collect() }
    }

    /// The stored form. Keep it private, because a weak password can be guessed from its hash.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = self.salt.to_vec();
        for part in &self.parts {
            bytes.extend(part.bucket.to_be_bytes());
            bytes.extend(part.length.to_be_bytes());
            bytes.extend(part.hash);
        }
        bytes
    }

    /// Adds plaintexts that are about to be deleted.
    pub fn add(&mut self, plaintexts: &[Vec<u8>]) {
        let added = parts_of(plaintexts).map(|(first, part)| RetiredPart {
            bucket: bucket(&first),
            length: part.len() as u32,
            hash: hash(self.salt, part),
        });
        let added: Vec<RetiredPart> = added.collect();
        let repeated: HashSet<&RetiredPart> = added.iter().collect();
        // A repeated part moves to the end, so that it is not dropped as one of the oldest.
        self.parts.retain(|part| !repeated.contains(part));
        self.parts.extend(added);
        self.parts.drain(..self.parts.len().saturating_sub(MAX_PARTS));
    }

    /// `None` if the list is empty.
    pub(super) fn index(&self) -> Option<RetiredIndex> {
        let mut buckets = HashMap::<_, Vec<_>>::new();
        for part in &self.parts {
            buckets.entry(part.bucket).or_default().push(*part);
        }
        (!buckets.is_empty()).then_some(RetiredIndex { salt: self.salt, buckets })
    }
}

pub(super) struct RetiredIndex {
    salt: Salt,
    buckets: HashMap<u32, Vec<RetiredPart>>,
}

impl RetiredIndex {
    /// The lengths of the parts that `text` starts with. `first` are its first bytes.
    pub(super) fn match_lengths(
        &self,
        first: &[u8; MIN_BYTES],
        text: &[u8],
    ) -> impl Iterator<Item = usize> {
        self.buckets.get(&bucket(first)).into_iter().flatten().filter_map(|part| {
            let candidate = text.get(..part.length as usize)?;
            (hash(self.salt, candidate) == part.hash).then_some(candidate.len())
        })
    }
}

fn bucket(first: &[u8; MIN_BYTES]) -> u32 {
    first.iter().fold(0, |sum, &byte| sum * 61 + u32::from(byte)) % BUCKETS
}

fn hash(salt: Salt, part: &[u8]) -> Hash {
    let digest = Sha256::new().chain_update(salt).chain_update(part).finalize();
    std::array::from_fn(|index| digest[index])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Redactor;

    #[test]
    fn oldest_parts_are_dropped_and_no_plaintext_is_stored() {
        let mut retired = RetiredSecrets::from_bytes(&[]);
        retired.add(&["dropped-secret".into(), "repeated-secret".into()]);
        let others = (2..MAX_PARTS).map(|number| format!("other-{number}").into_bytes());
        retired.add(&Vec::from_iter(others));
        retired.add(&["repeated-secret".into()]);
        retired.add(&["newest-secret".into()]);
        assert!(!String::from_utf8_lossy(&retired.to_bytes()).contains("secret"));
        let text = b"dropped-secret repeated-secret newest-secret";
        let redacted = Redactor::new(&[], &[retired]).redact(text);
        assert_eq!(redacted, b"dropped-secret ******** ********");
    }
}
