//! Renders a report as SARIF 2.1.0, for GitHub code scanning and editors.

use std::collections::BTreeSet;

use ecconfigd_momentum::config::Span;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;

use super::{Content, MAX_LISTED, SourceCache};
use crate::{FileDiagnostic, Report};

/// The characters to percent-encode in a URI path.
const PATH: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-').remove(b'_').remove(b'~');

#[derive(Serialize)]
struct Log {
    #[serde(rename = "$schema")]
    schema: &'static str,
    version: &'static str,
    runs: [Run; 1],
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Run {
    tool: Tool,
    column_kind: &'static str,
    results: Vec<Finding>,
}

#[derive(Serialize)]
struct Tool {
    driver: Driver,
}

#[derive(Serialize)]
struct Driver {
    name: &'static str,
    version: &'static str,
    rules: Vec<Rule>,
}

#[derive(Serialize)]
struct Rule {
    id: &'static str,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Finding {
    rule_id: &'static str,
    level: &'static str,
    message: Message,
    locations: [Location; 1],
    #[serde(skip_serializing_if = "Vec::is_empty")]
    related_locations: Vec<Location>,
}

#[derive(Serialize)]
struct Message {
    text: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Location {
    physical_location: PhysicalLocation,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<Message>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PhysicalLocation {
    artifact_location: ArtifactLocation,
    region: Region,
}

#[derive(Serialize)]
struct ArtifactLocation {
    uri: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Region {
    start_line: usize,
    start_column: usize,
    end_line: usize,
    end_column: usize,
}

/// The report as a SARIF log. `content` returns the content of a file that the report names.
pub fn sarif(report: &Report, content: &Content<'_>) -> String {
    let mut sources = SourceCache::new(content);
    let codes = report.diagnostics.iter().map(|found| found.diagnostic.code.name());
    let rules = codes.collect::<BTreeSet<_>>().into_iter().map(|id| Rule { id }).collect();
    let version = env!("CARGO_PKG_VERSION");
    let log = Log {
        schema: "https://json.schemastore.org/sarif-2.1.0.json",
        version: "2.1.0",
        runs: [Run {
            tool: Tool { driver: Driver { name: "eccfg", version, rules } },
            column_kind: "unicodeCodePoints",
            results: report
                .most_severe(MAX_LISTED)
                .into_iter()
                .map(|found| finding(found, &mut sources))
                .collect(),
        }],
    };
    serde_json::to_string_pretty(&log).expect("all keys are strings")
}

fn finding(
    FileDiagnostic { file, diagnostic }: &FileDiagnostic,
    sources: &mut SourceCache<'_>,
) -> Finding {
    let text = match &diagnostic.help {
        Some(help) => format!("{}; {help}", diagnostic.message),
        None => diagnostic.message.clone(),
    };
    let related = diagnostic.related.iter();
    Finding {
        rule_id: diagnostic.code.name(),
        level: diagnostic.severity.into(),
        message: Message { text },
        locations: [location(file, diagnostic.span, None, sources)],
        related_locations: related
            .map(|(span, text)| location(file, *span, Some(text.clone()), sources))
            .collect(),
    }
}

fn location(
    file: &str,
    span: Span,
    text: Option<String>,
    sources: &mut SourceCache<'_>,
) -> Location {
    let (start, end) = sources.positions(file, span);
    Location {
        physical_location: PhysicalLocation {
            artifact_location: ArtifactLocation {
                uri: utf8_percent_encode(file, PATH).to_string(),
            },
            region: Region {
                start_line: start.line,
                start_column: start.column,
                end_line: end.line,
                end_column: end.column,
            },
        },
        message: text.map(|text| Message { text }),
    }
}
