//! This crate's fuzz targets: see `src/fuzzing.rs`.

use std::io::Write as _;

use ecconfigd_git::pack_format::merge;
use flate2::Compression;
use flate2::write::ZlibEncoder;
use sha1::{Digest, Sha1};

use super::incoming::pack_check::CheckedPack;
use super::{InlinePack, PackLimits, Quarantine, ReceiveOptions};

/// Small limits keep every input fast.
const OPTIONS: ReceiveOptions<'static> = ReceiveOptions {
    limits: PackLimits {
        packed: 1 << 20,
        objects: 100,
        object: 64 << 10,
        unpacked: 1 << 20,
        work: 16 << 20,
        base_memory: 1 << 20,
        ref_deltas: 100,
    },
    should_continue: &|| true,
};

/// Fuzzes the pack checker, which must copy an accepted pack unchanged.
pub fn pack_copy(data: &[u8]) {
    let mut copied = Vec::new();
    let copy = CheckedPack::new(data, &OPTIONS)
        .and_then(|copy| copy.copy_to(&mut copied, &mut Default::default()));
    assert!(copy.is_err() || copied == data);
}

/// Fuzzes libgit2's indexer with well-formed packs, because random bytes would never pass the checksums. Each object in
/// `data` begins with a type byte and a length byte.
pub fn pack_objects(mut data: &[u8]) {
    let mut entries = Vec::new();
    let mut objects = 0u32;
    while let [first, length, rest @ ..] = data {
        let (content, rest) = rest.split_at(rest.len().min((length & 0x7f).into()));
        let before = entries.len();
        entry(&mut entries, *first, content, before);
        data = rest;
        objects += 1;
    }
    let mut pack = [&b"PACK\0\0\0\x02"[..], &objects.to_be_bytes(), &entries].concat();
    pack.extend_from_slice(&Sha1::digest(&pack));
    let copy = CheckedPack::new(&pack[..], &OPTIONS)
        .and_then(|copy| copy.copy_to(&mut std::io::sink(), &mut Default::default()));
    if copy.is_ok() {
        let dir = tempfile::tempdir().expect("cannot create a temporary directory");
        let received = Quarantine::receive_standalone(dir.path(), &pack[..]);
        if let Ok(Some(inline)) = received.and_then(|quarantine| InlinePack::of(&quarantine)) {
            assert!(merge(&[inline.indexed(), inline.indexed()]).is_some());
        }
    }
}

/// Appends an entry. The low three bits of `first` are its type. For a delta, the other bits select the base: an
/// offset, or an empty object of some type.
fn entry(entries: &mut Vec<u8>, first: u8, content: &[u8], before: usize) {
    const OFS_DELTA: u8 = 6;
    const REF_DELTA: u8 = 7;
    let kind = first & 7;
    let length = content.len();
    entries.extend([0x80 | kind << 4 | (length & 15) as u8, (length >> 4) as u8]);
    match kind {
        OFS_DELTA => {
            // A two-byte offset, in which the first byte is biased by one.
            let distance = before.saturating_sub(usize::from(first >> 3) * 16).clamp(128, 16511);
            entries.extend([0x80 | ((distance >> 7) - 1) as u8, (distance & 127) as u8]);
        }
        REF_DELTA => {
            let kind = ["blob", "tree", "commit", "tag"][usize::from(first >> 3) % 4];
            entries.extend(Sha1::digest(format!("{kind} 0\0")));
        }
        _ => {}
    }
    let mut zlib = ZlibEncoder::new(entries, Compression::none());
    // Writing to a Vec cannot fail.
    let _ = zlib.write_all(content).and_then(|()| zlib.finish().map(drop));
}
