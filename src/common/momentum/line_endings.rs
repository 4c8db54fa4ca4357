//! Line ending conversion for Subversion's `svn:eol-style` property.

/// A line terminator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LineEnding {
    /// Line feed.
    Lf,
    /// Carriage return and line feed.
    CrLf,
    /// Carriage return.
    Cr,
}

impl LineEnding {
    /// Every line ending.
    pub const ALL: [Self; 3] = [Self::Lf, Self::CrLf, Self::Cr];

    /// The line ending that a Linux checkout uses for this `svn:eol-style` value. Subversion ignores other values.
    pub fn of_style(style: &[u8]) -> Option<Self> {
        match style {
            b"native" | b"LF" => Some(Self::Lf),
            b"CRLF" => Some(Self::CrLf),
            b"CR" => Some(Self::Cr),
            _ => None,
        }
    }

    /// Returns the text with every line ending replaced by this one.
    pub fn apply(self, text: &[u8]) -> Vec<u8> {
        let ending: &[u8] = match self {
            Self::Lf => b"\n",
            Self::CrLf => b"\r\n",
            Self::Cr => b"\r",
        };
        let mut converted = Vec::with_capacity(text.len());
        let mut previous = 0;
        for &byte in text {
            match (previous, byte) {
                (b'\r', b'\n') => {}
                (_, b'\r' | b'\n') => converted.extend_from_slice(ending),
                _ => converted.push(byte),
            }
            previous = byte;
        }
        converted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mixed_line_endings_are_converted() {
        let converted = LineEnding::ALL.map(|ending| ending.apply(b"a\r\r\nb\n\rc"));
        assert_eq!(converted, [&b"a\n\nb\n\nc"[..], b"a\r\n\r\nb\r\n\r\nc", b"a\r\rb\r\rc"]);
    }
}
