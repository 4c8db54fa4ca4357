//! Analyzes a single file in isolation.

use ecconfigd_momentum::config::{Code, Diagnostic, Kind, Severity, Span, Token, decode, parse};
use ecconfigd_momentum::peers;
use ecconfigd_settings::{InvalidSettings, Settings};

use super::configuration::{Outline, outline};
use super::options::facts;
use super::{Format, foreign};

/// The result of analyzing a file. It is small enough to cache, because it does not hold the text.
#[derive(Clone, Debug, Default)]
pub struct Examined {
    /// The problems that do not depend on other files.
    pub diagnostics: Vec<Diagnostic>,
    /// The input to the cross-file checks.
    pub(super) outline: Outline,
    pub(super) certificates: Option<Box<foreign::Certificates>>,
}

impl From<Vec<Diagnostic>> for Examined {
    fn from(diagnostics: Vec<Diagnostic>) -> Self {
        Self { diagnostics, ..Self::default() }
    }
}

impl Examined {
    /// Whether both versions of a file are free of errors and equivalent for the cross-file checks.
    pub fn is_same_for_others(&self, other: &Self) -> bool {
        let is_whole = |examined: &Self| {
            let is_error = |found: &Diagnostic| found.severity == Severity::Error;
            examined.certificates.is_none() && !examined.diagnostics.iter().any(is_error)
        };
        is_whole(self) && is_whole(other) && self.outline.is_same_for_others(&other.outline)
    }

    /// All diagnostics for the file, as if nothing included it and `allow_unknown` were empty.
    pub fn into_own_diagnostics(self) -> Vec<Diagnostic> {
        let inner = self.outline.faults.into_iter().map(|fault| fault.diagnostic);
        let outer = self.outline.top_level.into_iter().filter_map(|it| Some(it.fault?.0));
        self.diagnostics.into_iter().chain(inner).chain(outer).collect()
    }

    /// The approximate memory usage, in bytes.
    pub fn size(&self) -> usize {
        let texts = |found: &Diagnostic| {
            let related = found.related.iter().map(|(_, text)| size_of_val(text) + text.len());
            found.message.len()
                + found.help.as_ref().map_or(0, String::len)
                + related.sum::<usize>()
        };
        let diagnostics = self.diagnostics.iter();
        let diagnostics = diagnostics.map(|d| size_of_val(d) + texts(d)).sum::<usize>();
        size_of::<Self>() + diagnostics + self.outline.size()
    }
}

/// Runs all checks that need only the file's own contents.
pub fn examine(format: Format, content: &[u8]) -> Examined {
    if let Some(examined) = examine_size(format, content.len()) {
        return examined;
    }
    let (text, unreadable) = decode(content);
    match format {
        Format::Configuration | Format::MsgcServer => configuration(format, &text, unreadable),
        Format::Settings => {
            Settings::parse(content).err().map_or(Vec::new(), |it| it.errors).into()
        }
        Format::Mbus => {
            unreadable.into_iter().chain(peers::read_mbus(&text).err()).collect::<Vec<_>>().into()
        }
        // In these formats, invalid UTF-8 may be data or an old comment.
        Format::Lua => Vec::from_iter(foreign::lua(&text)).into(),
        Format::Json => Vec::from_iter(foreign::json(&text)).into(),
        Format::Xml if unreadable.is_empty() => Vec::from_iter(foreign::xml(&text)).into(),
        Format::Xml => Examined::default(),
        Format::ClusterBoot => Vec::from_iter(foreign::cluster_boot(&text)).into(),
        Format::Environment => foreign::environment(&text).into(),
        Format::Pem => {
            let (certificates, damaged) = foreign::certificates(&text);
            let certificates = Some(Box::new(certificates));
            Examined { certificates, ..Vec::from_iter(damaged).into() }
        }
    }
}

/// The result for a file that is too large to analyze, or `None` if `size` is within the limit.
pub fn examine_size(format: Format, size: usize) -> Option<Examined> {
    (size > format.max_size()).then(|| match format {
        Format::Settings => InvalidSettings::too_large().errors.into(),
        _ => vec![too_large(format)].into(),
    })
}

fn too_large(format: Format) -> Diagnostic {
    let message =
        format!("file was not checked because it is larger than {} MiB", format.max_size() >> 20);
    let warning = Diagnostic::warning(Span::default(), Code::TooLarge, message);
    Diagnostic { severity: Severity::Note, ..warning }
}

fn configuration(format: Format, text: &str, mut diagnostics: Vec<Diagnostic>) -> Examined {
    let syntax = parse(text);
    for diagnostic in &mut diagnostics {
        if syntax.is_in_comment(diagnostic.span) {
            diagnostic.severity = Severity::Warning;
        }
    }
    diagnostics.extend(syntax.diagnostics);
    if format == Format::Configuration && is_foreign(&syntax.tokens, text) {
        for diagnostic in &mut diagnostics {
            diagnostic.severity = diagnostic.severity.min(Severity::Warning);
        }
    }
    if diagnostics.iter().any(|found| found.severity == Severity::Error) {
        return diagnostics.into();
    }
    if format == Format::MsgcServer {
        diagnostics.extend(peers::read_msgc_server(text).err());
    }
    Examined { outline: outline(text, &syntax.scope), ..diagnostics.into() }
}

/// Whether a `.conf` file appears to be plain notes or another program's list: it has no `=`, no brackets, and no line
/// that starts with a known option.
fn is_foreign(tokens: &[Token], text: &str) -> bool {
    !tokens.iter().any(|token| match token.kind {
        Kind::Mark(_) => true,
        Kind::Word if token.starts_line => {
            let word = token.text(text).trim_end_matches(':');
            !facts(word).is_empty() || word.to_ascii_lowercase().ends_with("include")
        }
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_includes_references_and_top_level_names_affect_other_files() {
        let examined = |text: &str| examine(Format::Configuration, text.as_bytes());
        let before = examined("include \"a.conf\"\nBinding \"b\" {\n  Max_Retries = 5\n}\n");
        let is_same = |text: &str| before.is_same_for_others(&examined(text));
        assert!(is_same("# Why\ninclude \"a.conf\"\nBinding \"b\" {\n  Gateway = c\n}\n"));
        for text in [
            "include \"c.conf\"\nBinding \"b\" {\n}\n",
            "include \"a.conf\"\nBinding \"c\" {\n}\n",
            "include \"a.conf\"\nBinding \"b\" {\n}\nMax_Retries = 5\n",
            "include \"a.conf\"\nBinding \"b\" {\n",
        ] {
            assert!(!is_same(text), "{text}");
        }
    }
}
