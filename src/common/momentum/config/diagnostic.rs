//! Diagnostics: a problem in a file, its location, and a suggested fix.

use std::fmt;

use strum::{IntoStaticStr, VariantArray};

use super::span::{Position, Span};

/// Maximum number of characters of a value in the fix for an unterminated string or a missing `=`.
pub(super) const MAX_SUGGESTED: usize = 60;

/// An error, warning or note about a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnostic {
    /// The primary location.
    pub span: Span,
    /// Whether this is an error, a warning or a note.
    pub severity: Severity,
    /// The stable identifier. `docs/diagnostics.md` has a section for each code.
    pub code: Code,
    /// A one-line description of the problem.
    pub message: String,
    /// A suggested fix, if one is known.
    pub help: Option<String>,
    /// Secondary locations in the same file, with their labels.
    pub related: Vec<(Span, String)>,
}

/// The severity of a diagnostic, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Severity {
    /// Information that needs no fix.
    Note,
    /// A likely error.
    Warning,
    /// The mail server cannot read the file.
    Error,
}

/// Identifies a kind of diagnostic. Users' scripts and policies refer to these names, so never rename one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "kebab-case")]
#[expect(missing_docs, reason = "documented in docs/diagnostics.md")]
pub enum Code {
    // Encoding and characters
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
    RemovedPeer,
    InvalidSetting,
    SuspiciousRule,
    // Options and stanzas
    UnknownOption,
    WrongScope,
    InvalidValue,
    InvalidAddress,
    InvalidRegex,
    RepeatedOption,
    ShadowedStanza,
    // Cross-file checks
    MissingMainFile,
    MissingInclude,
    IncludeCycle,
    MissingFile,
    UnreadFile,
    HiddenFile,
    StrayFile,
    ConflictingValue,
    UndefinedReference,
    NeedsRestart,
    DelayedEffect,
    // Risks
    OpenRelay,
    UnauthenticatedListener,
    PortConflict,
    NoListener,
    BindingWithoutAddress,
    SharedAddress,
    BrokenDuravip,
    LostMail,
    BlockedMail,
    ExtremeValue,
    WeakSecurity,
    WrongKey,
    ExpiredCertificate,
    RemovedFeature,
    // Other file formats
    TooLarge,
    ForeignFile,
    InvalidLua,
    InvalidJson,
    InvalidXml,
    PrivateKey,
    Password,
    InvalidClusterBoot,
    InvalidEnvironment,
}

impl Code {
    /// The name that users see, such as `unclosed-quote`.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// The codes for valid but dangerous changes, which `refuse_risks` can list.
    pub const RISKS: &[Self] = &[
        Self::OpenRelay,
        Self::UnauthenticatedListener,
        Self::PortConflict,
        Self::NoListener,
        Self::BindingWithoutAddress,
        Self::SharedAddress,
        Self::BrokenDuravip,
        Self::LostMail,
        Self::BlockedMail,
        Self::ExtremeValue,
        Self::WeakSecurity,
        Self::WrongKey,
        Self::ExpiredCertificate,
        Self::RemovedFeature,
    ];

    /// The codes for files that the mail server probably cannot load. They are no errors, because a node may have a
    /// file or a module that the validation does not know.
    const LOAD_FAILURES: &[Self] = &[
        Self::UnknownOption,
        Self::WrongScope,
        Self::MissingInclude,
        Self::IncludeCycle,
        Self::InvalidLua,
    ];

    /// The codes that the author of a change has to acknowledge.
    pub fn risks() -> impl Iterator<Item = Self> {
        Self::RISKS.iter().chain(Self::LOAD_FAILURES).copied().chain([Self::Password])
    }

    /// The one of [`Self::risks`] with this name.
    pub fn risk_named(name: &str) -> Option<Self> {
        Self::risks().find(|code| code.name() == name)
    }

    /// Whether this is one of [`Self::risks`].
    pub fn is_risk(self) -> bool {
        Self::risks().any(|code| code == self)
    }

    /// Whether a change with this risk makes the mail traffic worse even if it works as intended.
    pub fn worsens_mail(self) -> bool {
        matches!(self, Self::BlockedMail | Self::LostMail)
    }

    /// Whether a person should confirm a change with this problem, because the harm is done once it is committed.
    pub fn needs_consent(self) -> bool {
        self == Self::PrivateKey || self.is_risk()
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
    /// Creates an error without help or secondary locations.
    pub fn error(span: Span, code: Code, message: impl Into<String>) -> Self {
        let severity = Severity::Error;
        let message = message.into();
        Self { span, severity, code, message, help: None, related: Vec::new() }
    }

    /// Creates a warning without help or secondary locations.
    pub fn warning(span: Span, code: Code, message: impl Into<String>) -> Self {
        Self { severity: Severity::Warning, ..Self::error(span, code, message) }
    }

    /// Sets the suggested fix, unless it quotes too much of the file to be of use.
    pub fn with_help(self, help: impl Into<String>) -> Self {
        const MAX_HELP: usize = 4 << 10;
        let help = help.into();
        Self { help: (help.len() <= MAX_HELP).then_some(help), ..self }
    }

    /// Adds a labeled secondary location.
    pub fn with_related(mut self, span: Span, message: impl Into<String>) -> Self {
        self.related.push((span, message.into()));
        self
    }
}

/// Quotes, escapes and truncates text from a file. After a missing quotation mark, a "name" can be half of the file,
/// which must not end up in a log.
pub(crate) fn excerpt(text: &str) -> String {
    const LENGTH: usize = 40;
    match text.char_indices().nth(LENGTH) {
        Some((end, _)) => format!("{:?}...", &text[..end]),
        None => format!("{text:?}"),
    }
}

/// A diagnostic on one line, with its position.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{position}: {message}")]
pub struct ParseError {
    /// The position of the word, bracket or quotation mark that the message refers to.
    pub position: Position,
    /// The problem, followed by the suggested fix.
    pub message: String,
}

impl ParseError {
    /// Resolves the diagnostic's span in `text`, the contents of its file.
    pub fn new(diagnostic: &Diagnostic, text: &str) -> Self {
        let message = match &diagnostic.help {
            Some(help) => format!("{}; {help}", diagnostic.message),
            None => diagnostic.message.clone(),
        };
        Self { position: Position::of(diagnostic.span.start, text), message }
    }
}
