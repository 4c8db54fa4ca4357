//! Authorization, as pure functions of the settings and of facts that the caller supplies.
//!
//! | file | decision |
//! |---|---|
//! | [`approval`] | whether a change needs approval |
//! | [`risks`] | whether the risks of a change are acknowledged |
//! | [`proposal`] | who may approve, and which approvals still count |
//! | [`schedule`] | whether a scheduled change is deployed or cancelled |
//! | [`writers`] | who may change which files |
//! | [`access`] | whether an account, a node or an anonymous client may make a request |
//! | `actor` | what an account or a token that is limited to subclusters may do |
//! | [`tokens`] | what an API token may not do, although its account may |
//! | [`roles`] | which branches and directories a push may update, and whether the shared password is valid |
//! | [`running`] | how much nodes may store on the `running` branch |
//! | `accounts` | which changes to accounts need root on a server |
//! | `change` | applies approval and writers to a change to the live configuration |
//! | `explain` | shows which rules decide about one file |
//! | `lifecycle` | applies them to creating, deleting and importing a subcluster |
//!
//! Invariant: a change is authorized by the settings that applied before it, and every denial is a
//! [`PolicyRejection`]. The crate does no I/O and reads no clock.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod access;
mod accounts;
mod actor;
pub mod approval;
mod change;
mod explain;
mod lifecycle;
#[cfg(test)]
mod pattern_tests;
pub mod proposal;
mod rejection;
pub mod risks;
pub mod roles;
pub mod running;
pub mod schedule;
pub mod tokens;
pub mod writers;

pub use accounts::{authorize_account_change, password_known_to};
pub use change::{ChangeSource, ConfigChange, have_same_rules};
pub use explain::explain;
pub use lifecycle::{NewSubcluster, authorize_deletion, authorize_import};
pub use rejection::PolicyRejection;
