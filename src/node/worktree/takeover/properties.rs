//! The properties that decide whether Subversion shows a file as modified.

use ecconfigd_momentum::LineEnding;

use super::keywords;

/// The properties of a file in a working copy, including uncommitted changes to them.
#[derive(Debug, Default, PartialEq)]
pub struct FileProperties {
    /// Subversion commits this property and ignores the file mode.
    pub is_executable: bool,
    line_ending: Option<LineEnding>,
    keywords: Vec<String>,
}

impl FileProperties {
    /// Parses the Subversion 1.6 format: `K LENGTH`, a name, `V LENGTH` and a value, each on its own line.
    pub(crate) fn from_hash_file(mut content: &[u8]) -> Self {
        Self::from_names_and_values(std::iter::from_fn(|| {
            content.split_off(.."K ".len())?;
            let field = read_length_prefixed(&mut content)?;
            content.split_off_first().map(|_| field)
        }))
    }

    /// Parses the `wc.db` format: a parenthesized list whose items are either words or `LENGTH BYTES`.
    pub(crate) fn from_skel(content: &[u8]) -> Self {
        let mut content = content.strip_prefix(b"(").unwrap_or_default();
        Self::from_names_and_values(std::iter::from_fn(|| {
            content = content.trim_ascii_start();
            if !content.first()?.is_ascii_alphabetic() {
                return read_length_prefixed(&mut content);
            }
            let end =
                content.iter().position(|byte| byte.is_ascii_whitespace() || *byte == b')')?;
            content.split_off(..end)
        }))
    }

    fn from_names_and_values<'a>(mut fields: impl Iterator<Item = &'a [u8]>) -> Self {
        let mut properties = Self::default();
        while let (Some(name), Some(value)) = (fields.next(), fields.next()) {
            match name {
                b"svn:executable" => properties.is_executable = true,
                b"svn:eol-style" => properties.line_ending = LineEnding::of_style(value),
                b"svn:keywords" => {
                    properties.keywords = keywords::enabled_by(&String::from_utf8_lossy(value))
                }
                _ => {}
            }
        }
        properties
    }

    /// Returns the text without the differences that Subversion ignores: the values of keywords and
    /// the line endings.
    pub fn normalize(&self, text: &[u8]) -> Vec<u8> {
        let text = keywords::contract(text, &self.keywords);
        match self.line_ending {
            Some(ending) => ending.apply(&text),
            None => text,
        }
    }
}

/// Consumes a decimal length, a separator and that many bytes, and returns the bytes.
fn read_length_prefixed<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let digits = input.iter().position(|byte| !byte.is_ascii_digit())?;
    let length: usize = str::from_utf8(input.split_off(..digits)?).ok()?.parse().ok()?;
    input.split_off_first()?;
    input.split_off(..length)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_both_formats() {
        let expected = FileProperties {
            is_executable: true,
            line_ending: Some(LineEnding::CrLf),
            keywords: vec!["Id".into(), "Header".into()],
        };
        let hash = b"K 1\na\nV 0\n\nK 14\nsvn:executable\nV 1\n*\nK 12\nsvn:keywords\nV 9\nId\nHeader\nK 13\nsvn:eol-style\nV 4\nCRLF\nEND\n";
        assert_eq!(FileProperties::from_hash_file(hash), expected);
        let skel = b"(a 0  svn:executable 1 * svn:keywords 9 Id\nHeader svn:eol-style CRLF)";
        assert_eq!(FileProperties::from_skel(skel), expected);
    }
}
