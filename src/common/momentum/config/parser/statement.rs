//! Statements: options, stanzas and includes.

use super::errors::{self, is_foreign_comment};
use super::{LexerLayout, Parsed, Parser, brackets, is_include, lookahead, tolerated};
use crate::config::diagnostic::Code;
use crate::config::token::{Kind, Token};
use crate::config::tree::{Include, OptionAssignment, Stanza, Statement, Value};

impl<'t> Parser<'t> {
    /// Parses the statement that starts at the next word. Returns `None` after reporting an error.
    pub(super) fn statement(&mut self) -> Parsed<Option<Statement<'t>>> {
        let name = self.bump();
        let text = name.text(self.text);
        if name.kind == Kind::Quoted {
            errors::quoted_name(self, name)?;
        } else if is_foreign_comment(text) {
            errors::foreign_comment(self, name)?;
            return Ok(None);
        } else if is_include(text) {
            return self.include(name);
        } else if text.ends_with(':') {
            errors::colon_for_equals(self, name)?;
        }
        let next = self.peek();
        match next.kind {
            Kind::Mark('=') => self.assignment(name),
            Kind::Mark('{') => self.stanza(name, None),
            Kind::Mark('[') => self.option(name),
            Kind::Mark('(') => {
                errors::missing_equals(self, name, next)?;
                self.option(name)
            }
            Kind::Word | Kind::Quoted if !next.starts_line => self.with_argument(name),
            _ => self.incomplete(name),
        }
    }

    fn include(&mut self, keyword: Token) -> Parsed<Option<Statement<'t>>> {
        if self.peek().kind == Kind::Mark('=') {
            let equals = self.bump();
            errors::equals_before_argument(self, keyword, equals)?;
        }
        let path = self.peek();
        let is_path = path.is_text() && !self.is_statement_at(0);
        if !is_path || path.text(self.text).is_empty() {
            errors::missing_path(self, keyword)?;
            self.skip_line();
            return Ok(None);
        }
        self.bump();
        errors::expect_line_end(self, keyword, &Value::Text(self.word(path)))?;
        Ok(Some(Statement::Include(Include { keyword: self.word(keyword), path: self.word(path) })))
    }

    /// Parses the rest of a statement whose name is followed by `=`.
    fn assignment(&mut self, name: Token) -> Parsed<Option<Statement<'t>>> {
        let equals = self.bump();
        if tolerated::stanza_after_equals(self, name, equals) {
            let argument = (self.peek().kind == Kind::Quoted).then(|| self.bump());
            return self.stanza(name, argument);
        }
        if self.peek().kind == Kind::Mark('=') {
            let second = self.bump();
            errors::unexpected(self, second, "use a single `=`")?;
        }
        let next = self.peek();
        if next.kind == Kind::Word && next.text(self.text) == ">" {
            self.bump();
            errors::unexpected(self, next, "use `=` instead of `=>`")?;
        }
        if let Some(mark) = lookahead::missing_opener(self) {
            return self.unopened_option(name, equals, mark);
        }

        let next = self.peek();
        if (self.is_statement_at(0) && next.starts_line) || !self.begins_value(next) {
            errors::missing_value(self, name, equals)?;
            return Ok(None);
        }
        if next.is_text() && self.is_before_body() {
            errors::equals_before_argument(self, name, equals)?;
            return self.with_argument(name);
        }
        self.option(name)
    }

    /// Parses an option's value.
    fn option(&mut self, name: Token) -> Parsed<Option<Statement<'t>>> {
        let Some(value) = self.value()? else { return Ok(None) };
        if !self.is_value_unclosed {
            errors::expect_line_end(self, name, &value)?;
        }
        Ok(Some(Statement::Option(OptionAssignment { name: self.word(name), value })))
    }

    /// Parses an option whose value is missing its opening bracket.
    fn unopened_option(
        &mut self,
        name: Token,
        equals: Token,
        mark: char,
    ) -> Parsed<Option<Statement<'t>>> {
        brackets::missing_opening_bracket(self, name, equals, mark)?;
        let opener = Token { kind: Kind::Mark(mark), ..equals };
        let value = self.nested(opener, |parser| match mark {
            '(' => parser.list(opener),
            _ => parser.dictionary(opener, ']'),
        })?;
        Ok(Some(Statement::Option(OptionAssignment { name: self.word(name), value })))
    }

    /// Parses a stanza with an argument, or a malformed option that looks like one.
    fn with_argument(&mut self, name: Token) -> Parsed<Option<Statement<'t>>> {
        let argument = self.bump();
        let next = self.peek();
        if next.kind == Kind::Mark('{') {
            return self.stanza(name, Some(argument));
        }
        if self.is_brace_missing(name) {
            errors::missing_opening_brace(self, name, argument)?;
            return self.body(name, Some(argument), argument);
        }
        if next.kind == Kind::Mark('=') && !next.starts_line {
            if argument.text(self.text) == ":" {
                errors::colon_for_equals(self, name)?
            } else {
                errors::name_with_space(self, name, argument)?
            }
            return self.assignment(name);
        }

        // The argument was really the value of an option, so it is read again.
        self.next -= 1;
        errors::missing_equals(self, name, argument)?;
        if argument.text(self.text) == ":" {
            self.bump();
        }
        if self.is_at_line_end() {
            return Ok(None);
        }
        self.option(name)
    }

    /// Whether the next token is followed by a brace that opens a stanza body, unlike the one in `%{name}`.
    fn is_before_body(&self) -> bool {
        let word = self.peek();
        let brace = self.peek_at(1);
        let next = self.peek_at(2);
        let is_adjacent = brace.span.start == word.span.end && !next.starts_line;
        brace.kind == Kind::Mark('{') && !is_adjacent
    }

    fn stanza(&mut self, name: Token, argument: Option<Token>) -> Parsed<Option<Statement<'t>>> {
        let brace = self.bump();
        self.body(name, argument, brace)
    }

    fn body(
        &mut self,
        name: Token,
        argument: Option<Token>,
        brace: Token,
    ) -> Parsed<Option<Statement<'t>>> {
        let opener = self.opener(name, brace);
        let body = self.nested(brace, |parser| parser.scope(Some(opener)))?;
        let last = self.tokens[self.next.saturating_sub(1)];
        let span = name.span.to(last.span);
        let argument = argument.map(|word| self.word(word));
        Ok(Some(Statement::Stanza(Stanza { name: self.word(name), argument, body, span })))
    }

    /// Whether the next line is the body of a stanza whose opening brace is missing.
    /// If so, it counts the brace as present, so that one surplus `}` explains only one error.
    fn is_brace_missing(&mut self, name: Token) -> bool {
        let next = self.peek();
        let is_body = match next.kind {
            Kind::Mark('}') => !next.starts_line,
            Kind::End => false,
            _ => next.starts_line && next.indent > name.indent,
        };
        let is_missing = self.layout == LexerLayout::Trusted && self.open_braces < 0 && is_body;
        if is_missing {
            self.open_braces += 1;
        }
        is_missing
    }

    /// Reports a name without a value or a body.
    fn incomplete(&mut self, name: Token) -> Parsed<Option<Statement<'t>>> {
        if self.is_brace_missing(name) {
            errors::missing_opening_brace(self, name, name)?;
            return self.body(name, None, name);
        }
        if name.text(self.text).trim_end_matches(':').contains(':') {
            errors::colon_for_equals(self, name)?
        } else {
            errors::bare_name(self, name, Code::IncompleteStatement)?
        }
        Ok(None)
    }
}
