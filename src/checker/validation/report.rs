//! The result of validation.

use std::cmp::{Ordering, Reverse};
use std::collections::BTreeSet;

use ecconfigd_momentum::config::{Code, Diagnostic, Severity};
use ecconfigd_settings::{InvalidSettings, SETTINGS_FILE};

/// A diagnostic and the file it belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileDiagnostic {
    /// The path of the file in the working copy.
    pub file: String,
    /// The problem in that file.
    pub diagnostic: Diagnostic,
}

impl FileDiagnostic {
    /// Whether this is a warning that the author of the change has to acknowledge.
    pub fn is_risk(&self) -> bool {
        self.diagnostic.severity == Severity::Warning && self.diagnostic.code.is_risk()
    }

    /// Orders by file, and then by the position in it.
    pub(crate) fn cmp_position(&self, other: &Self) -> Ordering {
        (&self.file, self.diagnostic.span).cmp(&(&other.file, other.diagnostic.span))
    }
}

/// The result of validation. A change with an error is rejected.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The diagnostics, grouped by file.
    pub diagnostics: Vec<FileDiagnostic>,
    /// The codes of the new risks that have no diagnostic, because a comment acknowledges them.
    pub acknowledged: BTreeSet<Code>,
}

impl From<Vec<FileDiagnostic>> for Report {
    fn from(diagnostics: Vec<FileDiagnostic>) -> Self {
        Self { diagnostics, acknowledged: BTreeSet::new() }
    }
}

impl From<InvalidSettings> for Report {
    fn from(invalid: InvalidSettings) -> Self {
        let in_file = |diagnostic| FileDiagnostic { file: SETTINGS_FILE.to_owned(), diagnostic };
        Vec::from_iter(invalid.errors.into_iter().map(in_file)).into()
    }
}

impl Report {
    /// Whether the change must be rejected.
    pub fn has_errors(&self) -> bool {
        self.diagnostics.iter().any(|found| found.diagnostic.severity == Severity::Error)
    }

    /// The number of diagnostics with this severity.
    pub fn count(&self, severity: Severity) -> usize {
        self.diagnostics.iter().filter(|found| found.diagnostic.severity == severity).count()
    }

    /// All diagnostics in their order, or else the `limit` most severe ones.
    pub(crate) fn most_severe(&self, limit: usize) -> Vec<&FileDiagnostic> {
        let mut found: Vec<_> = self.diagnostics.iter().collect();
        if found.len() > limit {
            found.sort_by_key(|found| Reverse(found.diagnostic.severity));
            found.truncate(limit);
        }
        found
    }

    /// The totals, such as `3 errors, 1 warning in 2 files`.
    pub fn summary(&self) -> String {
        let mut counts = Vec::new();
        for severity in [Severity::Error, Severity::Warning, Severity::Note] {
            let count = self.count(severity);
            if count > 0 {
                counts.push(counted(count, severity.into()));
            }
        }
        let files: BTreeSet<&str> = self.diagnostics.iter().map(|found| &found.file[..]).collect();
        format!("{} in {}", counts.join(", "), counted(files.len(), "file"))
    }
}

/// Formats a count with its noun, such as `1 file` or `2 files`.
pub fn counted(count: usize, name: &str) -> String {
    format!("{count} {name}{}", if count == 1 { "" } else { "s" })
}
