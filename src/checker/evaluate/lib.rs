//! Builds each node's configuration as the mail server does.
//!
//! | file | content |
//! |---|---|
//! | `options` | the options and stanzas that the vendor's manuals document |
//! | `source`, `value` | the statements of one file, which are cached by content, and their values |
//! | `scope` | the scope in which a statement takes effect |
//! | `nodes`, `id_set` | the nodes, their search paths, and sets of nodes |
//! | `search` | finds files along a search path, and loads those that are read |
//! | `tree`, `build` | the merged tree, and how it is built within a budget |
//! | `installed` | the files that nodes install for other services, such as Postfix |
//! | `size` | estimates the memory of a tree |
//! | `assume` | infers nodes from the directories |
//! | `configuration`, `stanza` | queries about files, and about stanzas and options |
//! | `resolve` | the effective value of an option in a scope, by the fallback rules |
//! | `diff` | compares the effective values of two revisions |
//!
//! One tree serves all nodes. A file is expanded once for each stanza that includes it. For each distinct search path,
//! only the includes are followed, and each run of statements between them gets a rank. The highest rank wins.
//!
//! Invariant: the result depends only on the paths, statements and nodes that the caller supplies. The crate reads no
//! files, and text that it cannot evaluate becomes a [`Gap`] instead of being left out.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod assume;
mod build;
mod configuration;
mod diff;
mod id_set;
mod installed;
mod nodes;
pub mod options;
mod resolve;
mod scope;
mod search;
mod size;
mod source;
mod stanza;
#[cfg(test)]
mod tests;
mod tree;
mod value;

pub use assume::NodeWithoutDirectory;
pub use configuration::{
    Configuration, Configurations, FileRead, Gap, GapCause, HiddenFile, Location,
};
pub use diff::{
    BySide, ChangedFile, ChangedFileKind, ChangedValue, ChangedValues, changed_values,
    effective_diff,
};
pub use id_set::IdSet;
pub use installed::InstalledFile;
pub use nodes::{MAIN_FILE, MANAGER_MAIN_FILE, NO_MAIN_FILE, NodeId, NodeProfile, NodeSet, Nodes};
pub use resolve::{
    Chain, DomainPattern, Doubt, OptionQuery, PatternError, QueryError, QueryScope, Resolved,
    Resolver, network,
};
pub use scope::StatementScope;
pub use search::FileLookup;
pub use source::{Source, normalized_argument};
pub use stanza::{MergedOption, MergedStanza, Opening, Setting, TreeKey};
pub use tree::ReadPosition;
pub use value::{SettingValue, normalize};
