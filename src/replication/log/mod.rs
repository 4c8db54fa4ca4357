//! The log of this member on disk: the entries that openraft appends, the vote, and the rows of the
//! state machine.
//!
//! [`LogStore`] is what openraft calls. Below it, [`Database`] is one redb file (`tables`) and a journal
//! of its newest writes beside it (`journal`, `journal_record`). Each write goes to both at the same time,
//! so that `open` can replay what the database has lost. [`LeaderAppend`] lets a leader send entries to
//! the other members while its own disk writes them.

pub(super) mod checksum;
mod committed;
pub(super) mod database;
pub(super) mod entry_cache;
pub(super) mod file_identity;
pub(super) mod journal;
pub(super) mod journal_record;
pub(super) mod last_entry;
pub(super) mod leader_append;
pub(super) mod open;
mod replay;
mod space_reserve;
pub(super) mod store;
pub(super) mod tables;

pub(super) use committed::CommittedEntries;
pub(super) use database::{Database, IDENTITY, fact};
pub(super) use file_identity::FileIdentity;
pub(super) use last_entry::{APPLIED, LOST};
pub(super) use leader_append::LeaderAppend;
pub(super) use open::{IfDamaged, discard, open_or};
pub(super) use store::{LogStore, last_log_id, packs};
pub(super) use tables::Row;
