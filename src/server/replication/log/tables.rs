//! The database tables: entries by index, and named tables of rows by key.

use std::io;
use std::ops::RangeBounds;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

pub(crate) use ecconfigd_state::StateRow as Row;
use redb::{
    Builder, Database, DatabaseError, Error, ReadableDatabase, ReadableTable, TableDefinition,
    TableError, TableHandle,
};

use super::checksum;
use super::database::LogChange;

/// Entries by index, as JSON with a checksum.
const LOG: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("log");
/// The table of the log's own metadata, such as the vote.
pub(super) const METADATA: &str = "facts";

/// How long to wait for another process to close the file. That can only be an exiting server, because opening the
/// log requires the lock on the server's directory.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// With redb's default of 1 GiB, the entire log would stay in memory.
pub(super) const CACHE_BYTES: usize = 2 << 20;

/// Opens or creates the file, and verifies all of its checksums.
///
/// # Errors
/// `Error::Corrupted` if the file is damaged. If only the last write is damaged, redb silently rolls it back.
pub(super) fn open(path: &Path) -> Result<Database, Error> {
    let database = open_when_free(path)?;
    // Opening a table for writing creates it, which a read cannot do.
    let write = database.begin_write()?;
    write.open_table(LOG)?;
    write.open_table(definition(METADATA))?;
    write.commit()?;
    check(&database)?;
    Ok(database)
}

/// Opens or creates the file, waiting for an exiting server to release its lock.
fn open_when_free(path: &Path) -> Result<Database, DatabaseError> {
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        match Builder::new()
            .set_cache_size(CACHE_BYTES)
            .set_check_integrity_on_open(true)
            .create(path)
        {
            Err(DatabaseError::DatabaseAlreadyOpen) if Instant::now() < deadline => {
                sleep(RETRY_INTERVAL);
            }
            opened => return opened,
        }
    }
}

fn definition(table: &str) -> TableDefinition<'_, &'static str, &'static [u8]> {
    TableDefinition::new(table)
}

/// Checks that the entries are contiguous and match their checksums.
fn check(database: &Database) -> Result<(), Error> {
    let log = database.begin_read()?.open_table(LOG)?;
    let mut expected = None;
    for entry in log.iter()? {
        let (index, entry) = entry?;
        let index = index.value();
        let follows = expected.is_none_or(|expected| expected == index);
        expected = Some(index + 1);
        if !follows || checksum::check(entry.value()).is_err() {
            return Err(Error::Corrupted(format!("entry {index} is corrupt or out of sequence")));
        }
    }
    Ok(())
}

/// Changes the entries and writes rows in one transaction. If rows share a key, the last one wins.
pub(super) fn write(database: &Database, change: LogChange<'_>, rows: &[Row]) -> Result<(), Error> {
    let write = database.begin_write()?;
    let mut log = write.open_table(LOG)?;
    match change {
        LogChange::None => {}
        LogChange::Append(entries) => {
            for (index, entry) in entries {
                log.insert(index, checksum::add(entry).as_slice())?;
            }
        }
        LogChange::Remove { from, to } => log.retain_in(from..=to, |_, _| false)?,
    }
    drop(log);

    for same_table in rows.chunk_by(|row, next| row.table == next.table) {
        let mut table = write.open_table(definition(&same_table[0].table))?;
        for Row { key, value, .. } in same_table {
            match value {
                Some(value) => table.insert(key.as_str(), value.as_slice())?,
                None => table.remove(key.as_str())?,
            };
        }
    }
    Ok(write.commit()?)
}

pub(super) fn row(database: &Database, table: &str, key: &str) -> Result<Option<Vec<u8>>, Error> {
    match database.begin_read()?.open_table(definition(table)) {
        Ok(rows) => Ok(rows.get(key)?.map(|value| value.value().to_vec())),
        Err(TableError::TableDoesNotExist(_)) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// The keys and values of all rows of a table.
pub(super) fn rows(database: &Database, table: &str) -> Result<Vec<(String, Vec<u8>)>, Error> {
    let rows = match database.begin_read()?.open_table(definition(table)) {
        Ok(rows) => rows,
        Err(TableError::TableDoesNotExist(_)) => return Ok(Vec::new()),
        Err(error) => return Err(error.into()),
    };
    let mut found = Vec::new();
    for row in rows.iter()? {
        let (key, value) = row?;
        found.push((key.value().to_owned(), value.value().to_vec()));
    }
    Ok(found)
}

/// The entries of a range, in order.
pub(super) fn entries(
    database: &Database,
    range: impl RangeBounds<u64>,
) -> Result<Vec<Vec<u8>>, Error> {
    let log = database.begin_read()?.open_table(LOG)?;
    let entries = log.range((range.start_bound().cloned(), range.end_bound().cloned()))?;
    entries.map(|entry| Ok(entry?.1.value().to_vec())).collect()
}

/// Visits all entries in order, without holding them in memory together.
pub(super) fn for_each_entry(
    database: &Database,
    mut visit: impl FnMut(&[u8]),
) -> Result<(), Error> {
    for entry in database.begin_read()?.open_table(LOG)?.iter()? {
        visit(entry?.1.value());
    }
    Ok(())
}

/// The names of all tables of rows.
pub(super) fn names(database: &Database) -> Result<Vec<String>, Error> {
    let read = database.begin_read()?;
    let names = read.list_tables()?.map(|table| table.name().to_owned());
    Ok(names.filter(|name| name != LOG.name()).collect())
}

/// The index and JSON of the last entry.
pub(super) fn last(database: &Database) -> Result<Option<(u64, Vec<u8>)>, Error> {
    let log = database.begin_read()?.open_table(LOG)?;
    Ok(log.last()?.map(|(index, entry)| (index.value(), entry.value().to_vec())))
}

/// Replaces an entry without adding a checksum, to simulate damage.
#[cfg(test)]
pub(super) fn put_raw(database: &Database, index: u64, entry: &[u8]) {
    let write = database.begin_write().unwrap();
    write.open_table(LOG).unwrap().insert(index, entry).unwrap();
    write.commit().unwrap();
}

/// Converts an error of the database. A system error keeps its kind, which selects the advice for the administrator.
pub(super) fn to_io_error(error: Error) -> io::Error {
    match error {
        Error::Io(error) if error.raw_os_error().is_some() => error,
        error => io::Error::other(error),
    }
}
