//! The syntax of ecelerity.conf and similar files: options, lists, dictionaries, stanzas and
//! includes.
//!
//! | file | what it has |
//! |---|---|
//! | `encoding`, `lexer`, `parser` | a file becomes text, tokens, and a tree |
//! | `tree`, `token` | what is read: every byte of the file is in one of the tokens |
//! | `diagnostic` | what is wrong, where, and what would be right; `parser/mistakes` knows many |
//!
//! Which options exist and what an include contains, `validation` knows.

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
pub(super) use lexer::{LexerLayout, tokens};
pub use parser::{MAX_DEPTH, Syntax, parse};
pub use span::{Position, Span};
pub use token::{Kind, Token};
pub use tree::{Assignment, Include, Scope, Stanza, Statement, Value, Word};
