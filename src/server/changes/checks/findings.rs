//! Formats validation results for the user.

use std::collections::BTreeSet;
use std::fmt::Display;

use ecconfigd_api::CommitDiagnostic;
use ecconfigd_base::message::Label;
use ecconfigd_base::metrics::METRICS;
use ecconfigd_momentum::config::{Code, Position, decode};
use ecconfigd_repository::{Error, Subcluster};
use ecconfigd_validation::{Content, FileDiagnostic, Report, human};

use super::site_files::SiteFiles;

/// Maximum number of diagnostics shown. The rest are only counted.
const MAX_SHOWN: usize = 10;
/// Maximum size of the rendered diagnostics, in bytes.
pub const MAX_FINDINGS: usize = 8 << 10;
/// Maximum length of a diagnostic's message in the summary, in characters.
const MAX_SUMMARY_MESSAGE: usize = 200;

/// The result of validating a change to the live configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// Each diagnostic with its source line and a caret, for terminals.
    pub text: String,
    /// The first diagnostics of `text`, for programs.
    pub diagnostics: Vec<CommitDiagnostic>,
    /// The lines of `text` that are about the validation itself, such as a part that was skipped. Kept even if `text`
    /// is truncated.
    pub remarks: Vec<String>,
    /// The most severe diagnostic and the number of others, on one line. Empty if there are none.
    pub summary: String,
    /// Whether there is an error, which rejects the change.
    pub has_errors: bool,
    /// Whether the errors are in the settings file, in which case `force-invalid` cannot override them.
    pub is_fatal: bool,
    /// The new risks that no comment acknowledges, including those that `text` has no room for.
    pub risks: BTreeSet<Code>,
    /// The new risks that comments acknowledge.
    pub acknowledged: BTreeSet<Code>,
    /// Whether the change restores files that have been stable, so that neither errors nor risks reject it.
    pub is_exempt: bool,
}

impl Findings {
    pub(super) fn new(report: &Report, files: &SiteFiles<'_>) -> Self {
        Self::with_content(report, &|path| files.content(path))
    }

    pub(super) fn with_content(report: &Report, content: &Content<'_>) -> Self {
        let mut found: Vec<&FileDiagnostic> = report.diagnostics.iter().collect();
        found.iter().for_each(|found| METRICS.validation.count(found.diagnostic.severity.into()));
        // The user is asked about the diagnostics that need consent, so other warnings must not push them out.
        found.sort_by_key(|found| {
            std::cmp::Reverse((found.diagnostic.severity, found.diagnostic.code.needs_consent()))
        });
        let Some(worst) = found.first() else { return Self::of_risks(report) };
        let mut summary = summarize(worst, content);
        let more = found.len() - 1;
        if more > 0 {
            summary.push_str(&format!(" (and {more} more)"));
        }

        let shown = Report::from(Vec::from_iter(found.iter().take(MAX_SHOWN).copied().cloned()));
        let mut findings = Self {
            text: truncate(human(&shown, content)),
            diagnostics: shown.diagnostics.iter().map(|found| locate(found, content)).collect(),
            summary,
            has_errors: report.has_errors(),
            ..Self::of_risks(report)
        };
        if found.len() > MAX_SHOWN {
            findings.add_remark(format!("and {} more", found.len() - MAX_SHOWN));
        }
        findings
    }

    /// Findings with only the codes of the risks.
    pub(super) fn of_risks(report: &Report) -> Self {
        let risks = report.diagnostics.iter().filter(|found| found.is_risk());
        Self {
            risks: risks.map(|found| found.diagnostic.code).collect(),
            acknowledged: report.acknowledged.clone(),
            ..Self::default()
        }
    }

    /// Findings with no diagnostics, and one warning about the validation itself.
    pub(super) fn warning(text: impl Display) -> Self {
        let mut findings = Self::default();
        findings.add_remark(Label::Warning.line(text));
        findings
    }

    /// Appends a line to both [`Self::text`] and [`Self::remarks`].
    pub(crate) fn add_remark(&mut self, line: String) {
        self.text.push_str(&line);
        self.text.push('\n');
        self.remarks.push(line);
    }

    /// The findings to report when validation could not run for a reason unrelated to the change.
    pub(super) fn unchecked(subcluster: &Subcluster, error: &Error) -> Self {
        let name = subcluster.name();
        tracing::error!(
            subcluster = %name,
            "cannot validate a change to subcluster {name}, so it is accepted without validation: \
             {error}",
        );
        Self::warning("the files could not be validated; see the server's log for details")
    }

    /// Like [`Self::unchecked`], where `refuse_risks` forbids accepting the change.
    pub(super) fn unenforceable(subcluster: &Subcluster, error: &Error) -> Self {
        let name = subcluster.name();
        tracing::error!(subcluster = %name, "cannot validate a change to subcluster {name}: {error}");
        let summary = "cannot enforce `refuse_risks` because the files could not be validated";
        let mut findings =
            Self { summary: summary.to_owned(), has_errors: true, ..Self::default() };
        findings.add_remark(Label::Error.line(summary));
        findings.add_remark(Label::Note.line("the server's log has the details"));
        findings
    }

    /// Adds the problems that the change causes in another subcluster. Their errors do not reject the change.
    pub(super) fn add_from(&mut self, subcluster: &str, other: Self) {
        if other.summary.is_empty() {
            return;
        }
        let text = format!("{}In subcluster {subcluster}:\n{}", self.text, other.text);
        self.text = truncate(text);
        let mark = |found| CommitDiagnostic { subcluster: Some(subcluster.to_owned()), ..found };
        self.diagnostics.extend(other.diagnostics.into_iter().map(mark));
        self.remarks.extend(other.remarks);
        if self.summary.is_empty() {
            self.summary = format!("in subcluster {subcluster}: {}", other.summary);
        }
    }

    /// Adds the findings of another check of the same change.
    pub(crate) fn add(&mut self, other: Self) {
        if self.summary.is_empty() || other.has_errors && !self.has_errors {
            self.summary = other.summary;
        }
        // Errors come first, so that they are not cut off.
        self.text = truncate(if other.has_errors {
            other.text + &self.text
        } else {
            format!("{}{}", self.text, other.text)
        });
        let position = if other.has_errors { 0 } else { self.diagnostics.len() };
        self.diagnostics.splice(position..position, other.diagnostics);
        self.diagnostics.truncate(MAX_SHOWN);
        let position = if other.has_errors { 0 } else { self.remarks.len() };
        self.remarks.splice(position..position, other.remarks);
        self.has_errors |= other.has_errors;
        self.is_fatal |= other.is_fatal;
        self.risks.extend(other.risks);
        self.acknowledged.extend(other.acknowledged);
    }

    pub(super) fn is_full(&self) -> bool {
        self.text.len() >= MAX_FINDINGS / 2
    }
}

/// Truncates the text at a line boundary and replaces control characters.
fn truncate(text: String) -> String {
    let text = text.replace(|character: char| character.is_control() && character != '\n', " ");
    let mut end = 0;
    for line in text.split_inclusive('\n') {
        if end + line.len() > MAX_FINDINGS {
            return format!("{}...\n", &text[..end]);
        }
        end += line.len();
    }
    text
}

fn locate(
    FileDiagnostic { file, diagnostic }: &FileDiagnostic,
    content: &Content<'_>,
) -> CommitDiagnostic {
    let bytes = content(file).unwrap_or_default();
    let Position { line, column } = Position::of(diagnostic.span.start, &decode(&bytes).0);
    CommitDiagnostic {
        file: file.clone(),
        line,
        column,
        severity: <&str>::from(diagnostic.severity).to_owned(),
        code: diagnostic.code.name().to_owned(),
        message: diagnostic.message.clone(),
        help: diagnostic.help.clone(),
        subcluster: None,
    }
}

/// Formats a diagnostic on one line: `default/ecelerity.conf, line 2: ...`.
fn summarize(
    FileDiagnostic { file, diagnostic }: &FileDiagnostic,
    content: &Content<'_>,
) -> String {
    let bytes = content(file).unwrap_or_default();
    let Position { line, .. } = Position::of(diagnostic.span.start, &decode(&bytes).0);
    let message = diagnostic.message.chars().take(MAX_SUMMARY_MESSAGE);
    let message: String =
        message.map(|character| if character.is_control() { ' ' } else { character }).collect();
    format!("{file}, line {line}: {message}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remarks_survive_the_truncation_of_the_text() {
        let mut findings = Findings::warning("west was skipped");
        assert_eq!(findings.text, "warning: west was skipped\n");
        let text = "error: a quoted line\n".repeat(MAX_FINDINGS);
        findings.add(Findings { text, has_errors: true, ..Findings::default() });
        assert!(!findings.text.contains("west"));
        assert_eq!(findings.remarks, ["warning: west was skipped"]);
    }
}
