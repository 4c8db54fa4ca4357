//! The syntax of ecelerity.conf and similar files: options, lists, dictionaries, stanzas and
//! includes.
//!
//! | file | content |
//! |---|---|
//! | `encoding`, `lexer`, `parser` | bytes to text, text to tokens, tokens to a syntax tree |
//! | `tree`, `token` | the parser's output; every byte of the file belongs to a token |
//! | `diagnostic` | errors with locations and fixes; most are reported by `parser/errors` |
//!
//! `validation` checks the names of options, and `evaluate` follows includes.

mod diagnostic;
mod encoding;
mod lexer;
mod parser;
mod span;
#[cfg(test)]
mod tests;
mod token;
mod tree;

pub(super) use diagnostic::excerpt;
pub use diagnostic::{Code, Diagnostic, ParseError, Severity};
pub use encoding::decode;
pub(super) use lexer::{Escapes, LexerLayout, tokens};
pub use parser::{MAX_DEPTH, Syntax, parse, parse_strict};
pub use span::{Position, Span};
pub use token::{Kind, Token};
pub use tree::{Include, OptionAssignment, Scope, Stanza, Statement, Value, Word};
