//! Reads a log without changing its files. Opening a redb file writes to it, and repairs it after a crash.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use parking_lot::Mutex;
use redb::{BackendError, Builder, Database, Error, StorageBackend};

use super::checksum;
use super::tables::{self, CACHE_BYTES, METADATA, Row};
use super::wal::WalContent;

/// Passes every intact entry in the database and the WAL to `on_entry`, and returns the intact rows of the state.
/// Whatever is damaged or unreadable is skipped, because opening the log repairs or reports it. Blocks.
pub(crate) fn read_intact(path: &Path, mut on_entry: impl FnMut(&[u8])) -> Vec<Row> {
    let mut rows = read_database(path, &mut on_entry).unwrap_or_default();
    for record in WalContent::read(path).unwrap_or_default().records {
        let write = record.unpack();
        for (_, entry) in &write.entries {
            on_entry(entry);
        }
        rows.extend(write.rows);
    }
    rows.retain(|row| row.table != METADATA);
    rows
}

/// Passes every intact entry to `on_entry`, and returns the database's rows, which are those of the last checkpoint.
/// The WAL's entries come last, so the same index may be passed twice. Blocks.
///
/// # Errors
/// If the database is missing or damaged.
pub(crate) fn read_checkpoint(
    path: &Path,
    mut on_entry: impl FnMut(&[u8]),
) -> io::Result<Vec<Row>> {
    let rows = read_database(path, &mut on_entry).map_err(io::Error::other)?;
    for record in WalContent::read(path)?.records {
        for (_, entry) in &record.unpack().entries {
            on_entry(entry);
        }
    }
    Ok(rows)
}

/// Passes each entry with a correct checksum to `on_entry`, and returns the rows of all tables.
fn read_database(path: &Path, on_entry: &mut impl FnMut(&[u8])) -> Result<Vec<Row>, Error> {
    let database = open(path)?;
    tables::for_each_entry(&database, |entry| {
        if checksum::check(entry).is_ok() {
            on_entry(entry);
        }
    })?;
    let mut rows = Vec::new();
    for table in tables::names(&database)? {
        for (key, value) in tables::rows(&database, &table)? {
            rows.push(Row { table: table.clone(), key, value: Some(value) });
        }
    }
    Ok(rows)
}

fn open(path: &Path) -> Result<Database, Error> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    let changes = Changes { length, length_in_file: length, writes: Vec::new() };
    let mut builder = Builder::new();
    builder.set_cache_size(CACHE_BYTES).set_check_integrity_on_open(true);
    Ok(builder.create_with_backend(Overlay { file, changes: Mutex::new(changes) })?)
}

/// A file whose changes stay in memory.
#[derive(Debug)]
struct Overlay {
    file: File,
    changes: Mutex<Changes>,
}

#[derive(Debug)]
struct Changes {
    length: u64,
    /// How much of the file has never been truncated.
    length_in_file: u64,
    /// The offset and content of each write, oldest first.
    writes: Vec<(u64, Vec<u8>)>,
}

impl StorageBackend for Overlay {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.changes.lock().length)
    }

    /// Reads from the real file, and then lays the writes in memory over the result.
    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let changes = self.changes.lock();
        let end = offset.saturating_add(out.len() as u64);
        if end > changes.length {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }

        // What was truncated, or lies beyond the real file, reads as zeros.
        let in_file = end.min(changes.length_in_file).saturating_sub(offset) as usize;
        self.file.read_exact_at(&mut out[..in_file], offset)?;
        out[in_file..].fill(0);

        // Oldest first, so that the last write to each byte wins.
        for (start, data) in &changes.writes {
            let from = offset.max(*start);
            let to = end.min(start + data.len() as u64);
            if from < to {
                let overlap = &data[(from - start) as usize..(to - start) as usize];
                out[(from - offset) as usize..(to - offset) as usize].copy_from_slice(overlap);
            }
        }
        Ok(())
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        let mut changes = self.changes.lock();
        changes.length = length;
        changes.length_in_file = changes.length_in_file.min(length);
        for (start, data) in &mut changes.writes {
            data.truncate(length.saturating_sub(*start) as usize);
        }
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.changes.lock().writes.push((offset, data.to_vec()));
        Ok(())
    }
}
