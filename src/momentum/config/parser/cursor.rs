//! How the parser moves through the tokens.

use super::{LexerLayout, MAX_DEPTH, MAX_MISTAKES, Parsed, Parser, Stop};
use crate::config::diagnostic::{Code, Diagnostic};
use crate::config::token::{Kind, Token};
use crate::config::tree::Word;

impl<'t> Parser<'t> {
    /// The next token.
    pub(super) fn peek(&self) -> Token {
        self.peek_at(0)
    }

    /// The token that comes `distance` tokens after the next one. Behind the end, it is the end.
    pub(super) fn peek_at(&self, distance: usize) -> Token {
        let last = self.tokens.len() - 1;
        self.tokens[(self.next + distance).min(last)]
    }

    pub(super) fn bump(&mut self) -> Token {
        let token = self.peek();
        self.next = (self.next + 1).min(self.tokens.len() - 1);
        token
    }

    /// Goes on if the next token is this mark.
    pub(super) fn bump_if(&mut self, mark: char) -> bool {
        let is_next = self.peek().kind == Kind::Mark(mark);
        if is_next {
            self.bump();
        }
        is_next
    }

    pub(super) fn word(&self, token: Token) -> Word<'t> {
        Word { text: token.text(self.text), span: token.span }
    }

    pub(super) fn report(&mut self, diagnostic: Diagnostic) -> Parsed<()> {
        self.diagnostics.push(diagnostic);
        match self.layout == LexerLayout::Ignored || self.diagnostics.len() >= MAX_MISTAKES {
            true => Err(Stop),
            false => Ok(()),
        }
    }

    /// Reads what is between brackets.
    pub(super) fn nested<T>(
        &mut self,
        opener: Token,
        read: impl FnOnce(&mut Self) -> Parsed<T>,
    ) -> Parsed<T> {
        if self.brackets.len() == MAX_DEPTH {
            let message = format!("brackets are nested more than {MAX_DEPTH} deep here");
            self.diagnostics.push(Diagnostic::error(opener.span, Code::TooDeep, message));
            return Err(Stop);
        }
        let mark = if let Kind::Mark(mark) = opener.kind { mark } else { '{' };
        self.brackets.push(mark);
        let result = read(self);
        self.brackets.pop();
        result
    }

    /// Skips the rest of the line, up to a brace that closes the stanza around it.
    pub(super) fn skip_line(&mut self) {
        while !self.is_at_line_end() {
            self.bump();
        }
    }

    /// Whether nothing follows in this line but brackets that close what is around it.
    pub(super) fn is_at_line_end(&self) -> bool {
        let next = self.peek();
        next.starts_line || matches!(next.kind, Kind::End | Kind::Mark('}' | ')' | ']'))
    }

    /// Whether a statement begins `distance` tokens after the next one.
    pub(super) fn is_statement_at(&self, distance: usize) -> bool {
        let [name, second, third] = [0, 1, 2].map(|further| self.peek_at(distance + further));
        let is_text = matches!(second.kind, Kind::Word | Kind::Quoted) && !second.starts_line;
        name.kind == Kind::Word
            && match second.kind {
                Kind::Mark('=' | '{' | '[') => true,
                _ if is_include(name.text(self.text)) => is_text,
                _ => is_text && third.kind == Kind::Mark('{'),
            }
    }
}

/// Whether this is the word before the path of another file.
pub(super) fn is_include(word: &str) -> bool {
    ["include", "readonly_include"].iter().any(|keyword| word.eq_ignore_ascii_case(keyword))
}
