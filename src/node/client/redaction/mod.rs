//! Removes secrets from everything that a node sends about itself.
//!
//! [`Remote`](crate::Remote) accepts a report only as a [`RedactedReport`] and a saved file only as a [`RedactedFile`],
//! and only this module can create those.
//!
//! A secret that has been cut or escaped is no longer recognized. Whoever shortens the output of another program must
//! therefore call [`Redactor::redact`] first.
//!
//! The mail server reformats what it has read, so the values within a secret's lines are redacted too.

mod outgoing;
mod retired;

use std::collections::{BTreeSet, HashMap};

use ecconfigd_momentum::masking::{MASK, mask_bytes};

pub use self::outgoing::{RedactedFile, RedactedReport};
pub use self::retired::RetiredSecrets;

/// Shorter text matches too much by coincidence.
const MIN_BYTES: usize = 3;
/// Shorter text is redacted only as a whole word.
const DISTINCTIVE_BYTES: usize = 8;
/// These values of options reveal nothing, and appear in every configuration.
const KEYWORDS: [&[u8]; 6] = [b"true", b"false", b"yes", b"off", b"enabled", b"disabled"];

/// Replaces all text while the secrets are unknown.
const WITHHELD: &str = "(withheld, because this node cannot read its secrets to redact them)";

/// Recognizes the lines and values of a node's secrets.
#[derive(Default)]
pub struct Redactor {
    /// The parts of the current secrets, by their first bytes.
    current: HashMap<[u8; MIN_BYTES], Vec<Vec<u8>>>,
    retired: Vec<retired::RetiredIndex>,
    withholds_everything: bool,
}

impl Redactor {
    /// A redactor for these plaintexts, and for those that have been deleted.
    pub fn new(plaintexts: &[Vec<u8>], retired: &[RetiredSecrets]) -> Self {
        let mut current = HashMap::<_, Vec<_>>::new();
        for (start, part) in parts_of(plaintexts) {
            current.entry(start).or_default().push(part.to_vec());
        }
        let retired = retired.iter().filter_map(RetiredSecrets::index).collect();
        Self { current, retired, withholds_everything: false }
    }

    /// A redactor that lets no text through, for a node that cannot read its secrets but must still report.
    pub fn withholding_everything() -> Self {
        Self { withholds_everything: true, ..Self::default() }
    }

    /// Whether the node has secrets, has had any, or cannot tell.
    pub fn has_secrets(&self) -> bool {
        self.withholds_everything || !self.current.is_empty() || !self.retired.is_empty()
    }

    /// Masks the node's secrets, and any private key or password option.
    pub fn redact(&self, text: &[u8]) -> Vec<u8> {
        // Masking only the password in a secret's value would keep the rest from being recognized.
        mask_bytes(&self.redact_secrets(text)).into()
    }

    /// Masks only the node's secrets.
    pub fn redact_secrets(&self, text: &[u8]) -> Vec<u8> {
        if self.withholds_everything && !text.is_empty() {
            return WITHHELD.into();
        }
        let mut redacted = Vec::with_capacity(text.len());
        let mut hidden_until = 0;
        for (position, &byte) in text.iter().enumerate() {
            let end = self.end_of_match(text, position);
            // Matches are also sought within a match, or the tail of an overlapping secret would show.
            if position >= hidden_until {
                if end.is_some() {
                    redacted.extend(MASK.bytes());
                } else {
                    redacted.push(byte);
                }
            }
            hidden_until = hidden_until.max(end.unwrap_or(0));
        }
        redacted
    }

    /// The end of the longest part of a secret that starts here.
    fn end_of_match(&self, text: &[u8], start: usize) -> Option<usize> {
        let (before, rest) = text.split_at(start);
        let is_word = |byte: Option<&u8>| {
            byte.is_some_and(|&byte| byte.is_ascii_alphanumeric() || byte == b'_')
        };
        let first = rest.first_chunk::<MIN_BYTES>()?;
        let current = self.current.get(first).into_iter().flatten();
        let current = current.filter(|part| rest.starts_with(part)).map(Vec::len);
        let retired = self.retired.iter().flat_map(|index| index.match_lengths(first, rest));
        let lengths = current.chain(retired).filter(|&length| {
            length >= DISTINCTIVE_BYTES || !is_word(before.last()) && !is_word(rest.get(length))
        });
        lengths.max().map(|length| start + length)
    }
}

/// The distinct parts of these plaintexts that are long enough to be redacted, each with its first bytes.
fn parts_of(plaintexts: &[Vec<u8>]) -> impl Iterator<Item = ([u8; MIN_BYTES], &[u8])> {
    let lines = plaintexts.iter().flat_map(|text| text.split(|byte| b"\r\n\0".contains(byte)));
    // The first and last lines of a PEM block are the same for every key.
    let lines = lines.filter(|line| !(line.starts_with(b"-----") && line.ends_with(b"-----")));
    let parts: BTreeSet<&[u8]> = lines.flat_map(confidential_parts).collect();
    parts.into_iter().filter_map(|part| Some((*part.first_chunk()?, part)))
}

/// A line, its quoted strings, and the values in `NAME=VALUE`, `NAME: VALUE`, `USER:VALUE@HOST` and `NAME VALUE`.
fn confidential_parts(line: &[u8]) -> Vec<&[u8]> {
    let line = line.trim_ascii();
    let mut parts = vec![line];
    // The words of a comment are not values.
    if !line.starts_with(b"# ") {
        parts.extend(quoted_strings(line, b'"'));
        parts.extend(quoted_strings(line, b'\''));
        for rest in line.split(|byte| b"=:".contains(byte)).skip(1) {
            let mut words = rest.split(|byte| b" \t\"';,()@&{}".contains(byte));
            let value = rest.trim_ascii();
            if is_unquoted(value) {
                parts.push(value);
            }
            parts.extend(words.find(|word| !word.is_empty()));
        }
        let last_word = line.rsplit(u8::is_ascii_whitespace).next();
        parts.extend(last_word.filter(|word| is_unquoted(word)));
        parts.extend(assigned_values(line));
    }
    let is_syntax = |part: &[u8]| part.iter().all(|byte| b" \t\"'(){}[];,#".contains(byte));
    parts.retain(|part| !is_syntax(part) && !KEYWORDS.contains(part));
    parts
}

/// Quotes are not redacted with a value, so that a redacted configuration can still be parsed.
fn is_unquoted(value: &[u8]) -> bool {
    let mut text = value.iter().filter(|byte| !b"(),;".contains(byte));
    text.next() != Some(&b'"') && text.next_back() != Some(&b'"')
}

fn quoted_strings(line: &[u8], quote: u8) -> impl Iterator<Item = &[u8]> {
    let mut previous = 0;
    let is_delimiter = move |&byte: &u8| {
        let is_escaped = previous == b'\\';
        previous = byte;
        byte == quote && !is_escaped
    };
    // The pieces alternate between outside and inside of the quotes.
    line.split(is_delimiter).skip(1).step_by(2)
}

/// The words and strings after a line's first `=`, as the mail server reads them, except for the names of further
/// options. It may print each on a line of its own.
fn assigned_values(line: &[u8]) -> Vec<&[u8]> {
    let is_separator = |byte: &u8| b" \t=(),;{}".contains(byte);
    let mut values = Vec::new();
    let mut rest = line.splitn(2, |byte| *byte == b'=').nth(1).unwrap_or_default();
    while let Some(start) = rest.iter().position(|byte| !is_separator(byte)) {
        rest = &rest[start..];
        if let Some(string) = rest.strip_prefix(b"\"") {
            let length = string_length(string);
            values.push(&string[..length]);
            rest = string.get(length + 1..).unwrap_or_default();
            continue;
        }
        let (word, after) = rest.split_at(rest.iter().position(is_separator).unwrap_or(rest.len()));
        // Base64 ends with the same sign.
        let is_name = after.starts_with(b" =") || after.starts_with(b"=\"");
        if !is_name {
            values.push(word);
        }
        rest = after;
    }
    values
}

/// The number of bytes before the quote that ends a string.
fn string_length(text: &[u8]) -> usize {
    let mut length = 0;
    while length < text.len() && text[length] != b'"' {
        length += if text[length] == b'\\' { 2 } else { 1 };
    }
    length.min(text.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn redacted(secret: &str, text: &str) -> String {
        let plaintexts = [secret.into()];
        let redacted = Redactor::new(&plaintexts, &[]).redact_secrets(text.as_bytes());
        let mut retired = RetiredSecrets::from_bytes(&[]);
        retired.add(&plaintexts);
        let retired = RetiredSecrets::from_bytes(&retired.to_bytes());
        assert_eq!(Redactor::new(&[], &[retired]).redact_secrets(text.as_bytes()), redacted);
        String::from_utf8(redacted).unwrap().replace(MASK, "*")
    }

    #[test]
    fn lines_are_redacted_wherever_they_appear() {
        let secret = "first line of it\r\n  c2Vjb25kIGxpbmU\n}\n";
        let text = "error: <first line of it>\n+xc2Vjb25kIGxpbmUx\n}\n";
        assert_eq!(redacted(secret, text), "error: <*>\n+x*x\n}\n");
    }

    #[test]
    fn reformatted_values_are_redacted() {
        let secret =
            "token=\"two words\"\nuri = (\"pg:host=db;pass=x9!k\")\nrelay s3cr3t\nuse = true\n";
        let text = "token = \"two words\"\ncannot log in with x9!k or s3cr3t\nother = true\n";
        let expected = "token = \"*\"\ncannot log in with * or *\nother = true\n";
        assert_eq!(redacted(secret, text), expected);
    }

    #[test]
    fn values_of_lists_and_of_stanzas_on_one_line_are_redacted() {
        let secret = r#"api { keys = ( first second ) user = mta@relay quoted = "x\"y" other = "two words" }"#;
        let text = r#"keys = ( "first" "second" ) user = "mta@relay" other = "two words""#;
        assert_eq!(redacted(secret, text), r#"keys = ( "*" "*" ) user = "*" other = "*""#);
    }

    #[test]
    fn password_in_a_url_does_not_hide_the_rest_of_a_secret() {
        let line = b"uri = \"https://mta:password@relay/private-path\"";
        let redacted = Redactor::new(&[line.to_vec()], &[]).redact(&[b"  ", &line[6..]].concat());
        assert!(!String::from_utf8(redacted).unwrap().contains("private-path"));
    }

    #[test]
    fn short_secret_is_redacted_only_as_a_word() {
        assert_eq!(redacted("mail\n", "mailbox mail email"), "mailbox * email");
    }

    #[test]
    fn overlapping_secrets_leave_nothing_visible() {
        assert_eq!(redacted("abcdefgh12\n12ijklmnop\n", "<abcdefgh12ijklmnop>"), "<*>");
    }
}
