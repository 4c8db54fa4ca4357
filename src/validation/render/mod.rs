//! Shows a report: to people, and to programs.

mod ansi;
mod github;
mod human;
mod json;
mod sarif;
mod snippet;

use clap::ValueEnum;
use ecconfigd_momentum::config::{Position, Span, decode};

use super::Report;

pub use github::github;
pub use human::{Look, human, human_in};
pub use json::json;
pub use sarif::sarif;

/// Returns the content of a file that a report names.
pub type Content<'c> = dyn Fn(&str) -> Option<Vec<u8>> + 'c;

/// The form of a report on mistakes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum ReportFormat {
    /// Text for people.
    #[default]
    Human,
    /// JSON for scripts: docs/json.md has the schema.
    Json,
    /// SARIF 2.1.0, for code scanning and editors.
    Sarif,
    /// Workflow commands of GitHub Actions.
    Github,
}

impl ReportFormat {
    /// The report in this form. `look` is for people.
    pub fn show(self, report: &Report, content: &Content<'_>, look: Look) -> String {
        match self {
            Self::Human => human_in(report, content, look),
            Self::Json => format!("{:#}\n", json(report, content)),
            Self::Sarif => format!("{}\n", sarif(report, content)),
            Self::Github => github(report, content),
        }
    }
}

#[cfg(test)]
mod tests;

/// Reads the files one after the other. A report has the diagnostics of each file together, so that only the
/// last text is kept.
struct Texts<'c> {
    content: &'c Content<'c>,
    last: Option<(String, String)>,
}

impl<'c> Texts<'c> {
    fn new(content: &'c Content<'c>) -> Self {
        Self { content, last: None }
    }

    /// The text of a file; empty if it is not there any more.
    fn of(&mut self, file: &str) -> &str {
        let last = self.last.take().filter(|(name, _)| name == file);
        let read = || {
            let bytes = (self.content)(file).unwrap_or_default();
            (file.to_owned(), decode(&bytes).0.into_owned())
        };
        &self.last.insert(last.unwrap_or_else(read)).1
    }

    /// Where a part of a file begins, and where the text behind it does.
    fn places(&mut self, file: &str, span: Span) -> (Position, Position) {
        let text = self.of(file);
        (Position::of(span.start, text), Position::of(span.end, text))
    }
}
