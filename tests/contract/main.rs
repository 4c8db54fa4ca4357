//! What the product promises, tried with the real programs, git and curl. `cargo test` runs these tests.
//!
//! They cover each promise once, and need no further tools. Unusual situations belong in the suites `server`, `eccfg`
//! and `cluster`, which `cargo end-to-end` runs.

#[path = "../fixture/mod.rs"]
#[allow(dead_code, unused_imports, reason = "each suite uses a part")]
mod fixture;

mod commands;
mod daemon;
mod failures;
mod pages;
mod stored;
