//! HTTP over TLS: who connects, what is asked, who asks, and the answer.
//!
//! A request's way: `accept` takes the connection if `connection_slots` has a place for it,
//! `connection` does the handshake and speaks HTTP, `service` logs the request and turns failures
//! into answers, `auth` finds out who asks, `route` what is asked, and one file for each kind of
//! route answers.
//!
//! What protects the server from clients that ask for too much: `limits` has the numbers, `quota`
//! shares out memory, `work_pool` places for blocking work, `login_throttle` slows down guesses,
//! and `delivery` notices clients that take nothing.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod accept;
mod answer_body;
mod answer_quota;
mod app;
mod auth;
mod caller;
mod conditional;
mod connected_client;
mod connection;
mod connection_slots;
mod console;
mod cross_site;
mod delivery;
mod directory;
mod drain;
mod error;
mod file;
mod file_body;
mod file_cache;
mod fleet;
#[doc(hidden)]
pub mod fuzzing;
mod git;
mod health;
mod host;
mod http2_streams;
mod in_flight;
mod info_refs;
mod json;
mod large_files;
pub mod limits;
mod login_attempts;
mod login_throttle;
mod member_list;
mod members;
mod method;
mod metrics;
mod network;
mod node_identity;
mod node_key;
mod node_list;
mod node_reports;
mod nodes;
mod notifications;
mod own_password;
mod pack_body;
mod password_check;
mod push;
mod push_findings;
mod push_log;
mod push_options;
mod push_report;
mod query;
mod quota;
mod read_ahead;
mod receive_pack;
mod request_body;
mod request_log;
mod response;
mod rollouts;
mod route;
mod saved_files;
mod service;
mod shared_keys;
mod slot_table;
mod socket;
mod spool_body;
mod subclusters;
mod upload;
mod upload_pack;
mod work_pool;

pub use accept::{Acceptor, Listener, Ping};
pub use app::App;
pub use connection_slots::ConnectionSlots;
pub use drain::Drain;
