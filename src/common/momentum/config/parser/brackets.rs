//! Reports and recovers from bracket errors in lists and dictionaries.

use super::{Parsed, Parser};
use crate::config::diagnostic::{Code, Diagnostic};
use crate::config::token::{Kind, Token};

const BRACKETS_HELP: &str =
    "use `( \"a\" \"b\" )` for a list, or `[ NAME = VALUE ... ]` for a dictionary";

/// Reports an unclosed list or dictionary, and resumes parsing at the next statement.
pub(super) fn unclosed_value(parser: &mut Parser<'_>, opener: Token, closer: char) -> Parsed<()> {
    parser.is_value_unclosed = true;
    parser.next = next_statement(parser, opener);
    let next = parser.peek();
    let text = opener.text(parser.text);
    let message = format!("unclosed `{text}`");
    let error = Diagnostic::error(opener.span, Code::UnclosedBracket, message);
    if next.kind == Kind::End || next.line == opener.line {
        return parser.report(error.with_help(format!("add `{closer}` after the last item")));
    }
    let error = error.with_help(format!("add `{closer}` before line {}", next.line + 1));
    parser.report(error.with_related(next.span, "the next statement starts here"))
}

/// Guesses which token starts the next statement, and returns its index. Picks the first line that is indented no
/// deeper than `opener`'s line, or else the line that cannot be part of a value.
fn next_statement(parser: &Parser<'_>, opener: Token) -> usize {
    let from = parser.tokens.partition_point(|token| token.span.start <= opener.span.start);
    let is_outside = |token: &Token| token.starts_line && token.indent <= opener.indent;
    let read = &parser.tokens[from..parser.next.max(from)];
    if let Some(outside) = read.iter().position(is_outside) {
        return from + outside;
    }
    if parser.tokens[parser.next].starts_line || parser.tokens[parser.next].kind == Kind::Mark('}')
    {
        return parser.next;
    }
    match read.iter().rposition(|token| token.starts_line) {
        Some(line) => from + line,
        None => parser.next,
    }
}

/// Whether any enclosing bracket other than the innermost one is `mark`.
fn is_within(parser: &Parser<'_>, mark: char) -> bool {
    parser.brackets.iter().rev().skip(1).any(|&enclosing| enclosing == mark)
}

pub(super) fn missing_opening_bracket(
    parser: &mut Parser<'_>,
    name: Token,
    equals: Token,
    mark: char,
) -> Parsed<()> {
    let name_text = name.text(parser.text);
    let message = format!("missing `{mark}` before the value of {name_text}");
    let error = Diagnostic::error(name.span.to(equals.span), Code::UnopenedBracket, message);
    parser.report(error.with_help(format!("add the opening bracket: `{name_text} = {mark}`")))
}

/// Whether a mismatched closing bracket must be meant for the current value, because nothing else matches it.
/// If so, a `}` no longer counts as surplus.
pub(super) fn is_mismatched_closer(parser: &mut Parser<'_>, mark: char) -> bool {
    let is_wrong = match mark {
        '}' => parser.open_braces < 0,
        ')' => !is_within(parser, '('),
        _ => !is_within(parser, '['),
    };
    if is_wrong && mark == '}' {
        parser.open_braces += 1;
    }
    is_wrong
}

pub(super) fn wrong_closer(
    parser: &mut Parser<'_>,
    opener: Token,
    found: Token,
    closer: char,
) -> Parsed<()> {
    let opened = opener.text(parser.text);
    let closed = found.text(parser.text);
    let message = format!("mismatched brackets: `{opened}` is closed by `{closed}`");
    let error = Diagnostic::error(found.span, Code::WrongBracket, message);
    let error = error.with_related(opener.span, "opened here");
    parser.report(error.with_help(format!("replace it with `{closer}`")))
}

pub(super) fn dictionary_in_parentheses(parser: &mut Parser<'_>, opener: Token) -> Parsed<()> {
    let message = "a dictionary needs square brackets, not parentheses";
    let error = Diagnostic::error(opener.span, Code::WrongBracket, message);
    parser.report(error.with_help("use `[ NAME = VALUE ... ]`"))
}

pub(super) fn list_in_brackets(parser: &mut Parser<'_>, opener: Token) -> Parsed<()> {
    let message = "a list needs parentheses, not square brackets";
    let error = Diagnostic::error(opener.span, Code::WrongBracket, message);
    parser.report(error.with_help(BRACKETS_HELP))
}

/// Reports a value in braces, and skips it.
pub(super) fn list_in_braces(parser: &mut Parser<'_>, opener: Token) -> Parsed<()> {
    let message = "a value cannot be enclosed in braces";
    let error = Diagnostic::error(opener.span, Code::WrongBracket, message);
    parser.report(error.with_help(BRACKETS_HELP))?;
    let mut depth = 1;
    while depth > 0 && parser.peek().kind != Kind::End {
        match parser.bump().kind {
            Kind::Mark('{') => depth += 1,
            Kind::Mark('}') => depth -= 1,
            _ => {}
        }
    }
    Ok(())
}
