//! pkt-lines: a length in four hexadecimal digits, followed by the payload (`gitprotocol-common(5)`).

use std::fmt::Display;
use std::io::{ErrorKind, Read, Write};

use super::Error;
use super::limits::MAX_PKT;

/// Maximum length of a pkt-line's payload, in bytes.
pub const MAX_DATA: usize = MAX_PKT - 4;

/// One pkt-line.
#[derive(Debug, PartialEq, Eq)]
pub enum Pkt<'a> {
    /// A payload. [`PktReader::read`] strips its trailing newline.
    Data(&'a [u8]),
    /// `0000`, the end of a message.
    Flush,
    /// `0001`, the end of a section.
    Delimiter,
    /// `0002`, the end of a response on a stateless connection.
    ResponseEnd,
}

/// Reads pkt-lines, and never reads ahead.
pub struct PktReader<R> {
    input: R,
    line: Vec<u8>,
}

impl<R: Read> PktReader<R> {
    /// Reads from `input`, which should be buffered.
    pub fn new(input: R) -> Self {
        Self { input, line: Vec::new() }
    }

    /// Reads the next pkt-line. Returns `None` at the end of the input.
    ///
    /// # Errors
    /// If the line is invalid or incomplete, or the input cannot be read.
    pub fn read(&mut self) -> Result<Option<Pkt<'_>>, Error> {
        Ok(self.read_raw()?.map(|packet| match packet {
            Pkt::Data(line) => Pkt::Data(line.strip_suffix(b"\n").unwrap_or(line)),
            other => other,
        }))
    }

    /// Like [`PktReader::read`], but keeps a trailing newline, which may be part of the data.
    ///
    /// # Errors
    /// Same as [`PktReader::read`].
    pub fn read_raw(&mut self) -> Result<Option<Pkt<'_>>, Error> {
        let Some(length) = self.read_length()? else { return Ok(None) };
        match length {
            0 => Ok(Some(Pkt::Flush)),
            1 => Ok(Some(Pkt::Delimiter)),
            2 => Ok(Some(Pkt::ResponseEnd)),
            3 => Err(Error::BadLength),
            _ => {
                self.line.resize(length - 4, 0);
                self.input.read_exact(&mut self.line).map_err(truncated)?;
                Ok(Some(Pkt::Data(&self.line)))
            }
        }
    }

    /// The remaining input, such as a pack.
    pub fn into_inner(self) -> R {
        self.input
    }

    fn read_length(&mut self) -> Result<Option<usize>, Error> {
        let mut digits = [0; 4];
        let first = loop {
            match self.input.read(&mut digits) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                other => break other?,
            }
        };
        if first == 0 {
            return Ok(None);
        }
        self.input.read_exact(&mut digits[first..]).map_err(truncated)?;
        // `from_str_radix` alone would accept a leading plus sign.
        if !digits.iter().all(u8::is_ascii_hexdigit) {
            return Err(Error::BadLength);
        }
        let digits = std::str::from_utf8(&digits).map_err(|_| Error::BadLength)?;
        let length = usize::from_str_radix(digits, 16).map_err(|_| Error::BadLength)?;
        if length > MAX_PKT { Err(Error::BadLength) } else { Ok(Some(length)) }
    }
}

fn truncated(error: std::io::Error) -> Error {
    match error.kind() {
        ErrorKind::UnexpectedEof => Error::Truncated,
        _ => Error::Io(error),
    }
}

/// Appends a pkt-line with a payload of at most [`MAX_DATA`] bytes.
pub fn data(out: &mut Vec<u8>, content: &[u8]) {
    debug_assert!(content.len() <= MAX_DATA);
    // Writing to a Vec cannot fail.
    let _ = write!(out, "{:04x}", content.len() + 4);
    out.extend_from_slice(content);
}

/// Appends a pkt-line with this text and a newline.
pub fn line(out: &mut Vec<u8>, text: impl Display) {
    data(out, format!("{text}\n").as_bytes());
}

/// Appends `0000`.
pub fn flush(out: &mut Vec<u8>) {
    out.extend_from_slice(b"0000");
}

/// Appends `0001`.
pub fn delimiter(out: &mut Vec<u8>) {
    out.extend_from_slice(b"0001");
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn lines_round_trip() {
        let mut bytes = Vec::new();
        line(&mut bytes, "want x");
        data(&mut bytes, b"");
        delimiter(&mut bytes);
        flush(&mut bytes);
        let mut reader = PktReader::new(&bytes[..]);
        assert_eq!(reader.read().unwrap(), Some(Pkt::Data(b"want x")));
        assert_eq!(reader.read().unwrap(), Some(Pkt::Data(b"")));
        assert_eq!(reader.read().unwrap(), Some(Pkt::Delimiter));
        assert_eq!(reader.read().unwrap(), Some(Pkt::Flush));
        assert_eq!(reader.read().unwrap(), None);
    }

    #[test]
    fn reader_does_not_read_ahead() {
        let mut reader = PktReader::new(&b"0000PACKdata"[..]);
        assert_eq!(reader.read().unwrap(), Some(Pkt::Flush));
        assert_eq!(reader.into_inner(), b"PACKdata");
    }

    #[test]
    fn bad_lengths_are_rejected() {
        for bad in ["0003", "+004", "zzzz", "fff1", "ffff", "-001", "00 4"] {
            let result = PktReader::new(bad.as_bytes()).read().map(|_| ());
            assert!(matches!(result, Err(Error::BadLength)), "{bad}");
        }
    }

    #[test]
    fn truncated_line_is_an_error() {
        for cut in ["00", "000", "0008abc"] {
            let result = PktReader::new(cut.as_bytes()).read().map(|_| ());
            assert!(matches!(result, Err(Error::Truncated)), "{cut}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_input_does_not_panic_or_hang(bytes: Vec<u8>) {
            let mut reader = PktReader::new(&bytes[..]);
            let mut lines = 0;
            while let Ok(Some(_)) = reader.read() {
                lines += 1;
            }
            prop_assert!(lines <= bytes.len() / 4);
        }
    }
}
