//! Restores local repositories to the replicated state after damage or manual changes.
//!
//! [`Repairer`] checks repositories at startup, after a failed read, when `boot` has moved on disk, and on an
//! administrator's request. `scrub` reads everything once a day.
//! `restore` repairs one repository, and the state machine also uses it when it cannot apply an entry.

mod check;
mod restore;
pub(crate) mod retained;
mod scrub;

pub(super) use check::{Repairer, compare_on_all_members};
