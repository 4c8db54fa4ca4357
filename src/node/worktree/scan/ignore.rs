//! Implements gitignore(5). libgit2 is not used because it treats some patterns differently from git.

use std::collections::HashMap;
use std::fs;
use std::path::Path;

use ecconfigd_base::files::if_present;
use gix_ignore::glob::Pattern;
use gix_ignore::glob::pattern::Case;
use gix_ignore::glob::wildmatch::Mode;

use crate::tree_files::{parent_directories, split_name};
use crate::{Error, disk};

const FILE: &[u8] = b".gitignore";

/// Temporary and backup files created by editors and package managers. A `.gitignore` can override these patterns.
pub const DEFAULT_IGNORE_PATTERNS: &str = r"*~
.*.sw?
\#*#
.#*
.~lock.*#
4913
*.orig
*.rej
*.dpkg-*
*.ucf-*
*.rpmnew
*.rpmorig
*.rpmsave
";

/// The ignore patterns of one checkout.
pub struct IgnoreRules<'a> {
    root: &'a Path,
    /// [`DEFAULT_IGNORE_PATTERNS`] and the repository's `info/exclude`.
    general: Vec<Pattern>,
    /// Each directory's patterns, loaded on demand.
    by_directory: HashMap<Vec<u8>, Vec<Pattern>>,
}

impl<'a> IgnoreRules<'a> {
    /// `root` is the checkout's root, and `repository` its git directory.
    pub fn new(root: &'a Path, repository: &Path) -> Result<Self, Error> {
        let mut general = parse(DEFAULT_IGNORE_PATTERNS.as_bytes());
        general.extend(read(&repository.join("info/exclude"))?);
        Ok(Self { root, general, by_directory: HashMap::new() })
    }

    /// Whether git ignores this file. Files in an ignored directory cannot be re-included.
    pub fn is_ignored(&mut self, file: &[u8]) -> Result<bool, Error> {
        for directory in parent_directories(file) {
            if self.matches(directory, true)? {
                return Ok(true);
            }
        }
        self.matches(file, false)
    }

    /// The last matching pattern wins, and the innermost directory's patterns come last.
    fn matches(&mut self, path: &[u8], is_directory: bool) -> Result<bool, Error> {
        let parents: Vec<&[u8]> = parent_directories(path).collect();
        for directory in parents.into_iter().rev().chain([&b""[..]]) {
            let name = path[directory.len()..].strip_prefix(b"/").unwrap_or(path);
            if let Some(is_ignored) = last_match(self.patterns_of(directory)?, name, is_directory) {
                return Ok(is_ignored);
            }
        }
        Ok(last_match(&self.general, path, is_directory).unwrap_or(false))
    }

    fn patterns_of(&mut self, directory: &[u8]) -> Result<&[Pattern], Error> {
        if !self.by_directory.contains_key(directory) {
            let patterns = read(&disk::join(&disk::join(self.root, directory), FILE))?;
            self.by_directory.insert(directory.to_vec(), patterns);
        }
        Ok(&self.by_directory[directory])
    }
}

fn last_match(patterns: &[Pattern], path: &[u8], is_directory: bool) -> Option<bool> {
    let name = Some(path.len() - split_name(path).1.len()).filter(|&start| start > 0);
    let last = patterns.iter().rev().find(|pattern| {
        pattern.matches_repo_relative_path(
            path.into(),
            name,
            Some(is_directory),
            Case::Sensitive,
            Mode::NO_MATCH_SLASH_LITERAL,
        )
    });
    last.map(|pattern| !pattern.is_negative())
}

fn parse(content: &[u8]) -> Vec<Pattern> {
    gix_ignore::parse(content, false).map(|(pattern, ..)| pattern).collect()
}

/// Reads the patterns in an ignore file. Like git, this does not follow symbolic links.
fn read(file: &Path) -> Result<Vec<Pattern>, Error> {
    if disk::metadata(file)?.is_none_or(|metadata| !metadata.is_file()) {
        return Ok(Vec::new());
    }
    let content = if_present(fs::read(file)).map_err(Error::file(file))?;
    Ok(parse(&content.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_wildcards_do_not_take_exponential_time() {
        let pattern = "*a".repeat(40) + "b";
        let text = "a".repeat(200);
        assert_eq!(last_match(&parse(pattern.as_bytes()), text.as_bytes(), false), None);
    }
}
