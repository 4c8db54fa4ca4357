//! Forms that the vendor's grammar does not define, but its examples use. They get a warning, except in the places
//! where the manuals show them.

use super::{Dialect, MAX_ERRORS, Parser};
use crate::config::diagnostic::{Code, Diagnostic};
use crate::config::token::{Kind, Token};

/// Whether the next token is a comma between quoted list items, or after the last one.
pub(super) fn is_separator(parser: &Parser<'_>) -> bool {
    let comma = parser.peek();
    parser.dialect != Dialect::Strict
        && comma.kind == Kind::Word
        && comma.text(parser.text) == ","
        && parser.tokens[parser.next - 1].kind == Kind::Quoted
        && matches!(parser.peek_at(1).kind, Kind::Quoted | Kind::Mark(')'))
}

/// Warns about the first comma of the list whose opening parenthesis is the token at index `opener`.
pub(super) fn separator(parser: &mut Parser<'_>, opener: usize, comma: Token) {
    // The option's name and `=` precede the parenthesis.
    let name = parser.tokens[opener.saturating_sub(2)].text(parser.text);
    if !name.eq_ignore_ascii_case("headerlist") {
        let message = "commas between list items are documented only for headerlist";
        let warning = Diagnostic::warning(comma.span, Code::Comma, message);
        warn(parser, warning.with_help("remove the commas, and separate the items with spaces"));
    }
}

/// Whether a stanza follows `name` and `equals`, as in `ESMTP_Listener = {` and `Replicate = "inbound_cidr" {`.
pub(super) fn stanza_after_equals(parser: &mut Parser<'_>, name: Token, equals: Token) -> bool {
    if parser.dialect == Dialect::Strict {
        return false;
    }
    let text = name.text(parser.text);
    let is_stanza = match (parser.peek().kind, parser.peek_at(1).kind) {
        // Anything else is a list in the wrong brackets.
        (Kind::Mark('{'), next) => next == Kind::Mark('}') || parser.is_statement_at(1),
        (Kind::Quoted, Kind::Mark('{')) => text.eq_ignore_ascii_case("replicate"),
        _ => false,
    };
    if is_stanza && !text.to_ascii_lowercase().ends_with("_listener") {
        let message = format!("{text} is read as a stanza, which needs no `=`");
        let help = "remove the `=`, or use `[ NAME = VALUE ... ]` for a dictionary";
        let warning = Diagnostic::warning(equals.span, Code::EqualsBeforeArgument, message);
        warn(parser, warning.with_help(help));
    }
    is_stanza
}

fn warn(parser: &mut Parser<'_>, warning: Diagnostic) {
    if parser.warnings.len() < MAX_ERRORS {
        parser.warnings.push(warning);
    }
}
