//! Mistakes with the brackets around lists and dictionaries.

use super::{Parsed, Parser};
use crate::config::diagnostic::{Code, Diagnostic};
use crate::config::token::{Kind, Token};

/// Reports a list or a dictionary without an end. The parser goes on where the next statement begins.
pub(super) fn cut_off(parser: &mut Parser<'_>, opener: Token, closer: char) -> Parsed<()> {
    parser.is_cut_off = true;
    parser.next = next_statement(parser, opener);
    let next = parser.peek();
    let text = opener.text(parser.text);
    let message = format!(r#"this "{text}" is never closed"#);
    let error = Diagnostic::error(opener.span, Code::UnclosedBracket, message);
    parser.report(match next.kind {
        Kind::End => error.with_help(format!(r#"write "{closer}" at its end"#)),
        _ if next.line == opener.line => error.with_help(format!(r#"write "{closer}" at its end"#)),
        _ => error
            .with_help(format!(r#"write "{closer}" before line {}"#, next.line + 1))
            .with_related(next.span, "this is the next statement"),
    })
}

/// The token after `opener` with which the next statement begins, by the layout of the file: the first
/// line that is indented no more than that of `opener`, or the line that cannot belong to a value.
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

/// Whether what is being read stands in brackets of this kind, too.
pub(super) fn is_within(parser: &Parser<'_>, mark: char) -> bool {
    parser.brackets.iter().rev().skip(1).any(|&around| around == mark)
}

pub(super) fn missing_opening_bracket(
    parser: &mut Parser<'_>,
    name: Token,
    equals: Token,
    mark: char,
) -> Parsed<()> {
    let name_text = name.text(parser.text);
    let message = format!(r#"the "{mark}" that opens the value of {name_text} is missing"#);
    let error = Diagnostic::error(name.span.to(equals.span), Code::UnopenedBracket, message);
    parser.report(error.with_help(format!("write {name_text} = {mark}")))
}

/// Whether a bracket closes a value of another kind, as nothing else is there for it to close.
pub(super) fn closes_wrongly(parser: &mut Parser<'_>, mark: char) -> bool {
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
    let [opened, closed] = [opener, found].map(|token| token.text(parser.text));
    let message = format!(r#""{closed}" does not close "{opened}""#);
    let error = Diagnostic::error(found.span, Code::WrongBracket, message);
    let error = error.with_related(opener.span, "this is what it closes");
    parser.report(error.with_help(format!(r#"write "{closer}""#)))
}

pub(super) fn dictionary_in_parentheses(parser: &mut Parser<'_>, opener: Token) -> Parsed<()> {
    let message = "entries with names stand in brackets, and not in parentheses";
    let error = Diagnostic::error(opener.span, Code::WrongBracket, message);
    parser.report(error.with_help("write [ NAME = VALUE ... ]"))
}

pub(super) fn list_in_brackets(parser: &mut Parser<'_>, opener: Token) -> Parsed<()> {
    let message = "values without names stand in parentheses, and not in brackets";
    let error = Diagnostic::error(opener.span, Code::WrongBracket, message);
    parser.report(error.with_help("write ( \"a\" \"b\" ), or [ NAME = VALUE ... ]"))
}

/// Reports a value in braces, and skips it.
pub(super) fn list_in_braces(parser: &mut Parser<'_>, opener: Token) -> Parsed<()> {
    let message = "a value does not stand in braces";
    let error = Diagnostic::error(opener.span, Code::WrongBracket, message);
    parser.report(error.with_help("write ( \"a\" \"b\" ), or [ NAME = VALUE ... ]"))?;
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
