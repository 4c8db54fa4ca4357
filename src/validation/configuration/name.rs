//! Whether there is an option or stanza of this name, and whether it may stand there.

use ecconfigd_momentum::config::{Code, Diagnostic, Span, Value, Word};

use super::value;
use crate::options::{Fact, OptionScope, similar, similar_fact, spelled_like};

/// What every module understands.
const COMMON_TO_MODULES: [&str; 2] = ["enabled", "debug_level"];

/// What is wrong with a statement in a stanza.
///
/// Modules have options that no manual describes. In their stanzas, only what looks like a slip is told.
pub(super) fn in_stanza(
    name: Word<'_>,
    value: Option<&Value<'_>>,
    known: &'static [Fact],
    scope: OptionScope,
) -> Option<Diagnostic> {
    if let Some(fact) = known.iter().find(|fact| fact.scopes.contains(&scope)) {
        return if scope.is_core() { value::fault(name, value, fact) } else { None };
    }
    if !known.is_empty() {
        return if scope.is_core() {
            wrong_scope(name.text, name.span, known, &[scope], false)
        } else {
            None
        };
    }
    if COMMON_TO_MODULES.iter().any(|common| name.is(common)) {
        return None;
    }
    let here = similar_fact(name.text, |fact| fact.scopes.contains(&scope));
    let common = || similar(name.text, COMMON_TO_MODULES);
    let core = || similar_fact(name.text, |fact| scope.is_core() && fact.is_core());
    let meant = here.or_else(common).or_else(core)?;
    Some(unknown(name, value, meant))
}

/// What is wrong with a statement in every scope of the server itself in which it may stand, and whether
/// that is also wrong in those of the modules.
pub(super) fn anywhere(
    name: Word<'_>,
    value: Option<&Value<'_>>,
    known: &'static [Fact],
) -> Option<(Diagnostic, bool)> {
    if known.is_empty() {
        let is_possible =
            |fact: &Fact| fact.is_core() || fact.scopes.contains(&OptionScope::Global);
        return Some((unknown(name, value, similar_fact(name.text, is_possible)?), true));
    }
    let core = known.iter().filter(|fact| fact.is_core());
    let mut faults = core.clone().map(|fact| value::fault(name, value, fact));
    let first = faults.next()??;
    faults.all(|fault| fault.is_some()).then_some((first, core.count() == known.len()))
}

fn unknown(name: Word<'_>, value: Option<&Value<'_>>, meant: &str) -> Diagnostic {
    let kind = if value.is_some() { "option" } else { "stanza" };
    let message = format!("the mail server knows no {kind} {:?}", name.text);
    let help = format!("did you mean {}?", spelled_like(name.text, meant));
    Diagnostic::warning(name.span, Code::UnknownOption, message).with_help(help)
}

/// What is wrong with a known option or stanza that stands in these scopes. Modules may give a meaning to
/// their options everywhere, so only those of the server itself are judged.
pub(crate) fn wrong_scope(
    name: &str,
    span: Span,
    known: &[Fact],
    scopes: &[OptionScope],
    is_included: bool,
) -> Option<Diagnostic> {
    let core: Vec<&Fact> = known.iter().filter(|fact| fact.is_core()).collect();
    let is_right = |fact: &Fact| scopes.iter().any(|scope| fact.scopes.contains(scope));
    if core.is_empty() || core.iter().any(|fact| fact.is_example) || known.iter().any(is_right) {
        return None;
    }
    let mut place = places(scopes.iter().copied());
    if is_included && scopes != [OptionScope::Global] {
        place.push_str(", where this file is included");
    }
    let right = core.iter().flat_map(|fact| fact.scopes).copied().filter(|scope| scope.is_core());
    let message = format!("{name} has no effect {place}");
    let help = format!("write it {}", places(right));
    Some(Diagnostic::warning(span, Code::WrongScope, message).with_help(help))
}

fn places(right: impl Iterator<Item = OptionScope>) -> String {
    let (global, stanzas): (Vec<_>, Vec<_>) =
        right.partition(|scope| *scope == OptionScope::Global);
    match (global.is_empty(), stanzas.is_empty()) {
        (false, true) => "outside of all stanzas".to_owned(),
        (false, false) => format!("outside of all stanzas, or in {}", listed(stanzas.into_iter())),
        (true, _) => format!("in {}", listed(stanzas.into_iter())),
    }
}

/// `Binding, Domain or Host`
fn listed(scopes: impl Iterator<Item = OptionScope>) -> String {
    let mut labels: Vec<_> = scopes.map(OptionScope::label).collect();
    labels.sort_unstable();
    labels.dedup();
    match labels.split_last() {
        Some((last, [])) => (*last).to_owned(),
        Some((last, others)) => format!("{} or {last}", others.join(", ")),
        None => String::new(),
    }
}
