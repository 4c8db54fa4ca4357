//! The author, the date and the message of a revision, as a commit has them.

use std::collections::BTreeMap;

use super::Error;
use super::dump::SvnRevision;

/// Maximum number of characters of a message: no commit may have more than 1 MiB.
const MAX_MESSAGE: usize = 250_000;

/// Names and addresses for Subversion's accounts. Any other account keeps its name.
#[derive(Default)]
pub struct AuthorMap(BTreeMap<String, String>);

impl AuthorMap {
    /// Reads lines `ACCOUNT = NAME <ADDRESS>`, as git-svn(1) does. The file is UTF-8, unless a
    /// byte order mark says UTF-16.
    ///
    /// # Errors
    /// [`Error::Refused`] with the number of a line of another form, or for another encoding.
    pub fn parse(content: &[u8]) -> Result<Self, Error> {
        let (text, encoding, is_malformed) = encoding_rs::UTF_8.decode(content);
        if is_malformed {
            return Err(Error::Refused(format!(
                "the authors file is not valid {}\nhint: save it as UTF-8",
                encoding.name()
            )));
        }
        // Files that were concatenated have further marks.
        let text = text.replace('\u{feff}', "");
        let author = |line: &str| {
            let (account, rest) = line.split_once('=')?;
            let (name, address) = rest.strip_suffix('>')?.split_once('<')?;
            Some((account.trim().to_owned(), person(name, address)))
        };
        let lines = (1..).zip(text.lines().map(str::trim));
        let authors = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')).map(
            |(number, line)| {
                author(line).ok_or_else(|| {
                    Error::Refused(format!(
                        "line {number} of the file of authors is not ACCOUNT = NAME <ADDRESS>"
                    ))
                })
            },
        );
        authors.collect::<Result<_, _>>().map(Self)
    }

    /// Who has made a revision, and when.
    pub(super) fn signature(&self, revision: &SvnRevision) -> String {
        let account = property(revision, "svn:author");
        let account = if account.is_empty() { NOBODY } else { &account };
        let who = self
            .0
            .get(account)
            .cloned()
            .unwrap_or_else(|| person(account, &format!("{account}@subversion")));
        format!("{who} {} +0000", seconds(&property(revision, "svn:date")).unwrap_or(0).max(0))
    }
}

/// What `svn log` shows for a revision without an author.
const NOBODY: &str = "(no author)";

/// The message of a revision, with an end of its last line.
pub(super) fn message(revision: &SvnRevision) -> String {
    let text: String =
        property(revision, "svn:log").chars().filter(|c| *c != '\0').take(MAX_MESSAGE).collect();
    if text.is_empty() || text.ends_with('\n') { text } else { text + "\n" }
}

fn person(name: &str, address: &str) -> String {
    let plain = |text: &str| text.trim().replace(|c: char| c.is_control() || "<>".contains(c), "_");
    format!("{} <{}>", plain(name), plain(address))
}

/// Before version 1.6 Subversion did not insist on UTF-8.
fn property(revision: &SvnRevision, name: &str) -> String {
    let bytes = revision.properties.get(name).cloned().unwrap_or_default();
    String::from_utf8(bytes)
        .unwrap_or_else(|error| encoding_rs::WINDOWS_1252.decode(error.as_bytes()).0.into_owned())
}

/// Reads a time such as `2015-03-04T05:06:07.123456Z`.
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
