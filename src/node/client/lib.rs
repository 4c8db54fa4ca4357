//! The client for the configuration server: a persistent HTTP connection over TLS, and this machine's trust store.
//!
//! | module | what it does |
//! |---|---|
//! | `remote`, `heads`, `secrets`, `tokens` | [`Remote`] and its API requests |
//! | `health` | requests `/livez` and `/readyz` |
//! | `redaction` | removes a node's secrets from its reports and saved files |
//! | `git` | fetches and pushes packs |
//! | `http` | connects, sends, retries, and decodes error responses (`problem`) |
//! | [`trust`] | pinned keys, certificate authorities, and the members learned from a trusted server |
//!
//! Invariant: no request is sent to a server before its certificate is verified, and text from a server is sanitized
//! before it enters an error. Every call blocks and has a timeout. Nothing here prints.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod credentials;
mod error;
mod git;
mod heads;
mod health;
mod http;
mod limits;
mod redaction;
mod remote;
mod sanitize;
mod secrets;
pub mod state_directory;
mod tokens;
pub mod trust;

pub use credentials::{Credentials, PASSWORD_VARIABLE, PasswordSource, TOKEN_VARIABLE};
pub use ecconfigd_api::SubclusterHead;
pub use error::{ConnectionError, Error, LocalError};
pub use git::TransferProgress;
pub use git::joint_push::BootUpdate;
pub use git::push::PushResult;
pub use git::small_packs::combine_small_packs;
pub use heads::{HeadsQuery, HeadsResponse, WaveEntry};
pub use health::{HEALTH_TIMEOUT, Health, check_health};
pub use http::dial::probe_certificate;
pub use http::local::{LocalHttpError, get_local};
pub use http::problem::{ServerRejection, ServerRejectionKind};
pub use http::request::percent_encode;
pub use redaction::{RedactedFile, RedactedReport, Redactor, RetiredSecrets};
pub use remote::{ConnectOptions, NodeList, Remote, SaveResult};
pub use sanitize::sanitize;
pub use tokens::TokenClient;
pub use trust::{TrustCommand, TrustError};
