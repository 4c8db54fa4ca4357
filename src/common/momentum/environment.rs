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
    assignments: Vec<VariableAssignment>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct VariableAssignment {
    line: usize,
    name: String,
    value: String,
    /// Whether it is inside a block such as `if`.
    is_conditional: bool,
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
        let mut depth = 0_usize;
        for (line, code) in (1..).zip(text.lines()) {
            match assignments(code).or_else(|problem| rest_of_line(code).ok_or(problem)) {
                Ok(assigned) => {
                    for (name, value) in assigned.iter().cloned() {
                        let is_conditional = depth > 0;
                        let assignment = VariableAssignment { line, name, value, is_conditional };
                        environment.assignments.push(assignment);
                    }
                    environment.variables.extend(assigned);
                }
                Err(problem) => {
                    for command in commands(code) {
                        match command.first().copied() {
                            Some("if" | "case" | "for" | "while" | "until") => depth += 1,
                            Some("fi" | "esac" | "done") => depth = depth.saturating_sub(1),
                            _ => {}
                        }
                    }
                    environment.bad_lines.push(BadLine { line, problem, text: code.to_owned() });
                }
            }
        }
        environment
    }

    /// The number and the problem of a line that gives a variable with this prefix another value in a shell than it has
    /// in `variables`, or is likely to. Other invalid lines are harmless to a program that reads only such variables.
    /// Reads the files that the lines include.
    pub fn doubtful_line(&self, prefix: &str) -> Option<(usize, String)> {
        let has_prefix = self.variables.keys().any(|name| name.starts_with(prefix));
        // An unfinished line continues on the next one.
        let is_doubtful =
            |text: &str| text.contains(prefix) || (has_prefix && shlex::split(text).is_none());
        if let Some(bad) = self.bad_lines.iter().find(|bad| is_doubtful(&bad.text)) {
            return Some((bad.line, bad.problem.clone()));
        }

        for VariableAssignment { line, name, value, is_conditional } in &self.assignments {
            let is_relevant = name.starts_with(prefix);
            if is_relevant && *is_conditional {
                return Some((*line, format!("{name} is set inside a condition or a loop")));
            }
            if !is_relevant && value.contains(prefix) {
                return Some((*line, format!("the value of {name} contains {prefix}")));
            }
        }

        for (line, command) in self.indirect_assignments() {
            let Some((path, text)) = included_file(&command) else { continue };
            let mut code = text.lines().filter(|included| !included.trim_start().starts_with('#'));
            if code.any(|included| included.contains(prefix)) {
                return Some((line, format!("variables in the included file {path} are not used")));
            }
        }
        None
    }

    /// The number of a line that may set any variable in a shell, such as `eval`. An included file counts only if it is
    /// unreadable or has such lines or further includes.
    pub fn opaque_line(&self) -> Option<usize> {
        for (line, command) in self.indirect_assignments() {
            let Some((_, text)) = included_file(&command) else { return Some(line) };
            if Self::parse(&text).indirect_assignments().next().is_some() {
                return Some(line);
            }
        }
        None
    }

    /// The commands that can set variables whose names are not on the line, each with its line number.
    fn indirect_assignments(&self) -> impl Iterator<Item = (usize, Vec<&str>)> {
        self.bad_lines.iter().flat_map(|bad| {
            commands(&bad.text).filter_map(indirect_assignment).map(|command| (bad.line, command))
        })
    }
}

/// The path and the text of the file that `.` or `source` includes. A missing file counts as empty. `None` for another
/// command, or if the file cannot be determined or read.
fn included_file<'a>(command: &[&'a str]) -> Option<(&'a str, String)> {
    let ["." | "source", path, ..] = command else { return None };
    let path = path.trim_matches(['"', '\'']);
    if !path.starts_with('/') || path.contains(['$', '`', '*', '?', '\\', '"', '\'']) {
        return None;
    }
    let bytes = match fs::metadata(path) {
        // Reading a pipe or a device may never end.
        Ok(metadata) if metadata.is_file() => fs::read(path).ok()?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        _ => return None,
    };
    Some((path, String::from_utf8_lossy(&bytes).into_owned()))
}

/// Roughly splits a line of shell code into commands and their words, without the keywords that precede a command.
fn commands(line: &str) -> impl Iterator<Item = Vec<&str>> {
    let code = line.split(" #").next().unwrap_or_default();
    code.split([';', '&', '|', ')']).map(|command| {
        let is_keyword = |word: &&str| {
            matches!(*word, "then" | "else" | "do" | "{" | "!" | "command" | "builtin")
        };
        command.split_whitespace().skip_while(is_keyword).collect()
    })
}

/// The command from its name on, if it can set variables whose names are not on the line.
fn indirect_assignment(command: Vec<&str>) -> Option<Vec<&str>> {
    let is_prefix =
        |word: &&str| matches!(*word, "if" | "elif" | "while" | "until") || word.contains('=');
    let words: Vec<&str> = command.into_iter().skip_while(is_prefix).collect();
    let has_computed_name =
        |word: &&str| word.split('=').next().is_some_and(|name| name.contains(['$', '`']));
    let is_indirect = match *words.first()? {
        "." | "source" | "eval" => true,
        "export" | "declare" | "typeset" | "readonly" | "read" => {
            words.iter().any(has_computed_name)
        }
        _ => false,
    };
    is_indirect.then_some(words)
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
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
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
    fn only_lines_that_may_set_a_variable_with_the_prefix_are_doubtful() {
        let doubtful =
            |text| Environment::parse(text).doubtful_line("ECCFG_").map(|(line, _)| line);
        for harmless in [
            "PATH=$PATH:/x\nexport A\nulimit -n 4096\nexport B=$A:/y\nECCFG_CHECK=true",
            "# ECCFG_CHECK=\"\nif [ -d /x ]; then\nA=1\nfi\nECCFG_CHECK='a $ECCFG_TREE'",
            "EXTRA_ARGS=\"-a \\\n-b\"\n. /nonexistent\neval \"$A\"",
        ] {
            assert_eq!(doubtful(harmless), None, "{harmless}");
        }
        for text in [
            "\nECCFG_CHECK=\"a \\$ECCFG_TREE\"",
            "\nECCFG_CHECK = true",
            "\nA=\"unfinished\nECCFG_CHECK=true",
            "\nA=1;ECCFG_CHECK=true",
            "if true; then\nECCFG_CHECK=true\nfi",
        ] {
            assert_eq!(doubtful(text), Some(2), "{text}");
        }
    }

    #[test]
    fn included_files_are_searched_for_the_prefix_and_other_code_is_opaque() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("included");
        let environment = Environment::parse(&format!("\n[ -f x ] && . \"{}\"", file.display()));
        for (text, doubtful, opaque) in [
            ("# ECCFG_CHECK=true\nPATH=$PATH:/x", None, None),
            ("ECCFG_CHECK=true", Some(2), None),
            (". /more", None, Some(2)),
        ] {
            fs::write(&file, text).expect("a file");
            assert_eq!(environment.doubtful_line("ECCFG_").map(|(line, _)| line), doubtful);
            assert_eq!(environment.opaque_line(), opaque, "{text}");
        }
        for text in ["source $HOME/x", ". x", ". /dev/zero", "export $(cat x)", "eval \"$A\""] {
            assert_eq!(Environment::parse(text).opaque_line(), Some(1), "{text}");
        }
        assert_eq!(Environment::parse("cd . && echo source\n. /nonexistent").opaque_line(), None);
    }

    #[test]
    fn missing_file_counts_as_empty() {
        let directory = tempfile::tempdir().expect("a directory");
        let read = Environment::read(&directory.path().join("environment"));
        assert_eq!(read.expect("no error"), Environment::default());
        Environment::read(directory.path()).expect_err("a directory is not a file");
    }
}
