//! Who may do what, as functions of the settings and of facts that the caller has gathered.
//!
//! | file | decision |
//! |---|---|
//! | [`approval`] | whether a change needs approval, and who may give it |
//! | [`writers`] | who may change which files |
//! | [`signatures`] | whose signature counts |
//! | [`roles`] | what accounts, nodes and anonymous clients may access |
//! | `change` | applies the first three to a change of the live configuration |
//!
//! Invariant: a change is authorized by the settings that applied before it, and every "no" is a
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
