//! Determines the ID of the last entry that a log has ever had.

use redb::{Database, Error};
use serde::Deserialize;

use super::database::LogChange;
use super::store::PURGED;
use super::tables::{self, METADATA, Row};
use crate::raft::LogId;

/// The metadata key for the ID of the last entry that this log has lost.
pub(crate) const LOST: &str = "lost";
/// The table and key of the row with the ID of the last applied entry.
pub(crate) const APPLIED: (&str, &str) = ("state", "applied");

/// The only field of an entry that is needed here.
#[derive(Deserialize)]
struct EntryId {
    log_id: LogId,
}

/// The last entry that a write refers to.
pub(super) fn of_write(change: LogChange<'_>, rows: &[Row]) -> Option<LogId> {
    let last = match change {
        LogChange::Append(entries) => entries.last().and_then(|(_, entry)| of_entry(entry)),
        _ => None,
    };
    let of_row = |row: &Row| of_value(&row.table, &row.key, row.value.as_deref()?);
    rows.iter().map(of_row).fold(last, Option::max)
}

/// The last entry that a database refers to.
pub(super) fn of_database(database: &Database) -> Result<Option<LogId>, Error> {
    let last = tables::last(database)?.and_then(|(_, entry)| of_entry(&entry));
    let rows = [(METADATA, PURGED), (METADATA, LOST)];
    let known =
        rows.into_iter().try_fold(last, |last, row| Ok::<_, Error>(last.max(at(database, row)?)));
    Ok(known?.max(applied(database)?))
}

/// The last entry that the state machine has applied.
pub(super) fn applied(database: &Database) -> Result<Option<LogId>, Error> {
    at(database, APPLIED)
}

fn at(database: &Database, (table, key): (&str, &str)) -> Result<Option<LogId>, Error> {
    let value = tables::row(database, table, key)?;
    Ok(value.and_then(|value| of_value(table, key, &value)))
}

fn of_entry(entry: &[u8]) -> Option<LogId> {
    Some(serde_json::from_slice::<EntryId>(entry).ok()?.log_id)
}

fn of_value(table: &str, key: &str, value: &[u8]) -> Option<LogId> {
    match (table, key) {
        APPLIED | (METADATA, PURGED | LOST) => serde_json::from_slice(value).ok()?,
        _ => None,
    }
}
