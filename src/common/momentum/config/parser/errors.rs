//! Common syntax errors, each with a specific message and a suggested fix.

use super::{Parsed, Parser};
use crate::config::diagnostic::{Code, Diagnostic, MAX_SUGGESTED, excerpt};
use crate::config::span::Span;
use crate::config::token::{Kind, Token};
use crate::config::tree::{Value, Word};

/// Maximum number of edits by which a name may differ from `include` to count as a misspelling of it.
const MAX_TYPOS: usize = 2;

/// Whether a word starts a comment in other languages. The mail server would read it as an option name.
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
        Kind::End => "unexpected end of file in a statement".to_owned(),
        _ => format!("unexpected {}", excerpt(token.text(parser.text))),
    };
    error(parser, token.span, Code::UnexpectedText, message, help)
}

pub(super) fn foreign_comment(parser: &mut Parser<'_>, mark: Token) -> Parsed<()> {
    let text = mark.text(parser.text);
    if text.chars().all(|c| c == ';') {
        let message = "unexpected semicolon";
        error(
            parser,
            mark.span,
            Code::Semicolon,
            message,
            "remove it, because statements need no terminator",
        )?;
        return Ok(());
    }
    let length = text.find(|c: char| c.is_alphanumeric()).unwrap_or(text.len());
    let span = Span { end: mark.span.start + length, ..mark.span };
    let message = format!("`{}` does not start a comment", &text[..length]);
    error(
        parser,
        span,
        Code::ForeignComment,
        message,
        "start a comment with `#`, or enclose it in `/* */`",
    )?;
    skip_text(parser);
    Ok(())
}

/// Skips all remaining tokens on the line, including closing brackets.
fn skip_text(parser: &mut Parser<'_>) {
    while !parser.peek().starts_line && parser.peek().kind != Kind::End {
        parser.bump();
    }
}

pub(super) fn quoted_name(parser: &mut Parser<'_>, name: Token) -> Parsed<()> {
    let text = excerpt(name.text(parser.text));
    match parser.peek().kind {
        Kind::Mark('=' | '{') => {
            let help = format!("remove the quotation marks: `{}`", text.trim_matches('"'));
            let message = "option and stanza names cannot be quoted";
            error(parser, name.span, Code::QuotedName, message, help)
        }
        _ => {
            let message = format!("expected an option name, found {text}");
            let help = "use `NAME = VALUE`, or `NAME = ( \"a\" \"b\" )` for several values";
            error(parser, name.span, Code::UnexpectedText, message, help)
        }
    }
}

pub(super) fn colon_for_equals(parser: &mut Parser<'_>, name: Token) -> Parsed<()> {
    let text = name.text(parser.text);
    let (before, after) = text.split_once(':').unwrap_or((text, ""));
    let next = parser.peek();
    let value = match after {
        "" if next.is_text() && !next.starts_line => next.span.text(parser.text),
        "" => "VALUE",
        _ => after,
    };
    let message = format!("expected `=` after {before}, found `:`");
    error(parser, name.span, Code::ColonForEquals, message, format!("use `{before} = {value}`"))
}

pub(super) fn missing_equals(parser: &mut Parser<'_>, name: Token, value: Token) -> Parsed<()> {
    let name_text = excerpt(name.text(parser.text));
    let text = value.text(parser.text);
    let name_text = name_text.trim_matches('"');
    let written: String = match value.kind {
        Kind::Mark(_) => "( ... )".to_owned(),
        _ => value.span.text(parser.text).chars().take(MAX_SUGGESTED).collect(),
    };
    // A colon before a digit belongs to an endpoint, such as `:25`.
    if value.kind == Kind::Word
        && let Some(rest) = text.strip_prefix(':')
        && !rest.starts_with(|first: char| first.is_ascii_digit())
    {
        let message = format!("expected `=` after {name_text}, found `:`");
        let help = format!("use `{name_text} = VALUE`");
        return error(parser, value.span, Code::ColonForEquals, message, help);
    }
    // The colon in `Max_Retries:` has already been reported.
    if name_text.ends_with(':') {
        return Ok(());
    }

    let message = format!("missing `=` between {name_text} and its value");
    let help = if strsim::damerau_levenshtein(&name_text.to_lowercase(), "include") <= MAX_TYPOS {
        format!("did you mean `include {written}`?")
    } else {
        format!("use `{name_text} = {written}`")
    };
    error(parser, name.span.to(value.span), Code::MissingEquals, message, help)
}

pub(super) fn equals_before_argument(
    parser: &mut Parser<'_>,
    name: Token,
    equals: Token,
) -> Parsed<()> {
    let text = name.text(parser.text);
    let argument = parser.peek().span.text(parser.text);
    let message = format!("unexpected `=` between {text} and its argument");
    let end = if parser.peek_at(1).kind == Kind::Mark('{') { " {" } else { "" };
    let help = format!("remove the `=`: `{text} {argument}{end}`");
    error(parser, equals.span, Code::EqualsBeforeArgument, message, help)
}

pub(super) fn missing_path(parser: &mut Parser<'_>, keyword: Token) -> Parsed<()> {
    let text = keyword.text(parser.text);
    let message = format!("missing path after {text}");
    let help = format!("add a file, directory or URI: `{text} \"PATH\"`");
    error(parser, keyword.span, Code::MissingPath, message, help)
}

pub(super) fn missing_value(parser: &mut Parser<'_>, name: Token, equals: Token) -> Parsed<()> {
    let text = excerpt(name.text(parser.text));
    let text = text.trim_matches('"');
    let message = format!("missing value for {text}");
    let help = "add a value after the `=` (\"\" for an empty string), or delete the line";
    error(parser, name.span.to(equals.span), Code::MissingValue, message, help)
}

pub(super) fn bare_name(parser: &mut Parser<'_>, name: Token, code: Code) -> Parsed<()> {
    let text = excerpt(name.text(parser.text));
    let text = text.trim_matches('"');
    let (message, help) = match code {
        Code::MissingValue => {
            (format!("missing value for {text}"), format!("use `{text} = VALUE`"))
        }
        _ => (
            format!("expected a value or a stanza body after {text}"),
            format!("use `{text} = VALUE` or `{text} {{ ... }}`"),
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
    let message = format!("missing `{{` after {head}");
    error(
        parser,
        span,
        Code::MissingOpeningBrace,
        message,
        format!("add the opening brace: `{head} {{`"),
    )
}

pub(super) fn name_with_space(parser: &mut Parser<'_>, first: Token, second: Token) -> Parsed<()> {
    let span = first.span.to(second.span);
    let help = format!("did you mean {}_{}?", first.text(parser.text), second.text(parser.text));
    error(parser, span, Code::UnexpectedText, "option names cannot contain spaces", help)
}

/// Reports and skips any text that follows a value on the same line.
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
            let help = if text.split_ascii_whitespace().all(|word| word.contains(['.', ':'])) {
                // These look like addresses, networks or host names.
                format!("enclose a list in parentheses: `( {text} )`")
            } else {
                format!("quote the value: \"{text}\"")
            };
            let message = format!("unquoted value of {name} contains spaces");
            error(parser, span, Code::UnquotedValue, message, help)
        }
        _ => {
            let span = next.span.to(last.span);
            let text = excerpt(span.text(parser.text));
            let message = format!("unexpected {text} after the value of {name}");
            let help = "remove it, or enclose a list in parentheses: `( \"a\" \"b\" )`";
            error(parser, span, Code::UnexpectedText, message, help)
        }
    }
}

/// Reports an unquoted value that contains punctuation, such as `%{localpart}`.
fn unquoted_mark<'t>(parser: &mut Parser<'t>, name: Token, word: &Word<'t>) -> Parsed<()> {
    let mark = parser.peek();
    skip_text(parser);
    let last = parser.tokens[parser.next - 1];
    let span = word.span.to(last.span);
    let name = name.text(parser.text);
    let mark = mark.text(parser.text);
    let message = format!("unquoted value of {name} contains `{mark}`");
    let help = format!("quote the value: \"{}\"", span.text(parser.text).replace(['"', '\''], ""));
    // A stray quotation mark at the end of the value is part of the same error.
    let is_same = |found: &Diagnostic| {
        found.code == Code::QuoteInWord && (span.start..span.end).contains(&found.span.start)
    };
    parser.diagnostics.retain(|found| !is_same(found));
    error(parser, span, Code::UnquotedValue, message, help)
}

fn is_quoted(word: &Word<'_>) -> bool {
    word.span.end - word.span.start != word.text.len()
}

/// Reports and strips a trailing comma or semicolon, a habit from other languages.
pub(super) fn text_value<'t>(parser: &mut Parser<'t>, token: Token) -> Parsed<Value<'t>> {
    let mut word = parser.word(token);
    if word.text == "\\" {
        let message = "backslash line continuation is not supported";
        error(
            parser,
            token.span,
            Code::UnexpectedText,
            message,
            "remove the backslash, because a value can span lines without it",
        )?;
    }
    let Some(text) = word.text.strip_suffix([',', ';']).filter(|text| !text.is_empty()) else {
        return Ok(Value::Text(word));
    };
    let span = Span { start: token.span.end - 1, ..token.span };
    let (code, mark) = if word.text.ends_with(',') {
        (Code::Comma, "comma")
    } else {
        (Code::Semicolon, "semicolon")
    };
    let message = format!("trailing {mark} would become part of the value");
    let help =
        format!("remove the {mark}, or quote the value if it is intended: \"{}\"", word.text);
    error(parser, span, code, message, help)?;
    word.text = text;
    Ok(Value::Text(word))
}

pub(super) fn is_comma(parser: &Parser<'_>, token: Token) -> bool {
    token.kind == Kind::Word && token.text(parser.text).starts_with(',')
}

pub(super) fn stray_comma(parser: &mut Parser<'_>, comma: Token) -> Parsed<()> {
    parser.bump();
    let message = "comma is not a separator and would be read as a value";
    error(
        parser,
        comma.span,
        Code::Comma,
        message,
        "remove the comma, and separate values with spaces",
    )
}
