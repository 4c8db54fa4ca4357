//! Uses a pushed pack as a segment.

use std::collections::HashSet;
use std::fs::File;
use std::io::{self, BufReader, Read};

use ecconfigd_git::pack_format::{HEADER, PackIndex, pack_header};
use git2::{ObjectType, Oid, Repository, TreeWalkMode, TreeWalkResult};
use serde::{Deserialize, Serialize};
use sha1::{Digest, Sha1};

use super::objects::Objects;
use crate::Error;

/// The part of a pack that the client pushed. It is followed by the delta bases that complete a thin pack.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PushedPack {
    /// The name of the completed pack.
    pub pack: String,
    /// The number of pushed objects.
    pub objects: u32,
    /// The length of the pushed part in bytes, including the header.
    pub length: u64,
}

impl PushedPack {
    /// Returns the pushed part as a pack, provided that it contains exactly these objects and all its external delta
    /// bases are reachable from `bases`.
    pub(super) fn segment(
        &self,
        repository: &Repository,
        bases: &[Oid],
        objects: &Objects,
    ) -> Result<Option<impl Read + use<>>, Error> {
        if self.objects as usize != objects.len() {
            return Ok(None);
        }
        let file = repository.path().join(format!("objects/pack/pack-{}", self.pack));
        let index = PackIndex::read(&file.with_added_extension("idx"))?;
        let pack = BufReader::new(File::open(file.with_added_extension("pack"))?);
        let (pushed, added): (Vec<_>, Vec<_>) =
            index.objects.into_iter().partition(|&(_, offset)| offset < self.length);
        let is_exact =
            pushed.len() == objects.len() && pushed.iter().all(|(id, _)| objects.contains(id));
        let added = added.into_iter().map(|(id, _)| id).collect();
        // Other clients get these bytes unchanged, so they must neither carry extra objects nor need unknown ones.
        if !is_exact || !commits_contain(repository, bases, added)? {
            return Ok(None);
        }
        Ok(Some(self.entries(pack)?))
    }

    /// Reads the pushed part as a pack with its own header and trailer.
    fn entries(&self, mut file: BufReader<File>) -> io::Result<impl Read + use<>> {
        let head = pack_header(self.objects);
        io::copy(&mut file.by_ref().take(HEADER as u64), &mut io::sink())?;
        let entries = file.take(self.length - HEADER as u64);
        Ok(HashAppender {
            input: io::Cursor::new(head).chain(entries),
            hash: Sha1::new(),
            end: None,
        })
    }
}

/// Whether the trees of `commits` contain all of `objects`.
pub(crate) fn commits_contain(
    repository: &Repository,
    commits: &[Oid],
    objects: HashSet<Oid>,
) -> Result<bool, Error> {
    let mut missing = objects;
    for &commit in commits {
        if missing.is_empty() {
            break;
        }
        let tree = repository.find_commit(commit)?.tree()?;
        missing.remove(&commit);
        missing.remove(&tree.id());
        let walked = tree.walk(TreeWalkMode::PreOrder, |_, entry| {
            if entry.kind() != Some(ObjectType::Commit) {
                missing.remove(&entry.id());
            }
            if missing.is_empty() { TreeWalkResult::Abort } else { TreeWalkResult::Ok }
        });
        // libgit2 reports an error if the walk is stopped.
        if !missing.is_empty() {
            walked?;
        }
    }
    Ok(missing.is_empty())
}

/// A reader that yields its input followed by the input's hash.
struct HashAppender<R> {
    input: R,
    hash: Sha1,
    end: Option<io::Cursor<Vec<u8>>>,
}

impl<R: Read> Read for HashAppender<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if let Some(end) = &mut self.end {
            return end.read(buffer);
        }
        let length = self.input.read(buffer)?;
        if length == 0 && !buffer.is_empty() {
            let hash = self.hash.finalize_reset().to_vec();
            return self.end.insert(io::Cursor::new(hash)).read(buffer);
        }
        self.hash.update(&buffer[..length]);
        Ok(length)
    }
}
