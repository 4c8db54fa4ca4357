//! The version of this build, as `src/build.rs` has determined it.

/// The release number, such as `4.1.0`.
pub const NUMBER: &str = env!("CARGO_PKG_VERSION");

/// The first seven digits of the commit id. Empty if the sources were not a git checkout.
pub const COMMIT: &str = env!("ECCONFIGD_COMMIT");

/// The release number with the commit as SemVer build metadata, such as `4.1.0+7db2718`. Without a commit
/// it is the same as [`NUMBER`].
pub const FULL: &str = env!("ECCONFIGD_VERSION");
