//! Authorization, as pure functions of the settings and of facts that the caller supplies.
//!
//! | file | decision |
//! |---|---|
//! | [`approval`] | whether a change needs approval, and who may give it |
//! | [`writers`] | who may change which files |
//! | [`signatures`] | which commit signatures are trusted |
//! | [`roles`] | what accounts, nodes and anonymous clients may access |
//! | `change` | applies the first three to a change to the live configuration |
//!
//! Invariant: a change is authorized by the settings that applied before it, and every denial is a
//! [`PolicyRejection`]. The crate does no I/O and reads no clock.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod approval;
mod change;
mod rejection;
pub mod roles;
pub mod signatures;
pub mod writers;

pub use change::{ChangeSource, ConfigChange, authorize_deletion};
pub use rejection::PolicyRejection;
