//! Replays WAL records that are missing from the database.

use std::io;

use redb::{Database, Error};

use super::database::{LogChange, VOTE, metadata_row};
use super::last_entry::{self, LOST};
use super::store::PURGED;
use super::tables::{self, METADATA, Row};
use super::wal_record::Record;
use crate::raft::{LogId, Vote};

/// The metadata key for the sequence number of the last [`Record`] in the database.
const WRITTEN: &str = "written";

/// The row that records the sequence number of a write.
pub(super) fn write_number_row(number: u64) -> Row {
    let value = Some(number.to_string().into_bytes());
    Row { table: METADATA.to_owned(), key: WRITTEN.to_owned(), value }
}

/// The sequence number of the database's last write; 0 if it is new.
pub(super) fn last_write_number(database: &Database) -> Result<u64, Error> {
    let number = tables::row(database, METADATA, WRITTEN)?;
    Ok(number.and_then(|number| serde_json::from_slice(&number).ok()).unwrap_or_default())
}

/// Replays the records that follow the database's last write, and returns how many it replayed.
pub(super) fn replay(database: &Database, records: &[Record]) -> Result<usize, Error> {
    let mut count = 0;
    for record in records {
        // Only the very next write fits. The database has the earlier ones, and replaying a later one would hide a gap.
        if record.number != last_write_number(database)? + 1 {
            continue;
        }
        if !replay_record(database, record)? {
            break;
        }
        count += 1;
    }
    Ok(count)
}

/// Repeats one write in the database. Returns false, and writes nothing, if the record's entries do not continue the
/// log.
fn replay_record(database: &Database, record: &Record) -> Result<bool, Error> {
    let mut recorded = record.unpack();
    let mut rows = std::mem::take(&mut recorded.rows);
    let mut change = recorded.change();
    match change {
        LogChange::Append([(first, _), ..])
            if next_index(database)?.is_some_and(|next| next != *first) =>
        {
            return Ok(false);
        }
        // A removal from index 0 is a purge. Skip it if the stored state has not applied all of those entries, because
        // it still needs them.
        LogChange::Remove { from: 0, to }
            if last_entry::applied(database)?.is_none_or(|applied| applied.index < to) =>
        {
            change = LogChange::None;
            rows.retain(|row| row.table != METADATA || row.key != PURGED);
        }
        _ => {}
    }
    rows.push(write_number_row(record.number));
    tables::write(database, change, &rows)?;
    Ok(true)
}

/// The index of the next entry; `None` if any index is acceptable.
fn next_index(database: &Database) -> Result<Option<u64>, Error> {
    if let Some((last, _)) = tables::last(database)? {
        return Ok(Some(last + 1));
    }
    let purged = tables::row(database, METADATA, PURGED)?;
    let purged = purged.and_then(|id| serde_json::from_slice::<Option<LogId>>(&id).ok().flatten());
    Ok(purged.map(|purged| purged.index + 1))
}

/// Records the last lost entry, and restores the member's identity and vote from the `newest` WAL record.
pub(super) fn record_loss(
    database: &Database,
    newest: &Record,
    last: Option<LogId>,
) -> io::Result<()> {
    let stored_vote = tables::row(database, METADATA, VOTE).map_err(tables::to_io_error)?;
    let mut rows = Vec::new();
    for (key, value) in newest.unpack().member_metadata {
        // A member whose vote went backward could vote twice in one term.
        if key == VOTE && !is_later(&value, stored_vote.as_deref()) {
            continue;
        }
        rows.push(Row { table: METADATA.to_owned(), key, value: Some(value) });
    }
    rows.push(metadata_row(LOST, &last)?);
    tables::write(database, LogChange::None, &rows).map_err(tables::to_io_error)
}

fn is_later(vote: &[u8], stored: Option<&[u8]>) -> bool {
    let vote_of = |value: &[u8]| serde_json::from_slice::<Vote>(value).ok();
    vote_of(vote) > stored.and_then(vote_of)
}
