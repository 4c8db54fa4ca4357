//! Converts a revision's author, date and message to git's commit format.

use std::collections::BTreeMap;

use ecconfigd_base::message::Message;

use super::Error;
use super::dump::SvnRevision;

/// Maximum length of a message in characters, because commits are limited to 1 MiB.
const MAX_MESSAGE: usize = 250_000;

/// Maps Subversion accounts to names and email addresses. Unmapped accounts keep their names.
#[derive(Default)]
pub struct AuthorMap(BTreeMap<String, String>);

impl AuthorMap {
    /// Parses lines of the form `ACCOUNT = NAME <ADDRESS>`, as git-svn(1) does. The file is UTF-8, or UTF-16 with a
    /// byte order mark.
    ///
    /// # Errors
    /// [`Error::Rejected`] for a malformed line or another encoding.
    pub fn parse(content: &[u8]) -> Result<Self, Error> {
        let (text, encoding, is_malformed) = encoding_rs::UTF_8.decode(content);
        if is_malformed {
            return Err(Error::Rejected(
                Message::new(format!("the authors file is not valid {}", encoding.name()))
                    .hint("save it as UTF-8"),
            ));
        }
        // Concatenated files contain additional byte order marks.
        let text = text.replace('\u{feff}', "");

        let mut authors = BTreeMap::new();
        for (number, line) in (1..).zip(text.lines()) {
            let line = line.trim();
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let Some((account, author)) = parse_line(line) else {
                let message =
                    format!("authors file, line {number}: expected ACCOUNT = NAME <ADDRESS>");
                return Err(Error::Rejected(message.into()));
            };
            authors.insert(account.to_owned(), author);
        }
        Ok(Self(authors))
    }

    /// A revision's author and time, formatted for a commit header.
    pub(super) fn signature(&self, revision: &SvnRevision) -> String {
        let account = property(revision, "svn:author");
        let account = if account.is_empty() { NO_AUTHOR } else { &account };
        let who = match self.0.get(account) {
            Some(mapped) => mapped.clone(),
            None => person(account, &format!("{account}@subversion")),
        };
        // Git has no times before 1970.
        let time = seconds(&property(revision, "svn:date")).unwrap_or(0).max(0);
        format!("{who} {time} +0000")
    }
}

/// Splits `ACCOUNT = NAME <ADDRESS>` into the account and the author as a commit header names it.
fn parse_line(line: &str) -> Option<(&str, String)> {
    let (account, rest) = line.split_once('=')?;
    let (name, address) = rest.strip_suffix('>')?.split_once('<')?;
    Some((account.trim(), person(name, address)))
}

/// The placeholder that `svn log` shows for a revision without an author.
const NO_AUTHOR: &str = "(no author)";

/// A revision's message, with a trailing newline.
pub(super) fn message(revision: &SvnRevision) -> String {
    let text: String = property(revision, "svn:log")
        .chars()
        .filter(|character| *character != '\0')
        .take(MAX_MESSAGE)
        .collect();
    if text.is_empty() || text.ends_with('\n') { text } else { text + "\n" }
}

fn person(name: &str, address: &str) -> String {
    let plain = |text: &str| {
        text.trim()
            .replace(|character: char| character.is_control() || "<>".contains(character), "_")
    };
    format!("{} <{}>", plain(name), plain(address))
}

/// Decodes a property as UTF-8, falling back to Windows-1252. Subversion did not enforce UTF-8 before version 1.6.
fn property(revision: &SvnRevision, name: &str) -> String {
    let bytes = revision.properties.get(name).cloned().unwrap_or_default();
    String::from_utf8(bytes)
        .unwrap_or_else(|error| encoding_rs::WINDOWS_1252.decode(error.as_bytes()).0.into_owned())
}

/// Parses a time such as `2015-03-04T05:06:07.123456Z`.
fn seconds(text: &str) -> Option<i64> {
    text.parse().ok().map(jiff::Timestamp::as_second)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_order_marks_are_not_part_of_account_names() {
        let text = "\u{feff}one = Ö <1@example.com>\r\n\u{feff}two = T <2@example.com>\r\n";
        let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
        for content in [text.as_bytes().to_vec(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
        {
            let AuthorMap(authors) = AuthorMap::parse(&content).unwrap();
            assert_eq!(authors["one"], "Ö <1@example.com>");
            assert_eq!(authors["two"], "T <2@example.com>");
        }
        assert!(AuthorMap::parse(b"one = \xd6 <1@example.com>").is_err());
    }
}
