//! Source lines with syntax highlighting and diagnostics.

use std::borrow::Cow;
use std::ops::Range;

use askama::Template;
use ecconfigd_momentum::config::{Diagnostic, Kind, parse};
use ecconfigd_momentum::masking::mask;
use ecconfigd_validation::{Format, analyze};

use super::text::shown;
use super::{Phrase, Tone};

/// Larger files get no highlighting or diagnostics, because parsing needs many times the file's size in memory.
const MAX_PARSED: usize = 256 << 10;
/// Maximum number of bytes shown per line.
pub(super) const MAX_LINE: usize = 2_000;
/// Maximum number of diagnostics shown per line.
const MAX_NOTES: usize = 3;

/// A masked text that has been split into lines and tokens.
pub(crate) struct SourceFile<'a> {
    text: Cow<'a, str>,
    /// The start offset of each line.
    starts: Vec<usize>,
    /// The end offset and CSS class of each token.
    tokens: Vec<(usize, &'static str)>,
    /// Each diagnostic with the index of its line.
    diagnostics: Vec<(usize, Diagnostic)>,
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<span class="number">{{ number }}</span><code>
{%- for (is_marked, span) in spans %}{% if *is_marked %}<mark>{{ span|safe }}</mark>{% else %}{{ span|safe }}{% endif %}{% endfor -%}
{%- for (tone, note) in notes %}<em class="{{ tone }}">{{ note }}</em>{% endfor %}</code>"#
)]
pub(crate) struct SourceLine {
    number: usize,
    spans: Vec<(bool, Phrase)>,
    notes: Vec<(Tone, String)>,
}

/// A sequence of lines, each with an optional heading.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<div class="code">
{% for (heading, line) in lines %}{% if let Some(heading) = heading %}<div class="gap">{{ heading|safe }}</div>{% endif -%}
<div class="line" id="L{{ line.number }}">{{ line|safe }}</div>
{% endfor %}</div>"#
)]
pub(crate) struct SourceLines {
    pub(crate) lines: Vec<(Option<Phrase>, SourceLine)>,
}

impl SourceLine {
    pub(super) fn numbered(self, number: Option<u32>) -> Self {
        Self { number: number.map_or(self.number, |number| number as usize), ..self }
    }
}

impl<'a> SourceFile<'a> {
    /// Some lines of a file that are already masked. They get no diagnostics.
    pub(super) fn excerpt(path: &str, text: String) -> Self {
        let has_colors = has_colors(Format::of(path).filter(|_| text.len() <= MAX_PARSED));
        let tokens = if has_colors { tokens(&text) } else { Vec::new() };
        Self { starts: line_starts(&text), tokens, diagnostics: Vec::new(), text: text.into() }
    }

    /// Validates `original`, and shows it masked. `path` starts with the subcluster's name.
    pub(crate) fn new(path: &str, original: &'a str) -> Self {
        let text = mask(original);
        let format = Format::of(path).filter(|_| original.len() <= MAX_PARSED);
        let mut diagnostics = Vec::new();
        if let Some(format) = format {
            // The spans refer to the original, whose offsets differ from those of the masked text.
            let starts = line_starts(original);
            for found in analyze(format, original.as_bytes()).into_own_diagnostics() {
                let line = starts.partition_point(|start| *start <= found.span.start);
                if line > 0 {
                    diagnostics.push((line - 1, found));
                }
            }
        }
        Self {
            starts: line_starts(&text),
            tokens: if has_colors(format) { tokens(&text) } else { Vec::new() },
            diagnostics,
            text,
        }
    }

    pub(crate) fn count_lines(&self) -> usize {
        self.starts.len()
    }

    /// Renders a line, numbered from 1, with these notes instead of its own. A line that does not exist is empty.
    pub(crate) fn annotated(&self, number: usize, notes: Vec<(Tone, String)>) -> SourceLine {
        let index = number.checked_sub(1).filter(|index| *index < self.count_lines());
        let spans = index.map(|index| self.line(index, 0..0).spans).unwrap_or_default();
        let notes = notes.into_iter().map(|(tone, text)| (tone, shown(&text))).collect();
        SourceLine { number, spans, notes }
    }

    pub(super) fn text_of(&self, index: usize) -> &str {
        self.text[self.starts[index]..].lines().next().unwrap_or_default()
    }

    /// Renders a line, highlighting the bytes in `marked`.
    pub(crate) fn line(&self, index: usize, marked: Range<usize>) -> SourceLine {
        let start = self.starts[index];
        let full_line = self.text_of(index);
        let text = &full_line[..full_line.floor_char_boundary(MAX_LINE)];
        let mut spans = Vec::new();
        let mut at = 0;
        while at < text.len() {
            let token = self.tokens.get(self.tokens.partition_point(|(end, _)| *end <= start + at));
            let (end, class) = token.map_or((text.len(), ""), |(end, class)| (end - start, class));
            // A span ends with its token, or earlier where the mark starts or ends.
            let end = [end, marked.start, marked.end]
                .into_iter()
                .filter(|end| *end > at)
                .fold(text.len(), usize::min);
            spans.push((marked.contains(&at), Phrase::marked(class, &text[at..end])));
            at = end;
        }
        let own = self
            .diagnostics
            .iter()
            .filter(|(line, _)| *line == index)
            .map(|(_, diagnostic)| diagnostic);
        let mut notes: Vec<_> = own.take(MAX_NOTES).map(note).collect();
        let omitted = full_line.len() - text.len();
        if omitted > 0 {
            notes.push((Tone::Neutral, format!("{omitted} more bytes omitted")));
        }
        SourceLine { number: index + 1, spans, notes }
    }
}

fn has_colors(format: Option<Format>) -> bool {
    matches!(format, Some(Format::Configuration | Format::MsgcServer | Format::Settings))
}

fn line_starts(text: &str) -> Vec<usize> {
    let mut starts = Vec::new();
    let mut offset = 0;
    for line in text.split_inclusive('\n') {
        starts.push(offset);
        offset += line.len();
    }
    starts
}

fn tokens(text: &str) -> Vec<(usize, &'static str)> {
    let tokens = parse(text).tokens.into_iter().map(|token| {
        let class = match token.kind {
            Kind::Blank if !token.span.text(text).trim().is_empty() => "comment",
            Kind::Quoted => "quoted",
            Kind::Word if token.starts_line => "name",
            _ => "",
        };
        (token.span.end, class)
    });
    tokens.collect()
}

fn note(Diagnostic { severity, message, help, .. }: &Diagnostic) -> (Tone, String) {
    let help = help.as_ref().map(|help| format!("; {help}"));
    let severity = <&str>::from(severity);
    (
        Tone::of_severity(severity),
        shown(&format!("{severity}: {message}{}", help.unwrap_or_default())),
    )
}
