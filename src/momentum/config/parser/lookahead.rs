//! Looks ahead to guess what kind of value was intended. Only error recovery needs this.

use super::Parser;
use crate::config::token::{Kind, Token};

/// The opening bracket that is missing before the next value, if the value has a closing bracket only.
pub(super) fn missing_opener(parser: &Parser<'_>) -> Option<char> {
    let is_within_value = parser.brackets.last().is_some_and(|&enclosing| enclosing != '{');
    let rest = &parser.tokens[parser.next..];
    let is_text = |token: &&Token| matches!(token.kind, Kind::Word | Kind::Quoted);
    let has_names = rest.get(1).is_some_and(|token| token.kind == Kind::Mark('='));
    let is_part = |token: &&Token| is_text(token) || has_names && token.kind == Kind::Mark('=');
    let closer = rest.iter().find(|token| !is_part(token))?;
    // A closing bracket on its own line may be meant to close the stanza.
    let closes_stanza = parser.open_braces > 0 && closer.starts_line;
    match closer.kind {
        _ if is_within_value || closes_stanza || !is_text(&&rest[0]) => None,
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
    let is_pair = key.starts_line && !parser.peek().starts_line && {
        let third = parser.peek_at(1);
        third.starts_line || third.kind == Kind::Mark(']')
    };
    is_closed
        && !is_pair
        && matches!(parser.peek().kind, kind if kind == key.kind || kind == Kind::Mark(']'))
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
