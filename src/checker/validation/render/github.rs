//! Renders a report as GitHub Actions workflow commands, which annotate the changed lines.

use ecconfigd_momentum::config::Severity;

use super::{Content, MAX_LISTED, SourceCache};
use crate::Report;

/// The report as workflow commands. `content` returns the content of a file that the report names.
pub fn github(report: &Report, content: &Content<'_>) -> String {
    let mut sources = SourceCache::new(content);
    let mut commands = String::new();
    for found in report.most_severe(MAX_LISTED) {
        let file = &found.file;
        let diagnostic = &found.diagnostic;
        let (start, end) = sources.positions(file, diagnostic.span);
        let command = match diagnostic.severity {
            Severity::Error => "error",
            Severity::Warning => "warning",
            Severity::Note => "notice",
        };
        let mut location = format!("line={},endLine={},col={}", start.line, end.line, start.column);
        // GitHub rejects an end column if the annotation spans several lines.
        if start.line == end.line {
            location.push_str(&format!(",endColumn={}", end.column));
        }
        let message = match &diagnostic.help {
            Some(help) => format!("{}\n{help}", diagnostic.message),
            None => diagnostic.message.clone(),
        };
        let file = property(file);
        let title = diagnostic.code;
        let message = data(&message);
        commands
            .push_str(&format!("::{command} file={file},{location},title={title}::{message}\n"));
    }
    commands
}

/// Escapes a message the way `@actions/core` does.
fn data(text: &str) -> String {
    text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A")
}

/// Escapes a property value the way `@actions/core` does.
fn property(text: &str) -> String {
    data(text).replace(':', "%3A").replace(',', "%2C")
}
