//! Tells a log that a newer version has written from a damaged one.
//!
//! An entry or a row that matches its checksum is exactly what some version wrote. If this version cannot read it,
//! repairing the log or recovering without it would lose acknowledged changes.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_state::State;

use crate::log::{APPLIED, RAFT_STATE, Row, read_intact};
use crate::raft::{LogId, Membership, RaftEntry};
use crate::state_machine::state::MEMBERSHIP;

/// The log has intact content that this version cannot read. A restart does not help.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.to_message())]
pub struct NewerLog {
    path: PathBuf,
    cause: io::Error,
}

impl ToMessage for NewerLog {
    fn to_message(&self) -> Message {
        Message::new(format!(
            "replication log {} was written by a newer ecconfigd",
            self.path.display()
        ))
        .detail(format!("this version cannot read it: {}", self.cause))
        .note("the log was not changed")
        .hint("reinstall the newer version")
    }
}

/// Checks that this version can read everything in the log that is intact. Call it with the server's lock held, and
/// before anything opens the log. Writes nothing. Blocks.
///
/// # Errors
/// If an intact entry or row is unknown. Damage is not an error here.
pub fn check_log_is_readable(layout: &Layout) -> Result<(), NewerLog> {
    let path = layout.cluster_log();
    let mut unknown = None;
    let rows = read_intact(&path, |entry| {
        if unknown.is_none() {
            unknown = serde_json::from_slice::<RaftEntry>(entry).err();
        }
    });
    let checked = match unknown {
        Some(error) => Err(error.into()),
        None => check_rows(rows),
    };
    checked.map_err(|cause| NewerLog { path, cause })
}

/// Fails if this version cannot parse one of the rows, or does not know its table.
fn check_rows(rows: Vec<Row>) -> io::Result<()> {
    let mut tables: BTreeMap<String, Vec<(String, Vec<u8>)>> = BTreeMap::new();
    for Row { table, key, value } in rows {
        let Some(value) = value else { continue };
        match (table.as_str(), key.as_str()) {
            (RAFT_STATE, APPLIED) => {
                serde_json::from_slice::<Option<LogId>>(&value)?;
            }
            (RAFT_STATE, MEMBERSHIP) => {
                serde_json::from_slice::<Membership>(&value)?;
            }
            _ => tables.entry(table).or_default().push((key, value)),
        }
    }

    // The state takes out each table that it knows, which leaves the unknown ones.
    let unread = RefCell::new(tables);
    State::from_rows(|table| unread.borrow_mut().remove(table).unwrap_or_default())?;
    // The next snapshot would silently lack such a table.
    match unread.into_inner().into_keys().next() {
        Some(table) => Err(io::Error::other(format!("unknown table {table:?}"))),
        None => Ok(()),
    }
}
