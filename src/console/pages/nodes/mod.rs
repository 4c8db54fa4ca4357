//! The pages about nodes.

pub(super) mod actions;
mod configuration;
pub(super) mod detail;
mod drift;
pub(super) mod list;
mod machine;
