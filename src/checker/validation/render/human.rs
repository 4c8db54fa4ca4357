//! Renders a report as text, with a source line and carets for each diagnostic.

use codespan_reporting::diagnostic as codespan;
use codespan_reporting::term::{self, Chars, Config};
use ecconfigd_base::print::printable;
use ecconfigd_momentum::config::{Diagnostic, Severity};

use super::ansi::Ansi;
use super::snippet::Snippet;
use super::{Content, SourceCache};
use crate::{FileDiagnostic, Report};

/// Maximum number of diagnostics to print.
const MAX_SHOWN: usize = 100;
/// The width of the line number and border.
const MARGIN: usize = 8;
const MIN_WIDTH: usize = 40;

/// Options for text output.
#[derive(Clone, Copy, Debug)]
pub struct TextStyle {
    /// Whether to use terminal colors.
    pub use_color: bool,
    /// The width of the terminal, in characters.
    pub width: usize,
}

impl Default for TextStyle {
    /// Plain text.
    fn default() -> Self {
        Self { use_color: false, width: 120 }
    }
}

/// The diagnostics as plain text. `content` returns the content of a file that the report names.
pub fn human(report: &Report, content: &Content<'_>) -> String {
    show_all(&report.diagnostics.iter().collect::<Vec<_>>(), content, TextStyle::default())
}

/// Like [`human`], but styled and followed by a summary line. Empty if there are no diagnostics. If there are too many,
/// only the most severe are shown.
pub fn human_styled(report: &Report, content: &Content<'_>, style: TextStyle) -> String {
    let found = report.most_severe(MAX_SHOWN);
    let text = show_all(&found, content, style);
    match report.diagnostics.len() {
        0 => text,
        all if all == found.len() => format!("{text}{}\n", report.summary()),
        _ => format!("{text}{} (only {MAX_SHOWN} shown)\n", report.summary()),
    }
}

fn show_all(found: &[&FileDiagnostic], content: &Content<'_>, style: TextStyle) -> String {
    let mut texts = SourceCache::new(content);
    let mut text = Vec::new();
    for found in found {
        show(&found.diagnostic, &found.file, texts.of(&found.file), style, &mut text);
    }
    String::from_utf8_lossy(&text).into_owned()
}

fn show(diagnostic: &Diagnostic, name: &str, file: &str, style: TextStyle, text: &mut Vec<u8>) {
    // Compares text: only to avoid printing the file name twice.
    let needs_snippet = !diagnostic.message.contains(name);
    let related = diagnostic.related.iter().map(|(span, _)| *span);
    let spans: Vec<_> = std::iter::once(diagnostic.span).chain(related).collect();
    let width = style.width.max(MIN_WIDTH) - MARGIN;
    let snippet = Snippet::new(name, file, &spans, width);
    let mut diagnostic = to_codespan(diagnostic, &snippet);
    if !needs_snippet {
        diagnostic.labels.clear();
    }
    let config = Config { chars: Chars::ascii(), ..Config::default() };
    // Writing to memory cannot fail, and the snippet contains every line that the renderer requests.
    let _ = if style.use_color {
        term::emit_to_write_style(&mut Ansi(text), &config, &snippet, &diagnostic)
    } else {
        term::emit_to_io_write(text, &config, &snippet, &diagnostic)
    };
}

fn to_codespan(diagnostic: &Diagnostic, snippet: &Snippet) -> codespan::Diagnostic<()> {
    let severity = match diagnostic.severity {
        Severity::Error => codespan::Severity::Error,
        Severity::Warning => codespan::Severity::Warning,
        Severity::Note => codespan::Severity::Note,
    };
    let texts = std::iter::once("").chain(diagnostic.related.iter().map(|(_, text)| &text[..]));
    let labels = snippet.marks().zip(texts).enumerate().map(|(number, (range, text))| {
        let style = match number {
            0 => codespan::LabelStyle::Primary,
            _ => codespan::LabelStyle::Secondary,
        };
        codespan::Label::new(style, (), range).with_message(printable(text.as_bytes()))
    });
    let help = diagnostic.help.iter().map(|help| format!("help: {}", printable(help.as_bytes())));
    codespan::Diagnostic::new(severity)
        .with_code(diagnostic.code.name())
        .with_message(printable(diagnostic.message.as_bytes()))
        .with_labels_iter(labels)
        .with_notes_iter(help)
}
