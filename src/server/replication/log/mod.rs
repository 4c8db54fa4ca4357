//! Local storage for the raft log: the entries, the vote, and the rows of the state machine.
//!
//! [`LogStore`] implements openraft's interface. Below it, [`Database`] is a redb file (`tables`) with a write-ahead
//! log (`wal`, `wal_record`). Each write goes to both in parallel, so that `open` can replay what the database has
//! lost. [`AppendQueue`] lets a leader replicate entries while it is still writing them.

pub(super) mod append_queue;
pub(super) mod checksum;
mod committed;
pub(super) mod database;
pub(super) mod entry_cache;
pub(super) mod file_identity;
pub(super) mod last_entry;
pub(super) mod newer;
pub(super) mod open;
mod read_only;
mod replay;
mod space_reserve;
pub(super) mod store;
pub(super) mod tables;
pub(super) mod wal;
pub(super) mod wal_record;

pub(super) use append_queue::AppendQueue;
pub(super) use committed::CommittedEntries;
pub(super) use database::{Database, IDENTITY, metadata_row};
pub(super) use file_identity::FileIdentity;
pub(super) use last_entry::{APPLIED, LOST, RAFT_STATE};
pub(super) use open::{IfDamaged, open_or};
pub(super) use read_only::{read_checkpoint, read_intact};
pub(super) use store::{LogStore, large_packs_of, last_log_id};
pub(super) use tables::Row;
