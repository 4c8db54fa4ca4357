//! The version of the running program.
//!
//! Only the programs in `src/bin` are compiled with the commit ID. If a library crate contained it, every commit
//! would rebuild the whole workspace.

use std::sync::OnceLock;

/// The release number, such as `1.0.0`.
pub const NUMBER: &str = env!("CARGO_PKG_VERSION");

static FULL: OnceLock<&str> = OnceLock::new();

/// Records the version that `src/build.rs` determined, in the form that [`full`] returns. Call it first in `main`.
pub fn init(full: &'static str) {
    FULL.get_or_init(|| full);
}

/// The release number with the commit as SemVer build metadata, such as `1.0.0+7db2718`. Without a commit
/// it is the same as [`NUMBER`].
pub fn full() -> &'static str {
    FULL.get().copied().unwrap_or(NUMBER)
}

/// The first seven digits of the commit ID. Empty if the program was not built from a git checkout.
pub fn commit() -> &'static str {
    full().split_once('+').map_or("", |(_, commit)| commit)
}
