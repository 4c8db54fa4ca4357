//! Masks private keys and passwords in text that is shown or sent somewhere.
//!
//! | file | content |
//! |---|---|
//! | `keys` | finds private keys |
//! | `passwords` | finds the values of password options, and passwords in URLs |
//! | `context` | tracks strings and comments |
//!
//! Invariants: masking keeps the number of lines, so line numbers stay valid. It replaces only key material and single
//! values, so that nobody can hide a statement from a reviewer by making it look like a secret.

mod context;
mod keys;
mod passwords;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::HashSet;
use std::ops::Range;
use std::sync::LazyLock;

pub use keys::private_key_ranges;
use regex_automata::meta::Regex;

/// Replaces a password, or one line of a key.
pub const MASK: &str = "********";
/// Replaces a value that the previous version of the file does not have.
pub const CHANGED: &str = "**changed**";
/// The beginning of every API token, by which servers and secret scanners recognize one.
pub const API_TOKEN_PREFIX: &str = "ecct_";
/// With fewer digits, a word only begins like a token.
const MIN_TOKEN_DIGITS: usize = 16;

/// Whether the content has a PEM, OpenSSH, PGP or age private key. This is fast for content without one.
pub fn contains_private_key(content: &[u8]) -> bool {
    !private_key_ranges(content).is_empty()
}

/// The byte ranges of the passwords and API tokens, in no particular order.
pub fn password_ranges(content: &[u8]) -> Vec<Range<usize>> {
    static MARKED: LazyLock<Regex> = LazyLock::new(|| {
        let value = r#"([^\x00- =(){}\[\]"';`$%*,]+)"#;
        let patterns = [
            // Our API tokens, and any other in a header.
            format!("{API_TOKEN_PREFIX}([0-9a-fA-F]{{{MIN_TOKEN_DIGITS},}})"),
            format!("Bearer ([0-9A-Za-z._~+/-]{{{MIN_TOKEN_DIGITS},}})"),
            // Postfix's credentials for a relay, in main.cf and in a table.
            format!(r"password_maps *= *static:[!-9;-~]+:{value}"),
            format!(r"(?mR)^\[[!-~]+\](?::[0-9a-z]+)?[ \t]+[!-9;<>-~]+:{value}[ \t]*$"),
            // Dovecot's users.
            format!(r":\{{(?:PLAIN|CLEARTEXT)\}}{value}"),
        ];
        Regex::new_many(&patterns).expect("the patterns are valid")
    });
    let mut ranges = passwords::ranges(content);
    // Compiling the patterns would be most of the work of a short command.
    let marks = [API_TOKEN_PREFIX, "Bearer ", "static:", "\n[", ":{"];
    if content.starts_with(b"[") || marks.iter().any(|mark| contains(content, mark.as_bytes())) {
        let marked = MARKED.captures_iter(content).filter_map(|found| found.get_group(1));
        ranges.extend(marked.map(|span| span.range()));
    }
    ranges
}

/// The byte ranges to mask, in ascending order. None of them overlaps another, or splits a character or spans lines.
pub fn masked_ranges(content: &[u8]) -> Vec<Range<usize>> {
    let mut ranges = private_key_ranges(content);
    ranges.extend(password_ranges(content));
    ranges.sort_unstable_by_key(|range| range.start);
    ranges.dedup_by(|next, previous| {
        let overlaps = next.start < previous.end;
        if overlaps {
            previous.end = previous.end.max(next.end);
        }
        overlaps
    });
    ranges
}

/// Replaces each private key and password with [`MASK`]. Pass whole files: a part of a key is not recognized.
pub fn mask(text: &str) -> Cow<'_, str> {
    match mask_bytes(text.as_bytes()) {
        Cow::Borrowed(_) => Cow::Borrowed(text),
        Cow::Owned(bytes) => Cow::Owned(String::from_utf8_lossy(&bytes).into_owned()),
    }
}

/// Like [`mask`], for content that may not be UTF-8.
pub fn mask_bytes(content: &[u8]) -> Cow<'_, [u8]> {
    replace(content, &masked_ranges(content), |_| MASK)
}

/// Masks both versions of a file, and marks the new values so that a change of a password is visible. Compute the diff
/// from the original versions and show these lines instead: values that trade places look the same here.
pub fn mask_change<'a>(old: &'a [u8], new: &'a [u8]) -> [Cow<'a, [u8]>; 2] {
    let before = masked_ranges(old);
    let after = masked_ranges(new);
    let known: HashSet<&[u8]> = before.iter().map(|range| &old[range.clone()]).collect();
    let label =
        |value: &[u8]| if known.is_empty() || known.contains(value) { MASK } else { CHANGED };
    [replace(old, &before, |_| MASK), replace(new, &after, label)]
}

/// Masks a finished patch whose files are not available. A hunk may hold only the middle of a key, so this also masks
/// every line that could be one, including those of certificates.
pub fn mask_patch(patch: &str) -> String {
    let lines = || {
        let lines = patch.split_inclusive('\n');
        lines.map(|line| line.split_at(usize::from(line.starts_with(['+', '-', ' ']))))
    };
    // The signs are removed for masking, because they would interrupt keys and values that span lines.
    let text: String = lines().map(|(_, line)| line).collect();
    let text = mask(&text);

    let mut masked = String::new();
    let mut follows_key = false;
    let mut rest = text.split_inclusive('\n');
    for (sign, _) in lines() {
        let line = rest.next().unwrap_or_default();
        masked.push_str(sign);
        // The header of a hunk quotes an earlier line of the file.
        if sign.is_empty()
            && line.starts_with("@@")
            && let Some(end) = line.find(" @@ ")
        {
            masked.extend([&line[..end], " @@", if line.ends_with('\n') { "\n" } else { "" }]);
            continue;
        }
        let word = line.trim_matches(|c: char| c.is_whitespace() || "\"',.".contains(c));
        let word = word.strip_suffix("\\n").unwrap_or(word);
        let is_base64 = !word.is_empty() && keys::base64_length(word.as_bytes()) == word.len();
        follows_key = is_base64 && (follows_key || keys::is_full_line(word.as_bytes()));
        if follows_key {
            masked.push_str(&line.replacen(word, MASK, 1));
        } else {
            masked.push_str(line);
        }
    }
    masked
}

/// Masks the text without moving any byte or column, so that the spans of diagnostics stay valid.
pub fn mask_in_place(text: &str) -> String {
    let mut masked = String::with_capacity(text.len());
    let mut done = 0;
    let same_size = |hidden: char| match hidden.len_utf8() {
        1 => '*',
        2 => '\u{b7}',
        3 => '\u{2022}',
        _ => '\u{1f784}',
    };
    for range in masked_ranges(text.as_bytes()) {
        masked.push_str(&text[done..range.start]);
        done = range.end;
        masked.extend(text[range].chars().map(same_size));
    }
    masked + &text[done..]
}

fn replace<'a>(
    content: &'a [u8],
    ranges: &[Range<usize>],
    label: impl Fn(&[u8]) -> &'static str,
) -> Cow<'a, [u8]> {
    if ranges.is_empty() {
        return Cow::Borrowed(content);
    }
    let mut masked = Vec::with_capacity(content.len());
    let mut done = 0;
    for range in ranges {
        masked.extend_from_slice(&content[done..range.start]);
        masked.extend_from_slice(label(&content[range.clone()]).as_bytes());
        done = range.end;
    }
    masked.extend_from_slice(&content[done..]);
    Cow::Owned(masked)
}

/// The number of leading bytes that satisfy `wanted`.
fn leading(bytes: &[u8], wanted: impl Fn(u8) -> bool) -> usize {
    bytes.iter().position(|&byte| !wanted(byte)).unwrap_or(bytes.len())
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}
