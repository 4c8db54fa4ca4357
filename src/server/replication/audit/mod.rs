//! The audit log on this member: its files, queries, and the import of notes.

mod files;
pub(crate) mod notes;
mod query;

pub(crate) use files::AuditFiles;
pub use query::AuditLog;
pub(crate) use query::read_or_repair;
