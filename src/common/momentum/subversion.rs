//! Recognizes the Subversion repositories and working copies of the original server.

use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::{fmt, fs};

/// The repository directory that nodes check out. The vendor documents `boot` for subclusters, but does not specify
/// a directory for `global`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LiveDirectory(String);

impl LiveDirectory {
    /// The path without leading or trailing slashes. Empty for the root.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Default for LiveDirectory {
    fn default() -> Self {
        Self("boot".into())
    }
}

impl FromStr for LiveDirectory {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let names: Vec<&str> = text.split('/').filter(|name| !matches!(*name, "" | ".")).collect();
        if text.is_empty() || names.contains(&"..") || text.contains(char::is_control) {
            Err("expected a directory in the repository, such as trunk, or / for its root")
        } else {
            Ok(Self(names.join("/")))
        }
    }
}

impl fmt::Display for LiveDirectory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_empty() { "/" } else { &self.0 })
    }
}

/// Whether a path is a `.svn` directory or is inside one. Subversion clients cannot update past a revision that
/// contains such a path.
pub fn is_subversion_metadata(path: &[u8]) -> bool {
    path.split(|&byte| byte == b'/').any(|name| name.eq_ignore_ascii_case(b".svn"))
}

/// Whether this directory is a Subversion repository.
pub fn is_subversion_repository(path: &Path) -> bool {
    path.join("format").is_file() && path.join("db").is_dir()
}

/// The Subversion repositories in a directory, sorted. Empty if the directory cannot be read.
pub fn subversion_repositories(directory: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(directory) else { return Vec::new() };
    let paths = entries.flatten().map(|entry| entry.path());
    let mut found: Vec<PathBuf> = paths.filter(|path| is_subversion_repository(path)).collect();
    found.sort();
    found
}
