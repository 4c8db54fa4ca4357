//! Checks a pushed pack while it is copied to libgit2's indexer (gitformat-pack(5)).
//!
//! The indexer accepts objects with invalid types or wrong sizes, which cannot be read afterwards, and it holds delta
//! results of any size in memory.

use std::io::{BufRead, ErrorKind, Write};

use ecconfigd_git::pack_format::{OFS_DELTA, REF_DELTA};
use flate2::{Decompress, FlushDecompress, Status};
use git2::{ObjectType, Oid};

use super::delta_check::{Encoding, PackEntry};
use crate::objects::large::LargeObjectGuard;
use crate::{Error, ReceiveOptions};

/// Maximum size of a commit, tree or tag, in bytes. Each is loaded into memory to be checked.
const MAX_NON_BLOB: u64 = 32 << 20;
/// Roughly the memory that libgit2 and this check keep for each object until the pack is indexed.
const INDEXED_OBJECT_BYTES: u64 = 160;
/// The largest delta base that libgit2 is assumed to cache, in bytes. Larger ones are resolved again for each delta
/// (`GIT_PACK_CACHE_SIZE_LIMIT` and `..._MEMORY_LIMIT` in pack.h).
const MAX_CACHED_OBJECT: u64 = 64 << 10;
/// A generous upper bound on the bytes that zlib adds to incompressible data.
const ZLIB_OVERHEAD: u64 = 4 << 10;
/// Maximum size of a delta header, in bytes. libgit2 reads no more than this to find an object's size
/// (`DELTA_HEADER_BUFFER_LEN` in delta.c).
const MAX_DELTA_HEADER: usize = 16;
/// git rejects shorter deltas (`DELTA_SIZE_MIN` in delta.h), and clones receive deltas exactly as they were pushed.
const MIN_DELTA: usize = 4;
const HASH_LEN: usize = 20;

const COMMIT: u8 = 1;
const TREE: u8 = 2;
const BLOB: u8 = 3;
const TAG: u8 = 4;

/// A pack that is checked while it is copied.
pub(crate) struct CheckedPack<'a, R> {
    input: R,
    options: &'a ReceiveOptions<'a>,
    /// The number of bytes read so far.
    offset: u64,
    objects: Vec<PackEntry>,
    /// The number of bytes that must be produced to resolve each entry.
    work_per_entry: Vec<u64>,
    unpacked: u64,
    work: u64,
    /// The worst-case work for REF_DELTA entries with a large base, assuming that they all form one chain.
    ref_delta_chain: u64,
    ref_deltas: usize,
    entries: u32,
    header: [u8; 12],
}

impl<'a, R: BufRead> CheckedPack<'a, R> {
    /// Reads the header of the pack.
    pub(crate) fn new(mut input: R, options: &'a ReceiveOptions<'a>) -> Result<Self, Error> {
        let mut header = [0; 12];
        input.read_exact(&mut header).map_err(|error| match error.kind() {
            ErrorKind::UnexpectedEof => Error::BadPack("missing pack".into()),
            _ => read_error(error),
        })?;
        let [magic @ .., a, b, c, d] = header;
        if !matches!(&magic, b"PACK\0\0\0\x02" | b"PACK\0\0\0\x03") {
            return Err(corrupt("bad signature or unsupported version"));
        }
        let entries = u32::from_be_bytes([a, b, c, d]);
        let limit = options.limits.objects;
        // Checked before the indexer sees the header, because it allocates memory for the declared count.
        if entries as usize > limit {
            return Err(limit_exceeded("has too many objects", limit as u64, ""));
        }
        Ok(Self {
            input,
            options,
            offset: header.len() as u64,
            objects: Vec::new(),
            work_per_entry: Vec::new(),
            unpacked: 0,
            work: 0,
            ref_delta_chain: 0,
            ref_deltas: 0,
            entries,
            header,
        })
    }

    /// git sends an empty pack when a new branch points to a commit that the server already has.
    pub(crate) fn is_empty(&self) -> bool {
        self.entries == 0
    }

    /// Copies the pack, and returns its entries and the offset of the trailer. The indexer verifies the trailer.
    pub(crate) fn copy_to(
        mut self,
        output: &mut impl Write,
        large: &mut LargeObjectGuard,
    ) -> Result<(Vec<PackEntry>, u64), Error> {
        large.admit_bytes(u64::from(self.entries) * INDEXED_OBJECT_BYTES);
        output.write_all(&self.header).map_err(write_error)?;
        for _ in 0..self.entries {
            self.copy_entry(output, large)?;
        }
        let end = self.offset;
        self.copy_bytes::<HASH_LEN>(output)?;
        if self.input.fill_buf().map_err(read_error)?.is_empty() {
            Ok((self.objects, end))
        } else {
            Err(corrupt("junk at the end"))
        }
    }

    fn copy_entry(
        &mut self,
        output: &mut impl Write,
        large: &mut LargeObjectGuard,
    ) -> Result<(), Error> {
        let start = self.offset;
        let (kind, length) = self.read_entry_header(output)?;
        let limit = self.options.limits.object;
        match kind {
            COMMIT | TREE | TAG => check_limit(length, MAX_NON_BLOB.min(limit))?,
            BLOB | REF_DELTA | OFS_DELTA => check_limit(length, limit)?,
            _ => return Err(corrupt("unknown object type")),
        }
        // The indexer maps the whole entry to compute its checksum.
        large.admit_bytes(length);

        match kind {
            OFS_DELTA => {
                let base = self.read_offset_base(start, output)?;
                self.add_entry(start, length, Encoding::OffsetDelta(base));
                self.copy_delta(length, Some(base), output)
            }
            REF_DELTA => {
                let base = Oid::from_bytes(&self.copy_bytes::<HASH_LEN>(output)?)?;
                self.add_entry(start, length, Encoding::RefDelta(base));
                self.copy_delta(length, None, output)
            }
            _ => {
                self.add_entry(start, length, Encoding::Full(object_type(kind)));
                self.copy_content(length, output)?;
                self.add_work(length)
            }
        }
    }

    /// Copies the data of a delta, and accounts for resolving it. `base_entry` is `None` for a REF_DELTA.
    fn copy_delta(
        &mut self,
        length: u64,
        base_entry: Option<usize>,
        output: &mut impl Write,
    ) -> Result<(), Error> {
        let head = self.copy_content(length, output)?;
        // A tiny delta can produce a huge object, so the limits also apply to the sizes that it declares.
        let (base_length, result_length) = delta_lengths(&head)?;
        let larger_length = base_length.max(result_length);
        check_limit(larger_length, self.options.limits.object)?;
        self.add_unpacked(result_length)?;

        let base_work = if base_length <= MAX_CACHED_OBJECT {
            base_length
        } else if let Some(base) = base_entry {
            self.work_per_entry[base]
        } else {
            // The base may be any object of the pack, before or after this one.
            self.ref_delta_chain = self.ref_delta_chain.saturating_add(larger_length);
            self.ref_delta_chain
        };

        if base_entry.is_none() {
            self.ref_deltas += 1;
        }
        let limit = self.options.limits.ref_deltas;
        if self.ref_deltas > limit {
            return Err(limit_exceeded("has too many ref deltas", limit as u64, ""));
        }
        self.add_work(base_work.saturating_add(length).saturating_add(result_length))
    }

    /// Records the entry whose data comes next.
    fn add_entry(&mut self, start: u64, length: u64, encoding: Encoding) {
        self.objects.push(PackEntry { start, content: self.offset, length, encoding });
    }

    /// Accounts for the cost of resolving the next entry.
    fn add_work(&mut self, bytes: u64) -> Result<(), Error> {
        self.work_per_entry.push(bytes);
        self.work = self.work.saturating_add(bytes);
        let limit = self.options.limits.work;
        if self.work > limit {
            Err(limit_exceeded("is too expensive to unpack", limit, " bytes processed"))
        } else {
            Ok(())
        }
    }

    /// Reads an entry's type and size. The first byte has four bits of the size, and each further byte has seven.
    fn read_entry_header(&mut self, output: &mut impl Write) -> Result<(u8, u64), Error> {
        let [mut byte] = self.copy_bytes(output)?;
        let kind = byte >> 4 & 7;
        let mut length = u64::from(byte & 15);
        let mut shift = 4;
        while byte & 0x80 != 0 {
            [byte] = self.copy_bytes(output)?;
            // Bits that were shifted out would let a huge size pass for a small one.
            if shift + 7 > u64::BITS {
                return Err(corrupt("an object declares an impossibly large size"));
            }
            length |= u64::from(byte & 0x7f) << shift;
            shift += 7;
        }
        Ok((kind, length))
    }

    /// Reads the negative offset of an OFS_DELTA and returns the index of its base. The offset has seven bits per byte,
    /// plus one for each continuation byte.
    fn read_offset_base(&mut self, start: u64, output: &mut impl Write) -> Result<usize, Error> {
        let [mut byte] = self.copy_bytes(output)?;
        let mut distance = u64::from(byte & 0x7f);
        while byte & 0x80 != 0 {
            [byte] = self.copy_bytes(output)?;
            distance = (distance.saturating_add(1)).saturating_mul(128) | u64::from(byte & 0x7f);
        }
        let base = start.checked_sub(distance);
        let found = base
            .and_then(|base| self.objects.binary_search_by_key(&base, |entry| entry.start).ok());
        found.ok_or_else(|| corrupt("invalid delta base offset"))
    }

    /// Copies compressed data, which must inflate to `length` bytes, and returns the first few inflated bytes.
    fn copy_content(&mut self, length: u64, output: &mut impl Write) -> Result<Vec<u8>, Error> {
        self.add_unpacked(length)?;
        let mut head = Vec::with_capacity(MAX_DELTA_HEADER);
        let mut unpacked = [0; 32 << 10];
        let mut zlib = Decompress::new(true);
        loop {
            if !(self.options.should_continue)() {
                return Err(Error::Cancelled);
            }

            let packed = self.input.fill_buf().map_err(read_error)?;
            let before_in = zlib.total_in();
            let before_out = zlib.total_out();
            let is_input_exhausted = packed.is_empty();
            let status = zlib.decompress(packed, &mut unpacked, FlushDecompress::None);
            let status = status.map_err(|_| corrupt("cannot inflate object"))?;
            let consumed = zlib.total_in() - before_in;
            let produced = zlib.total_out() - before_out;

            // Only zlib knows where the entry ends. The rest of the buffer is not checked yet.
            output.write_all(&packed[..consumed as usize]).map_err(write_error)?;
            self.input.consume(consumed as usize);
            self.offset += consumed;
            self.check_packed(zlib.total_in(), length)?;

            let missing = MAX_DELTA_HEADER - head.len();
            head.extend(&unpacked[..missing.min(produced as usize)]);
            match status {
                Status::StreamEnd if zlib.total_out() == length => return Ok(head),
                Status::Ok | Status::BufError
                    if zlib.total_out() <= length && !is_input_exhausted => {}
                _ if is_input_exhausted => return Err(corrupt("unexpected end of data")),
                _ => return Err(corrupt("object size does not match its header")),
            }
        }
    }

    fn add_unpacked(&mut self, bytes: u64) -> Result<(), Error> {
        self.unpacked = self.unpacked.saturating_add(bytes);
        let limit = self.options.limits.unpacked;
        if self.unpacked > limit {
            Err(limit_exceeded("is too large when unpacked", limit, " bytes"))
        } else {
            Ok(())
        }
    }

    /// Limits the compressed size. A deflate stream can continue indefinitely without producing output, and with gzip
    /// content encoding it takes only a few bytes to send.
    fn check_packed(&self, packed: u64, length: u64) -> Result<(), Error> {
        if packed > length.saturating_add(length / 8).saturating_add(ZLIB_OVERHEAD) {
            return Err(corrupt("compressed object is larger than its content"));
        }
        let limit = self.options.limits.packed;
        if self.offset > limit {
            Err(limit_exceeded("is too large", limit, " bytes"))
        } else {
            Ok(())
        }
    }

    fn copy_bytes<const N: usize>(&mut self, output: &mut impl Write) -> Result<[u8; N], Error> {
        let mut bytes = [0; N];
        self.input.read_exact(&mut bytes).map_err(read_error)?;
        output.write_all(&bytes).map_err(write_error)?;
        self.offset += N as u64;
        Ok(bytes)
    }
}

/// Parses a delta header into the sizes of the base and the result.
fn delta_lengths(head: &[u8]) -> Result<(u64, u64), Error> {
    if head.len() < MIN_DELTA {
        return Err(corrupt("truncated delta"));
    }
    let mut bytes = head.iter();
    Ok((delta_length(&mut bytes)?, delta_length(&mut bytes)?))
}

/// Reads a variable-length integer with seven bits per byte.
fn delta_length<'a>(bytes: &mut impl Iterator<Item = &'a u8>) -> Result<u64, Error> {
    let mut length = 0u64;
    for shift in (0..63).step_by(7) {
        let byte = bytes.next().ok_or_else(|| corrupt("truncated delta"))?;
        length |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Ok(length);
        }
    }
    Err(corrupt("an object declares an impossibly large size"))
}

fn object_type(kind: u8) -> ObjectType {
    match kind {
        COMMIT => ObjectType::Commit,
        TREE => ObjectType::Tree,
        TAG => ObjectType::Tag,
        _ => ObjectType::Blob,
    }
}

fn limit_exceeded(problem: &str, limit: u64, unit: &str) -> Error {
    Error::BadPack(format!("pack {problem} (limit {limit}{unit})"))
}

fn check_limit(length: u64, limit: u64) -> Result<(), Error> {
    if length > limit {
        Err(Error::BadPack(format!("object is too large ({length} bytes, limit {limit})")))
    } else {
        Ok(())
    }
}

fn corrupt(reason: &str) -> Error {
    Error::BadPack(format!("corrupt pack: {reason}"))
}

/// Converts an input error. An error without an errno comes from the gzip decoder.
fn read_error(error: std::io::Error) -> Error {
    match error.kind() {
        ErrorKind::UnexpectedEof => corrupt("unexpected end of data"),
        _ if error.raw_os_error().is_none() => corrupt("invalid gzip encoding"),
        _ => error.into(),
    }
}

/// Converts an output error, which may wrap an indexer error.
pub(super) fn write_error(error: std::io::Error) -> Error {
    match error.downcast::<git2::Error>() {
        Ok(error) => error.into(),
        Err(error) => error.into(),
    }
}

#[cfg(test)]
mod tests {
    use std::io::BufReader;

    use flate2::Compression;
    use flate2::write::ZlibEncoder;
    use proptest::prelude::*;

    use super::*;
    use crate::PackLimits;

    fn pack(entries: &[&[u8]]) -> Vec<u8> {
        let count = (entries.len() as u32).to_be_bytes();
        [&b"PACK\0\0\0\x02"[..], &count, &entries.concat(), &[0; HASH_LEN]].concat()
    }

    fn zlib(content: &[u8]) -> Vec<u8> {
        let mut encoder = ZlibEncoder::new(Vec::new(), Compression::none());
        encoder.write_all(content).unwrap();
        encoder.finish().unwrap()
    }

    fn blob(content: &[u8]) -> Vec<u8> {
        let length = content.len();
        let head = [0x80 | BLOB << 4 | (length & 15) as u8, 0x80 | (length >> 4 & 127) as u8];
        [&head[..], &[(length >> 11) as u8], &zlib(content)].concat()
    }

    const ALL: PackLimits = PackLimits::ADMINISTRATOR;

    fn copy(bytes: &[u8], limits: PackLimits) -> Result<Vec<u8>, Error> {
        let options = ReceiveOptions { limits, should_continue: &|| true };
        let copy = CheckedPack::new(bytes, &options)?;
        let mut output = Vec::new();
        copy.copy_to(&mut output, &mut LargeObjectGuard::default()).map(|_| output)
    }

    #[track_caller]
    fn assert_rejected(bytes: &[u8], limits: PackLimits, expected: &str) {
        let error = copy(bytes, limits).unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }

    #[test]
    fn valid_pack_is_copied_unchanged() {
        // The delta base is 1138 bytes back, an offset that takes two bytes.
        let distance = [0x80 | ((1138 >> 7) - 1) as u8, (1138 & 127) as u8];
        let delta = [&[OFS_DELTA << 4 | 4][..], &distance, &zlib(b"\x64\x01\x01x")].concat();
        let base = blob(&[7; 1124]);
        assert_eq!(base.len(), 1138);
        let bytes = pack(&[&base, &delta]);
        assert_eq!(copy(&bytes, ALL).unwrap(), bytes);
    }

    #[test]
    fn size_and_count_limits_are_enforced() {
        let bytes = pack(&[&blob(&[1; 100]), &blob(&[2; 100])]);
        assert!(copy(&bytes, PackLimits { unpacked: 200, ..ALL }).is_ok());
        assert_rejected(
            &bytes,
            PackLimits { unpacked: 199, ..ALL },
            "when unpacked (limit 199 bytes)",
        );
        assert_rejected(&bytes, PackLimits { object: 99, ..ALL }, "object is too large");
        assert_rejected(&bytes, PackLimits { objects: 1, ..ALL }, "too many objects (limit 1)");
        assert_rejected(&bytes, PackLimits { packed: 60, ..ALL }, "is too large (limit 60 bytes)");
    }

    /// Builds a delta whose base and result are `length` bytes long, located `distance` bytes after its base.
    fn next_in_chain(length: u64, distance: u8) -> Vec<u8> {
        let varint = [length as u8 | 0x80, (length >> 7) as u8 | 0x80, (length >> 14) as u8];
        let head = [&varint[..], &varint, &[0x80]].concat();
        [&[OFS_DELTA << 4 | head.len() as u8, distance][..], &zlib(&head)].concat()
    }

    #[test]
    fn each_delta_is_charged_for_its_entire_chain() {
        let length = 2 * MAX_CACHED_OBJECT;
        let mut encoder = ZlibEncoder::new(Vec::new(), Compression::best());
        encoder.write_all(&vec![7; length as usize]).unwrap();
        let head = [0x80 | BLOB << 4 | (length & 15) as u8, 0x80 | (length >> 4 & 127) as u8];
        let first = [&head[..], &[(length >> 11) as u8], &encoder.finish().unwrap()].concat();
        // The distance is large enough to take two bytes.
        let distance = first.len();
        assert!((128..16512).contains(&distance), "{distance}");
        let mut second = next_in_chain(length, 0x80 | ((distance >> 7) - 1) as u8);
        second.insert(2, (distance & 127) as u8);
        let third = next_in_chain(length, second.len() as u8);
        let fourth = next_in_chain(length, third.len() as u8);
        let bytes = pack(&[&first, &second, &third, &fourth]);
        // The four entries cost one, two, three and four times the length, plus a few bytes for the deltas.
        assert!(copy(&bytes, PackLimits { work: 10 * length + 100, ..ALL }).is_ok());
        assert_rejected(&bytes, PackLimits { work: 10 * length, ..ALL }, "too expensive to unpack");
    }

    #[test]
    fn endless_empty_deflate_blocks_are_rejected() {
        // Empty deflate blocks of type "stored".
        let empty = [0, 0, 0, 0xff, 0xff].repeat(2000);
        let bytes = pack(&[&[BLOB << 4 | 1][..], &[0x78, 1], &empty, &[1, 1, 0, 0xfe, 0xff, b'x']]);
        let options = ReceiveOptions { limits: ALL, should_continue: &|| true };
        // The input arrives in several pieces.
        let input = BufReader::with_capacity(1000, &bytes[..]);
        let copied = CheckedPack::new(input, &options)
            .unwrap()
            .copy_to(&mut Vec::new(), &mut LargeObjectGuard::default());
        let error = copied.unwrap_err();
        assert!(error.to_string().contains("larger than its content"), "{error}");
    }

    #[test]
    fn copying_stops_when_the_client_disconnects() {
        let bytes = pack(&[&blob(&[1; 100])]);
        let options = ReceiveOptions { limits: ALL, should_continue: &|| false };
        let copied = CheckedPack::new(&bytes[..], &options)
            .unwrap()
            .copy_to(&mut Vec::new(), &mut LargeObjectGuard::default());
        assert!(matches!(copied, Err(Error::Cancelled)));
    }

    proptest! {
        #[test]
        fn arbitrary_input_does_not_panic(
            start in 0usize..60,
            noise in prop::collection::vec(any::<u8>(), 0..60),
        ) {
            let mut bytes = pack(&[&blob(b"hello"), &blob(b"world")]);
            let start = start.min(bytes.len());
            bytes.truncate(start);
            bytes.extend(noise);
            let _ = copy(&bytes, PackLimits { unpacked: 1000, ..ALL });
        }
    }
}
