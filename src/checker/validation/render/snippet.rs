//! Extracts the source lines of a diagnostic in a form that is safe to print.

use std::collections::BTreeMap;
use std::ops::Range;

use codespan_reporting::files::{Error, Files, line_starts};
use ecconfigd_base::print::printable_char;
use ecconfigd_momentum::config::{Position, Span};

/// Marks the omitted part of a long line.
const ELLIPSIS: &str = "...";
/// How many characters of a long line are shown before the span.
const BEFORE: usize = 20;
const TAB: &str = "    ";

/// A few lines of a file, with long lines truncated and control characters replaced.
pub(super) struct Snippet {
    name: String,
    text: String,
    /// The range of each line in `text`, keyed by the line's index in the file.
    lines: BTreeMap<usize, Range<usize>>,
    marks: Vec<Mark>,
}

/// A highlighted span.
struct Mark {
    /// Where it is in the snippet's text.
    range: Range<usize>,
    /// Where it starts in the file.
    position: Position,
}

impl Snippet {
    /// Extracts the lines on which the spans start, truncated to `width` characters.
    pub(super) fn new(name: &str, file: &str, spans: &[Span], width: usize) -> Self {
        let starts: Vec<usize> = line_starts(file).collect();
        let line_of = |span: &Span| starts.partition_point(|start| *start <= span.start) - 1;
        let mut marks_by_line: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
        for (mark, span) in spans.iter().enumerate() {
            marks_by_line.entry(line_of(span)).or_default().push(mark);
        }
        // If only one line separates two shown lines, show it instead of an ellipsis.
        let shown: Vec<usize> = marks_by_line.keys().copied().collect();
        for pair in shown.windows(2).filter(|pair| pair[1] - pair[0] == 2) {
            marks_by_line.entry(pair[0] + 1).or_default();
        }
        let marks = spans
            .iter()
            .map(|span| Mark { range: 0..0, position: Position::of(span.start, file) })
            .collect();
        let name = name.chars().map(printable_char).collect();
        let text = String::new();
        let mut snippet = Self { name, text, lines: BTreeMap::new(), marks };
        for (line, marks) in marks_by_line {
            let end = starts.get(line + 1).copied().unwrap_or(file.len());
            let content = file[starts[line]..end].trim_end_matches(['\r', '\n']);
            let spans = marks.iter().map(|&mark| (mark, spans[mark]));
            snippet.add(line, content, starts[line], &spans.collect::<Vec<_>>(), width);
        }
        snippet
    }

    /// The ranges of the spans within the snippet.
    pub(super) fn marks(&self) -> impl Iterator<Item = Range<usize>> {
        self.marks.iter().map(|mark| mark.range.clone())
    }

    /// Adds a line that starts at byte offset `start` in the file.
    fn add(
        &mut self,
        line: usize,
        content: &str,
        start: usize,
        spans: &[(usize, Span)],
        width: usize,
    ) {
        let from = first_shown(content, start, spans, width);
        let begin = self.text.len();
        self.text.push_str(if from == 0 { "" } else { ELLIPSIS });
        // Maps byte offsets in the file to offsets in the snippet.
        let mut offsets = Vec::new();
        let mut is_cut = false;
        for (at, character) in content[from..].char_indices() {
            is_cut =
                self.text.len() - begin >= width && content[from + at..].len() > ELLIPSIS.len();
            if is_cut {
                break;
            }
            offsets.push((start + from + at, self.text.len()));
            match character {
                '\t' => self.text.push_str(TAB),
                other => self.text.push(printable_char(other)),
            }
        }
        let end = self.text.len();
        self.text.push_str(if is_cut { ELLIPSIS } else { "" });
        let offset_of = |byte: usize| {
            let next = offsets.partition_point(|(source, _)| *source < byte);
            offsets.get(next).map_or(end, |(_, shown)| *shown)
        };
        for (mark, span) in spans {
            self.marks[*mark].range = offset_of(span.start)..offset_of(span.end.max(span.start));
        }
        self.lines.insert(line, begin..self.text.len());
        self.text.push('\n');
    }
}

/// The offset from which to show a line so that its first span is visible.
fn first_shown(content: &str, start: usize, spans: &[(usize, Span)], width: usize) -> usize {
    let first = spans.iter().map(|(_, span)| span.start - start).min().unwrap_or_default();
    let before = content.get(..first).unwrap_or(content);
    if before.chars().count() + BEFORE < width || content.len() <= width {
        0
    } else {
        before.char_indices().rev().nth(BEFORE).map_or(0, |(at, _)| at)
    }
}

impl<'s> Files<'s> for Snippet {
    type FileId = ();
    type Name = &'s str;
    type Source = &'s str;

    fn name(&'s self, (): ()) -> Result<&'s str, Error> {
        Ok(&self.name)
    }

    fn source(&'s self, (): ()) -> Result<&'s str, Error> {
        Ok(&self.text)
    }

    fn line_index(&self, (): (), byte: usize) -> Result<usize, Error> {
        let line = self.lines.iter().find(|(_, range)| byte <= range.end);
        line.map(|(index, _)| *index).ok_or(Error::FileMissing)
    }

    fn column_number(&self, (): (), _: usize, byte: usize) -> Result<usize, Error> {
        let mark = self.marks.iter().find(|mark| mark.range.start == byte);
        mark.map(|mark| mark.position.column).ok_or(Error::FileMissing)
    }

    fn line_range(&self, (): (), line: usize) -> Result<Range<usize>, Error> {
        self.lines.get(&line).cloned().ok_or(Error::FileMissing)
    }
}
