//! Determines the ID of the last entry that a log has ever had. Each WAL record has it, so that a member that
//! loses its database knows how far it must catch up before it may vote again.

use redb::{Database, Error};
use serde::Deserialize;

use super::database::LogChange;
use super::store::PURGED;
use super::tables::{self, METADATA, Row};
use crate::raft::LogId;

/// The metadata key for the ID of the last entry that this log has lost.
pub(crate) const LOST: &str = "lost";
/// The table of the rows that the state machine keeps for openraft.
pub(crate) const RAFT_STATE: &str = "state";
/// The key in [`RAFT_STATE`] for the ID of the last applied entry.
pub(crate) const APPLIED: &str = "applied";

/// The only field of an entry that is needed here.
#[derive(Deserialize)]
struct EntryId {
    log_id: LogId,
}

/// The highest entry ID that a write appends, or records in a row as applied, purged or lost.
pub(super) fn of_write(change: LogChange<'_>, rows: &[Row]) -> Option<LogId> {
    let mut last = match change {
        LogChange::Append(entries) => entries.last().and_then(|(_, entry)| of_entry(entry)),
        _ => None,
    };
    for row in rows {
        if let Some(value) = &row.value {
            last = last.max(of_value(&row.table, &row.key, value));
        }
    }
    last
}

/// The last entry that a database refers to.
pub(super) fn of_database(database: &Database) -> Result<Option<LogId>, Error> {
    let last = tables::last(database)?.and_then(|(_, entry)| of_entry(&entry));
    // After a purge, a loss or a snapshot, only these rows may show how far the log has been.
    let purged = of_row(database, METADATA, PURGED)?;
    let lost = of_row(database, METADATA, LOST)?;
    Ok(last.max(purged).max(lost).max(applied(database)?))
}

/// The last entry that the state machine has applied.
pub(super) fn applied(database: &Database) -> Result<Option<LogId>, Error> {
    of_row(database, RAFT_STATE, APPLIED)
}

fn of_row(database: &Database, table: &str, key: &str) -> Result<Option<LogId>, Error> {
    let value = tables::row(database, table, key)?;
    Ok(value.and_then(|value| of_value(table, key, &value)))
}

fn of_entry(entry: &[u8]) -> Option<LogId> {
    Some(serde_json::from_slice::<EntryId>(entry).ok()?.log_id)
}

/// The entry ID in a row; `None` for a row that holds something else.
fn of_value(table: &str, key: &str, value: &[u8]) -> Option<LogId> {
    match (table, key) {
        (RAFT_STATE, APPLIED) | (METADATA, PURGED | LOST) => serde_json::from_slice(value).ok()?,
        _ => None,
    }
}
