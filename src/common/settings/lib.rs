//! The cluster-wide settings in `global/ecconfigd.conf`, as one type: [`Settings`].
//!
//! | file | content |
//! |---|---|
//! | `stanzas` | every stanza and option, declared once with its values, default and documentation |
//! | `declaration` | the macro and value types for those declarations |
//! | `parse` | the only parser of the file |
//! | `pattern` | which files a `writers` or `approval` rule applies to |
//! | `rule_warnings` | rules that are ambiguous or match nothing |
//! | `freeze` | edits the file to start or end a freeze |
//! | `window` | the syntax of a maintenance window, and which times it includes |
//! | `active` | which version of the file applies if the newest one is invalid |
//! | `reference` | `docs/settings.md` and `eccfg help settings`, generated from the declarations |
//!
//! Invariant: a version of the file applies in full or not at all, so an error never resets a rule to its default.
//! The crate does no I/O and reads no clock.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod active;
mod declaration;
mod freeze;
mod parse;
mod pattern;
mod reference;
mod rule_warnings;
mod stanzas;
mod window;

pub use active::{ActiveSettings, MAX_SEARCHED_REVISIONS, SettingsProblem};
pub use freeze::with_freeze;
pub use parse::{InvalidSettings, MAX_SETTINGS_SIZE};
pub use pattern::RulePattern;
pub use reference::{EXAMPLE_FILE, help_page, reference};
pub use rule_warnings::RuleSurvey;
pub use stanzas::{
    ApprovalSettings, ClusterSettings, EventChannel, EventKind, EventReceiver, GateMode,
    InconclusivePolicy, MAX_PROBE_ENDPOINTS, MAX_PROBE_RECIPIENTS, Mail, MetricsSettings,
    NodeGroup, NodeSettings, PerSubcluster, ProbeSettings, RolloutSettings, Settings,
    ValidationAction, ValidationSettings, Webhook, WriterSettings, is_helo_name, is_probe_address,
    probe_endpoint, wave_percent,
};
pub use window::MaintenanceWindow;

/// The path of the file in a working copy.
pub const SETTINGS_FILE: &str = "global/ecconfigd.conf";
/// The path of the file in the `global` repository.
pub const SETTINGS_NAME: &str = "ecconfigd.conf";
