//! The replicated state with openraft's metadata, and its snapshots.

use std::io;
use std::ops::Deref;

use ecconfigd_base::state_format;
use ecconfigd_state::{LogHistory, State};
use openraft::EntryPayload;
use serde::{Deserialize, Serialize};

use crate::log::{APPLIED, Database, RAFT_STATE, Row};
use crate::raft::{LogId, Membership, RaftEntry};

/// The key in [`RAFT_STATE`] for the applied membership.
pub(crate) const MEMBERSHIP: &str = "membership";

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
    /// The format of `state`. It comes first, so that a member that is too old fails on the number.
    #[serde(deserialize_with = "state_format::deserialize_known")]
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

/// Adds an entry to the running hash. The random ID of a request stands for its content, which another version of the
/// program could serialize differently.
pub(crate) fn record_entry(history: &mut LogHistory, entry: &RaftEntry) {
    let leader = entry.log_id.leader_id;
    let mut identity = vec![leader.term, leader.node_id];
    match &entry.payload {
        EntryPayload::Blank => {}
        EntryPayload::Normal(proposal) => identity.push(proposal.request.id.nonce),
        EntryPayload::Membership(membership) => {
            identity.extend(membership.nodes().map(|(id, _)| *id).chain(membership.voter_ids()));
        }
    }
    history.record(entry.log_id.index, &identity);
}

impl AppliedState {
    /// Loads the state from the database. Blocks.
    ///
    /// # Errors
    /// If this version cannot deserialize a row.
    pub(crate) fn load(database: &Database) -> io::Result<Self> {
        Ok(Self {
            applied: database.row(RAFT_STATE, APPLIED)?.flatten(),
            membership: database.row(RAFT_STATE, MEMBERSHIP)?.unwrap_or_default(),
            state: State::from_rows(|table| database.rows(table))?,
        })
    }

    /// The index of the last applied entry; 0 if there is none.
    pub(crate) fn applied_index(&self) -> u64 {
        self.applied.map_or(0, |id| id.index)
    }

    /// The rows that differ from `before`, from which this state was derived.
    pub(super) fn take_changed(&mut self, before: &Self) -> io::Result<Vec<Row>> {
        let mut rows = vec![Row::new(RAFT_STATE, APPLIED, Some(&self.applied))?];
        if self.membership != before.membership {
            rows.push(Row::new(RAFT_STATE, MEMBERSHIP, Some(&self.membership))?);
        }
        rows.extend(self.state.take_changed_rows()?);
        Ok(rows)
    }
}
