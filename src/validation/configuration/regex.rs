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
        Some(invalid(word, check(pattern).err()?))
    })
}

/// Checks the argument of a `Domain` or `Host` stanza, which is a name or `/PATTERN/`.
pub(super) fn argument(scope: OptionScope, argument: Word<'_>) -> Option<Diagnostic> {
    if !matches!(scope, OptionScope::Domain | OptionScope::Host) {
        return None;
    }
    let text = argument.text;
    let problem = match text.strip_prefix('/').map(|rest| rest.rsplit_once('/')) {
        Some(Some((pattern, _))) => check(pattern).err()?,
        None if !text.contains(['^', '\\', '|', '(', '/']) && !text.starts_with("*.") => {
            return None;
        }
        None | Some(None) => (
            "it is not enclosed in slashes, so it matches no name",
            r#"use a form such as "/\.example\.com$/""#,
        ),
    };
    Some(invalid(argument, problem))
}

/// A message and its help.
type Problem = (&'static str, &'static str);

fn invalid(word: Word<'_>, (message, help): Problem) -> Diagnostic {
    let message = format!("invalid regular expression: {message}");
    Diagnostic::warning(word.span, Code::InvalidRegex, message).with_help(help)
}

fn check(pattern: &str) -> Result<(), Problem> {
    match DomainPattern::check(pattern) {
        Err(PatternError::Invalid(message, help)) => Err((message, help)),
        Ok(()) | Err(PatternError::Unsupported(_)) => Ok(()),
    }
}
