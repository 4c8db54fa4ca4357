//! Parses a sequence of statements: a file, or the body of a stanza.

use super::brackets;
use super::{LexerLayout, Parsed, Parser, append};
use crate::config::diagnostic::{Code, Diagnostic};
use crate::config::span::Span;
use crate::config::token::{Kind, Token};
use crate::config::tree::Scope;

/// The start of a stanza body.
#[derive(Clone, Copy)]
pub(super) struct Opener {
    /// The stanza's first word. The closing brace is expected at the same indentation.
    pub head: Token,
    /// The opening brace, or the preceding token if the brace is missing.
    pub brace: Token,
    /// Whether the first line of the body is indented more than the head.
    is_indented: bool,
}

impl<'t> Parser<'t> {
    /// Parses the file, or a stanza body including its closing brace.
    pub(super) fn scope(&mut self, opener: Option<Opener>) -> Parsed<Scope<'t>> {
        let mut scope = Scope::default();
        loop {
            self.is_value_unclosed = false;
            let next = self.peek();
            if opener.is_some_and(|opener| self.has_ended_before(opener, next)) {
                self.unclosed_brace(opener, next)?;
                return Ok(scope);
            }
            match next.kind {
                Kind::End => {
                    self.unclosed_brace(opener, next)?;
                    return Ok(scope);
                }
                Kind::Mark('}') => {
                    self.bump();
                    match opener {
                        Some(opener) if !self.is_extra_brace(opener, next) => return Ok(scope),
                        _ => {
                            self.open_braces += 1;
                            self.unopened(next)?;
                        }
                    }
                }
                Kind::Mark(')' | ']') if opener.is_some() && self.open_braces > 0 => {
                    self.open_braces -= 1;
                    self.bump();
                    let brace = opener.map_or(next, |opener| opener.brace);
                    brackets::wrong_closer(self, brace, next, '}')?;
                    return Ok(scope);
                }
                Kind::Word | Kind::Quoted => append(&mut scope.statements, self.statement()?),
                Kind::Mark(_) => self.unexpected_mark()?,
                Kind::Blank => {
                    self.bump();
                }
            }
        }
    }

    /// Creates the [`Opener`] for a body that starts at the next token.
    pub(super) fn opener(&self, head: Token, brace: Token) -> Opener {
        let first = self.peek();
        Opener { head, brace, is_indented: first.starts_line && first.indent > head.indent }
    }

    /// Whether the body's closing brace is missing before `next`: the file has too few closing braces, and `next` is
    /// not indented like the body.
    fn has_ended_before(&self, opener: Opener, next: Token) -> bool {
        let is_outside = match next.kind {
            Kind::Mark('}') => next.indent < opener.head.indent,
            Kind::Mark(')' | ']') => false,
            _ => next.indent <= opener.head.indent,
        };
        self.layout == LexerLayout::Trusted
            && self.open_braces > 0
            && (opener.is_indented || next.kind == Kind::Mark('}'))
            && next.starts_line
            && next.line > opener.head.line
            && is_outside
    }

    /// Whether a closing brace appears to be extra, because it is indented deeper than the stanza it would close.
    fn is_extra_brace(&self, opener: Opener, brace: Token) -> bool {
        self.layout == LexerLayout::Trusted
            && self.open_braces < 0
            && opener.is_indented
            && brace.starts_line
            && brace.indent > opener.head.indent
    }

    fn unclosed_brace(&mut self, opener: Option<Opener>, next: Token) -> Parsed<()> {
        let Some(Opener { head, brace, .. }) = opener else { return Ok(()) };
        self.open_braces -= 1;
        let before = Span { start: head.span.start, end: brace.span.start.max(head.span.end) };
        let name = before.text(self.text).trim_ascii_end();
        let error = Diagnostic::error(
            brace.span,
            Code::UnclosedBracket,
            format!("unclosed `{{` in stanza {name}"),
        );
        self.report(match next.kind {
            Kind::End => error.with_help("add `}` at the end of the stanza"),
            _ => error
                .with_help(format!("add `}}` before line {}", next.line + 1))
                .with_related(next.span, "indented as if outside the stanza"),
        })
    }

    /// Reports an unmatched closing bracket.
    fn unopened(&mut self, bracket: Token) -> Parsed<()> {
        let text = bracket.text(self.text);
        let message = format!("unmatched `{text}`");
        let help = "remove it, or add the matching opening bracket";
        self.report(Diagnostic::error(bracket.span, Code::UnopenedBracket, message).with_help(help))
    }

    /// Reports punctuation where a name is expected, and skips the rest of that construct.
    fn unexpected_mark(&mut self) -> Parsed<()> {
        let mark = self.bump();
        let error = |message| Diagnostic::error(mark.span, Code::UnexpectedText, message);
        match mark.kind {
            Kind::Mark(')' | ']') => self.unopened(mark),
            Kind::Mark('{') => {
                let help = "add the stanza name before the brace";
                self.report(error("expected a stanza name, found `{`").with_help(help))?;
                let opener = self.opener(mark, mark);
                self.nested(mark, |parser| parser.scope(Some(opener))).map(drop)
            }
            _ => {
                let message = format!("expected an option name, found `{}`", mark.text(self.text));
                self.report(error(&message).with_help("use `NAME = VALUE`"))?;
                self.skip_line();
                Ok(())
            }
        }
    }
}
