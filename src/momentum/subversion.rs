//! The repositories of the original server.

use std::fs;
use std::path::{Path, PathBuf};

/// Whether a path is, or lies in, the `.svn` of a working copy. No Subversion client can update past a
/// revision that has one.
pub fn is_subversion_metadata(path: &[u8]) -> bool {
    path.split(|&byte| byte == b'/').any(|name| name.eq_ignore_ascii_case(b".svn"))
}

/// Whether this directory is a repository of Subversion.
pub fn is_subversion_repository(path: &Path) -> bool {
    path.join("format").is_file() && path.join("db").is_dir()
}

/// Those in a directory, sorted; none if it cannot be read.
pub fn subversion_repositories(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut found: Vec<PathBuf> = paths.filter(|path| is_subversion_repository(path)).collect();
    found.sort();
    found
}
