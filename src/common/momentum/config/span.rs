//! Locations in a file.

use std::fmt;

/// A byte range in a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Span {
    /// The inclusive start offset, in bytes.
    pub start: usize,
    /// The exclusive end offset, in bytes.
    pub end: usize,
}

impl Span {
    /// Extends this span to the end of `later`.
    pub fn to(self, later: Self) -> Self {
        Self { start: self.start, end: later.end.max(self.end) }
    }

    /// The text that the span covers, or an empty string if it is out of bounds.
    pub fn text(self, file: &str) -> &str {
        file.get(self.start..self.end).unwrap_or_default()
    }
}

/// A position in a file. Lines and columns are 1-based.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The line number.
    pub line: usize,
    /// The column, in characters. A tab counts as one.
    pub column: usize,
}

impl Position {
    /// Converts a byte offset in `file` to a line and column.
    pub fn of(offset: usize, file: &str) -> Self {
        let before = &file.as_bytes()[..offset.min(file.len())];
        let line_start = before.iter().rposition(|&byte| byte == b'\n').map_or(0, |at| at + 1);
        // Columns count characters, so the continuation bytes of UTF-8 are left out.
        let is_first_byte = |byte: &&u8| !(0x80..0xc0).contains(*byte);
        Self {
            line: before.iter().filter(|&&byte| byte == b'\n').count() + 1,
            column: before[line_start..].iter().filter(is_first_byte).count() + 1,
        }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, column {}", self.line, self.column)
    }
}
