//! The syntax tree of a configuration file. It borrows from the text of the file.

use super::span::Span;

/// The contents of a file or a stanza body, in file order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope<'t> {
    /// The statements, including repeated ones.
    pub statements: Vec<Statement<'t>>,
}

impl<'t> Scope<'t> {
    /// The stanzas with this name, ignoring case.
    pub fn stanzas(&self, name: &str) -> impl Iterator<Item = &Stanza<'t>> {
        self.statements.iter().filter_map(move |statement| match statement {
            Statement::Stanza(stanza) if stanza.name.is(name) => Some(stanza),
            _ => None,
        })
    }

    /// The options with this name, ignoring case.
    pub fn options(&self, name: &str) -> impl Iterator<Item = &OptionAssignment<'t>> {
        self.statements.iter().filter_map(move |statement| match statement {
            Statement::Option(option) if option.name.is(name) => Some(option),
            _ => None,
        })
    }
}

/// An option, a stanza or an include.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Statement<'t> {
    /// `name = value`, or `name [ ... ]`
    Option(OptionAssignment<'t>),
    /// `Name { ... }` or `Name "argument" { ... }`
    Stanza(Stanza<'t>),
    /// `include "path"` or `readonly_include "path"`
    Include(Include<'t>),
}

impl<'t> Statement<'t> {
    /// The statement's first word.
    pub fn name(&self) -> Word<'t> {
        match self {
            Self::Option(option) => option.name,
            Self::Stanza(stanza) => stanza.name,
            Self::Include(include) => include.keyword,
        }
    }
}

/// A word, or quoted text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Word<'t> {
    /// The text without its quotation marks.
    pub text: &'t str,
    /// The word's byte range, including any quotation marks.
    pub span: Span,
}

impl Word<'_> {
    /// Whether the text equals `name`, ignoring case.
    pub fn is(&self, name: &str) -> bool {
        self.text.eq_ignore_ascii_case(name)
    }
}

/// An option, or an entry of a dictionary: `name = value`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OptionAssignment<'t> {
    /// The name as written in the file.
    pub name: Word<'t>,
    /// The right-hand side.
    pub value: Value<'t>,
}

/// The value of an option, a list item or a dictionary entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value<'t> {
    /// A word, or quoted text.
    Text(Word<'t>),
    /// `( a "b" c )`
    List(Vec<Value<'t>>, Span),
    /// `[ key = value ... ]`, in file order.
    Dictionary(Vec<OptionAssignment<'t>>, Span),
}

impl Value<'_> {
    /// The value's byte range, including its brackets.
    pub fn span(&self) -> Span {
        match self {
            Self::Text(word) => word.span,
            Self::List(_, span) | Self::Dictionary(_, span) => *span,
        }
    }
}

/// `Name { ... }` or `Name "argument" { ... }`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stanza<'t> {
    /// The name as written in the file.
    pub name: Word<'t>,
    /// The word between the name and the opening brace.
    pub argument: Option<Word<'t>>,
    /// The statements between the braces.
    pub body: Scope<'t>,
    /// The stanza's byte range, from the name to the closing brace.
    pub span: Span,
}

/// `include "path"` or `readonly_include "path"`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Include<'t> {
    /// The word `include` or `readonly_include`.
    pub keyword: Word<'t>,
    /// A file, directory or URI, as written in the file.
    pub path: Word<'t>,
}
