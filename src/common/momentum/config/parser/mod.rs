//! Parses configuration files.
//!
//! The first pass is strict and ignores layout. If it fails, a second pass recovers from each error and uses line
//! breaks and indentation to locate it. Layout therefore never affects a valid file.

mod brackets;
mod errors;
mod lookahead;
mod scope;
mod statement;
mod tolerated;
mod value;

use super::diagnostic::{Code, Diagnostic};
use super::lexer::{Escapes, LexerLayout, tokens};
use super::span::Span;
use super::token::{Kind, Token};
use super::tree::{Scope, Word};

/// Maximum nesting depth of stanzas, lists and dictionaries. Real files have fewer than ten levels. The parser is
/// recursive, so the limit prevents a hostile file from overflowing the stack.
pub const MAX_DEPTH: usize = 64;

/// Maximum number of errors reported per file.
const MAX_ERRORS: usize = 50;

/// The result of parsing a file.
#[derive(Clone, Debug, Default)]
pub struct Syntax<'t> {
    /// All tokens, including whitespace and comments. Concatenated, they reproduce the file.
    pub tokens: Vec<Token>,
    /// The statements that could be parsed.
    pub scope: Scope<'t>,
    /// The syntax errors, in file order.
    pub diagnostics: Vec<Diagnostic>,
    /// The uses of forms that the vendor's manuals show only for other options or stanzas.
    pub warnings: Vec<Diagnostic>,
}

impl Syntax<'_> {
    /// Whether the span starts in a comment or in whitespace.
    pub fn is_in_comment(&self, span: Span) -> bool {
        let after = self.tokens.partition_point(|token| token.span.start <= span.start);
        after.checked_sub(1).is_some_and(|token| self.tokens[token].kind == Kind::Blank)
    }
}

/// The forms that are accepted beyond the documented grammar.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Dialect {
    Strict,
    /// The forms in `tolerated`.
    Tolerant,
    /// Those forms, and escaped quotation marks.
    WithEscapes,
}

/// Parses a file of the mail server, recovering from syntax errors. It accepts the forms that occur in the vendor's
/// examples: commas between quoted list items, `Stanza = {`, and escaped quotation marks.
pub fn parse(text: &str) -> Syntax<'_> {
    let escaped = parse_in(text, Dialect::WithEscapes);
    let has_escapes = || text.contains("\\\"") || text.contains("\\'");
    if escaped.diagnostics.is_empty() || !has_escapes() {
        return escaped;
    }
    // Only one tree is in memory at a time.
    let escaped_errors = escaped.diagnostics.len();
    drop(escaped);
    // The manuals define no escapes, so a string may also end with a backslash.
    let literal = parse_in(text, Dialect::Tolerant);
    if literal.diagnostics.len() < escaped_errors {
        return literal;
    }
    drop(literal);
    parse_in(text, Dialect::WithEscapes)
}

/// Like [`parse`], but accepts only the documented grammar. This is for the files that ecconfigd itself acts on, which
/// members of every version must read in the same way.
pub fn parse_strict(text: &str) -> Syntax<'_> {
    parse_in(text, Dialect::Strict)
}

fn parse_in(text: &str, dialect: Dialect) -> Syntax<'_> {
    let strict = parse_with(text, LexerLayout::Ignored, dialect);
    if strict.diagnostics.is_empty() {
        return strict;
    }
    // Only one tree is in memory at a time.
    drop(strict.tokens);
    drop(strict.scope);
    let mut lenient = parse_with(text, LexerLayout::Trusted, dialect);
    // The layout must not make an invalid file valid.
    if lenient.diagnostics.is_empty() {
        lenient.diagnostics = strict.diagnostics;
    }
    lenient.diagnostics.sort_by_key(|diagnostic| diagnostic.span);
    lenient
}

fn parse_with(text: &str, layout: LexerLayout, dialect: Dialect) -> Syntax<'_> {
    let escapes =
        if dialect == Dialect::WithEscapes { Escapes::Recognized } else { Escapes::Literal };
    let (tokens, diagnostics) = tokens(text, layout, escapes);
    let mut parser = Parser::new(text, &tokens, layout, dialect, diagnostics);
    let scope = parser.file().unwrap_or_default();
    Syntax { scope, diagnostics: parser.diagnostics, warnings: parser.warnings, tokens }
}

/// Aborts parsing, at the first error in the strict pass or after too many errors in the recovering pass.
struct Stop;

type Parsed<T> = Result<T, Stop>;

struct Parser<'t> {
    text: &'t str,
    /// All tokens except whitespace and comments. The last one is [`Kind::End`].
    tokens: Vec<Token>,
    next: usize,
    /// The enclosing brackets, innermost last.
    brackets: Vec<char>,
    layout: LexerLayout,
    dialect: Dialect,
    /// The number of `{` minus the number of `}` in the entire file, adjusted during error recovery.
    open_braces: isize,
    /// Whether the last value was unclosed, so that the next token starts a new statement.
    is_value_unclosed: bool,
    diagnostics: Vec<Diagnostic>,
    warnings: Vec<Diagnostic>,
}

impl<'t> Parser<'t> {
    fn new(
        text: &'t str,
        tokens: &[Token],
        layout: LexerLayout,
        dialect: Dialect,
        diagnostics: Vec<Diagnostic>,
    ) -> Self {
        let is_blank = |token: &Token| token.kind == Kind::Blank;
        let tokens: Vec<Token> = tokens.iter().filter(|token| !is_blank(token)).copied().collect();
        let count =
            |mark| tokens.iter().filter(|token| token.kind == Kind::Mark(mark)).count() as isize;
        let open_braces = count('{') - count('}');
        Self {
            text,
            tokens,
            next: 0,
            brackets: Vec::new(),
            layout,
            dialect,
            open_braces,
            is_value_unclosed: false,
            diagnostics,
            warnings: Vec::new(),
        }
    }

    fn file(&mut self) -> Parsed<Scope<'t>> {
        if self.layout == LexerLayout::Ignored && !self.diagnostics.is_empty() {
            Err(Stop)
        } else {
            self.scope(None)
        }
    }

    fn peek(&self) -> Token {
        self.peek_at(0)
    }

    /// Looks `distance` tokens beyond the next token. Returns [`Kind::End`] past the end of the file.
    fn peek_at(&self, distance: usize) -> Token {
        let last = self.tokens.len() - 1;
        self.tokens[(self.next + distance).min(last)]
    }

    fn bump(&mut self) -> Token {
        let token = self.peek();
        self.next = (self.next + 1).min(self.tokens.len() - 1);
        token
    }

    /// Consumes the next token if it is `mark`.
    fn bump_if(&mut self, mark: char) -> bool {
        let is_next = self.peek().kind == Kind::Mark(mark);
        if is_next {
            self.bump();
        }
        is_next
    }

    fn word(&self, token: Token) -> Word<'t> {
        Word { text: token.text(self.text), span: token.span }
    }

    fn report(&mut self, diagnostic: Diagnostic) -> Parsed<()> {
        self.diagnostics.push(diagnostic);
        if self.layout == LexerLayout::Ignored || self.diagnostics.len() >= MAX_ERRORS {
            Err(Stop)
        } else {
            Ok(())
        }
    }

    /// Runs `read` inside the bracket `opener`, enforcing the depth limit.
    fn nested<T>(&mut self, opener: Token, read: impl FnOnce(&mut Self) -> Parsed<T>) -> Parsed<T> {
        if self.brackets.len() == MAX_DEPTH {
            let message = format!("brackets are nested more than {MAX_DEPTH} levels deep");
            self.diagnostics.push(Diagnostic::error(opener.span, Code::TooDeep, message));
            return Err(Stop);
        }
        let mark = if let Kind::Mark(mark) = opener.kind { mark } else { '{' };
        self.brackets.push(mark);
        let result = read(self);
        self.brackets.pop();
        result
    }

    /// Skips the rest of the line, stopping at a closing bracket.
    fn skip_line(&mut self) {
        while !self.is_at_line_end() {
            self.bump();
        }
    }

    /// Whether the next token is on a new line or is a closing bracket.
    fn is_at_line_end(&self) -> bool {
        let next = self.peek();
        next.starts_line || matches!(next.kind, Kind::End | Kind::Mark('}' | ')' | ']'))
    }

    /// Whether a statement begins `distance` tokens after the next one.
    fn is_statement_at(&self, distance: usize) -> bool {
        let name = self.peek_at(distance);
        let second = self.peek_at(distance + 1);
        let third = self.peek_at(distance + 2);
        if name.kind != Kind::Word {
            return false;
        }
        if matches!(second.kind, Kind::Mark('=' | '{' | '[')) {
            return true;
        }
        let has_argument = second.is_text() && !second.starts_line;
        has_argument && (is_include(name.text(self.text)) || third.kind == Kind::Mark('{'))
    }
}

/// Appends a statement or a list item. A `Vec` would start with room for four, which multiplies the memory of deeply
/// nested text.
fn append<T>(parts: &mut Vec<T>, part: Option<T>) {
    if parts.is_empty() {
        parts.reserve_exact(1);
    }
    parts.extend(part);
}

fn is_include(word: &str) -> bool {
    ["include", "readonly_include"].iter().any(|keyword| word.eq_ignore_ascii_case(keyword))
}
