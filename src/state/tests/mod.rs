//! Properties of random logs.

mod commands;
mod requests;
