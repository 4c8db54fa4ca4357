//! The output of each renderer for the same errors.

use ecconfigd_momentum::config::{Severity, Span};
use serde_json::json;

use super::*;
use crate::{FileDiagnostic, Format, Report, analyze};

const TEXT: &str = "Relay_Hosts = (\n\t\"192.0.2.0/24\"\n)\nESMTP_Listener {\n\tPort 25\n";

fn report(text: &str) -> Report {
    let found = analyze(Format::Configuration, text.as_bytes()).diagnostics.into_iter();
    let file = "west/a b.conf".to_owned();
    let diagnostics = found.map(|diagnostic| FileDiagnostic { file: file.clone(), diagnostic });
    Vec::from_iter(diagnostics).into()
}

fn shown(text: &str, style: TextStyle) -> String {
    human_styled(&report(text), &|_| Some(text.into()), style)
}

#[test]
fn text_shows_source_lines_carets_and_a_summary() {
    let expected = r#"error[unclosed-bracket]: unclosed `{` in stanza ESMTP_Listener
  --> west/a b.conf:4:16
  |
4 | ESMTP_Listener {
  |                ^
  |
  = help: add `}` at the end of the stanza

error[missing-equals]: missing `=` between Port and its value
  --> west/a b.conf:5:2
  |
5 |     Port 25
  |     ^^^^^^^
  |
  = help: use `Port = 25`

"#;
    assert_eq!(human(&report(TEXT), &|_| Some(TEXT.into())), expected);
    assert_eq!(shown(TEXT, TextStyle::default()), format!("{expected}2 errors in 1 file\n"));
}

#[test]
fn related_locations_are_shown() {
    let mut report = report("A 1\nB = 2\nC = 3\nD = 4\nE = 5\nF = 6\n");
    let related = [(10, 11), (28, 33)].map(|(start, end)| (Span { start, end }, "here".to_owned()));
    report.diagnostics[0].diagnostic.related = related.into();
    let shown = human(&report, &|_| Some("A 1\nB = 2\nC = 3\nD = 4\nE = 5\nF = 6\n".into()));
    let lines = shown.split("  |\n").nth(1).unwrap();
    let expected =
        "1 | A 1\n  | ^^^\n2 | B = 2\n3 | C = 3\n  | - here\n  .\n6 | F = 6\n  | ----- here\n";
    assert_eq!(lines, expected);
}

#[test]
fn empty_report_prints_nothing() {
    assert_eq!(shown("Port = 25\n", TextStyle::default()), "");
}

#[test]
fn snippet_is_omitted_if_the_message_has_the_location() {
    let mut report = report("Port 25\n");
    report.diagnostics[0].diagnostic.message = "restart: Port (west/a b.conf:1)".to_owned();
    report.diagnostics[0].diagnostic.help = None;
    let shown = human(&report, &|_| Some("Port 25\n".into()));
    assert_eq!(shown, "error[missing-equals]: restart: Port (west/a b.conf:1)\n\n");
}

#[test]
fn long_lines_are_truncated_to_the_terminal_width() {
    let text = format!("Long = \"{}\" ;; {}\n", "a".repeat(500), "b".repeat(500));
    for width in [0, 40, 80, 200] {
        let shown = shown(&text, TextStyle { width, ..TextStyle::default() });
        let mut lines = shown.lines().skip_while(|line| !line.starts_with("1 |"));
        let line = lines.next().unwrap();
        let carets = lines.next().unwrap();
        assert!(line.chars().count() <= width.max(40), "{shown}");
        assert_eq!(line.chars().nth(carets.find('^').unwrap()), Some(';'), "{shown}");
        assert!(line.contains("| ...aaa") && line.ends_with("..."), "{shown}");
    }
}

#[test]
fn errors_are_bold_red() {
    let shown = shown("Port 25\n", TextStyle { use_color: true, width: 80 });
    assert!(shown.starts_with("\x1b[1;31merror["), "{shown:?}");
}

#[test]
fn file_contents_cannot_inject_escape_sequences() {
    let text = "Port 25 \x1b[2J\u{202e}\x07\n# \x1b]0;x\x07\nA\x1b[1m B C\n";
    let mut report = report(text);
    report.diagnostics[0].file = "a\x1b[2J.conf".to_owned();
    let shown = human(&report, &|_| Some(text.into()));
    let is_printable = |c: char| c == '\n' || ecconfigd_base::print::printable_char(c) == c;
    assert!(shown.chars().all(is_printable), "{shown:?}");
}

#[test]
fn file_that_changed_after_validation_still_renders() {
    let report = report(TEXT);
    for text in ["", "\u{e9}\u{e9}\u{e9}", "a\nb"] {
        let shown = human(&report, &|_| Some(text.into()));
        assert!(shown.contains("error["), "{shown}");
        json(&report, &|_| None);
        sarif(&report, &|_| Some(text.into()));
    }
}

#[test]
fn truncated_report_prefers_errors() {
    let mut report = report("Port 25\n");
    let error = report.diagnostics.remove(0);
    let mut warning = error.clone();
    warning.diagnostic.severity = Severity::Warning;
    report.diagnostics = vec![warning; 150];
    report.diagnostics.push(error);
    let shown = human_styled(&report, &|_| Some(b"Port 25\n".to_vec()), TextStyle::default());
    assert_eq!((shown.matches("error[").count(), shown.matches("warning[").count()), (1, 99));
    assert!(shown.ends_with("1 error, 150 warnings in 1 file (only 100 shown)\n"));
}

#[test]
fn json_matches_the_schema() {
    let diagnostic_at = |line: usize, column: usize, end: usize| {
        json!({
            "file": "west/a b.conf", "severity": "error", "related": [],
            "line": line, "column": column, "end_line": line, "end_column": end,
        })
    };
    let mut report = json(&report(TEXT), &|_| Some(TEXT.into()));
    let mut diagnostics = report["diagnostics"].take();
    for diagnostic in diagnostics.as_array_mut().unwrap() {
        let words = ["code", "message", "help"].map(|name| diagnostic[name].take());
        assert!(words.iter().all(|word| word.as_str().is_some_and(|word| !word.is_empty())));
        diagnostic.as_object_mut().unwrap().retain(|_, value| !value.is_null());
    }
    assert_eq!(diagnostics, json!([diagnostic_at(4, 16, 17), diagnostic_at(5, 2, 9)]));
    assert_eq!(report, json!({ "diagnostics": null, "errors": 2, "warnings": 0, "notes": 0 }));
}

#[test]
fn github_format_escapes_workflow_commands() {
    let mut report = report(TEXT);
    report.diagnostics[0].file = "a,b:c%\n.conf".to_owned();
    let expected = r#"::error file=a%2Cb%3Ac%25%0A.conf,line=4,endLine=4,col=16,endColumn=17,title=unclosed-bracket::unclosed `{` in stanza ESMTP_Listener%0Aadd `}` at the end of the stanza
::error file=west/a b.conf,line=5,endLine=5,col=2,endColumn=9,title=missing-equals::missing `=` between Port and its value%0Ause `Port = 25`
"#;
    assert_eq!(github(&report, &|_| Some(TEXT.into())), expected);
}

#[test]
fn sarif_has_all_required_fields() {
    let mut report = report(TEXT);
    report.diagnostics.truncate(1);
    report.diagnostics[0].diagnostic.related =
        vec![(Span { start: 0, end: 11 }, "this".to_owned())];
    let log = sarif(&report, &|_| Some(TEXT.into()));
    let log: serde_json::Value = serde_json::from_str(&log).unwrap();
    let place = |line: usize, column: usize, end: usize| {
        json!({
            "artifactLocation": { "uri": "west/a%20b.conf" },
            "region": { "startLine": line, "startColumn": column, "endLine": line, "endColumn": end },
        })
    };
    let expected = json!({
        "$schema": "https://json.schemastore.org/sarif-2.1.0.json",
        "version": "2.1.0",
        "runs": [{
            "tool": { "driver": {
                "name": "eccfg",
                "version": env!("CARGO_PKG_VERSION"),
                "rules": [{ "id": "unclosed-bracket" }],
            } },
            "columnKind": "unicodeCodePoints",
            "results": [{
                "ruleId": "unclosed-bracket",
                "level": "error",
                "message": { "text": "unclosed `{` in stanza ESMTP_Listener; add `}` at the end of the stanza" },
                "locations": [{ "physicalLocation": place(4, 16, 17) }],
                "relatedLocations": [{ "physicalLocation": place(1, 1, 12), "message": { "text": "this" } }],
            }],
        }],
    });
    assert_eq!(log, expected);
}
