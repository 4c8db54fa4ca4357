//! Known mistakes: each has a message of its own that says what to write instead.

use super::{Parsed, Parser};
use crate::config::diagnostic::{Code, Diagnostic, excerpt};
use crate::config::span::Span;
use crate::config::token::{Kind, Token};
use crate::config::tree::{Value, Word};

/// Whether a word begins a comment in other languages. Here, it would be the name of an option.
pub(super) fn is_foreign_comment(word: &str) -> bool {
    word.starts_with("//") || word.starts_with(';') || matches!(word, "--" | "<!--" | "%" | "REM")
}

fn error(
    parser: &mut Parser<'_>,
    span: Span,
    code: Code,
    message: impl Into<String>,
    help: impl Into<String>,
) -> Parsed<()> {
    parser.report(Diagnostic::error(span, code, message).with_help(help))
}

pub(super) fn unexpected(parser: &mut Parser<'_>, token: Token, help: &str) -> Parsed<()> {
    let message = match token.kind {
        Kind::End => "the file ends here in the middle of a statement".to_owned(),
        _ => format!("{} is not expected here", excerpt(token.text(parser.text))),
    };
    error(parser, token.span, Code::UnexpectedText, message, help)
}

pub(super) fn foreign_comment(parser: &mut Parser<'_>, mark: Token) -> Parsed<()> {
    let text = mark.text(parser.text);
    if text.chars().all(|c| c == ';') {
        let message = "a semicolon means nothing here";
        error(
            parser,
            mark.span,
            Code::Semicolon,
            message,
            "delete it: a line needs no mark at its end",
        )?;
        return Ok(());
    }
    let length = text.find(|c: char| c.is_alphanumeric()).unwrap_or(text.len());
    let span = Span { end: mark.span.start + length, ..mark.span };
    let message = format!("{} does not begin a comment", &text[..length]);
    error(
        parser,
        span,
        Code::ForeignComment,
        message,
        "comments begin with # or stand in /* and */",
    )?;
    skip_text(parser);
    Ok(())
}

/// Skips the words of a line whatever they are.
fn skip_text(parser: &mut Parser<'_>) {
    while !parser.peek().starts_line && parser.peek().kind != Kind::End {
        parser.bump();
    }
}

pub(super) fn quoted_name(parser: &mut Parser<'_>, name: Token) -> Parsed<()> {
    let text = excerpt(name.text(parser.text));
    match parser.peek().kind {
        Kind::Mark('=' | '{') => {
            let help = format!("write {}", text.trim_matches('"'));
            let message = "names of options and stanzas have no quotation marks";
            error(parser, name.span, Code::QuotedName, message, help)
        }
        _ => {
            let message = format!("{text} stands where the name of an option is expected");
            let help = "write NAME = VALUE; several values stand in parentheses: ( \"a\" \"b\" )";
            error(parser, name.span, Code::UnexpectedText, message, help)
        }
    }
}

pub(super) fn colon_for_equals(parser: &mut Parser<'_>, name: Token) -> Parsed<()> {
    let text = name.text(parser.text);
    let (before, after) = text.split_once(':').unwrap_or((text, ""));
    let next = parser.peek();
    let value = match after {
        "" if matches!(next.kind, Kind::Word | Kind::Quoted) && !next.starts_line => {
            next.span.text(parser.text)
        }
        "" => "VALUE",
        _ => after,
    };
    let message = format!("a colon stands between {before} and its value");
    error(parser, name.span, Code::ColonForEquals, message, format!("write {before} = {value}"))
}

pub(super) fn missing_equals(parser: &mut Parser<'_>, name: Token, value: Token) -> Parsed<()> {
    let (name_text, text) = (excerpt(name.text(parser.text)), value.text(parser.text));
    let name_text = name_text.trim_matches('"');
    let written: String = match value.kind {
        Kind::Mark(_) => "( ... )".to_owned(),
        _ => value.span.text(parser.text).chars().take(60).collect(),
    };
    match text.strip_prefix(':') {
        Some(rest)
            if value.kind == Kind::Word && !rest.starts_with(|c: char| c.is_ascii_digit()) =>
        {
            let message = format!("a colon stands between {name_text} and its value");
            let help = format!("write {name_text} = VALUE");
            error(parser, value.span, Code::ColonForEquals, message, help)
        }
        // `Max_Retries:` has been reported.
        _ if name_text.ends_with(':') => Ok(()),
        _ => {
            let message = format!("\"=\" is missing between {name_text} and its value");
            let help = match strsim::damerau_levenshtein(&name_text.to_lowercase(), "include") {
                ..=2 => format!("write include {written}"),
                _ => format!("write {name_text} = {written}"),
            };
            error(parser, name.span.to(value.span), Code::MissingEquals, message, help)
        }
    }
}

pub(super) fn equals_before_argument(
    parser: &mut Parser<'_>,
    name: Token,
    equals: Token,
) -> Parsed<()> {
    let (text, argument) = (name.text(parser.text), parser.peek().span.text(parser.text));
    let message = format!("there is no \"=\" between {text} and what it applies to");
    let end = if parser.peek_at(1).kind == Kind::Mark('{') { " {" } else { "" };
    let help = format!("write {text} {argument}{end}");
    error(parser, equals.span, Code::EqualsBeforeArgument, message, help)
}

pub(super) fn missing_path(parser: &mut Parser<'_>, keyword: Token) -> Parsed<()> {
    let text = keyword.text(parser.text);
    let message = format!("no file follows {text}");
    let help = format!("write {text} \"PATH\" with a file, a directory or a URI");
    error(parser, keyword.span, Code::MissingPath, message, help)
}

pub(super) fn missing_value(parser: &mut Parser<'_>, name: Token, equals: Token) -> Parsed<()> {
    let text = excerpt(name.text(parser.text));
    let text = text.trim_matches('"');
    let message = format!("{text} has no value");
    let help = "write one after the \"=\", or delete the line; \"\" is an empty text";
    error(parser, name.span.to(equals.span), Code::MissingValue, message, help)
}

pub(super) fn stands_alone(parser: &mut Parser<'_>, name: Token, code: Code) -> Parsed<()> {
    let text = excerpt(name.text(parser.text));
    let text = text.trim_matches('"');
    let (message, help) = match code {
        Code::MissingValue => (format!("{text} has no value"), format!("write {text} = VALUE")),
        _ => (
            format!("{text} has neither a value nor a body"),
            format!("write {text} = VALUE, or {text} {{ ... }}"),
        ),
    };
    error(parser, name.span, code, message, help)
}

pub(super) fn missing_opening_brace(
    parser: &mut Parser<'_>,
    name: Token,
    last: Token,
) -> Parsed<()> {
    let span = name.span.to(last.span);
    let head = span.text(parser.text);
    let message = format!("the opening brace of {head} is missing");
    error(parser, span, Code::MissingOpeningBrace, message, format!("write {head} {{"))
}

pub(super) fn name_with_blank(parser: &mut Parser<'_>, first: Token, second: Token) -> Parsed<()> {
    let (span, [a, b]) = (first.span.to(second.span), [first, second].map(|t| t.text(parser.text)));
    let help = format!("write {a}_{b}, if that is its name");
    error(parser, span, Code::UnexpectedText, "the name of an option has no blanks", help)
}

/// Reports what follows a value in the same line, and skips it.
pub(super) fn expect_line_end<'t>(
    parser: &mut Parser<'t>,
    name: Token,
    value: &Value<'t>,
) -> Parsed<()> {
    let next = parser.peek();
    if let Value::Text(word) = value
        && !is_quoted(word)
        && matches!(next.kind, Kind::Mark('=' | '{' | '[' | '('))
        && next.span.start == word.span.end
    {
        return unquoted_mark(parser, name, word);
    }
    let is_comment = next.kind == Kind::Word && is_foreign_comment(next.text(parser.text));
    if parser.is_at_line_end() || parser.is_statement_at(0) || is_comment {
        return Ok(());
    }
    let mut last = next;
    while !parser.is_at_line_end() && !parser.is_statement_at(0) {
        last = parser.bump();
    }
    let name = name.text(parser.text);
    match value {
        Value::Text(word) if !is_quoted(word) => {
            let span = word.span.to(last.span);
            let text = span.text(parser.text).replace(['"', '\''], "");
            let help = match text.split_ascii_whitespace().all(|word| word.contains(['.', ':'])) {
                // Addresses, networks or names of hosts.
                true => format!("several values stand in parentheses: ( {text} )"),
                false => format!("write \"{text}\""),
            };
            let message = format!("the value of {name} has blanks and no quotation marks");
            error(parser, span, Code::UnquotedValue, message, help)
        }
        _ => {
            let span = next.span.to(last.span);
            let text = excerpt(span.text(parser.text));
            let message = format!("{text} stands behind the value of {name}");
            let help = "delete it; several values stand in parentheses: ( \"a\" \"b\" )";
            error(parser, span, Code::UnexpectedText, message, help)
        }
    }
}

/// Reports a value such as `%{localpart}`, whose marks need quotation marks.
fn unquoted_mark<'t>(parser: &mut Parser<'t>, name: Token, word: &Word<'t>) -> Parsed<()> {
    let mark = parser.peek();
    skip_text(parser);
    let last = parser.tokens[parser.next - 1];
    let span = word.span.to(last.span);
    let (name, mark) = (name.text(parser.text), mark.text(parser.text));
    let message = format!("the value of {name} has a \"{mark}\" and no quotation marks");
    let help = format!("write \"{}\"", span.text(parser.text).replace(['"', '\''], ""));
    // A single quotation mark at the end of the value is the same mistake.
    let is_same = |found: &Diagnostic| {
        found.code == Code::QuoteInWord && (span.start..span.end).contains(&found.span.start)
    };
    parser.diagnostics.retain(|found| !is_same(found));
    error(parser, span, Code::UnquotedValue, message, help)
}

fn is_quoted(word: &Word<'_>) -> bool {
    word.span.end - word.span.start != word.text.len()
}

/// Takes a comma or a semicolon off the end of a value, where other languages have one.
pub(super) fn text_value<'t>(parser: &mut Parser<'t>, token: Token) -> Parsed<Value<'t>> {
    let mut word = parser.word(token);
    if word.text == "\\" {
        let message = "a backslash does not continue a line";
        error(
            parser,
            token.span,
            Code::UnexpectedText,
            message,
            "delete it: a value may have several lines",
        )?;
    }
    let Some(text) = word.text.strip_suffix([',', ';']).filter(|text| !text.is_empty()) else {
        return Ok(Value::Text(word));
    };
    let span = Span { start: token.span.end - 1, ..token.span };
    let (code, mark, why) = match word.text.ends_with(',') {
        true => (Code::Comma, "comma", "blanks separate values"),
        false => (Code::Semicolon, "semicolon", "a line needs no mark at its end"),
    };
    let message = format!("this {mark} would be a part of the value");
    let help = format!("delete it: {why}. If it belongs to the value, write \"{}\"", word.text);
    error(parser, span, code, message, help)?;
    word.text = text;
    Ok(Value::Text(word))
}

pub(super) fn is_comma(parser: &Parser<'_>, token: Token) -> bool {
    token.kind == Kind::Word && token.text(parser.text).starts_with(',')
}

pub(super) fn comma_alone(parser: &mut Parser<'_>, comma: Token) -> Parsed<()> {
    parser.bump();
    let message = "a comma is no separator here, and would be a value of its own";
    error(parser, comma.span, Code::Comma, message, "delete it: blanks separate values")
}
