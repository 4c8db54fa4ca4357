//! Validates the mail server's configuration, with the same result for `eccfg check`, commits, pushes and editors.
//!
//! | file | content |
//! |---|---|
//! | `format` | which files are checked, and as what |
//! | `options` | the options and stanzas that the manuals describe |
//! | `configuration`, `foreign` | what is wrong with the mail server's own files, and with those of other programs |
//! | `examine` | what can be said of one file by itself; it may be kept for as long as the content stays |
//! | `site` | the files of a subcluster together with those of `global`, as a node has them |
//! | `judge` | what a change brings, and what it breaks elsewhere |
//! | `drift` | where a mail server runs with other options than its files have |
//! | `report`, `render` | the result, for people and for programs |
//!
//! Invariant: a report depends only on the content that the caller supplies ([`Files`]), on the stanza `validation` of
//! the settings, and, for certificates, on the date. Nothing here reads a file.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod configuration;
mod drift;
mod examine;
mod foreign;
mod format;
mod judge;
pub mod options;
mod render;
mod report;
mod site;
#[cfg(test)]
mod tests;

pub use drift::{DriftedOption, EDITS_FILE, RUNNING_FILE, drifted_options};
pub use examine::{Examined, examine, examine_size};
pub use format::Format;
pub use judge::{judge, judge_all};
pub use render::{Content, Look, ReportFormat, human, human_in};
pub use report::{FileDiagnostic, Report, counted};
pub use site::{Files, RestartNeeded, Site, may_need_restart, restarts};
