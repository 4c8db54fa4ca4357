//! The mail server's `environment` file.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

/// The contents of `environment`: shell-style assignments, with or without `export`.
///
/// Variables in values are not expanded, because no shell is involved.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Environment {
    /// The variables. If one is set more than once, the last value wins.
    pub variables: BTreeMap<String, String>,
    /// The invalid lines, in file order. They are ignored with a warning.
    pub bad_lines: Vec<BadLine>,
}

/// An invalid line of the file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("ignoring line {line} of environment: {problem}")]
pub struct BadLine {
    /// The 1-based line number.
    pub line: usize,
    /// Why the line is invalid.
    pub problem: String,
    /// The text of the line. It may contain secrets and must not be logged.
    pub text: String,
}

impl Environment {
    /// Reads the file at `path`. A missing file counts as empty, and invalid UTF-8 is replaced.
    ///
    /// # Errors
    /// If the file exists and cannot be read.
    pub fn read(path: &Path) -> io::Result<Self> {
        match fs::read(path) {
            Ok(bytes) => Ok(Self::parse(&String::from_utf8_lossy(&bytes))),
            Err(error) => match error.kind() {
                io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => Ok(Self::default()),
                _ => Err(error),
            },
        }
    }

    /// Parses the file, collecting invalid lines instead of failing.
    pub fn parse(text: &str) -> Self {
        let mut environment = Self::default();
        for (index, line) in text.lines().enumerate() {
            match assignments(line).or_else(|problem| rest_of_line(line).ok_or(problem)) {
                Ok(assigned) => environment.variables.extend(assigned),
                Err(problem) => {
                    let (line, text) = (index + 1, line.to_owned());
                    environment.bad_lines.push(BadLine { line, problem, text });
                }
            }
        }
        environment
    }
}

fn assignments(line: &str) -> Result<Vec<(String, String)>, String> {
    let unfinished = "unterminated string or trailing backslash";
    let words = shlex::split(line).ok_or(unfinished)?;
    let mut assigned = Vec::new();
    let mut exporting = false;
    for (index, word) in words.iter().enumerate() {
        // In the traditional form `NAME=VALUE; export NAME`, shlex treats the semicolon as part of the word.
        let before_export = words.get(index + 1).is_some_and(|next| next == "export");
        let word = if before_export { word.trim_end_matches(';') } else { word };
        match word.split_once('=') {
            Some((name, value)) if is_name(name) => assigned.push(literal(line, name, value)?),
            None if word == "export" => exporting = true,
            None if exporting && is_name(word) => {}
            _ => return Err(format!("expected NAME=VALUE, found {word:?}")),
        }
    }
    Ok(assigned)
}

/// Parses an unquoted value with spaces, as in `EXTRA_ARGS=--log-level 5`. A shell would run this line as a command,
/// but systemd reads the value to the end of the line (EnvironmentFile= in systemd.exec(5)), and administrators rely
/// on that.
fn rest_of_line(line: &str) -> Option<Vec<(String, String)>> {
    const SHELL_CHARACTERS: [char; 9] = ['$', '`', ';', '&', '|', '<', '>', '\\', '\''];
    let (name, value) = line.trim().split_once('=')?;
    let is_plain =
        is_name(name) && !value.starts_with(['"', ' ']) && !value.contains(SHELL_CHARACTERS);
    // Splitting fails on an unclosed quotation mark, which is always an error.
    let is_plain = is_plain && shlex::split(value).is_some();
    is_plain.then(|| vec![(name.to_owned(), value.to_owned())])
}

fn literal(line: &str, name: &str, value: &str) -> Result<(String, String), String> {
    // shlex has removed the quotation marks. If the line has single quotes, assume that they enclosed the value.
    if value.contains(['$', '`']) && !line.contains('\'') {
        return Err(format!(
            "variables and commands in the value of {name} are not expanded, so use a literal value"
        ));
    }
    Ok((name.to_owned(), value.to_owned()))
}

/// Whether this is a POSIX name: letters, digits and underscores, not starting with a digit.
fn is_name(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_quotes_comments_and_export() {
        let environment = Environment::parse(concat!(
            "# how ecconfigd starts\r\n\n",
            "EXTRA_ARGS=\"--log-level 7\" # louder; costs $0\n",
            "export TRY=20\n",
            "TMPDIR='/var/$tmp'; export TMPDIR\n",
            "export TRY TMPDIR\n",
            "LUA_PATH='./?.lua;;'\n",
            "EMPTY=\n",
        ));
        assert_eq!(environment.bad_lines, []);
        let expected = [
            ("EMPTY", ""),
            ("EXTRA_ARGS", "--log-level 7"),
            ("LUA_PATH", "./?.lua;;"),
            ("TMPDIR", "/var/$tmp"),
            ("TRY", "20"),
        ];
        let read = environment.variables.iter().map(|(name, value)| (&**name, &**value));
        assert!(read.eq(expected), "{:?}", environment.variables);
    }

    #[test]
    fn invalid_lines_are_reported_and_skipped() {
        let text = "TRY=1\nEXTRA_ARGS=\"--debug\nulimit -n 4096\nPATH=$PATH:/x\n2X=1\nTRY=3\n";
        let environment = Environment::parse(text);
        assert_eq!(environment.variables.get("TRY").map(String::as_str), Some("3"));
        assert_eq!(environment.variables.len(), 1);
        let messages: Vec<_> = environment.bad_lines.iter().map(BadLine::to_string).collect();
        assert_eq!(messages.len(), 4, "{messages:?}");
        assert!(messages[0].starts_with("ignoring line 2 of environment: unterminated string"));
        assert!(messages[1].contains("expected NAME=VALUE, found \"ulimit\""));
        assert!(messages[2].contains("value of PATH are not expanded"));
        assert!(messages[3].starts_with("ignoring line 5 of environment"));
        assert_eq!(environment.bad_lines[1].text, "ulimit -n 4096");
    }

    #[test]
    fn unquoted_value_extends_to_the_end_of_the_line() {
        let environment = Environment::parse("EXTRA_ARGS=--log-level 5 --root \"/a b\"\r\n");
        assert_eq!(environment.bad_lines, []);
        assert_eq!(environment.variables["EXTRA_ARGS"], "--log-level 5 --root \"/a b\"");
        for bad in ["A=1 x; B=2", "A=1 >x", "A=$B x", "A= x", "a b=1 2", "A=1 \"x"] {
            assert_eq!(Environment::parse(bad).bad_lines.len(), 1, "{bad}");
        }
    }

    #[test]
    fn missing_file_counts_as_empty() {
        let directory = tempfile::tempdir().expect("a directory");
        let read = Environment::read(&directory.path().join("environment"));
        assert_eq!(read.expect("no error"), Environment::default());
        Environment::read(directory.path()).expect_err("a directory is not a file");
    }
}
