//! Values: text, lists and dictionaries.

use super::{Parsed, Parser, append, brackets, errors, lookahead, tolerated};
use crate::config::diagnostic::Code;
use crate::config::token::{Kind, Token};
use crate::config::tree::{OptionAssignment, Value};

impl<'t> Parser<'t> {
    pub(super) fn begins_value(&self, token: Token) -> bool {
        matches!(token.kind, Kind::Word | Kind::Quoted | Kind::Mark('(' | '[' | '{'))
    }

    /// Parses a value. Returns `None` after reporting an error.
    pub(super) fn value(&mut self) -> Parsed<Option<Value<'t>>> {
        let first = self.bump();
        match first.kind {
            Kind::Word => errors::text_value(self, first).map(Some),
            Kind::Quoted => Ok(Some(Value::Text(self.word(first)))),
            Kind::Mark('(') => self.nested(first, |parser| parser.list(first)).map(Some),
            Kind::Mark('[') => self.nested(first, |parser| parser.dictionary(first, ']')).map(Some),
            Kind::Mark('{') => {
                brackets::list_in_braces(self, first)?;
                Ok(None)
            }
            _ => {
                errors::unexpected(self, first, "add a value here")?;
                Ok(None)
            }
        }
    }

    /// Parses a list after its opening parenthesis.
    pub(super) fn list(&mut self, opener: Token) -> Parsed<Value<'t>> {
        let mut values = Vec::new();
        let start = self.next - 1;
        let mut has_commas = false;
        while !self.is_value_unclosed {
            let next = self.peek();
            match next.kind {
                Kind::Mark(')') => {
                    self.bump();
                    return Ok(Value::List(values, opener.span.to(next.span)));
                }
                Kind::Mark('=') if values.len() == 1 && lookahead::has_entries(self, opener) => {
                    brackets::dictionary_in_parentheses(self, opener)?;
                    // The first item was really a key, so it is read again.
                    self.next -= 1;
                    return self.dictionary(opener, ')');
                }
                Kind::Mark(mark @ (']' | '}')) if brackets::is_mismatched_closer(self, mark) => {
                    self.bump();
                    brackets::wrong_closer(self, opener, next, ')')?;
                    return Ok(Value::List(values, opener.span.to(next.span)));
                }
                Kind::Mark('=' | '{' | '}' | ']') | Kind::End => {
                    brackets::unclosed_value(self, opener, ')')?;
                }
                _ if tolerated::is_separator(self) => {
                    self.bump();
                    if !has_commas {
                        has_commas = true;
                        tolerated::separator(self, start, next);
                    }
                }
                _ if errors::is_comma(self, next) => errors::stray_comma(self, next)?,
                _ => append(&mut values, self.value()?),
            }
        }
        Ok(Value::List(values, opener.span))
    }

    /// Parses a dictionary after its opening bracket, up to `closer`.
    pub(super) fn dictionary(&mut self, opener: Token, closer: char) -> Parsed<Value<'t>> {
        let mut entries: Vec<OptionAssignment<'t>> = Vec::new();
        while !self.is_value_unclosed {
            let key = self.peek();
            match key.kind {
                Kind::Mark(mark) if mark == closer => {
                    self.bump();
                    return Ok(Value::Dictionary(entries, opener.span.to(key.span)));
                }
                Kind::Mark(mark @ (']' | ')' | '}'))
                    if brackets::is_mismatched_closer(self, mark) =>
                {
                    self.bump();
                    brackets::wrong_closer(self, opener, key, closer)?;
                    return Ok(Value::Dictionary(entries, opener.span.to(key.span)));
                }
                Kind::Word | Kind::Quoted if errors::is_comma(self, key) => {
                    errors::stray_comma(self, key)?
                }
                Kind::Word | Kind::Quoted if !self.begins_stanza() => {
                    match self.entry(opener, entries.is_empty())? {
                        Entry::Read(entry) => entries.push(entry),
                        Entry::Skipped => {}
                        Entry::List(list) => return Ok(list),
                    }
                }
                _ => brackets::unclosed_value(self, opener, closer)?,
            }
        }
        Ok(Value::Dictionary(entries, opener.span))
    }

    fn entry(&mut self, opener: Token, is_first: bool) -> Parsed<Entry<'t>> {
        let key = self.bump();
        let next = self.peek();
        if !self.bump_if('=') {
            if is_first && lookahead::is_list(self, key) {
                brackets::list_in_brackets(self, opener)?;
                // The key was really the first item, so it is read again.
                self.next -= 1;
                return self.rest_of_list(opener);
            }
            if next.starts_line || !self.begins_value(next) {
                errors::bare_name(self, key, Code::MissingValue)?;
                return Ok(Entry::Skipped);
            }
            errors::missing_equals(self, key, next)?;
        } else if !self.begins_value(self.peek())
            || (self.peek().starts_line && self.peek_at(1).kind == Kind::Mark('='))
        {
            errors::missing_value(self, key, next)?;
            return Ok(Entry::Skipped);
        }
        let name = self.word(key);
        let Some(value) = self.value()? else { return Ok(Entry::Skipped) };
        Ok(Entry::Read(OptionAssignment { name, value }))
    }

    /// Parses a list that is wrongly enclosed in square brackets.
    fn rest_of_list(&mut self, opener: Token) -> Parsed<Entry<'t>> {
        let mut values = Vec::new();
        while self.peek().is_text() {
            values.extend(self.value()?);
        }
        let last = self.peek();
        self.bump_if(']');
        Ok(Entry::List(Value::List(values, opener.span.to(last.span))))
    }

    /// Whether the next tokens open a stanza.
    fn begins_stanza(&self) -> bool {
        let second = self.peek_at(1);
        let brace = if second.is_text() { self.peek_at(2) } else { second };
        brace.kind == Kind::Mark('{')
    }
}

/// The result of parsing a dictionary entry.
enum Entry<'t> {
    Read(OptionAssignment<'t>),
    /// The entry was invalid, and the error has been reported.
    Skipped,
    /// The value looked like a dictionary but is really a list.
    List(Value<'t>),
}
