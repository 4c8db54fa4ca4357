//! Renders a report in each output format.

mod ansi;
mod github;
mod human;
mod json;
mod sarif;
mod snippet;

use clap::ValueEnum;
use ecconfigd_momentum::config::{Position, Span, decode};
use ecconfigd_momentum::masking::mask_in_place;

use super::Report;

pub use github::github;
pub use human::{TextStyle, human, human_styled};
pub use json::json;
pub use sarif::sarif;

/// Maximum number of diagnostics in the formats for programs.
pub const MAX_LISTED: usize = 5_000;

/// Returns the content of a file that a report names.
pub type Content<'c> = dyn Fn(&str) -> Option<Vec<u8>> + 'c;

/// The output format of a validation report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum ReportFormat {
    /// Human-readable text.
    #[default]
    Human,
    /// JSON, with the schema in docs/json.md.
    Json,
    /// SARIF 2.1.0, for code scanning and editors.
    Sarif,
    /// GitHub Actions workflow commands.
    Github,
}

impl ReportFormat {
    /// Renders the report in this format. `style` only affects human-readable text.
    pub fn show(self, report: &Report, content: &Content<'_>, style: TextStyle) -> String {
        match self {
            Self::Human => human_styled(report, content, style),
            Self::Json => format!("{:#}\n", json(report, content)),
            Self::Sarif => format!("{}\n", sarif(report, content)),
            Self::Github => github(report, content),
        }
    }
}

#[cfg(test)]
mod tests;

/// Loads file contents on demand. A report groups its diagnostics by file, so only the last file is cached.
struct SourceCache<'c> {
    content: &'c Content<'c>,
    last: Option<(String, String)>,
}

impl<'c> SourceCache<'c> {
    fn new(content: &'c Content<'c>) -> Self {
        Self { content, last: None }
    }

    /// The masked text of a file, or an empty string if the file no longer exists.
    fn of(&mut self, file: &str) -> &str {
        self.last.take_if(|(name, _)| name != file);
        let (_, text) = self.last.get_or_insert_with(|| {
            let bytes = (self.content)(file).unwrap_or_default();
            let (text, _) = decode(&bytes);
            // Masking must keep the offsets, because the spans refer to the original text.
            (file.to_owned(), mask_in_place(&text))
        });
        text
    }

    /// The start and exclusive end positions of a span.
    fn positions(&mut self, file: &str, span: Span) -> (Position, Position) {
        let text = self.of(file);
        (Position::of(span.start, text), Position::of(span.end, text))
    }
}
