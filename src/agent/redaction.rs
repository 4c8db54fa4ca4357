//! Removes secrets from text that leaves the node: the output of its commands, and its local changes.
//!
//! The mail server reformats what it has read, so the values within a secret's lines are redacted too.

use std::collections::{BTreeSet, HashMap};

use ecconfigd_momentum::masking::{MASK, mask_bytes};
use ecconfigd_worktree::{SecretCache, WorkingCopyPaths};

use crate::{Context, Error};

/// Shorter text matches too much by coincidence.
const MIN_BYTES: usize = 3;
/// Shorter text is redacted only as a whole word.
const DISTINCTIVE_BYTES: usize = 8;
/// These values of options reveal nothing, and appear in every configuration.
const KEYWORDS: [&[u8]; 6] = [b"true", b"false", b"yes", b"off", b"enabled", b"disabled"];

/// The lines and values of the secrets that this machine knows, by their first bytes.
pub struct Redactor(HashMap<[u8; MIN_BYTES], Vec<Vec<u8>>>);

impl Redactor {
    /// Loads the secrets of the node's working copy and of the one that the command uses.
    ///
    /// # Errors
    /// [`Error::Worktree`] if they cannot be read. The text must then not be sent.
    pub fn load(context: Context<'_>) -> Result<Self, Error> {
        let (node, used) = (
            WorkingCopyPaths::of(&context.layout.working_copy())?,
            context.host.working_copy_paths()?,
        );
        let mut plaintexts = SecretCache::of(&node).plaintexts()?;
        if used.tree != node.tree {
            plaintexts.extend(SecretCache::of(&used).plaintexts()?);
        }
        Ok(Self::new(&plaintexts))
    }

    fn new(plaintexts: &[Vec<u8>]) -> Self {
        let lines = plaintexts.iter().flat_map(|text| text.split(|byte| b"\r\n\0".contains(byte)));
        // The first and last lines of a PEM block are the same for every key.
        let lines = lines.filter(|line| !(line.starts_with(b"-----") && line.ends_with(b"-----")));
        let parts: BTreeSet<&[u8]> = lines.flat_map(confidential_parts).collect();
        let mut by_start = HashMap::<_, Vec<_>>::new();
        for part in parts {
            if let Some(start) = part.first_chunk() {
                by_start.entry(*start).or_default().push(part.to_vec());
            }
        }
        Self(by_start)
    }

    /// Masks the node's secrets, and any private key or password option.
    pub fn redact(&self, text: &[u8]) -> Vec<u8> {
        self.redact_secrets(&mask_bytes(text))
    }

    /// Masks only the node's secrets.
    pub(crate) fn redact_secrets(&self, text: &[u8]) -> Vec<u8> {
        let (mut redacted, mut hidden_until) = (Vec::with_capacity(text.len()), 0);
        for (position, &byte) in text.iter().enumerate() {
            let end = self.end_of_match(text, position);
            match end {
                _ if position < hidden_until => {}
                Some(_) => redacted.extend(MASK.bytes()),
                None => redacted.push(byte),
            }
            hidden_until = hidden_until.max(end.unwrap_or(0));
        }
        redacted
    }

    /// The end of the longest part of a secret that starts here.
    fn end_of_match(&self, text: &[u8], start: usize) -> Option<usize> {
        let (before, rest) = text.split_at(start);
        let is_word =
            |byte: Option<&u8>| byte.is_some_and(|&it| it.is_ascii_alphanumeric() || it == b'_');
        let matches = self.0.get(rest.first_chunk::<MIN_BYTES>()?)?.iter().filter(|part| {
            rest.starts_with(part)
                && (part.len() >= DISTINCTIVE_BYTES
                    || !is_word(before.last()) && !is_word(rest.get(part.len())))
        });
        matches.map(|part| start + part.len()).max()
    }
}

/// A line, its quoted strings, and the values in `NAME=VALUE`, `NAME: VALUE`, `USER:VALUE@HOST` and `NAME VALUE`.
fn confidential_parts(line: &[u8]) -> Vec<&[u8]> {
    let line = line.trim_ascii();
    let mut parts = vec![line];
    // Quotes stay, so that a redacted configuration can still be parsed.
    let is_unquoted = |part: &&[u8]| {
        let mut text = part.iter().filter(|byte| !b"(),;".contains(byte));
        ![text.next(), text.next_back()].contains(&Some(&b'"'))
    };
    // The words of a comment are not values.
    if !line.starts_with(b"# ") {
        for quote in [b'"', b'\''] {
            parts.extend(line.split(|&byte| byte == quote).skip(1).step_by(2));
        }
        for rest in line.split(|byte| b"=:".contains(byte)).skip(1) {
            let mut words = rest.split(|byte| b" \t\"';,()@&{}".contains(byte));
            parts.extend(Some(rest.trim_ascii()).filter(is_unquoted));
            parts.extend(words.find(|word| !word.is_empty()));
        }
        parts.extend(line.rsplit(u8::is_ascii_whitespace).next().filter(is_unquoted));
    }
    let is_syntax = |part: &[u8]| part.iter().all(|byte| b" \t\"'(){}[];,#".contains(byte));
    parts.retain(|part| !is_syntax(part) && !KEYWORDS.contains(part));
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn redacted(secret: &str, text: &str) -> String {
        let redacted = Redactor::new(&[secret.into()]).redact_secrets(text.as_bytes());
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
    fn short_secret_is_redacted_only_as_a_word() {
        assert_eq!(redacted("mail\n", "mailbox mail email"), "mailbox * email");
    }

    #[test]
    fn overlapping_secrets_leave_nothing_visible() {
        assert_eq!(redacted("abcdefgh12\n12ijklmnop\n", "<abcdefgh12ijklmnop>"), "<*>");
    }
}
