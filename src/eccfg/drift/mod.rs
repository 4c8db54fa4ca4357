//! Drift: where a node is not as its revision says.
//!
//! | file | what it knows |
//! |---|---|
//! | `local_edits`, `saved_edits` | which files were edited and not committed, and how the server gets their patch |
//! | `running_options` | with which other options the mail server runs |
//! | `restore` | how edits are undone, if administrators want that |

mod local_edits;
mod restore;
mod running_options;
mod saved_edits;

pub use local_edits::local_edits;
pub use restore::restore_files;
pub use running_options::{compare_running, running_differences};
pub use saved_edits::save_edits;
