//! Brings repositories on this disk back to what the log has led to, after damage or manual changes.
//!
//! [`Repairer`] checks repositories at the start, when somebody cannot read one, and when an
//! administrator asks for it, and `scrub` reads everything once a day.
//! `restore` has the steps that bring one repository back. The state machine takes them, too, when it cannot
//! apply an entry.

mod check;
mod restore;
mod scrub;

pub(super) use check::{Repairer, compare_on_all_members};
