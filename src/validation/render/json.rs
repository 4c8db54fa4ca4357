//! Renders a report as JSON, with the schema in docs/json.md. Fields may be added but never renamed.

use ecconfigd_momentum::config::Severity;
use serde_json::{Value, json};

use super::{Content, MAX_LISTED, SourceCache};
use crate::{FileDiagnostic, Report};

/// The report as JSON. `content` returns the content of a file that the report names.
pub fn json(report: &Report, content: &Content<'_>) -> Value {
    let mut sources = SourceCache::new(content);
    let diagnostics =
        report.most_severe(MAX_LISTED).into_iter().map(|found| shown(found, &mut sources));
    json!({
        "diagnostics": diagnostics.collect::<Value>(),
        "errors": report.count(Severity::Error),
        "warnings": report.count(Severity::Warning),
        "notes": report.count(Severity::Note),
    })
}

fn shown(
    FileDiagnostic { file, diagnostic }: &FileDiagnostic,
    sources: &mut SourceCache<'_>,
) -> Value {
    let severity: &str = diagnostic.severity.into();
    let (start, end) = sources.positions(file, diagnostic.span);
    let related = diagnostic.related.iter().map(|(span, message)| {
        let (start, _) = sources.positions(file, *span);
        json!({ "line": start.line, "column": start.column, "message": message })
    });
    json!({
        "file": file,
        "line": start.line,
        "column": start.column,
        "end_line": end.line,
        "end_column": end.column,
        "severity": severity,
        "code": diagnostic.code.name(),
        "message": diagnostic.message,
        "help": diagnostic.help,
        "related": related.collect::<Value>(),
    })
}
