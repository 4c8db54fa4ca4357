//! The command line: its definition, aliases, help and completion, and the paths and revisions in its arguments.

pub mod args;
pub mod caller_files;
pub mod completion;
pub mod global_options;
pub mod help;
pub mod normalize;
pub mod paths;
pub mod requirement;
pub mod secret_editor;
pub mod selection;
pub mod time;
