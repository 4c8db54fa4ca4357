//! Shows a report: to people, and to programs.

mod ansi;
mod github;
mod human;
mod json;
mod sarif;
mod snippet;
mod texts;

use clap::ValueEnum;
pub use github::github;
pub use human::{Look, human, human_in};
pub use json::json;
pub use sarif::sarif;

use super::Report;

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
