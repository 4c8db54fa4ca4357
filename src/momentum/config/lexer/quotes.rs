//! Quoted text, and quotation marks that are missing or in a wrong place.

use super::{Lexer, LexerLayout, line_length};
use crate::config::diagnostic::Code;
use crate::config::token::{Kind, TYPOGRAPHIC};

impl Lexer<'_> {
    /// Reads quoted text. A backslash is an ordinary character, because patterns such as
    /// `"/^mail\.example\.com$/"` contain it.
    pub(super) fn quoted(&mut self, quote: char) {
        let inner = &self.rest()[1..];
        match inner.find(quote) {
            Some(end) if !self.is_doubtful(inner, end) => self.push(Kind::Quoted, end + 2),
            _ => self.unclosed_quote(quote, &inner[..line_length(inner)]),
        }
    }

    /// Whether text that ends at `end` has several lines and looks as if its last quotation mark was the one
    /// that begins the next text.
    fn is_doubtful(&self, inner: &str, end: usize) -> bool {
        if self.layout == LexerLayout::Ignored {
            return false;
        }
        let Some((_, before)) = inner[..end].rsplit_once('\n') else { return false };
        let before = before.trim_ascii_end();
        let opens_value = before.ends_with(['=', '(', '[']);
        let is_name = !before.is_empty()
            && before.trim_ascii_start().chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let is_glued = inner[end + 1..].starts_with(|c: char| c.is_alphanumeric() || c == '/');
        opens_value || is_name || is_glued
    }

    fn unclosed_quote(&mut self, quote: char, line: &str) {
        // What follows the text in the line are brackets and comments, as far as that can be told.
        let end = line.find(" #").unwrap_or(line.len());
        let text = line[..end].trim_ascii_end();
        let marks =
            |c: char| matches!(c, '{' | '}' | '(' | ')' | '[' | ']') || c.is_ascii_whitespace();
        let text = match text.trim_end_matches(marks) {
            cut if text[cut.len()..].starts_with(|c: char| c.is_ascii_whitespace()) => cut,
            _ => text,
        };
        let (length, text) = (1 + text.len(), text.trim_end_matches(TYPOGRAPHIC));
        let message = "the quotation mark here is never closed";
        let help = format!("write {quote}{}{quote}", text.chars().take(60).collect::<String>());
        self.report(length, Code::UnclosedQuote, message, help);
        self.push(Kind::Quoted, length);
    }

    /// The quotation mark at the beginning of `rest`, which follows a word, if it is none that begins a text.
    pub(super) fn quote_in_word(&self, rest: &str) -> Option<char> {
        let quote = rest.chars().next().filter(|c| matches!(c, '"' | '\''))?;
        let is_closed =
            || rest[1..].find([quote, '\n']).is_some_and(|at| rest[1 + at..].starts_with(quote));
        (self.layout == LexerLayout::Trusted && !is_closed()).then_some(quote)
    }
}
