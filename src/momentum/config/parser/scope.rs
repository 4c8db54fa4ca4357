//! The content of a file, and of the body of a stanza.

use super::brackets;
use super::{LexerLayout, Parsed, Parser};
use crate::config::diagnostic::{Code, Diagnostic};
use crate::config::span::Span;
use crate::config::token::{Kind, Token};
use crate::config::tree::Scope;

/// What has opened the body of a stanza.
#[derive(Clone, Copy)]
pub(super) struct Opener {
    /// The first word of the stanza. Its line tells how far the closing brace is indented.
    pub head: Token,
    /// The opening brace; where it is missing, what stands before it.
    pub brace: Token,
    /// Whether the first line of the body is indented more than the head.
    is_indented: bool,
}

impl<'t> Parser<'t> {
    /// Reads the file, or the body of a stanza with its closing brace.
    pub(super) fn scope(&mut self, opener: Option<Opener>) -> Parsed<Scope<'t>> {
        let mut scope = Scope::default();
        loop {
            self.is_cut_off = false;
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
                        Some(opener) if !self.is_surplus(opener, next) => return Ok(scope),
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
                Kind::Word | Kind::Quoted => scope.statements.extend(self.statement()?),
                Kind::Mark(_) => self.unexpected_mark()?,
                Kind::Blank => {
                    self.bump();
                }
            }
        }
    }

    /// What the next token shows of a body that begins with it.
    pub(super) fn opener(&self, head: Token, brace: Token) -> Opener {
        let first = self.peek();
        Opener { head, brace, is_indented: first.starts_line && first.indent > head.indent }
    }

    /// Whether the closing brace of a body is missing before `next`: braces are missing in this file, and the
    /// line is not indented as one of the body.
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

    /// Whether a closing brace is one too many: it is indented more than the stanza that it would close.
    fn is_surplus(&self, opener: Opener, brace: Token) -> bool {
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
            format!("the brace of {name} is never closed"),
        );
        self.report(match next.kind {
            Kind::End => error.with_help(r#"write "}" at the end of the stanza"#),
            _ => error
                .with_help(format!(r#"write "}}" before line {}"#, next.line + 1))
                .with_related(next.span, "this is outside of it, by its indentation"),
        })
    }

    /// Reports a closing bracket that closes nothing.
    fn unopened(&mut self, bracket: Token) -> Parsed<()> {
        let text = bracket.text(self.text);
        let message = format!(r#"this "{text}" closes nothing"#);
        let help = "delete it, or write the bracket that opens what it closes";
        self.report(Diagnostic::error(bracket.span, Code::UnopenedBracket, message).with_help(help))
    }

    /// Reports a mark where a name is expected, and skips what belongs to it.
    fn unexpected_mark(&mut self) -> Parsed<()> {
        let mark = self.bump();
        let error = |message| Diagnostic::error(mark.span, Code::UnexpectedText, message);
        match mark.kind {
            Kind::Mark(')' | ']') => self.unopened(mark),
            Kind::Mark('{') => {
                let help = "write the name of the stanza before it";
                self.report(error("this brace belongs to no stanza").with_help(help))?;
                let opener = self.opener(mark, mark);
                self.nested(mark, |parser| parser.scope(Some(opener))).map(drop)
            }
            _ => {
                let message = format!("a name is missing before \"{}\"", mark.text(self.text));
                self.report(error(&message).with_help("write NAME = VALUE"))?;
                self.skip_line();
                Ok(())
            }
        }
    }
}
