//! Mistakes with the brackets around lists and dictionaries.

use super::{Parsed, Parser};
use crate::config::diagnostic::{Code, Diagnostic};
use crate::config::token::{Kind, Token};

impl Parser<'_> {
    /// Reports a list or a dictionary without an end. The parser goes on where the next statement begins.
    pub(super) fn cut_off(&mut self, opener: Token, closer: char) -> Parsed<()> {
        self.is_cut_off = true;
        self.next = self.next_statement(opener);
        let next = self.peek();
        let text = opener.text(self.text);
        let message = format!(r#"this "{text}" is never closed"#);
        let error = Diagnostic::error(opener.span, Code::UnclosedBracket, message);
        self.report(match next.kind {
            Kind::End => error.with_help(format!(r#"write "{closer}" at its end"#)),
            _ if next.line == opener.line => {
                error.with_help(format!(r#"write "{closer}" at its end"#))
            }
            _ => error
                .with_help(format!(r#"write "{closer}" before line {}"#, next.line + 1))
                .with_related(next.span, "this is the next statement"),
        })
    }

    /// The token after `opener` with which the next statement begins, by the layout of the file: the first
    /// line that is indented no more than that of `opener`, or the line that cannot belong to a value.
    fn next_statement(&self, opener: Token) -> usize {
        let from = self.tokens.partition_point(|token| token.span.start <= opener.span.start);
        let is_outside = |token: &Token| token.starts_line && token.indent <= opener.indent;
        let read = &self.tokens[from..self.next.max(from)];
        if let Some(outside) = read.iter().position(is_outside) {
            return from + outside;
        }
        if self.tokens[self.next].starts_line || self.tokens[self.next].kind == Kind::Mark('}') {
            return self.next;
        }
        match read.iter().rposition(|token| token.starts_line) {
            Some(line) => from + line,
            None => self.next,
        }
    }

    /// Whether what is being read stands in brackets of this kind, too.
    pub(super) fn is_within(&self, mark: char) -> bool {
        self.brackets.iter().rev().skip(1).any(|&around| around == mark)
    }

    pub(super) fn missing_opening_bracket(
        &mut self,
        name: Token,
        equals: Token,
        mark: char,
    ) -> Parsed<()> {
        let name_text = name.text(self.text);
        let message = format!(r#"the "{mark}" that opens the value of {name_text} is missing"#);
        let error = Diagnostic::error(name.span.to(equals.span), Code::UnopenedBracket, message);
        self.report(error.with_help(format!("write {name_text} = {mark}")))
    }

    /// Whether a bracket closes a value of another kind, as nothing else is there for it to close.
    pub(super) fn closes_wrongly(&mut self, mark: char) -> bool {
        let is_wrong = match mark {
            '}' => self.open_braces < 0,
            ')' => !self.is_within('('),
            _ => !self.is_within('['),
        };
        if is_wrong && mark == '}' {
            self.open_braces += 1;
        }
        is_wrong
    }

    pub(super) fn wrong_closer(&mut self, opener: Token, found: Token, closer: char) -> Parsed<()> {
        let [opened, closed] = [opener, found].map(|token| token.text(self.text));
        let message = format!(r#""{closed}" does not close "{opened}""#);
        let error = Diagnostic::error(found.span, Code::WrongBracket, message);
        let error = error.with_related(opener.span, "this is what it closes");
        self.report(error.with_help(format!(r#"write "{closer}""#)))
    }

    pub(super) fn dictionary_in_parentheses(&mut self, opener: Token) -> Parsed<()> {
        let message = "entries with names stand in brackets, and not in parentheses";
        let error = Diagnostic::error(opener.span, Code::WrongBracket, message);
        self.report(error.with_help("write [ NAME = VALUE ... ]"))
    }

    pub(super) fn list_in_brackets(&mut self, opener: Token) -> Parsed<()> {
        let message = "values without names stand in parentheses, and not in brackets";
        let error = Diagnostic::error(opener.span, Code::WrongBracket, message);
        self.report(error.with_help("write ( \"a\" \"b\" ), or [ NAME = VALUE ... ]"))
    }

    /// Reports a value in braces, and skips it.
    pub(super) fn list_in_braces(&mut self, opener: Token) -> Parsed<()> {
        let message = "a value does not stand in braces";
        let error = Diagnostic::error(opener.span, Code::WrongBracket, message);
        self.report(error.with_help("write ( \"a\" \"b\" ), or [ NAME = VALUE ... ]"))?;
        let mut depth = 1;
        while depth > 0 && self.peek().kind != Kind::End {
            match self.bump().kind {
                Kind::Mark('{') => depth += 1,
                Kind::Mark('}') => depth -= 1,
                _ => {}
            }
        }
        Ok(())
    }
}
