//! Checks that an option or stanza exists and is valid in its scope.

use ecconfigd_momentum::config::{Code, Diagnostic, Span, Value, Word};

use super::value;
use crate::options::{Fact, OptionScope, similar, similar_fact, spelled_like};

/// Options that every module accepts.
const COMMON_TO_MODULES: [&str; 2] = ["enabled", "debug_level"];

/// Checks a statement inside a stanza.
///
/// Modules have undocumented options, so only likely typos are reported in their stanzas.
pub(super) fn in_stanza(
    name: Word<'_>,
    value: Option<&Value<'_>>,
    known: &'static [Fact],
    scope: OptionScope,
) -> Option<Diagnostic> {
    if let Some(fact) = known.iter().find(|fact| fact.scopes.contains(&scope)) {
        return if scope.is_core() { value::check(name, value, fact) } else { None };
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

/// Finds a problem that a statement has in every core scope that allows it. The flag is true if the problem also
/// applies in module scopes.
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
    let mut faults = core.clone().map(|fact| value::check(name, value, fact));
    let first = faults.next()??;
    faults.all(|fault| fault.is_some()).then_some((first, core.count() == known.len()))
}

fn unknown(name: Word<'_>, value: Option<&Value<'_>>, meant: &str) -> Diagnostic {
    let kind = if value.is_some() { "option" } else { "stanza" };
    let message = format!("unknown {kind} {:?}", name.text);
    let help = format!("did you mean {}?", spelled_like(name.text, meant));
    Diagnostic::warning(name.span, Code::UnknownOption, message).with_help(help)
}

/// Reports a known option or stanza that is valid in none of `scopes`. Only core options are checked, because a module
/// can accept its options anywhere.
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
    let mut place = describe_scopes(scopes.iter().copied());
    if is_included && scopes != [OptionScope::Global] {
        place.push_str(", where this file is included");
    }
    let right = core.iter().flat_map(|fact| fact.scopes).copied().filter(|scope| scope.is_core());
    let message = format!("{name} has no effect {place}");
    let help = format!("it is only valid {}", describe_scopes(right));
    Some(Diagnostic::warning(span, Code::WrongScope, message).with_help(help))
}

fn describe_scopes(right: impl Iterator<Item = OptionScope>) -> String {
    let (global, stanzas): (Vec<_>, Vec<_>) =
        right.partition(|scope| *scope == OptionScope::Global);
    match (global.is_empty(), stanzas.is_empty()) {
        (false, true) => "at the top level".to_owned(),
        (false, false) => format!("at the top level or in {}", listed(stanzas.into_iter())),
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
