//! Checks the syntax of regular expressions.
//!
//! The mail server uses PCRE, whose syntax no Rust library accepts in full. This check therefore looks only for what
//! PCRE certainly rejects, in one pass and without compiling the pattern.

use ecconfigd_evaluate::options::{OptionScope, OptionSpec};
use ecconfigd_evaluate::{DomainPattern, PatternError};
use ecconfigd_momentum::config::{Code, Diagnostic, OptionAssignment, Word};

use super::value::words;

/// Checks the regular expressions in an option's value.
pub(super) fn option(
    option: &OptionAssignment<'_>,
    known: &[OptionSpec],
) -> impl Iterator<Item = Diagnostic> {
    let name = known.first().map_or("", |spec| spec.name);
    words(&option.value).filter_map(move |word| {
        let pattern = match name {
            "bounce_pattern" | "response_transcode_pattern" => word.text,
            "bounce_domains" | "relay_domains" => word.text.strip_prefix('/')?.strip_suffix('/')?,
            _ => return None,
        };
        check(word, pattern)
    })
}

/// Checks the argument of a `Domain` or `Host` stanza, which is a name or `/PATTERN/`.
pub(super) fn argument(scope: OptionScope, argument: Word<'_>) -> Option<Diagnostic> {
    if !matches!(scope, OptionScope::Domain | OptionScope::Host) {
        return None;
    }
    let text = argument.text;
    if let Some(rest) = text.strip_prefix('/')
        && let Some((pattern, _)) = rest.rsplit_once('/')
    {
        return check(argument, pattern);
    }
    let looks_like_pattern = text.contains(['^', '\\', '|', '(', '/']) || text.starts_with("*.");
    let message = "it is not enclosed in slashes, so it matches no name";
    let help = r#"use a form such as "/\.example\.com$/""#;
    looks_like_pattern.then(|| invalid(argument, message, help))
}

fn invalid(word: Word<'_>, message: &str, help: &str) -> Diagnostic {
    let message = format!("invalid regular expression: {message}");
    Diagnostic::warning(word.span, Code::InvalidRegex, message).with_help(help)
}

fn check(word: Word<'_>, pattern: &str) -> Option<Diagnostic> {
    match DomainPattern::check(pattern) {
        Err(PatternError::Invalid(message, help)) => Some(invalid(word, message, help)),
        Ok(()) | Err(PatternError::Unsupported(_)) => None,
    }
}
