//! The fuzz targets of this folder: see [`crate::fuzzing`].

use std::io::Write as _;

use ecconfigd_git::pack_format::merge;
use flate2::Compression;
use flate2::write::ZlibEncoder;
use sha1::{Digest, Sha1};

use super::incoming::memory_index;
use super::incoming::pack_check::CheckedPack;
use super::{InlinePack, PackLimits, Quarantine, ReceiveOptions};

/// Small limits, so that no input takes long.
const INTAKE: ReceiveOptions<'static> = ReceiveOptions {
    limits: PackLimits {
        packed: 1 << 20,
        objects: 100,
        object: 64 << 10,
        unpacked: 1 << 20,
        work: 16 << 20,
        held: 1 << 20,
        named_bases: 100,
    },
    should_continue: &|| true,
};

/// A pushed pack. A pack that is accepted is copied as it is.
pub fn pack_copy(data: &[u8]) {
    let mut copied = Vec::new();
    let copy = CheckedPack::new(data, &INTAKE).and_then(|copy| copy.copy_to(&mut copied));
    assert!(copy.is_err() || copied == data);
}

/// The objects of a pushed pack, to the end of libgit2's indexer: checksums keep a fuzzer from getting
/// there with bytes of a pack. Each object in `data` begins with two bytes, its type and its length.
pub fn pack_objects(mut data: &[u8]) {
    let (mut entries, mut objects) = (Vec::new(), 0u32);
    while let [first, length, rest @ ..] = data {
        let (content, rest) = rest.split_at(rest.len().min((length & 0x7f).into()));
        let before = entries.len();
        entry(&mut entries, *first, content, before);
        (data, objects) = (rest, objects + 1);
    }
    let mut pack = [&b"PACK\0\0\0\x02"[..], &objects.to_be_bytes(), &entries].concat();
    pack.extend_from_slice(&Sha1::digest(&pack));
    let copy =
        CheckedPack::new(&pack[..], &INTAKE).and_then(|copy| copy.copy_to(&mut std::io::sink()));
    if copy.is_ok() {
        let dir = tempfile::tempdir().expect("a temporary directory can be made");
        let received = Quarantine::receive_standalone(dir.path(), &pack[..]);
        let odb = git2::Odb::new().expect("an empty database can be made");
        if let Some((in_memory, _)) = memory_index::index(&pack, &odb) {
            assert!(merge(&[in_memory.indexed(), in_memory.indexed()]).is_some());
            if let Ok(Some(of_libgit2)) = received.and_then(|it| InlinePack::of(&it)) {
                assert!(in_memory == of_libgit2);
            }
        }
    }
}

/// Appends an object. The low three bits of `first` are its type; a delta's base is at a distance
/// that the other bits choose, or is the object without content of some type.
fn entry(entries: &mut Vec<u8>, first: u8, content: &[u8], before: usize) {
    const OFS_DELTA: u8 = 6;
    const REF_DELTA: u8 = 7;
    let kind = first & 7;
    let length = content.len();
    entries.extend([0x80 | kind << 4 | (length & 15) as u8, (length >> 4) as u8]);
    match kind {
        OFS_DELTA => {
            // Two bytes, of which the first one counts from 1.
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
