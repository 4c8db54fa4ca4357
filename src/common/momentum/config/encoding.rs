//! Decodes files that may not be valid UTF-8.

use std::borrow::Cow;

use super::diagnostic::{Code, Diagnostic};
use super::span::Span;

const MAX_ERRORS: usize = 10;
/// The byte order marks of UTF-16.
const LITTLE_ENDIAN: &[u8] = &[0xff, 0xfe];
const BIG_ENDIAN: &[u8] = &[0xfe, 0xff];

/// Decodes a file as UTF-8. Invalid bytes are replaced and reported.
pub fn decode(bytes: &[u8]) -> (Cow<'_, str>, Vec<Diagnostic>) {
    if bytes.starts_with(LITTLE_ENDIAN) || bytes.starts_with(BIG_ENDIAN) {
        let message = "file is encoded as UTF-16, which the mail server cannot read";
        let error = Diagnostic::error(Span::default(), Code::NotUtf8, message);
        return (Cow::Borrowed(""), vec![error.with_help("save the file as UTF-8")]);
    }
    if let Ok(text) = std::str::from_utf8(bytes) {
        return (Cow::Borrowed(text), Vec::new());
    }
    let mut text = String::with_capacity(bytes.len());
    let mut diagnostics = Vec::new();
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        if let [byte, ..] = chunk.invalid() {
            let start = text.len();
            text.push(char::REPLACEMENT_CHARACTER);
            if diagnostics.len() == MAX_ERRORS {
                continue;
            }
            let message = format!("invalid UTF-8 byte 0x{byte:02X}");
            let error = Diagnostic::error(Span { start, end: text.len() }, Code::NotUtf8, message);
            diagnostics.push(error.with_help(
                "save the file as UTF-8, or convert it from Latin-1 with \
                 `iconv -f ISO-8859-1 -t UTF-8 FILE`",
            ));
        }
    }
    (Cow::Owned(text), diagnostics)
}
