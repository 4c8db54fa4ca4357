//! Tracks whether a position is in a string or a comment.

/// What the mail server would be reading.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Construct {
    #[default]
    Statement,
    LineComment,
    BlockComment,
    /// A string with this delimiter.
    Quoted(u8),
}

/// Two readings of the text up to a position, because the text may be a configuration file or anything else.
#[derive(Clone, Copy, Default)]
pub(super) struct TextContext {
    at: usize,
    /// According to the syntax of configuration files.
    pub(super) construct: Construct,
    /// The delimiter of the string that is open according to the current line alone, with escapes as in Lua and JSON.
    pub(super) open_in_line: Option<u8>,
    is_escaped: bool,
}

impl TextContext {
    /// Reads on until just before `end`. It never moves backward.
    pub(super) fn advance(&mut self, text: &[u8], end: usize) {
        while self.at < end {
            let byte = text[self.at];
            let next = text.get(self.at + 1).copied();
            let (construct, length) = match (self.construct, byte, next) {
                (Construct::Statement, b'"' | b'\'', _) => (Construct::Quoted(byte), 1),
                (Construct::Statement, b'#', _) => (Construct::LineComment, 1),
                (Construct::Statement, b'/', Some(b'*')) => (Construct::BlockComment, 2),
                (Construct::BlockComment, b'*', Some(b'/')) => (Construct::Statement, 2),
                (Construct::LineComment, b'\n', _) => (Construct::Statement, 1),
                (Construct::Quoted(quote), ..) if quote == byte => (Construct::Statement, 1),
                (construct, ..) => (construct, 1),
            };
            self.open_in_line = match (self.open_in_line, byte) {
                (_, b'\n') => None,
                (None, b'"' | b'\'') => Some(byte),
                (Some(quote), _) if quote == byte && !self.is_escaped => None,
                (open, _) => open,
            };
            self.is_escaped = byte == b'\\' && !self.is_escaped;
            self.construct = construct;
            self.at += length;
        }
    }

    /// Whether both readings agree that a string is open.
    pub(super) fn is_in_string(&self) -> bool {
        self.open_in_line.is_some_and(|quote| self.construct == Construct::Quoted(quote))
    }
}
