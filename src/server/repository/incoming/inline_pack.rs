//! Packs that are small enough to be part of a log entry.

use std::fmt;
use std::fs::{self, Metadata};
use std::io;

use bytes::Bytes;
use ecconfigd_git::pack_format::IndexedPack;
use serde::{Deserialize, Serialize};

use crate::{Error, PushedPack, Quarantine};

/// A pack and its index in a log entry.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct InlinePack {
    objects: u32,
    length: u64,
    #[serde(with = "text")]
    pack: Bytes,
    #[serde(with = "text")]
    index: Bytes,
}

impl InlinePack {
    /// Maximum size of an inline pack and its index, in bytes. This is enough for a change to a few files.
    pub const MAX_BYTES: u64 = 24 << 10;

    /// Loads a quarantined pack, if it is small enough.
    ///
    /// # Errors
    /// If the pack cannot be read or is corrupt.
    pub fn of(quarantine: &Quarantine) -> Result<Option<Self>, Error> {
        let Some(PushedPack { pack: name, objects, length }) = quarantine.pushed() else {
            return Ok(None);
        };
        if !Self::can_inline(quarantine) {
            return Ok(None);
        }
        let [pack, index] = ["pack", "idx"].map(|extension| fs::read(quarantine.file(extension)));
        let inline_pack =
            Self { objects: *objects, length: *length, pack: pack?.into(), index: index?.into() };
        // A corrupt pack must not enter the log, where every member would read it.
        inline_pack.check(name)?;
        Ok(Some(inline_pack))
    }

    /// Whether a quarantined pack is small enough for a log entry.
    pub fn can_inline(quarantine: &Quarantine) -> bool {
        let files = ["pack", "idx"].map(|extension| fs::metadata(quarantine.file(extension)));
        files.iter().flatten().map(Metadata::len).sum::<u64>() <= Self::MAX_BYTES
    }

    /// The size of the pack and its index, in bytes.
    pub fn bytes(&self) -> usize {
        self.pack.len() + self.index.len()
    }

    /// Creates a dummy pack of the given size, for tests.
    #[doc(hidden)]
    pub fn of_bytes(bytes: usize) -> Self {
        Self { objects: 0, length: 0, pack: vec![0; bytes].into(), index: Bytes::new() }
    }

    /// Verifies the name of the pack, and the checksums of the pack and its index.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidData`] on a mismatch.
    pub fn check(&self, name: &str) -> io::Result<()> {
        let indexed = self.indexed();
        if indexed.is_intact() && indexed.name() == name {
            Ok(())
        } else {
            Err(io::Error::new(
                io::ErrorKind::InvalidData,
                format!(
                    "corrupt replication log: the git data of a change (pack {name}) is unreadable"
                ),
            ))
        }
    }

    pub(crate) fn pushed(&self) -> PushedPack {
        PushedPack { pack: self.indexed().name(), objects: self.objects, length: self.length }
    }

    pub(crate) fn indexed(&self) -> IndexedPack {
        IndexedPack { pack: self.pack.clone(), index: self.index.clone() }
    }
}

/// Does not print the content.
impl fmt::Debug for InlinePack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "InlinePack of {} objects", self.objects)
    }
}

/// Serializes bytes as base64 strings in JSON.
mod text {
    use std::borrow::Cow;

    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&STANDARD.encode(bytes))
    }

    pub(super) fn deserialize<'a, D: Deserializer<'a>>(from: D) -> Result<bytes::Bytes, D::Error> {
        let text = Cow::<'_, str>::deserialize(from)?;
        STANDARD.decode(text.as_bytes()).map(Into::into).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn received(dir: &Path, content: &[u8]) -> Quarantine {
        let repository = git2::Repository::init_bare(dir.join("from")).unwrap();
        let mut builder = repository.packbuilder().unwrap();
        builder.insert_object(repository.blob(content).unwrap(), None).unwrap();
        let mut pack = git2::Buf::new();
        builder.write_buf(&mut pack).unwrap();
        Quarantine::receive_standalone(dir, &pack[..]).unwrap()
    }

    fn flipped(bytes: &[u8], at: usize) -> Bytes {
        let mut bytes = bytes.to_vec();
        bytes[at] ^= 1;
        bytes.into()
    }

    #[test]
    fn round_trips_through_json() {
        let dir = tempfile::tempdir().unwrap();
        let quarantine = received(dir.path(), b"content");
        let inline_pack = InlinePack::of(&quarantine).unwrap().unwrap();
        let written = serde_json::to_string(&inline_pack).unwrap();
        let again: InlinePack = serde_json::from_str(&written).unwrap();
        again.check(quarantine.pack().unwrap()).unwrap();
        assert_eq!(again, inline_pack);
    }

    #[test]
    fn corrupt_or_misnamed_pack_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let quarantine = received(dir.path(), b"content");
        let name = quarantine.pack().unwrap();
        let inline_pack = InlinePack::of(&quarantine).unwrap();
        let inline_pack = inline_pack.unwrap();
        assert!(inline_pack.check(&"0".repeat(40)).is_err());
        for at in [0, 20, inline_pack.pack.len() - 1] {
            let mut corrupt = inline_pack.clone();
            corrupt.pack = flipped(&inline_pack.pack, at);
            assert!(corrupt.check(name).is_err(), "byte {at} of the pack");
        }
        for at in [0, 1000, inline_pack.index.len() - 30, inline_pack.index.len() - 1] {
            let mut corrupt = inline_pack.clone();
            corrupt.index = flipped(&inline_pack.index, at);
            assert!(corrupt.check(name).is_err(), "byte {at} of the index");
        }
        assert!(InlinePack { pack: vec![1].into(), ..inline_pack }.check(name).is_err());
    }

    #[test]
    fn large_pack_is_not_inlined() {
        let dir = tempfile::tempdir().unwrap();
        let mut noise = vec![0; InlinePack::MAX_BYTES as usize];
        getrandom::fill(&mut noise).unwrap();
        assert!(InlinePack::of(&received(dir.path(), &noise)).unwrap().is_none());
    }
}
