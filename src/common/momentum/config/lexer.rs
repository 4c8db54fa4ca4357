//! Splits configuration files into tokens.

use super::diagnostic::{Code, Diagnostic, MAX_SUGGESTED};
use super::span::Span;
use super::token::{Kind, TYPOGRAPHIC, Token};

/// Maximum number of lexer errors reported per file.
const MAX_ERRORS: usize = 50;

/// Maximum number of tokens in a file, including whitespace. Parsing takes up to about 120 bytes for each. Ordinary
/// configuration has about as many in 4 MiB.
const MAX_TOKENS: usize = 800_000;

/// Whether to use line breaks and indentation as evidence of the author's intent. They are insignificant in a valid
/// file, but help to locate a missing quotation mark or bracket in an invalid one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LexerLayout {
    Ignored,
    Trusted,
}

/// What a backslash before a quotation mark means.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Escapes {
    /// The quotation mark does not end the string.
    Recognized,
    /// The backslash is an ordinary character.
    Literal,
}

/// Tokenizes a file. The last token is [`Kind::End`]. A file with too many tokens is a single blank one, with the
/// error [`Code::TooLarge`].
pub(crate) fn tokens(
    text: &str,
    layout: LexerLayout,
    escapes: Escapes,
) -> (Vec<Token>, Vec<Diagnostic>) {
    let mut lexer = Lexer {
        text,
        at: 0,
        line: 0,
        indent: indent(text),
        starts_line: true,
        is_in_conflict: false,
        last_invisible_line: None,
        layout,
        escapes,
        tokens: Vec::with_capacity(MAX_TOKENS.min(text.len() / 4) + 1),
        diagnostics: Vec::new(),
    };
    while lexer.at < text.len() {
        if lexer.tokens.len() < MAX_TOKENS {
            lexer.token();
        } else {
            lexer.discard_file();
        }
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
    /// Whether the lexer is inside a merge conflict that it has already reported.
    is_in_conflict: bool,
    /// The last line on which an invisible character was reported.
    last_invisible_line: Option<u32>,
    layout: LexerLayout,
    escapes: Escapes,
    tokens: Vec<Token>,
    diagnostics: Vec<Diagnostic>,
}

impl<'t> Lexer<'t> {
    fn rest(&self) -> &'t str {
        &self.text[self.at..]
    }

    fn discard_file(&mut self) {
        let message = format!("file has more than {MAX_TOKENS} tokens");
        self.diagnostics = vec![Diagnostic::error(Span::default(), Code::TooLarge, message)];
        self.tokens = Vec::new();
        self.at = 0;
        self.push(Kind::Blank, self.text.len());
    }

    fn token(&mut self) {
        let rest = self.rest();
        let first = rest.chars().next().expect("not at the end of the file");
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
        let consumed = &self.text[span.start..span.end];
        let may_have_lines = matches!(kind, Kind::Blank | Kind::Quoted);
        if may_have_lines && let Some(last) = consumed.rfind('\n') {
            self.line += consumed.bytes().filter(|&byte| byte == b'\n').count() as u32;
            self.indent = indent(&self.text[span.start + last + 1..]);
            self.starts_line = kind == Kind::Blank;
        } else {
            self.starts_line &= kind == Kind::Blank;
        }
    }

    /// Reports an error that spans the next `length` bytes.
    fn report(&mut self, length: usize, code: Code, message: &str, help: impl Into<String>) {
        if self.diagnostics.len() == MAX_ERRORS {
            return;
        }
        let span = Span { start: self.at, end: self.at + length };
        self.diagnostics.push(Diagnostic::error(span, code, message).with_help(help));
    }

    fn comment(&mut self) {
        let rest = self.rest();
        // Skip the opening delimiter, so that "/*/" does not count as a closed comment.
        let length = match rest[2..].find("*/") {
            Some(end) => 2 + end + 2,
            None => {
                let message = "unterminated block comment";
                self.report(2, Code::UnclosedComment, message, "close the comment with `*/`");
                rest.len()
            }
        };
        self.push(Kind::Blank, length);
    }

    fn word(&mut self) {
        let rest = self.rest();
        let mut length = word_length(rest);
        while let Some(quote) = self.quote_in_word(&rest[length..]) {
            length += 1 + word_length(&rest[length + 1..]);
            // Building a suggestion for each further quotation mark would take quadratic time.
            if self.diagnostics.len() == MAX_ERRORS {
                continue;
            }
            let message = "unmatched quotation mark inside a word";
            let text = if quote == '"' {
                rest[..length].replace('"', "")
            } else {
                rest[..length].to_owned()
            };
            self.report(
                length,
                Code::QuoteInWord,
                message,
                format!("quote the entire value: \"{text}\""),
            );
        }
        if !rest.as_bytes()[..length].is_ascii() && rest[..length].contains(TYPOGRAPHIC) {
            self.report_typographic(length);
        }
        self.push(Kind::Word, length);
    }

    /// Reads quoted text. Backslashes remain part of it, because patterns such as
    /// `"/^mail\.example\.com$/"` need them.
    fn quoted(&mut self, quote: char) {
        let inner = &self.rest()[1..];
        let is_escaped = |at: usize| {
            let backslashes = inner[..at].bytes().rev().take_while(|&byte| byte == b'\\');
            self.escapes == Escapes::Recognized && backslashes.count() % 2 == 1
        };
        match inner.match_indices(quote).map(|(at, _)| at).find(|&at| !is_escaped(at)) {
            Some(end) if !self.is_likely_unterminated(inner, end) => {
                self.push(Kind::Quoted, end + 2)
            }
            _ => self.unclosed_quote(quote, &inner[..line_length(inner)]),
        }
    }

    /// Whether a string that ends at `end` spans several lines, and its closing quotation mark looks more like the
    /// start of the next string.
    fn is_likely_unterminated(&self, inner: &str, end: usize) -> bool {
        if self.layout == LexerLayout::Ignored {
            return false;
        }
        let Some((_, before)) = inner[..end].rsplit_once('\n') else { return false };
        let before = before.trim_ascii_end();
        let opens_value = before.ends_with(['=', '(', '[']);
        let is_name = !before.is_empty()
            && before.trim_ascii_start().chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let is_adjacent = inner[end + 1..].starts_with(|c: char| c.is_alphanumeric() || c == '/');
        opens_value || is_name || is_adjacent
    }

    fn unclosed_quote(&mut self, quote: char, line: &str) {
        // Guess where the string should end by excluding trailing brackets and comments.
        let end = line.find(" #").unwrap_or(line.len());
        let text = line[..end].trim_ascii_end();
        let marks =
            |c: char| matches!(c, '{' | '}' | '(' | ')' | '[' | ']') || c.is_ascii_whitespace();
        let text = match text.trim_end_matches(marks) {
            cut if text[cut.len()..].starts_with(|c: char| c.is_ascii_whitespace()) => cut,
            _ => text,
        };
        let length = 1 + text.len();
        let text = text.trim_end_matches(TYPOGRAPHIC);
        let message = "unterminated string";
        let help = format!(
            "add the closing quotation mark: {quote}{}{quote}",
            text.chars().take(MAX_SUGGESTED).collect::<String>()
        );
        self.report(length, Code::UnclosedQuote, message, help);
        self.push(Kind::Quoted, length);
    }

    /// The quotation mark at the start of `rest`, directly after a word, if it is not closed on the same line.
    fn quote_in_word(&self, rest: &str) -> Option<char> {
        let quote = rest.chars().next().filter(|c| matches!(c, '"' | '\''))?;
        let is_closed =
            || rest[1..].find([quote, '\n']).is_some_and(|at| rest[1 + at..].starts_with(quote));
        (self.layout == LexerLayout::Trusted && !is_closed()).then_some(quote)
    }

    fn typographic(&mut self) {
        let mut chars = self.rest().char_indices().skip(1);
        let closing = chars.find(|&(_, c)| matches!(c, '"' | '\n') || TYPOGRAPHIC.contains(&c));
        let Some((end, quote)) = closing.filter(|&(_, c)| c != '\n') else { return self.word() };
        let length = end + quote.len_utf8();
        self.report_typographic(length);
        self.push(Kind::Quoted, length);
    }

    fn report_typographic(&mut self, length: usize) {
        let text: String = self.rest()[..length].replace(TYPOGRAPHIC, "");
        let message = "typographic quotation marks are not string delimiters";
        self.report(
            length,
            Code::TypographicQuote,
            message,
            format!("use straight quotation marks: \"{text}\""),
        );
    }

    fn invisible(&mut self) {
        let rest = self.rest();
        let visible = rest.trim_start_matches(is_invisible);
        let length = rest.len() - visible.len();
        // Include the next character in the span, because a zero-width character would get no caret.
        let following = visible.chars().next().filter(|c| !c.is_ascii_whitespace());
        let shown = length + following.map_or(0, char::len_utf8);
        if self.at == 0 && rest.starts_with('\u{feff}') {
            let message =
                "file starts with a byte order mark, which becomes part of the first name";
            self.report(shown, Code::ByteOrderMark, message, "save the file as UTF-8 without BOM");
        } else if self.last_invisible_line != Some(self.line) {
            self.last_invisible_line = Some(self.line);
            let code = rest.chars().next().map_or(0, u32::from);
            let message = format!("invisible character U+{code:04X} is not treated as whitespace");
            self.report(
                shown,
                Code::InvisibleCharacter,
                &message,
                "replace it with an ordinary space",
            );
        }
        self.push(Kind::Blank, length);
    }

    /// Whether this line is a merge conflict marker, such as `<<<<<<< mine`.
    fn is_conflict_marker(&self, first: char) -> bool {
        const LENGTH: usize = 7;
        let is_at_start = self.at == 0 || self.text.as_bytes()[self.at - 1] == b'\n';
        if !is_at_start {
            return false;
        }
        let line = &self.rest()[..line_length(self.rest())];
        let label = line.trim_start_matches(first);
        let has_label = (label.starts_with(' ') && first != '=') || label.trim_ascii().is_empty();
        line.len() - label.len() == LENGTH && has_label
    }

    fn conflict_marker(&mut self, first: char) {
        let length = line_length(self.rest());
        if !self.is_in_conflict {
            let message = "unresolved merge conflict";
            let help = "keep one of the two versions and delete the marker lines";
            self.report(length, Code::ConflictMarker, message, help);
        }
        self.is_in_conflict = first != '>';
        self.push(Kind::Blank, length);
    }
}

/// The length of the first line of `text`, excluding the newline.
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

/// The length of the word at the start of `text`. The vendor's manual requires quotation marks around slashes, but its
/// own examples omit them (`Listen /tmp/2025 {}`), so a slash is part of a word unless it starts a comment.
fn word_length(text: &str) -> usize {
    let pattern = pattern_length(text);
    let tail = &text[pattern..];
    let ends_word = |(at, byte): (usize, u8)| match byte {
        b'=' | b'{' | b'}' | b'[' | b']' | b'(' | b')' | b'#' | b'"' | b'\'' => true,
        b'/' => tail[at..].starts_with("/*"),
        ..=b' ' | 0x7f => true,
        0x80.. => tail.is_char_boundary(at) && tail[at..].starts_with(is_invisible),
        _ => false,
    };
    pattern + tail.bytes().enumerate().position(ends_word).unwrap_or(tail.len())
}

/// The length of the `/pattern/` at the start of `text`, or 0. The vendor's manual shows unquoted patterns such as
/// `Domain /example\.(com|org)$/ {`. Patterns that contain braces or spaces must be quoted.
fn pattern_length(text: &str) -> usize {
    let mut chars = text.char_indices();
    if chars.next() != Some((0, '/')) {
        return 0;
    }
    while let Some((at, c)) = chars.next() {
        match c {
            '/' => return at + 1,
            '\\' => {
                chars.next();
            }
            '{' | '}' | '#' | '"' | '\'' => return 0,
            _ if c.is_ascii_whitespace() => return 0,
            _ => {}
        }
    }
    0
}

/// Whether this character is invisible in an editor, but the mail server treats it as part of a word.
fn is_invisible(c: char) -> bool {
    match c {
        '\0'..='\u{1f}' | '\u{7f}' => !c.is_ascii_whitespace(),
        _ if c.is_ascii() => false,
        '\u{200b}'..='\u{200f}' | '\u{2060}'..='\u{2064}' | '\u{feff}' | '\u{ad}' => true,
        _ => c.is_whitespace() || c.is_control(),
    }
}
