//! Renders a report as JSON, with the schema in docs/json.md. Fields may be added but never renamed.

use ecconfigd_api::output::{CheckFinding, CheckFindings, RelatedPosition};
use ecconfigd_momentum::config::Severity;
use serde_json::{Value, json};

use super::{Content, MAX_LISTED, SourceCache};
use crate::{FileDiagnostic, Report};

/// The report as JSON. `content` returns the content of a file that the report names.
pub fn json(report: &Report, content: &Content<'_>) -> Value {
    let mut sources = SourceCache::new(content);
    let diagnostics =
        report.most_severe(MAX_LISTED).into_iter().map(|found| shown(found, &mut sources));
    let findings = CheckFindings {
        diagnostics: diagnostics.collect(),
        errors: report.count(Severity::Error),
        warnings: report.count(Severity::Warning),
        notes: report.count(Severity::Note),
    };
    // The conversion to a `Value` sorts the keys.
    json!(findings)
}

fn shown(
    FileDiagnostic { file, diagnostic }: &FileDiagnostic,
    sources: &mut SourceCache<'_>,
) -> CheckFinding {
    let (start, end) = sources.positions(file, diagnostic.span);
    let related = diagnostic.related.iter().map(|(span, message)| {
        let (start, _) = sources.positions(file, *span);
        RelatedPosition { line: start.line, column: start.column, message: message.to_string() }
    });
    CheckFinding {
        file: file.clone(),
        line: start.line,
        column: start.column,
        end_line: end.line,
        end_column: end.column,
        severity: diagnostic.severity.into(),
        code: diagnostic.code.name(),
        message: diagnostic.message.clone(),
        help: diagnostic.help.clone(),
        related: related.collect(),
    }
}
