//! The replicated state with openraft's metadata, and its snapshots.

use std::io;
use std::ops::Deref;

use ecconfigd_state::State;
use serde::{Deserialize, Serialize};

use crate::log::{APPLIED, Database, Row};
use crate::raft::{LogId, Membership};

/// The table and key of the membership row.
pub(crate) const MEMBERSHIP: (&str, &str) = ("state", "membership");

/// The state as of one log entry.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct AppliedState {
    /// The last entry that was applied.
    pub(crate) applied: Option<LogId>,
    /// The members as of that entry.
    pub(crate) membership: Membership,
    pub(crate) state: State,
}

/// A snapshot on the wire. openraft sends the membership separately, and the git objects are fetched before the
/// snapshot is installed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotManifest {
    /// See [`ecconfigd_base::state_format`].
    pub(crate) format: u32,
    pub(crate) state: State,
}

impl Deref for AppliedState {
    type Target = State;

    fn deref(&self) -> &State {
        &self.state
    }
}

impl From<State> for AppliedState {
    /// The initial state of a log.
    fn from(state: State) -> Self {
        Self { state, ..Self::default() }
    }
}

impl AppliedState {
    /// Loads the state from the database. Blocks.
    ///
    /// # Errors
    /// If this version cannot deserialize a row.
    pub(crate) fn load(database: &Database) -> io::Result<Self> {
        Ok(Self {
            applied: database.row(APPLIED)?.flatten(),
            membership: database.row(MEMBERSHIP)?.unwrap_or_default(),
            state: State::from_rows(|table| database.rows(table))?,
        })
    }

    /// The rows that differ from `before`, from which this state was derived.
    pub(super) fn take_changed(&mut self, before: &Self) -> io::Result<Vec<Row>> {
        let mut rows = vec![Row::new(APPLIED.0, APPLIED.1, Some(&self.applied))?];
        if self.membership != before.membership {
            rows.push(Row::new(MEMBERSHIP.0, MEMBERSHIP.1, Some(&self.membership))?);
        }
        rows.extend(self.state.take_changed_rows()?);
        Ok(rows)
    }
}
