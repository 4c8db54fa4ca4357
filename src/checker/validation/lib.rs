//! Validates the mail server's configuration, with the same result for `eccfg check`, commits, pushes and editors.
//!
//! It reads the configuration as `ecconfigd_evaluate` builds it.
//!
//! | file | content |
//! |---|---|
//! | `format` | determines a file's format from its path |
//! | `configuration`, `foreign` | checks of the mail server's configuration files, and of other formats |
//! | `analyze` | analyzes one file in isolation; the result can be cached by content |
//! | `inspect` | the queries of `eccfg eval` and `eccfg files` |
//! | `site` | cross-file checks of a subcluster together with `global`, as a node sees them |
//! | `change` | reports the problems that a change introduces |
//! | `clear_text` | reports private keys and passwords that are committed in clear text |
//! | `drift` | compares a mail server's running configuration with its files |
//! | `report`, `render` | the result, and its output formats |
//!
//! Invariant: a report depends only on the content that the caller supplies ([`Files`]), on the `validation` stanza of
//! the settings and, for certificates, on the date. The crate does not read files.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod analyze;
mod change;
mod clear_text;
mod configuration;
mod drift;
mod foreign;
mod format;
mod inspect;
mod removed_peers;
mod render;
mod report;
mod site;
#[cfg(test)]
mod tests;

pub use analyze::{FileAnalysis, analyze, analyze_oversized};
pub use change::{replaced_shared_files, validate_all, validate_change};
pub use clear_text::{MAX_KEY_SEARCH, has_new_private_key, new_clear_text};
pub use drift::{
    DriftedOption, EDITS_FILE, RUNNING_FILE, RunningTooLarge, drifted_options,
    running_configuration, running_differences,
};
pub use foreign::KeyFileSummary;
pub use format::{Format, MAX_CONFIGURATION};
pub use inspect::{
    ComparedNode, FileReaders, InspectionError, SiteQuery, UnknownNode, effective_diff,
    file_readers, inspect, inspect_change, inspect_nodes, origins_to_blame, profile_of,
};
pub use render::{
    Content, MAX_LISTED, ReportFormat, TextStyle, human, human_styled, json as report_json,
};
pub use report::{FileDiagnostic, Report, counted};
pub use site::{
    Files, FollowUps, LoadSummary, RestartNeeded, Site, UnusedFile, is_read_only_at_start,
    may_need_restart, restarts, restarts_of, smtp_listeners,
};
