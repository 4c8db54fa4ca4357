//! Decides whether a change may enter a repository, and builds the changes that the server creates itself. All
//! functions block, so higher layers call them from blocking threads.
//!
//! | module | purpose |
//! |---|---|
//! | `push_rules` | checks the refs and objects of a push, and asks `policy` who may make it |
//! | `checks` | validates the mail server's configuration, and compares revisions by meaning |
//! | `secrets` | finds, checks and decrypts encrypted files |
//! | `proposals` | changes that wait for approvals or for a time |
//! | `prepare` | builds the commits that the server creates itself |
//! | `settings` | loads the active settings from the history of `global` |
//! | `store` | applies the changes in the log to the repositories |
//!
//! A check that cannot accept a pack or a ref fails with the error that a repository has for that.
//!
//! Invariant: checking or preparing a change moves no ref and publishes no object. New objects stay in a quarantine
//! until [`ConfigStore`] applies the change.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod checks;
pub mod prepare;
pub mod proposals;
mod push_rules;
pub mod secrets;
mod settings;
mod store;

pub use checks::{
    ClusterFacts, Findings, InspectionRequest, MAX_ANALYSIS_BYTES, MAX_DIRECTORY_BYTES,
    MAX_FINDINGS, MAX_SITE_BYTES, ScopeNames, SubclusterReport, check_new, check_proposal,
    compare_proposal, compare_revisions, known_nodes, preview_commit, readers_in_release,
    scope_names, summarize_proposal, summarize_revisions,
};
pub use ecconfigd_validation::FileReaders;
pub use prepare::{ImportedHistory, NewFiles, PreparedChange, SavedFile};
pub use push_rules::{
    MAX_TREE_SIZE_CACHE_BYTES, OtherAuthorRevisions, PushPart, PushValidation, Pusher, Verdict,
    authorize_creation, entry_rejection_reason, is_ordinary_ref, measure_running,
    targets_live_config, validate_push,
};
pub use settings::{
    active_settings, is_settings_only, may_change_rules, settings_at, settings_on_disk,
};
pub use store::ConfigStore;
