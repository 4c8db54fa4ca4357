//! What is wrong with a file, where, and what would be right.

use std::fmt;

use strum::{IntoStaticStr, VariantArray};

use super::span::{Position, Span};

/// Something that a person should know about a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnostic {
    /// The part of the file that it is about.
    pub span: Span,
    /// How bad it is.
    pub severity: Severity,
    /// Its kind. `docs/diagnostics.md` has a chapter about each.
    pub code: Code,
    /// What is wrong.
    pub message: String,
    /// What to write instead, if that can be told.
    pub help: Option<String>,
    /// Other places of the same file that explain it.
    pub related: Vec<(Span, String)>,
}

/// How bad it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Severity {
    /// Good to know.
    Note,
    /// Probably a mistake.
    Warning,
    /// The mail server cannot read the file.
    Error,
}

/// The kind of a diagnostic. People write its name into policies, so none is renamed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "kebab-case")]
#[expect(missing_docs, reason = "docs/diagnostics.md says what each means")]
pub enum Code {
    // The text
    NotUtf8,
    ByteOrderMark,
    InvisibleCharacter,
    TypographicQuote,
    ConflictMarker,
    ForeignComment,
    UnclosedComment,
    UnclosedQuote,
    QuoteInWord,
    // Brackets
    UnclosedBracket,
    UnopenedBracket,
    MissingOpeningBrace,
    WrongBracket,
    TooDeep,
    // Statements
    MissingEquals,
    ColonForEquals,
    EqualsBeforeArgument,
    MissingValue,
    UnquotedValue,
    QuotedName,
    Comma,
    Semicolon,
    MissingPath,
    IncompleteStatement,
    UnexpectedText,
    // Other files
    InvalidPeers,
    InvalidSetting,
    // The meaning of a configuration file
    UnknownOption,
    WrongScope,
    InvalidValue,
    InvalidAddress,
    RepeatedOption,
    ShadowedStanza,
    // Between files
    MissingInclude,
    IncludeCycle,
    UndefinedReference,
    NeedsRestart,
    // Files of other programs
    TooLarge,
    InvalidLua,
    InvalidJson,
    InvalidXml,
    InvalidCertificate,
    ExpiredCertificate,
    WrongKey,
    InvalidClusterBoot,
    InvalidEnvironment,
}

impl Code {
    /// Its name, such as `unclosed-quote`.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// All codes.
    pub const ALL: &[Self] = Self::VARIANTS;
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Diagnostic {
    /// An error.
    pub fn error(span: Span, code: Code, message: impl Into<String>) -> Self {
        let (severity, message) = (Severity::Error, message.into());
        Self { span, severity, code, message, help: None, related: Vec::new() }
    }

    /// A warning.
    pub fn warning(span: Span, code: Code, message: impl Into<String>) -> Self {
        Self { severity: Severity::Warning, ..Self::error(span, code, message) }
    }

    /// Adds what to write instead.
    pub fn with_help(self, help: impl Into<String>) -> Self {
        Self { help: Some(help.into()), ..self }
    }

    /// Adds another place that explains it.
    pub fn with_related(mut self, span: Span, message: impl Into<String>) -> Self {
        self.related.push((span, message.into()));
        self
    }
}

/// The beginning of a text from a file, quoted and on one line. After a forgotten quotation mark, a
/// "name" may be half of the file, which must not get into a log.
pub(crate) fn excerpt(text: &str) -> String {
    const LENGTH: usize = 40;
    match text.char_indices().nth(LENGTH) {
        Some((end, _)) => format!("{:?}...", &text[..end]),
        None => format!("{text:?}"),
    }
}

/// A fault in a configuration file, with its position.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{position}: {message}")]
pub struct ParseError {
    /// The position of the word, bracket or quotation mark that the message refers to.
    pub position: Position,
    /// What is wrong, and what would be right.
    pub message: String,
}

impl ParseError {
    /// This mistake of the file `text`.
    pub fn new(diagnostic: &Diagnostic, text: &str) -> Self {
        let message = match &diagnostic.help {
            Some(help) => format!("{}; {help}", diagnostic.message),
            None => diagnostic.message.clone(),
        };
        Self { position: Position::of(diagnostic.span.start, text), message }
    }
}
