//! One line of a `.gitignore`.

use super::wildmatch::wildmatch;

/// What a line says about files in its directory and below.
pub struct Pattern {
    /// The text to compare with, without what the other fields tell.
    text: Vec<u8>,
    /// Whether the line begins with `!`: what matches is not ignored.
    pub is_exception: bool,
    /// Whether it is about directories alone.
    is_of_directories: bool,
    /// Whether it is about a path from the directory of the file on, and not about any name.
    is_path: bool,
}

impl Pattern {
    /// Whether this is about the file or directory `path`, seen from the directory of the pattern.
    pub fn matches(&self, path: &[u8], is_directory: bool) -> bool {
        if self.is_of_directories && !is_directory {
            return false;
        }
        if !self.is_path {
            let name = path.rsplit(|&byte| byte == b'/').next().unwrap_or(path);
            return wildmatch(&self.text, name, false);
        }
        // Git compares the beginning without special characters by itself, and what follows as if it
        // were a pattern of its own: that changes what two stars behind it mean.
        let is_special = |byte: &u8| b"*?[\\".contains(byte);
        let plain = self.text.iter().position(is_special).unwrap_or(self.text.len());
        let rest = path.strip_prefix(&self.text[..plain]);
        rest.is_some_and(|rest| wildmatch(&self.text[plain..], rest, true))
    }
}

/// The patterns of a file, in its order.
pub fn parse(content: &[u8]) -> Vec<Pattern> {
    let content = content.strip_prefix(b"\xef\xbb\xbf").unwrap_or(content);
    let lines = content.split(|&byte| byte == b'\n');
    let lines = lines.map(|line| line.strip_suffix(b"\r").unwrap_or(line));
    let lines = lines.filter(|line| !line.is_empty() && line[0] != b'#');
    lines.map(|line| parse_line(without_trailing_blanks(line))).collect()
}

fn parse_line(line: &[u8]) -> Pattern {
    let (line, is_exception) = line.strip_prefix(b"!").map_or((line, false), |rest| (rest, true));
    let (line, is_of_directories) =
        line.strip_suffix(b"/").map_or((line, false), |rest| (rest, true));
    let is_path = line.contains(&b'/');
    let text = line.strip_prefix(b"/").unwrap_or(line).to_vec();
    Pattern { text, is_exception, is_of_directories, is_path }
}

/// The line without the blanks at its end, unless a backslash stands before them.
fn without_trailing_blanks(line: &[u8]) -> &[u8] {
    let (mut end, mut is_escaped) = (0, false);
    for (index, &byte) in line.iter().enumerate() {
        if byte != b' ' || is_escaped {
            end = index + 1;
        }
        is_escaped = byte == b'\\' && !is_escaped;
    }
    &line[..end]
}
