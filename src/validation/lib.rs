//! Is the configuration of a subcluster valid? One answer for `eccfg check`, commits, pushes and editors.
//!
//! | file | what it knows |
//! |---|---|
//! | `format` | which files are checked, and as what |
//! | `options` | the options and stanzas that the manuals describe |
//! | `configuration`, `foreign` | what is wrong with the mail server's own files, and with those of other programs |
//! | `examine` | what can be said of one file by itself; it may be kept for as long as the content stays |
//! | `site` | the files of a subcluster together with those of `global`, as a node has them |
//! | `judge` | what a change brings, and what it breaks elsewhere |
//! | `settings`, `policy`, `node_settings`, `rollout_settings` | `ecconfigd.conf` of `global`; what administrators have decided there about the checks, the nodes and the way of revisions to them |
//! | `access_settings`, `commit_rules` | and about what nodes may open, who may change which files, who has to approve, and whose signature counts |
//! | `notification_settings` | and about who is told of what |
//! | `drift` | where a mail server runs with other options than its files have |
//! | `report`, `render` | the result, for people and for programs |
//!
//! Nothing here reads a file: whoever asks hands over the content ([`Files`]).

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod access_settings;
mod commit_rules;
mod configuration;
mod drift;
mod examine;
mod foreign;
mod format;
mod judge;
mod node_settings;
mod notification_settings;
pub mod options;
mod policy;
mod render;
mod report;
mod rollout_settings;
mod settings;
mod site;
#[cfg(test)]
mod tests;

pub use access_settings::AccessSettings;
pub use commit_rules::CommitRules;
pub use drift::{DriftedOption, EDITS_FILE, RUNNING_FILE, drifted_options};
pub use examine::{Examined, examine, examine_size};
pub use format::Format;
pub use judge::{judge, judge_all};
pub use node_settings::NodeSettings;
pub use notification_settings::read_receivers;
pub use policy::{Action, Policy};
pub use render::{Content, Look, ReportFormat, human, human_in};
pub use report::{FileDiagnostic, Report, counted};
pub use rollout_settings::{MAX_BAKE, read_groups, read_plan, requested_plan};
pub use settings::SETTINGS_FILE;
pub use site::{Files, RestartNeeded, Site, may_need_restart, restarts};
