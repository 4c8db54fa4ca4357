//! The audit log. Its records are in files on each member, and the state has only an index of those files.

mod events;
mod index;

pub use events::{AuditEvent, describe};
pub use index::{AuditAppend, AuditFile, AuditIndex};
