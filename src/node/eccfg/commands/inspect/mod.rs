//! Commands that show files, changes and history.

pub mod access;
pub mod blame;
pub mod cat;
pub mod check;
pub mod diff;
pub mod effective_diff;
pub mod eval;
pub mod grep;
pub mod info;
pub mod log;
pub mod ls;
pub mod node_diff;
pub mod status;
