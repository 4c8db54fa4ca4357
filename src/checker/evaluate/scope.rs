//! The scope in which a statement takes effect.

use crate::options::{OptionScope, OptionSpec};

/// The scope of an option or stanza, which decides what the option table allows there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum StatementScope {
    /// Inherited from the statements that include the file.
    TopLevel,
    /// A documented stanza.
    Stanza(OptionScope),
    /// An undocumented stanza.
    Unknown,
}

impl StatementScope {
    /// Whether this is, or is likely to be, a scope of the core server rather than a module.
    pub fn is_core(self) -> bool {
        match self {
            Self::TopLevel => true,
            Self::Stanza(scope) => scope.is_core(),
            Self::Unknown => false,
        }
    }

    /// The scope inside a stanza that is written in this scope. `scope` and `known` are what the option table has for
    /// its name. A core stanza keeps its meaning in any core scope, even where it is misplaced. Any other stanza must
    /// be documented for this place, because modules define their own, which can share a name with a core stanza.
    pub fn of_stanza(self, scope: Option<OptionScope>, known: &[OptionSpec]) -> Self {
        let Some(scope) = scope else { return Self::Unknown };
        let parent = match self {
            Self::TopLevel => OptionScope::Global,
            Self::Stanza(parent) => parent,
            Self::Unknown => return Self::Unknown,
        };
        let is_documented = known.iter().any(|spec| spec.scopes.contains(&parent));
        if is_documented || (self.is_core() && scope.is_core()) {
            Self::Stanza(scope)
        } else {
            Self::Unknown
        }
    }
}
