//! The node agent: pulls a revision, checks it, has the mail server confirm it, reverts it if that fails, and
//! reports the result. `ecconfigd_fleet` makes the decisions.
//!
//! | module | purpose |
//! |---|---|
//! | `context`, `event`, `error` | what the agent needs from the program that runs it, and what it reports back |
//! | `pull`, `preview`, `watch` | one update, its dry run, and an update for each new revision |
//! | `heads`, `assignment`, `secrets` | poll the server, and fetch a release |
//! | `update`, `reconcile`, `checkout`, `run`, `lock` | carry out an update |
//! | `monitor` | check the mail server between updates, and revert without a server |
//! | `mail_server`, `probe` | check the files, have them loaded, and test the result |
//! | `report`, `drift`, `rejection`, `redaction` | what the node reports, without its secrets |
//! | `doctor` | tests the assumptions about the mail server, and changes nothing |
//! | `node`, `state` | what the agent knows about the node, and what it stores there |
//!
//! Invariant: a revision that the check or the mail server rejects does not stay live. The agent neither prints nor
//! prompts: it passes each [`AgentEvent`] to its [`AgentHost`], which `tests/architecture.rs` enforces.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod assignment;
mod checkout;
mod context;
pub mod doctor;
mod drift;
mod error;
mod event;
mod heads;
pub mod lock;
mod mail_server;
mod monitor;
mod node;
mod preview;
mod probe;
mod pull;
mod reconcile;
mod redaction;
mod report;
mod run;
pub mod secrets;
mod state;
mod update;
mod watch;

pub use assignment::{checked_out, commits_of};
pub use context::{AgentHost, Context, Login};
pub use drift::{compare_running, expire_scan, record_write};
pub use error::Error;
pub use error::rejection::UpdateRejection;
pub use event::AgentEvent;
pub use heads::{fetch_commit, fetch_newest, fetch_upstream, head_release, request_heads};
pub use mail_server::check::{TREE_VARIABLE, TreeCheck};
pub use mail_server::console::{console_command, has_printed_configuration};
pub use mail_server::reload::{ReloadError, is_enabled as is_reload_enabled, reload_command};
pub use mail_server::shell::{CommandFailure, ShellCommand};
pub use node::environment::NodeEnvironment;
pub use node::identity::NodeIdentity;
pub use node::profile::{ignored_variables, own_profile};
pub use node::settings::settings_at;
pub use preview::preview_pull;
pub use pull::{PullEnd, pull, pull_through_rollout};
pub use redaction::load_redactor;
pub use report::{
    configured_name, is_node_working_copy, is_watch_running, known_name, report_end_of_conflict,
    report_status, send_report,
};
pub use state::{AgentState, first_contact};
pub use update::UpdateMode;
pub use watch::{NewHost, Shutdown, jitter, watch};
