//! The HTTP API: parses a request, calls `control`, and formats the response.
//!
//! `service` logs each request and turns errors into responses, `auth` authenticates it, and `endpoints` authorizes
//! and handles it. `request` has the checks and body readers that several routes share.
//!
//! Invariant: nothing but the health checks (and the metrics, for the networks that the settings name) is served before
//! authentication, and a cached file or a poll is served from memory, without waiting for a thread or a writer.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod auth;
mod endpoints;
#[doc(hidden)]
pub mod fuzzing;
mod metrics;
mod request;
mod request_log;
mod service;

pub use self::service::Server;
