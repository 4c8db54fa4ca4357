//! The tokens of a configuration file.

use super::span::Span;

/// A token. Concatenated, the tokens of a file reproduce it exactly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Token {
    /// The type of the token.
    pub kind: Kind,
    /// The token's byte range, including any quotation marks.
    pub span: Span,
    /// The zero-based line on which the token starts.
    pub line: u32,
    /// The indentation of that line, in columns.
    pub indent: u32,
    /// Whether only whitespace and comments precede the token on that line.
    pub starts_line: bool,
}

/// The type of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Whitespace, a comment, or invalid text that has already been reported.
    Blank,
    /// A word without quotation marks.
    Word,
    /// Quoted text. It may be empty, and may contain line breaks.
    Quoted,
    /// One of `= { } [ ] ( )`.
    Mark(char),
    /// The end of the file. It has no text.
    End,
}

/// Typographic quotation marks, which word processors and web pages substitute for straight ones.
pub(super) const TYPOGRAPHIC: [char; 11] = ['“', '”', '„', '‟', '‘', '’', '‚', '‹', '›', '«', '»'];

impl Token {
    /// Whether this is a word, with or without quotation marks.
    pub(super) fn is_text(self) -> bool {
        matches!(self.kind, Kind::Quoted | Kind::Word)
    }

    /// The text of the token, without its quotation marks.
    pub fn text(self, file: &str) -> &str {
        let text = self.span.text(file);
        if self.kind != Kind::Quoted {
            return text;
        }
        let is_quote = |c: char| matches!(c, '"' | '\'') || TYPOGRAPHIC.contains(&c);
        let Some(inner) = text.strip_prefix(is_quote) else { return text };
        match text.chars().next() {
            // The text may end with the other kind of quotation mark.
            Some(quote @ ('"' | '\'')) => inner.strip_suffix(quote).unwrap_or(inner),
            _ => inner.strip_suffix(is_quote).unwrap_or(inner),
        }
    }
}
