//! Resolves the paths in include statements.

/// The path of the working copy on a node.
pub const WORKING_COPY: &str = "/opt/msys/ecelerity/etc/conf";

/// The result of looking up a path in a working copy.
#[derive(Clone)]
pub enum IncludeTarget {
    /// A file with this content.
    File(Vec<u8>),
    /// The entries of a directory. The names of subdirectories end with a slash.
    Directory(Vec<String>),
}

/// Resolves `path` relative to `directory`. Returns `None` if the result is outside the working copy.
pub fn joined(directory: &str, path: &str) -> Option<String> {
    let mut parts: Vec<&str> = directory.split('/').filter(|part| !part.is_empty()).collect();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => {
                parts.pop()?;
            }
            part => parts.push(part),
        }
    }
    Some(parts.join("/"))
}
