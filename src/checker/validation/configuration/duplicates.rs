//! Options that are set more than once.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use ecconfigd_evaluate::options::{OptionSpec, ValueType};
use ecconfigd_momentum::config::{Code, Diagnostic, OptionAssignment};

use super::hash_of;

/// The options seen so far.
#[derive(Default)]
pub(super) struct SeenOptions<'t> {
    /// Keyed by the stanza path and the option. One stanza can be split into several blocks.
    first: HashMap<(u64, *const OptionSpec), Occurrence<'t>>,
    blocks: usize,
}

#[derive(Clone, Copy)]
struct Occurrence<'t> {
    block: usize,
    option: &'t OptionAssignment<'t>,
}

impl<'t> SeenOptions<'t> {
    /// Returns a unique ID for a new block.
    pub(super) fn begin_block(&mut self) -> usize {
        self.blocks += 1;
        self.blocks
    }

    /// Records an option and reports a duplicate. Lists and undocumented options may be repeated.
    pub(super) fn add(
        &mut self,
        path: u64,
        block: usize,
        option: &'t OptionAssignment<'t>,
        known: &'static [OptionSpec],
    ) -> Option<Diagnostic> {
        let spec = known.iter().find(|spec| spec.is_core() && has_one_value(spec))?;
        let Occurrence { block: first_block, option: first } =
            match self.first.entry((path, std::ptr::from_ref(spec))) {
                Entry::Vacant(entry) => {
                    entry.insert(Occurrence { block, option });
                    return None;
                }
                Entry::Occupied(first) => *first.get(),
            };
        let name = option.name.text;
        let span = option.name.span;
        if first_block == block {
            let message = format!("{name} is set more than once, and only one value takes effect");
            let warning = Diagnostic::warning(span, Code::RepeatedOption, message)
                .with_help("remove one of them");
            return Some(warning.with_related(first.name.span, "first set here"));
        }
        // Blocks with the same name and argument form a single stanza.
        (hash_of(&first.value) != hash_of(&option.value)).then(|| {
            let message =
                format!("{name} conflicts with its value in an earlier stanza of the same name");
            Diagnostic::warning(span, Code::ShadowedStanza, message)
                .with_help("merge the two stanzas, because only one value takes effect")
                .with_related(first.name.span, "first set here")
        })
    }
}

fn has_one_value(spec: &OptionSpec) -> bool {
    !matches!(
        spec.value_type,
        ValueType::List | ValueType::Dictionary | ValueType::Stanza | ValueType::Unknown
    )
}
