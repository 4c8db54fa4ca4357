//! Divides configuration files into tokens.

mod characters;
mod conflict;
mod quotes;
mod word;

use characters::is_invisible;
use word::word_length;

use super::diagnostic::{Code, Diagnostic};
use super::span::Span;
use super::token::{Kind, TYPOGRAPHIC, Token};

/// Maximum number of mistakes that are reported of the tokens of a file.
const MAX_MISTAKES: usize = 50;

/// Whether line breaks and indentation tell what is meant. They mean nothing in a valid file, and tell
/// where a quotation mark or a bracket is missing in another one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LexerLayout {
    Ignored,
    Trusted,
}

/// Divides a file into tokens. The last one is [`Kind::End`].
pub(crate) fn tokens(text: &str, layout: LexerLayout) -> (Vec<Token>, Vec<Diagnostic>) {
    let mut lexer = Lexer {
        text,
        at: 0,
        line: 0,
        indent: indent(text),
        starts_line: true,
        is_in_conflict: false,
        invisible_in: None,
        layout,
        tokens: Vec::with_capacity(text.len() / 4 + 1),
        diagnostics: Vec::new(),
    };
    while lexer.at < text.len() {
        lexer.token();
    }
    lexer.push(Kind::End, 0);
    (lexer.tokens, lexer.diagnostics)
}

struct Lexer<'t> {
    text: &'t str,
    at: usize,
    line: u32,
    indent: u32,
    starts_line: bool,
    /// Whether a conflict marker has been reported whose end has not come yet.
    is_in_conflict: bool,
    /// The last line in which an invisible character has been reported.
    invisible_in: Option<u32>,
    layout: LexerLayout,
    tokens: Vec<Token>,
    diagnostics: Vec<Diagnostic>,
}

impl<'t> Lexer<'t> {
    fn rest(&self) -> &'t str {
        &self.text[self.at..]
    }

    fn token(&mut self) {
        let rest = self.rest();
        let first = rest.chars().next().expect("the file has not ended");
        match first {
            '<' | '=' | '>' | '|' if self.is_conflict_marker(first) => self.conflict_marker(first),
            '"' | '\'' => self.quoted(first),
            '=' | '{' | '}' | '[' | ']' | '(' | ')' => self.push(Kind::Mark(first), 1),
            '#' => self.push(Kind::Blank, line_length(rest)),
            '/' if rest.starts_with("/*") => self.comment(),
            c if c.is_ascii_whitespace() => {
                self.push(Kind::Blank, rest.len() - rest.trim_ascii_start().len());
            }
            c if is_invisible(c) => self.invisible(),
            c if TYPOGRAPHIC.contains(&c) => self.typographic(),
            _ => self.word(),
        }
    }

    fn push(&mut self, kind: Kind, length: usize) {
        let span = Span { start: self.at, end: self.at + length };
        let Self { line, indent: columns, starts_line, .. } = *self;
        self.tokens.push(Token { kind, span, line, indent: columns, starts_line });
        self.at = span.end;
        let taken = &self.text[span.start..span.end];
        let may_have_lines = matches!(kind, Kind::Blank | Kind::Quoted);
        match may_have_lines.then(|| taken.rfind('\n')).flatten() {
            Some(last) => {
                self.line += taken.bytes().filter(|&byte| byte == b'\n').count() as u32;
                self.indent = indent(&self.text[span.start + last + 1..]);
                self.starts_line = kind == Kind::Blank;
            }
            None => self.starts_line &= kind == Kind::Blank,
        }
    }

    /// Reports the next bytes.
    fn report(&mut self, length: usize, code: Code, message: &str, help: impl Into<String>) {
        if self.diagnostics.len() == MAX_MISTAKES {
            return;
        }
        let span = Span { start: self.at, end: self.at + length };
        self.diagnostics.push(Diagnostic::error(span, code, message).with_help(help));
    }

    fn comment(&mut self) {
        let rest = self.rest();
        // The search begins after the opening: in "/*/", the star belongs to the opening only.
        let length = match rest[2..].find("*/") {
            Some(end) => 2 + end + 2,
            None => {
                let message = "the comment that begins here never ends";
                self.report(2, Code::UnclosedComment, message, r#"close it with "*/""#);
                rest.len()
            }
        };
        self.push(Kind::Blank, length);
    }

    fn word(&mut self) {
        let rest = self.rest();
        let mut length = word_length(rest);
        while let Some(quote) = self.quote_in_word(&rest[length..]) {
            let end = length + 1 + word_length(&rest[length + 1..]);
            let message = "a quotation mark in a word begins a text, and this one never ends";
            let text =
                if quote == '"' { rest[..end].replace('"', "") } else { rest[..end].to_owned() };
            self.report(end, Code::QuoteInWord, message, format!("write \"{text}\""));
            length = end;
        }
        if !rest.as_bytes()[..length].is_ascii() && rest[..length].contains(TYPOGRAPHIC) {
            self.report_typographic(length);
        }
        self.push(Kind::Word, length);
    }
}

/// The length of the first line of `text`, without its end.
fn line_length(text: &str) -> usize {
    text.find('\n').unwrap_or(text.len())
}

/// The indentation of the first line of `text` in columns.
fn indent(text: &str) -> u32 {
    const TAB: u32 = 8;
    let mut columns = 0;
    for byte in text.bytes() {
        match byte {
            b' ' => columns += 1,
            b'\t' => columns += TAB - columns % TAB,
            _ => break,
        }
    }
    columns
}
