//! What a person is told of the checks.

use ecconfigd_base::metrics::METRICS;
use ecconfigd_momentum::config::{Position, decode};
use ecconfigd_validation::{FileDiagnostic, Report, human};

use super::site_files::SiteFiles;
use crate::{Error, Subcluster};

/// Maximum number of mistakes that are shown. The others are counted.
const MAX_SHOWN: usize = 10;
/// Maximum number of bytes of the text that shows them.
pub const MAX_FINDINGS: usize = 8 << 10;
/// Maximum number of characters of a message in a sentence.
const MAX_SENTENCE: usize = 200;

/// What the checks have found in a change of the live configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// Each mistake with its line and a caret, for terminals.
    pub text: String,
    /// The worst mistake in one sentence, and how many more there are; empty if there are none.
    pub summary: String,
    /// Whether one of them is an error, for which the change is refused.
    pub has_errors: bool,
    /// Whether the errors are in the settings file, so that `force-invalid` does not override them.
    pub is_fatal: bool,
}

impl Findings {
    /// Describes what a report says of these files.
    pub(super) fn new(report: &Report, files: &SiteFiles<'_>) -> Self {
        let mut found: Vec<&FileDiagnostic> = report.diagnostics.iter().collect();
        found.iter().for_each(|found| METRICS.validation.count(found.diagnostic.severity.into()));
        found.sort_by_key(|found| std::cmp::Reverse(found.diagnostic.severity));
        let Some(worst) = found.first() else { return Self::default() };
        let mut summary = sentence(worst, files);
        if let more @ 1.. = found.len() - 1 {
            summary.push_str(&format!(" (and {more} more)"));
        }
        let shown =
            Report { diagnostics: found.iter().take(MAX_SHOWN).copied().cloned().collect() };
        let mut text = cut(human(&shown, &|path| files.content(path)));
        if let Some(more @ 1..) = found.len().checked_sub(MAX_SHOWN) {
            text.push_str(&format!("and {more} more\n"));
        }
        Self { text, summary, has_errors: report.has_errors(), is_fatal: false }
    }

    /// The checks could not be done, for a reason that is not the change's.
    pub(crate) fn unchecked(subcluster: &Subcluster, error: &Error) -> Self {
        let name = subcluster.name();
        tracing::error!(subcluster = %name, "a change of {name} goes live without checks: {error}");
        let text =
            "warning: the files could not be checked; the server's log says why\n".to_owned();
        Self { text, ..Self::default() }
    }

    /// Adds what a change breaks in another subcluster, which does not refuse it.
    pub(super) fn add_of(&mut self, subcluster: &str, other: Self) {
        if other.summary.is_empty() {
            return;
        }
        let text = format!("{}In subcluster {subcluster}:\n{}", self.text, other.text);
        self.text = cut(text);
        if self.summary.is_empty() {
            self.summary = format!("in subcluster {subcluster}: {}", other.summary);
        }
    }

    /// Whether there is no room for more.
    pub(super) fn is_full(&self) -> bool {
        self.text.len() >= MAX_FINDINGS / 2
    }
}

/// The whole lines that fit, without what would move the cursor of a terminal.
fn cut(text: String) -> String {
    let text = text.replace(|c: char| c.is_control() && c != '\n', " ");
    let mut end = 0;
    for line in text.split_inclusive('\n') {
        if end + line.len() > MAX_FINDINGS {
            return format!("{}...\n", &text[..end]);
        }
        end += line.len();
    }
    text
}

/// A mistake in one sentence: `default/ecelerity.conf, line 2: ...`.
fn sentence(FileDiagnostic { file, diagnostic }: &FileDiagnostic, files: &SiteFiles<'_>) -> String {
    let bytes = files.content(file).unwrap_or_default();
    let Position { line, .. } = Position::of(diagnostic.span.start, &decode(&bytes).0);
    let message = diagnostic.message.chars().take(MAX_SENTENCE);
    let message: String = message.map(|c| if c.is_control() { ' ' } else { c }).collect();
    format!("{file}, line {line}: {message}")
}
