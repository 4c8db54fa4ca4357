//! A temporary file that holds every version of every file and directory, to keep them out of memory.

use std::fs::File;
use std::io;
use std::iter::zip;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Maximum length of a delta chain.
const MAX_DEPTH: u64 = 12;

/// The offset of a stored text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct TextId(pub u64);

impl TextId {
    /// The empty text, which is not stored.
    pub const EMPTY: Self = Self(0);
    /// A placeholder for a file that was too large to store.
    pub const TOO_LARGE: Self = Self(u64::MAX);
}

/// Immutable texts, each stored as a delta against an earlier one: a [`Header`], followed by the bytes that differ.
pub struct TextStore {
    file: File,
    end: u64,
}

/// A text is the first `prefix` bytes of `base`, then `middle` stored bytes, then the last `suffix` bytes of `base`.
struct Header {
    base: TextId,
    /// The length of the delta chain. Reading the text reads all of it.
    depth: u64,
    prefix: usize,
    middle: usize,
    suffix: usize,
}

type EncodedHeader = [[u8; 8]; 5];

impl Header {
    fn encode(&self) -> EncodedHeader {
        [self.base.0, self.depth, self.prefix as u64, self.middle as u64, self.suffix as u64]
            .map(u64::to_ne_bytes)
    }

    fn decode(encoded: EncodedHeader) -> Self {
        let [base, depth, prefix, middle, suffix] = encoded.map(u64::from_ne_bytes);
        Self {
            base: TextId(base),
            depth,
            prefix: prefix as usize,
            middle: middle as usize,
            suffix: suffix as usize,
        }
    }
}

impl TextStore {
    pub fn new(directory: &Path) -> io::Result<Self> {
        // Offset 0 is left unused, because it stands for the empty text.
        Ok(Self { file: tempfile::tempfile_in(directory)?, end: 1 })
    }

    /// Stores a text that may be similar to `base`.
    pub fn put(&mut self, text: &[u8], base: TextId) -> io::Result<TextId> {
        if text.is_empty() {
            return Ok(TextId::EMPTY);
        }
        let (base, depth) = match self.header(base)? {
            Some(header) if header.depth < MAX_DEPTH => (base, header.depth + 1),
            _ => (TextId::EMPTY, 0),
        };
        let (prefix, suffix) = common_ends(&self.get(base)?, text);
        let middle = &text[prefix..text.len() - suffix];
        let header = Header { base, depth, prefix, middle: middle.len(), suffix }.encode();
        let id = TextId(self.end);
        for part in [header.as_flattened(), middle] {
            self.file.write_all_at(part, self.end)?;
            self.end += part.len() as u64;
        }
        Ok(id)
    }

    /// Reads a text. [`TextId::TOO_LARGE`] reads as empty.
    pub fn get(&self, id: TextId) -> io::Result<Vec<u8>> {
        let Some(Header { base, prefix, middle, suffix, .. }) = self.header(id)? else {
            return Ok(Vec::new());
        };
        let mut text = self.get(base)?;
        let end = text.split_off(text.len() - suffix);
        text.resize(prefix + middle, 0);
        self.file.read_exact_at(&mut text[prefix..], id.0 + size_of::<EncodedHeader>() as u64)?;
        text.extend_from_slice(&end);
        Ok(text)
    }

    fn header(&self, id: TextId) -> io::Result<Option<Header>> {
        if id == TextId::EMPTY || id == TextId::TOO_LARGE {
            return Ok(None);
        }
        let mut header = EncodedHeader::default();
        self.file.read_exact_at(header.as_flattened_mut(), id.0)?;
        Ok(Some(Header::decode(header)))
    }
}

/// The lengths of the common prefix and suffix of two texts, rounded down to full blocks.
pub fn common_ends(old: &[u8], new: &[u8]) -> (usize, usize) {
    const BLOCK: usize = 16;
    let starts = zip(old.as_chunks::<BLOCK>().0, new.as_chunks::<BLOCK>().0);
    let prefix = BLOCK * starts.take_while(|(old, new)| old == new).count();
    let ends = zip(old[prefix..].rchunks_exact(BLOCK), new[prefix..].rchunks_exact(BLOCK));
    (prefix, BLOCK * ends.take_while(|(old, new)| old == new).count())
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn every_version_round_trips(texts in proptest::collection::vec("a{0,70}b?a{0,70}", 0..30)) {
            let mut store = TextStore::new(&std::env::temp_dir()).unwrap();
            let mut ids = vec![TextId::EMPTY];
            for text in &texts {
                ids.push(store.put(text.as_bytes(), ids[ids.len() - 1]).unwrap());
            }
            for (id, text) in ids[1..].iter().zip(&texts) {
                assert_eq!(store.get(*id).unwrap(), text.as_bytes());
            }
        }
    }
}
