//! Commands that connect a node to its servers.

pub mod bootstrap;
mod cluster_boot_file;
mod enrollment;
pub mod join;
pub mod password;
pub mod register;
pub mod takeover;
pub mod trust;
