//! Requests from `ecconfigd` subcommands to the log on the same host.

mod client;
mod cut;
mod request;
mod settings;

pub use client::HostClient;
pub use cut::Cut;
pub use request::HostError;
pub(crate) use request::{HostRequest, execute};
