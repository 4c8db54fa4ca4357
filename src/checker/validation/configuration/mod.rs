//! Semantic checks of a single configuration file. They also produce its [`Outline`] for the cross-file checks.
//!
//! | file | checks |
//! |---|---|
//! | `name` | that an option or stanza exists and is valid in its scope |
//! | `value`, `address`, `regex` | the format of values, addresses and regular expressions |
//! | `origin` | whether a file with syntax errors may be another program's |
//! | `duplicates` | options that are set more than once |

mod address;
mod duplicates;
mod name;
mod origin;
mod outline;
mod regex;
#[cfg(test)]
mod tests;
mod value;

use std::hash::{DefaultHasher, Hash, Hasher};

use ecconfigd_momentum::config::{
    self, Diagnostic, OptionAssignment, Stanza, Statement, Value, Word,
};
pub(super) use name::{ScopeSource, wrong_scope};
pub(super) use origin::may_be_foreign;
pub(super) use outline::{Outline, StatementProblem, TopLevel};

use ecconfigd_evaluate::options::{OptionScope, OptionSpec, specs};
use ecconfigd_evaluate::{StatementScope, normalized_argument};

use self::duplicates::SeenOptions;

/// Maximum number of problems reported per file, which bounds the cost of a hostile file.
pub(super) const MAX_PROBLEMS: usize = 100;

/// Maximum number of unknown names per file for which a suggestion is computed.
const MAX_COMPARED_NAMES: usize = 300;

/// Checks a file that has no syntax errors.
pub(super) fn outline<'t>(scope: &'t config::Scope<'t>) -> Outline {
    let mut reader =
        Reader { unknown_names: 0, outline: Outline::default(), settings: SeenOptions::default() };
    reader.check_scope(scope, Parent { context: StatementScope::TopLevel, path: 0 });
    reader.outline
}

struct Reader<'t> {
    unknown_names: usize,
    outline: Outline,
    settings: SeenOptions<'t>,
}

/// The context of a statement.
#[derive(Clone, Copy)]
struct Parent {
    context: StatementScope,
    /// A hash of the names and arguments of all enclosing stanzas.
    path: u64,
}

impl<'t> Reader<'t> {
    fn check_scope(&mut self, scope: &'t config::Scope<'t>, parent: Parent) {
        let block = self.settings.begin_block();
        for statement in &scope.statements {
            match statement {
                Statement::Option(option) => self.check_option(option, parent, block),
                Statement::Stanza(stanza) => self.check_stanza(stanza, parent),
                Statement::Include(_) => {}
            }
        }
    }

    fn check_option(&mut self, option: &'t OptionAssignment<'t>, parent: Parent, block: usize) {
        let name = option.name;
        let known = specs(option.name.text);
        self.check_name(name, Some(&option.value), known, parent.context);
        if parent.context.is_core() {
            self.report(name, address::option(option, known, parent.context));
            self.report(name, regex::option(option, known));
            let repeated = self.settings.add(parent.path, block, option, known);
            self.report(name, repeated);
        }
    }

    fn check_stanza(&mut self, stanza: &'t Stanza<'t>, parent: Parent) {
        let name = stanza.name;
        let known = specs(stanza.name.text);
        self.check_name(name, None, known, parent.context);
        let context = parent.context.of_stanza(OptionScope::named(name.text), known);
        if let (StatementScope::Stanza(scope), Some(argument)) = (context, stanza.argument) {
            self.report(name, address::argument(scope, argument));
            self.report(name, regex::argument(scope, argument));
        }
        let argument =
            stanza.argument.map(|argument| normalized_argument(name.text, argument.text));
        let path = hash(&(parent.path, name.text.to_ascii_lowercase(), argument));
        self.check_scope(&stanza.body, Parent { context, path });
    }

    /// Checks that an option or stanza exists and is valid in its scope. At the top level of a file, the scope depends
    /// on where the file is included, so that check is deferred.
    fn check_name(
        &mut self,
        name: Word<'_>,
        value: Option<&Value<'_>>,
        known: &'static [OptionSpec],
        context: StatementScope,
    ) {
        if known.is_empty() && context != StatementScope::Unknown {
            // Each unknown name is compared with the known ones, which a hostile file could make slow.
            self.unknown_names += 1;
            let problems = self.outline.problems.len() + self.outline.top_level_problems;
            if problems >= MAX_PROBLEMS || self.unknown_names > MAX_COMPARED_NAMES {
                return;
            }
        }
        match context {
            StatementScope::Unknown => {}
            StatementScope::Stanza(scope) => {
                self.report(name, name::in_stanza(name, value, known, scope))
            }
            StatementScope::TopLevel => {
                let problem = name::anywhere(name, value, known).map(Box::new);
                self.outline.top_level_problems += usize::from(problem.is_some());
                if problem.is_some() || known.iter().any(OptionSpec::is_core) {
                    self.outline.top_level.push(TopLevel {
                        name: name.text.into(),
                        span: name.span,
                        known,
                        problem,
                    });
                }
            }
        }
    }

    fn report(&mut self, name: Word<'_>, problems: impl IntoIterator<Item = Diagnostic>) {
        for diagnostic in problems.into_iter().take(MAX_PROBLEMS - self.outline.problems.len()) {
            self.outline.problems.push(StatementProblem { name: name.text.into(), diagnostic });
        }
    }
}

pub(crate) fn hash(value: &(impl Hash + ?Sized)) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Hashes a value independently of its position and quoting.
fn hash_of(value: &Value<'_>) -> u64 {
    match value {
        Value::Text(word) => hash(&word.text),
        Value::List(values, _) => hash(&values.iter().map(hash_of).collect::<Vec<_>>()),
        Value::Dictionary(entries, _) => {
            let entry =
                |entry: &OptionAssignment<'_>| (hash(&entry.name.text), hash_of(&entry.value));
            hash(&entries.iter().map(entry).collect::<Vec<_>>())
        }
    }
}
