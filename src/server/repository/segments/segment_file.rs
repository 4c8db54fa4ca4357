//! Segment files.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use git2::Oid;
use sha1::{Digest, Sha1};

use super::table::{FOOTER_LEN, Footer, Table};

/// The name prefix of temporary files, which are removed at startup.
pub(crate) const TEMP_PREFIX: &str = ".new-";
pub(super) const EXTENSION: &str = "segment";

/// A pack of the objects that are reachable from some commits but not from others. It never becomes invalid, because
/// objects are immutable.
#[derive(Debug)]
pub(super) struct Segment {
    pub(super) path: PathBuf,
    /// The length of the pack at the beginning of the file, in bytes.
    pub(super) pack_length: u64,
    /// See [`Table`] for this field and the next three.
    pub(super) bases: Vec<Oid>,
    pub(super) tips: Vec<Oid>,
    pub(super) inner: Vec<Oid>,
    pub(super) joined: u32,
    /// The size of the file, in bytes.
    pub(super) length: u64,
}

impl Segment {
    /// Opens the segment at `path` and reads its table.
    pub(super) fn open(path: PathBuf) -> io::Result<Self> {
        let StoredTable { table, pack_length, file_length } = read_table(&File::open(&path)?)?;
        let Table { bases, tips, inner, joined, .. } = table;
        Ok(Self { path, pack_length, bases, tips, inner, joined, length: file_length })
    }

    /// Reads the sorted object IDs from the file. They are not cached in memory.
    pub(super) fn ids(&self) -> io::Result<Vec<Oid>> {
        Ok(read_table(&File::open(&self.path)?)?.table.ids)
    }

    /// Whether the pack is self-contained.
    pub(super) fn is_base(&self) -> bool {
        self.bases.is_empty()
    }

    /// Writes a segment to `dir` without syncing it. After a crash, its checksums reveal corruption and it is rebuilt.
    pub(super) fn write(dir: &Path, mut pack: impl Read, table: &Table) -> io::Result<Self> {
        ensure_dir(dir)?;
        let mut file = tempfile::Builder::new().prefix(TEMP_PREFIX).tempfile_in(dir)?;
        let length = io::copy(&mut pack, &mut file)?;
        let end = table.encode(length);
        file.write_all(&end)?;
        let path = dir.join(name(table));
        file.persist(&path)?;
        let Table { bases, tips, inner, joined, .. } = table.clone();
        Ok(Self {
            path,
            pack_length: length,
            bases,
            tips,
            inner,
            joined,
            length: length + end.len() as u64,
        })
    }
}

pub(crate) fn ensure_dir(dir: &Path) -> io::Result<()> {
    match std::fs::create_dir(dir) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}

/// The name depends only on the bases and tips.
fn name(table: &Table) -> String {
    let mut hash = Sha1::new();
    for list in [&table.bases, &table.tips] {
        hash.update((list.len() as u64).to_be_bytes());
        list.iter().for_each(|id| hash.update(id.as_bytes()));
    }
    let kind = if table.bases.is_empty() { "base" } else { "update" };
    let id = Oid::from_bytes(&hash.finalize()).expect("the hash has the length of an id");
    format!("{kind}-{id}.{EXTENSION}")
}

struct StoredTable {
    table: Table,
    pack_length: u64,
    file_length: u64,
}

fn read_table(file: &File) -> io::Result<StoredTable> {
    let length = file.metadata()?.len();
    let truncated =
        || io::Error::new(io::ErrorKind::InvalidData, "a file in the fetch cache is truncated");
    let mut footer = [0; FOOTER_LEN];
    file.read_exact_at(&mut footer, length.checked_sub(FOOTER_LEN as u64).ok_or_else(truncated)?)?;
    let footer = Footer::decode(&footer)?;
    // The footer's hash is not verified yet, so corrupt counts must not decide how much is allocated.
    if footer.pack.checked_add(footer.table()) != Some(length) {
        return Err(truncated());
    }
    let mut bytes = vec![0; usize::try_from(footer.table()).map_err(|_| truncated())?];
    file.read_exact_at(&mut bytes, footer.pack)?;
    let table = Table::decode(&bytes, &footer)?;
    Ok(StoredTable { table, pack_length: footer.pack, file_length: length })
}
