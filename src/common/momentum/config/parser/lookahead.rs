//! Looks ahead to guess what kind of value was intended. Only error recovery needs this.

use super::Parser;
use crate::config::token::{Kind, Token};

/// The opening bracket that is missing before the next value, if the value has a closing bracket only.
pub(super) fn missing_opener(parser: &Parser<'_>) -> Option<char> {
    let is_within_value = parser.brackets.last().is_some_and(|&enclosing| enclosing != '{');
    let rest = &parser.tokens[parser.next..];
    let has_names = rest.get(1).is_some_and(|token| token.kind == Kind::Mark('='));
    let is_part = |token: &Token| token.is_text() || (has_names && token.kind == Kind::Mark('='));
    let closer = rest.iter().find(|token| !is_part(token))?;
    // A closing bracket on its own line may be meant to close the stanza.
    let closes_stanza = parser.open_braces > 0 && closer.starts_line;
    if is_within_value || closes_stanza || !parser.peek().is_text() {
        return None;
    }
    match closer.kind {
        Kind::Mark(')') if !has_names => Some('('),
        Kind::Mark(']') if has_names => Some('['),
        _ => None,
    }
}

/// Whether the square brackets that start with `key` hold list items rather than dictionary entries.
pub(super) fn is_list(parser: &Parser<'_>, key: Token) -> bool {
    let ends = |token: &&Token| matches!(token.kind, Kind::Mark(_) | Kind::End);
    let end = parser.tokens[parser.next..].iter().find(ends);
    let is_closed = end.is_some_and(|token| token.kind == Kind::Mark(']'));
    let second = parser.peek();
    let third = parser.peek_at(1);
    // Two words alone on a line are more likely an entry without its `=`.
    let is_pair = key.starts_line
        && !second.starts_line
        && (third.starts_line || third.kind == Kind::Mark(']'));
    is_closed && !is_pair && (second.kind == key.kind || second.kind == Kind::Mark(']'))
}

/// Whether the parentheses that start at `opener` are closed and appear to hold dictionary entries.
pub(super) fn has_entries(parser: &Parser<'_>, opener: Token) -> bool {
    let mut rest = parser.tokens[parser.next..].iter();
    let ends = |token: &&Token| matches!(token.kind, Kind::Mark(')' | '{' | '}') | Kind::End);
    let last = rest.find(ends);
    let first = parser.tokens[parser.next - 1];
    last.is_some_and(|last| last.kind == Kind::Mark(')'))
        && (first.line == opener.line || first.indent > opener.indent)
}
