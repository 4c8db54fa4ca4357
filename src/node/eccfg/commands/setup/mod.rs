//! Commands that connect a node or a user to its servers.

pub mod adopt;
pub mod bootstrap;
pub mod checkout;
mod cluster_boot_file;
mod enrollment;
mod found_files;
pub mod join;
pub mod login;
mod packaged;
pub mod password;
pub mod register;
pub mod relocate;
pub mod takeover;
pub mod trust;
pub mod units;
