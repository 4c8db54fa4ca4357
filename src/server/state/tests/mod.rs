//! Properties of random logs.

mod chains;
mod commands;
pub(crate) mod fixtures;
mod requests;
