//! Terminal colors, matching git's.

use std::io::IsTerminal;
use std::ops::{Deref, Range};
use std::os::fd::AsFd;

use ecconfigd_base::message::use_color;
use ecconfigd_base::print::for_terminal;
use ecconfigd_validation::TextStyle;
use terminal_size::terminal_size_of;

/// The role of a piece of text, which determines its color.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Highlight {
    /// The heading of a revision.
    Revision,
    FileHeader,
    HunkHeader,
    Removed,
    Added,
}

/// Whether output is colored.
#[derive(Clone, Copy, Debug)]
pub struct Colors {
    pub(super) is_enabled: bool,
}

impl Colors {
    pub fn on(stream: &impl IsTerminal) -> Self {
        Self { is_enabled: use_color(stream) }
    }

    /// The color and width settings for diagnostics on this stream.
    pub fn text_style(stream: &(impl IsTerminal + AsFd)) -> TextStyle {
        let width = terminal_size_of(stream).map(|(width, _)| usize::from(width.0));
        let TextStyle { width: default, .. } = TextStyle::default();
        TextStyle { use_color: Self::on(stream).is_enabled, width: width.unwrap_or(default) }
    }
}

/// Text with highlights. They are kept apart until the text is printed, so that its content cannot imitate them.
#[derive(Clone, Debug, Default)]
pub struct PaintedText {
    bytes: Vec<u8>,
    highlights: Vec<(Range<usize>, Highlight)>,
}

impl PaintedText {
    /// Appends text without a highlight.
    pub fn push(&mut self, text: impl AsRef<[u8]>) {
        self.bytes.extend_from_slice(text.as_ref());
    }

    /// Appends highlighted text.
    pub fn paint(&mut self, highlight: Highlight, text: impl AsRef<[u8]>) {
        let start = self.bytes.len();
        self.push(text);
        let end = self.bytes.len();
        match self.highlights.last_mut() {
            Some((range, last)) if *last == highlight && range.end == start => range.end = end,
            _ => self.highlights.push((start..end, highlight)),
        }
    }

    /// The memory in use, in bytes.
    pub fn size(&self) -> usize {
        self.bytes.len() + size_of_val(&*self.highlights)
    }

    pub fn append(&mut self, other: Self) {
        let offset = self.bytes.len();
        let moved = |(range, highlight): (Range<usize>, _)| {
            (range.start + offset..range.end + offset, highlight)
        };
        self.highlights.extend(other.highlights.into_iter().map(moved));
        self.bytes.extend(other.bytes);
    }

    /// The escaped text, in color. Each line is colored separately, because pagers reset the color at a line break.
    pub(super) fn colored(&self) -> String {
        let mut shown = String::new();
        let mut end = 0;
        for (range, highlight) in &self.highlights {
            shown += &for_terminal(&self.bytes[end..range.start]);
            let color = match highlight {
                Highlight::Revision => "\x1b[33m",
                Highlight::FileHeader => "\x1b[1m",
                Highlight::HunkHeader => "\x1b[36m",
                Highlight::Removed => "\x1b[31m",
                Highlight::Added => "\x1b[32m",
            };
            for line in for_terminal(&self.bytes[range.clone()]).split_inclusive('\n') {
                let (line, newline) = line.split_at(line.trim_end_matches('\n').len());
                shown.extend([color, line, "\x1b[m", newline]);
            }
            end = range.end;
        }
        shown + &for_terminal(&self.bytes[end..])
    }
}

/// The text as it is, without colors.
impl Deref for PaintedText {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes
    }
}
