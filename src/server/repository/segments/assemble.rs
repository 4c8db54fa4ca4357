//! Assembles a client's pack by concatenating segments (gitformat-pack(5)).
//!
//! Entries are relocatable, because a delta refers to its base by ID or by relative offset. Only the object count in
//! the header and the trailing checksum change.

use std::collections::HashSet;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Write};

use ecconfigd_git::pack_format::{HASH, HEADER, pack_header, undeltified_entry};
use git2::{ObjectType, Oid, Repository};
use sha1::{Digest, Sha1};

use super::objects::Objects;
use super::plan::SegmentPlan;
use super::segment_file::Segment;
use super::{SegmentQuery, Segments};
use crate::objects::pack_reuse::StoredEntries;
use crate::{Error, Spool, SpoolWriter};

impl Segments {
    pub(super) fn assemble<N>(
        &self,
        query: &SegmentQuery<'_, N>,
        plan: &SegmentPlan,
    ) -> Result<Spool, Error> {
        let mut parts = Vec::new();
        let mut sent = HashSet::new();
        let mut rest = Vec::new();
        let client_has = external_bases(query.repository, plan)?;
        for segment in &plan.segments {
            let ids = segment.ids().map_err(|_| self.discard_corrupt(segment))?;
            let new: Vec<Oid> = ids
                .iter()
                .copied()
                .filter(|id| !client_has.contains(id) && sent.insert(*id))
                .collect();
            // A pack must not contain an object twice.
            if new.len() == ids.len() {
                parts.push(PackPart::Segment(segment));
            } else {
                rest.extend(new);
            }
        }

        let built = if rest.is_empty() {
            None
        } else {
            Some(Objects::of(rest).build(query.repository, query.spool_dir)?)
        };
        // This part goes first: it is self-contained, and the others may use its objects as delta bases.
        if let Some(built) = &built {
            parts.insert(0, PackPart::Built(built));
        }

        let tags = query.tags_sent(&sent);
        let entries = tags
            .iter()
            .map(|&tag| tag_entry(query.repository, tag))
            .collect::<Result<Vec<_>, _>>()?;
        parts.extend(entries.iter().map(|entry| PackPart::Entry(entry)));

        let mut out = SpoolWriter::new(query.spool_dir);
        match join(&parts, sent.len() + tags.len(), &mut out) {
            Ok(()) => Ok(out.finish()?),
            Err(JoinFailure::Io(error)) => Err(error.into()),
            Err(JoinFailure::Corrupt(index)) => match parts[index] {
                PackPart::Segment(segment) => Err(self.discard_corrupt(segment)),
                _ => Err(io::Error::other(
                    "internal error: the pack built for this fetch is corrupt",
                )
                .into()),
            },
        }
    }

    /// Returns the error that makes [`Segments::get_pack`] plan again, without this segment.
    fn discard_corrupt(&self, segment: &Segment) -> Error {
        self.store.remove(segment);
        Error::Io(io::ErrorKind::InvalidData.into())
    }
}

/// The objects that the plan's segments may use as delta bases without containing them. A later segment can contain
/// one again, as after a revert. It must not be sent: the client appends the base to the pack, and libgit2 loops
/// forever on the duplicate.
fn external_bases(repository: &Repository, plan: &SegmentPlan) -> Result<HashSet<Oid>, Error> {
    let mut found = HashSet::new();
    let mut trees = Vec::new();
    if plan.segments.len() < 2 || plan.segments[0].is_base() {
        return Ok(found);
    }
    let sent: HashSet<_> = plan
        .segments
        .iter()
        .flat_map(|segment| segment.tips.iter().chain(&segment.inner))
        .collect();
    let bases = plan.segments.iter().flat_map(|segment| &segment.bases);
    for base in bases.filter(|base| !sent.contains(base)) {
        trees.push(repository.find_commit(*base)?.tree_id());
    }
    while let Some(tree) = trees.pop() {
        if found.insert(tree) {
            for entry in &repository.find_tree(tree)? {
                match entry.kind() {
                    Some(ObjectType::Tree) => trees.push(entry.id()),
                    Some(ObjectType::Blob) => {
                        found.insert(entry.id());
                    }
                    _ => {}
                }
            }
        }
    }
    Ok(found)
}

fn tag_entry(repository: &Repository, tag: Oid) -> Result<Vec<u8>, Error> {
    Ok(undeltified_entry(ObjectType::Tag, repository.odb()?.read(tag)?.data())?)
}

const CHUNK: usize = 64 << 10;

pub(super) enum PackPart<'a> {
    /// The pack of a segment.
    Segment(&'a Segment),
    /// A pack that was built for this request.
    Built(&'a Spool),
    /// Entries reused from the repository's packs.
    Stored(&'a StoredEntries),
    /// A single entry.
    Entry(&'a [u8]),
}

/// Why packs could not be joined.
pub(super) enum JoinFailure {
    /// The part at this index is corrupt or missing.
    Corrupt(usize),
    Io(io::Error),
}

impl From<io::Error> for JoinFailure {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

/// Writes the parts as one pack, verifying the checksum of each. On failure, the output is unusable.
pub(super) fn join(
    parts: &[PackPart<'_>],
    objects: usize,
    out: &mut impl Write,
) -> Result<(), JoinFailure> {
    // Stored entries are written a few bytes at a time.
    let out = &mut BufWriter::new(out);
    let mut out = HashingWriter { out, hash: Sha1::new() };
    let objects = u32::try_from(objects).expect("the object count fits in 32 bits");
    out.write(&pack_header(objects))?;
    for (index, part) in parts.iter().enumerate() {
        match part {
            PackPart::Entry(bytes) => out.write(bytes)?,
            PackPart::Stored(entries) => entries.copy(|bytes| out.write(bytes))?,
            PackPart::Built(spool) => copy(spool.reader(), spool.len(), index, &mut out)?,
            PackPart::Segment(segment) => {
                let file = File::open(&segment.path).map_err(|_| JoinFailure::Corrupt(index))?;
                copy(BufReader::with_capacity(CHUNK, file), segment.pack_length, index, &mut out)?;
            }
        }
    }
    let hash = out.hash.finalize();
    out.out.write_all(&hash)?;
    Ok(out.out.flush()?)
}

/// Copies the entries of a pack, without its header and trailer.
fn copy<W: Write>(
    mut pack: impl Read,
    length: u64,
    index: usize,
    out: &mut HashingWriter<'_, W>,
) -> Result<(), JoinFailure> {
    let corrupt = |_| JoinFailure::Corrupt(index);
    let mut hash = Sha1::new();
    let mut head = [0; HEADER];
    pack.read_exact(&mut head).map_err(corrupt)?;
    hash.update(head);
    let mut left = length.checked_sub((HEADER + HASH) as u64).ok_or(JoinFailure::Corrupt(index))?;
    let mut buffer = vec![0; CHUNK];
    while left > 0 {
        let chunk = &mut buffer[..CHUNK.min(usize::try_from(left).unwrap_or(CHUNK))];
        pack.read_exact(chunk).map_err(corrupt)?;
        hash.update(&*chunk);
        out.write(chunk)?;
        left -= chunk.len() as u64;
    }
    let mut end = [0; HASH];
    pack.read_exact(&mut end).map_err(corrupt)?;
    if hash.finalize()[..] == end { Ok(()) } else { Err(JoinFailure::Corrupt(index)) }
}

struct HashingWriter<'a, W> {
    out: &'a mut W,
    hash: Sha1,
}

impl<W: Write> HashingWriter<'_, W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.hash.update(bytes);
        self.out.write_all(bytes)
    }
}
