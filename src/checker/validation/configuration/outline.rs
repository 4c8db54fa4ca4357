//! The summary of a file that the cross-file checks work on.

use ecconfigd_evaluate::options::OptionSpec;
use ecconfigd_momentum::config::{Diagnostic, Span};

/// The parts of a file that affect other files or depend on them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outline {
    /// Problems that apply regardless of where the file is included.
    pub problems: Vec<StatementProblem>,
    /// The statements outside any stanza.
    pub top_level: Vec<TopLevel>,
    pub(super) top_level_problems: usize,
}

/// A problem in a statement. `allow_unknown` can suppress it by the statement's name.
#[derive(Clone, Debug)]
pub(crate) struct StatementProblem {
    pub name: Box<str>,
    pub diagnostic: Diagnostic,
}

/// An option or stanza that inherits its scope from the statements that include its file.
#[derive(Clone, Debug)]
pub(crate) struct TopLevel {
    pub name: Box<str>,
    pub span: Span,
    pub known: &'static [OptionSpec],
    pub problem: Option<Box<TopLevelProblem>>,
}

/// A problem that a statement has in every core scope.
#[derive(Clone, Debug)]
pub(crate) struct TopLevelProblem {
    pub diagnostic: Diagnostic,
    /// Whether it is also a problem if the file is included in a module's stanza.
    pub applies_in_modules: bool,
}

/// Whether this is both a stanza and an option that refers to such a stanza.
pub(super) fn is_reference(spec: &OptionSpec) -> bool {
    ["binding_group", "pathway"].contains(&spec.name)
}

impl Outline {
    /// The approximate memory usage, in bytes.
    pub fn size(&self) -> usize {
        /// The estimated heap size of a short string in bytes, including allocator overhead.
        const TEXT: usize = 32;
        self.problems.len() * (size_of::<StatementProblem>() + 4 * TEXT)
            + self.top_level.len() * (size_of::<TopLevel>() + TEXT)
    }
}
