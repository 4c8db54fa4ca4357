//! Properties of random logs.

mod commands;
pub(crate) mod fixtures;
mod requests;
