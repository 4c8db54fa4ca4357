//! The audit log. Its records are in files on each member, and the state has only an index of those files.

mod events;
mod index;
pub(crate) mod rate;

pub use events::{AuditEvent, describe};
pub use index::{AuditAppend, AuditFile, AuditIndex};
