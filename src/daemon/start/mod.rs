//! What the server, and each command that changes its files, needs before it can work.

pub(super) mod backoff;
pub(super) mod first_start;
mod initial_accounts;
pub(super) mod lock;
pub(super) mod opened_state;
pub(super) mod state_directory;
pub(super) mod system_limits;
pub(super) mod user;

use std::fs;

use ecconfigd_base::layout::Layout;
use ecconfigd_momentum::ClusterBoot;

/// The name that cluster.boot gives this server, or else its host name.
pub(crate) fn cluster_name(layout: &Layout) -> String {
    let host = nix::unistd::gethostname().unwrap_or_default();
    let host = host.to_string_lossy().to_ascii_lowercase();
    let boot = fs::read_to_string(layout.cluster_boot()).ok();
    let boot = boot.and_then(|text| ClusterBoot::parse(&text).ok());
    match boot.and_then(|boot| boot.node_name) {
        Some(name) => name,
        None if host.is_empty() => "localhost".into(),
        None => host,
    }
}
