//! Finds the effective value of an option in a scope, by the mail server's fallback rules.
//!
//! | file | content |
//! |---|---|
//! | `query`, `locate` | the words of a query, and the stanzas that they name |
//! | `resolver`, `pattern` | which stanzas apply to a scope, and the regular expressions of domains and hosts |
//! | `chain` | the order of these stanzas, the scopes in which an option is valid, and defaults |
//! | `answer`, `notes`, `sharing` | the answer for users, grouped over nodes |
//!
//! The rules come from the vendor's manuals. Where these are silent or disagree, one reading gives the value and each
//! other reading is a [`Doubt`].

mod answer;
mod chain;
mod locate;
mod notes;
mod pattern;
mod query;
mod resolver;
mod sharing;
#[cfg(test)]
mod tests;

pub use chain::{Chain, Doubt, Resolved};
pub use pattern::{DomainPattern, PatternError};
pub use query::{OptionQuery, QueryError, QueryScope};
pub use resolver::Resolver;
pub use resolver::network;

/// The binding and the binding group that exist without a stanza.
const DEFAULT: &str = "default";
