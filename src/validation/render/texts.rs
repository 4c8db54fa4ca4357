//! The texts of the files that a report names.

use ecconfigd_momentum::config::{Position, Span, decode};

use super::Content;

/// Reads the files one after the other. A report has the diagnostics of each file together, so that only the
/// last text is kept.
pub(super) struct Texts<'c> {
    content: &'c Content<'c>,
    last: Option<(String, String)>,
}

impl<'c> Texts<'c> {
    pub(super) fn new(content: &'c Content<'c>) -> Self {
        Self { content, last: None }
    }

    /// The text of a file; empty if it is not there any more.
    pub(super) fn of(&mut self, file: &str) -> &str {
        let last = self.last.take().filter(|(name, _)| name == file);
        let read = || {
            let bytes = (self.content)(file).unwrap_or_default();
            (file.to_owned(), decode(&bytes).0.into_owned())
        };
        &self.last.insert(last.unwrap_or_else(read)).1
    }

    /// Where a part of a file begins, and where the text behind it does.
    pub(super) fn places(&mut self, file: &str, span: Span) -> (Position, Position) {
        let text = self.of(file);
        (Position::of(span.start, text), Position::of(span.end, text))
    }
}
