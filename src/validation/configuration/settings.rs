//! Options that are set more than once.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use ecconfigd_momentum::config::{Assignment, Code, Diagnostic};

use super::hash_of;
use crate::options::{Fact, Form};

/// The options that have been read so far.
#[derive(Default)]
pub(super) struct SeenOptions<'t> {
    /// By the stanza, which stands perhaps in several parts, and the name.
    first: HashMap<(u64, *const Fact), (usize, &'t Assignment<'t>)>,
    stanzas: usize,
}

impl<'t> SeenOptions<'t> {
    /// Returns the number of a stanza that begins.
    pub(super) fn begin_stanza(&mut self) -> usize {
        self.stanzas += 1;
        self.stanzas
    }

    /// Adds an option. Lists and what no manual describes may stand several times.
    pub(super) fn add(
        &mut self,
        path: u64,
        stanza: usize,
        option: &'t Assignment<'t>,
        known: &'static [Fact],
    ) -> Option<Diagnostic> {
        let fact = known.iter().find(|fact| fact.is_core() && has_one_value(fact))?;
        let (first_stanza, first) = match self.first.entry((path, std::ptr::from_ref(fact))) {
            Entry::Vacant(place) => {
                place.insert((stanza, option));
                return None;
            }
            Entry::Occupied(first) => *first.get(),
        };
        let (name, span) = (option.name.text, option.name.span);
        if first_stanza == stanza {
            let message = format!("{name} is set a second time, and only one of the two counts");
            let warning =
                Diagnostic::warning(span, Code::RepeatedOption, message).with_help("delete one");
            return Some(warning.with_related(first.name.span, "set here first"));
        }
        // Stanzas with the same name and argument are one stanza in several parts.
        (hash_of(&first.value) != hash_of(&option.value)).then(|| {
            let message = format!("{name} has another value in a stanza with the same name above");
            Diagnostic::warning(span, Code::ShadowedStanza, message)
                .with_help("put what both stanzas say into one")
                .with_related(first.name.span, "only one of the two counts")
        })
    }
}

fn has_one_value(fact: &Fact) -> bool {
    !matches!(fact.form, Form::List | Form::Dictionary | Form::Stanza | Form::Unknown)
}
