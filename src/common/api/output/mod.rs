//! The documents that `eccfg` and `ecconfigd` print with `--format json`, unless they print a response of the API.
//! Fields may be added, but never removed or renamed.

mod reports;
mod results;
#[cfg(test)]
mod tests;

pub use self::reports::*;
pub use self::results::*;
