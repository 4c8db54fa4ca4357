//! The command line: its definition, alternative spellings, help, completion, and the paths and revisions in it.

pub mod args;
pub mod caller_files;
pub mod completion;
pub mod help;
pub mod paths;
pub mod selection;
pub mod spelling;
