//! Finds private keys. Only their encoded lines count, and not whatever else is between the markers.

use std::ops::Range;

use super::context::{Construct, TextContext};
use super::{contains, leading};

const LABEL: &str = "PRIVATE KEY";
const AGE: &str = "AGE-SECRET-KEY-";
/// A shorter word could be the name of an option, so it counts only as the last line of a key.
const MIN_LINE: usize = 24;
/// The line lengths of OpenSSL and GnuPG, OpenSSH, and MIME.
const FULL_LINES: [usize; 3] = [64, 70, 76];
/// Maximum distance between `BEGIN` and [`LABEL`], in bytes.
const MAX_KIND: usize = 32;
/// The checksum of PGP is `=` and four Base64 characters.
const CHECKSUM_LENGTH: usize = 5;
const HEADERS: [&[u8]; 5] = [b"Proc-Type:", b"DEK-Info:", b"Version:", b"Comment:", b"Charset:"];

/// The byte ranges of the encoded lines of all private keys, in ascending order.
pub fn private_key_ranges(content: &[u8]) -> Vec<Range<usize>> {
    let mut ranges = Vec::new();
    let mut context = TextContext::default();
    let labels = positions(content, LABEL);
    for (index, &label) in labels.iter().enumerate() {
        let Some(start) = body_start(content, label) else { continue };
        // The next label belongs to the end marker, unless that is missing.
        let end = labels.get(index + 1).copied().unwrap_or(content.len());
        context.advance(content, start);
        add_body(&content[..end.max(start)], start, context, &mut ranges);
    }
    for prefix in positions(content, AGE) {
        let mut start = prefix + AGE.len();
        if content[start..].starts_with(b"PQ-") {
            start += "PQ-".len();
        }
        let length =
            leading(&content[start..], |byte| byte.is_ascii_uppercase() || byte.is_ascii_digit());
        if length >= MIN_LINE {
            ranges.push(start..start + length);
        }
    }
    ranges.sort_unstable_by_key(|range| range.start);
    ranges
}

fn positions(content: &[u8], wanted: &str) -> Vec<usize> {
    let mut found = Vec::new();
    let mut offset = 0;
    for chunk in content.utf8_chunks() {
        if chunk.valid().len() >= wanted.len() && chunk.valid().contains(wanted) {
            found.extend(chunk.valid().match_indices(wanted).map(|(at, _)| offset + at));
        }
        offset += chunk.valid().len() + chunk.invalid().len();
    }
    found
}

/// The end of the marker, if the label at this position is part of one that begins a key.
fn body_start(content: &[u8], label: usize) -> Option<usize> {
    let before = &content[label.saturating_sub(MAX_KIND)..label];
    let kind = before.rsplit(|&byte| byte == b'-').next()?;
    let mut rest = &content[label + LABEL.len()..];
    rest = rest.strip_prefix(b" BLOCK").or(rest.strip_prefix(b" ")).unwrap_or(rest);
    let dashes = leading(rest, |byte| byte == b'-');
    (kind.trim_ascii_start().starts_with(b"BEGIN ") && dashes > 0)
        .then_some(content.len() - rest.len() + dashes)
}

/// Adds the lines of the key that starts at `at`. `text` ends where the key must end.
fn add_body(text: &[u8], mut at: usize, mut context: TextContext, ranges: &mut Vec<Range<usize>>) {
    let is_comment = context.construct == Construct::LineComment;
    // Whether only separators and headers have come since the marker or the previous line of the key.
    let mut is_adjacent = true;
    let first = ranges.len();
    loop {
        at += separator_length(&text[at..]);
        let rest = &text[at..];
        if rest.is_empty() || is_end(rest) {
            return;
        }
        if ranges.len() == first && HEADERS.iter().any(|header| rest.starts_with(header)) {
            at += leading(rest, |byte| !b"\r\n\\".contains(&byte));
            continue;
        }
        let length = base64_length(rest);
        context.advance(text, at);
        // A marker in a comment must not hide the value of an option.
        is_adjacent &= !is_comment || context.construct == Construct::LineComment;
        let continues_key =
            is_adjacent && length > 0 && (length >= MIN_LINE || is_last(&rest[length..]));
        let is_key_line = continues_key || is_full_line(&rest[..length]);
        if is_key_line {
            ranges.push(at..at + length);
        }
        is_adjacent = is_key_line;
        at += length.max(1);
    }
}

/// Whether the key ends here, apart from the checksum of PGP, or the text was cut off.
fn is_last(rest: &[u8]) -> bool {
    let mut rest = &rest[separator_length(rest)..];
    if rest.starts_with(b"=") && base64_length(rest) == CHECKSUM_LENGTH {
        rest = &rest[CHECKSUM_LENGTH..];
        rest = &rest[separator_length(rest)..];
    }
    rest.is_empty() || is_end(rest)
}

/// The dashes of the marker count as separators.
fn is_end(rest: &[u8]) -> bool {
    rest.starts_with(b"END ") && rest.len() <= MAX_KIND && !contains(rest, b"\n")
}

/// The length of what may be between two lines of a key: line breaks, their escapes, and the punctuation of strings,
/// lists, concatenation and comments.
fn separator_length(text: &[u8]) -> usize {
    let mut rest = text;
    loop {
        rest = match rest {
            [b'\\', b'/', ..] => return text.len() - rest.len(),
            [b'\\', b'n' | b'r' | b't', rest @ ..] => rest,
            [byte, rest @ ..] if b" \t\r\n\\\"'.,;#->".contains(byte) => rest,
            _ => return text.len() - rest.len(),
        };
    }
}

/// The length of the Base64 word at the start of the text. JSON may escape a slash, and the checksum of PGP starts
/// with `=`.
pub(super) fn base64_length(text: &[u8]) -> usize {
    let start = usize::from(text.starts_with(b"="));
    let mut rest = &text[start..];
    loop {
        rest = match rest {
            [b'\\', b'/', rest @ ..] | [b'+' | b'/', rest @ ..] => rest,
            [byte, rest @ ..] if byte.is_ascii_alphanumeric() => rest,
            _ => break,
        };
    }
    let length = text.len() - rest.len();
    if length == start {
        return 0;
    }
    let padding = rest.iter().take(2).take_while(|&&byte| byte == b'=').count();
    length + padding
}

/// Whether a Base64 word looks like a whole line of a key, which hexadecimal digests do not.
pub(super) fn is_full_line(word: &[u8]) -> bool {
    FULL_LINES.contains(&word.len())
        && word.iter().any(u8::is_ascii_uppercase)
        && word.iter().any(u8::is_ascii_lowercase)
}
