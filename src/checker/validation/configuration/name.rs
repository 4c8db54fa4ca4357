//! Checks that an option or stanza exists and is valid in its scope.

use ecconfigd_evaluate::options::{OptionScope, OptionSpec, match_case, similar, similar_option};
use ecconfigd_momentum::config::{Code, Diagnostic, Span, Value, Word};

use super::outline::TopLevelProblem;
use super::value;

/// Options that every module accepts.
const COMMON_TO_MODULES: [&str; 2] = ["enabled", "debug_level"];

/// Checks a statement inside a stanza.
///
/// Modules have undocumented options, so only likely typos are reported in their stanzas.
pub(super) fn in_stanza(
    name: Word<'_>,
    value: Option<&Value<'_>>,
    known: &'static [OptionSpec],
    scope: OptionScope,
) -> Option<Diagnostic> {
    if let Some(spec) = known.iter().find(|spec| spec.scopes.contains(&scope)) {
        return value::check(name, value, spec);
    }
    let here = || similar_option(name.text, |spec| spec.scopes.contains(&scope));
    // The names in a Logs stanza are chosen freely.
    if scope.is_core() && scope != OptionScope::Logs {
        // An option that a module adds to core scopes has a prefix. Words such as `port` belong in its own stanza.
        let is_misplaced = value.is_some() && !name.text.contains('_');
        if known.iter().any(OptionSpec::is_core) || !known.is_empty() && !is_misplaced {
            return wrong_scope(name.text, name.span, known, &[scope], ScopeSource::Stanza);
        }
        let suggestion = here().or_else(|| similar_option(name.text, OptionSpec::is_core));
        return Some(fatal(name, value, suggestion));
    }
    if name.is("enabled") {
        return value::enabled(name, value);
    }
    if !known.is_empty() || COMMON_TO_MODULES.iter().any(|common| name.is(common)) {
        return None;
    }
    let suggestion = here().or_else(|| similar(name.text, COMMON_TO_MODULES))?;
    Some(unknown(name, value, Some(suggestion)))
}

/// Finds a problem that a statement has in every core scope that allows it.
pub(super) fn anywhere(
    name: Word<'_>,
    value: Option<&Value<'_>>,
    known: &'static [OptionSpec],
) -> Option<TopLevelProblem> {
    if known.is_empty() {
        let is_possible =
            |spec: &OptionSpec| spec.is_core() || spec.scopes.contains(&OptionScope::Global);
        let suggestion = similar_option(name.text, is_possible);
        // A stanza loads the module of that name, which may be the site's own.
        if value.is_none() && suggestion.is_none() {
            return None;
        }
        let diagnostic = fatal(name, value, suggestion);
        return Some(TopLevelProblem { diagnostic, applies_in_modules: suggestion.is_some() });
    }

    let mut core = known.iter().filter(|spec| spec.is_core());
    let diagnostic = value::check(name, value, core.next()?)?;
    let is_valid_elsewhere = core.any(|spec| value::check(name, value, spec).is_none());
    if is_valid_elsewhere {
        return None;
    }
    Some(TopLevelProblem { diagnostic, applies_in_modules: known.iter().all(OptionSpec::is_core) })
}

fn unknown(name: Word<'_>, value: Option<&Value<'_>>, suggestion: Option<&str>) -> Diagnostic {
    let kind = if value.is_some() { "option" } else { "stanza" };
    let message = format!("unknown {kind} {:?}", name.text);
    let help = match suggestion {
        Some(suggestion) => format!("did you mean {}?", match_case(name.text, suggestion)),
        None => "fix the name, or add it to `allow_unknown` in global/ecconfigd.conf if a module \
                 defines it"
            .to_owned(),
    };
    Diagnostic::warning(name.span, Code::UnknownOption, message).with_help(help)
}

/// Reports an unknown name in a core scope.
fn fatal(name: Word<'_>, value: Option<&Value<'_>>, suggestion: Option<&str>) -> Diagnostic {
    let mut warning = unknown(name, value, suggestion);
    warning.message.push_str(", with which the mail server refuses to start");
    warning
}

/// What gives a statement its scope.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ScopeSource {
    /// The stanza around it in the same file.
    Stanza,
    /// The place where its file is included.
    Include,
}

/// Reports a known option or stanza that is valid in none of `scopes`. Only core options are checked, because a module
/// can accept its options anywhere.
pub(crate) fn wrong_scope(
    name: &str,
    span: Span,
    known: &[OptionSpec],
    scopes: &[OptionScope],
    source: ScopeSource,
) -> Option<Diagnostic> {
    let core: Vec<&OptionSpec> = known.iter().filter(|spec| spec.is_core()).collect();
    let is_valid = |spec: &OptionSpec| scopes.iter().any(|scope| spec.scopes.contains(scope));
    if core.is_empty() || core.iter().any(|spec| spec.is_example) || known.iter().any(is_valid) {
        return None;
    }
    let mut location = describe_scopes(scopes.iter().copied());
    if source == ScopeSource::Include && scopes != [OptionScope::Global] {
        location.push_str(", where this file is included");
    }
    let valid_scopes =
        core.iter().flat_map(|spec| spec.scopes).copied().filter(|scope| scope.is_core());
    let message = format!("{name} is not valid {location}");
    let help = format!("it is only valid {}", describe_scopes(valid_scopes));
    Some(Diagnostic::warning(span, Code::WrongScope, message).with_help(help))
}

fn describe_scopes(valid_scopes: impl Iterator<Item = OptionScope>) -> String {
    let (global, stanzas): (Vec<_>, Vec<_>) =
        valid_scopes.partition(|scope| *scope == OptionScope::Global);
    if global.is_empty() {
        format!("in {}", listed(stanzas.into_iter()))
    } else if stanzas.is_empty() {
        "at the top level".to_owned()
    } else {
        format!("at the top level or in {}", listed(stanzas.into_iter()))
    }
}

/// Formats scopes as a list, such as `Binding, Domain or Host`.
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
