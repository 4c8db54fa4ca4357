//! Resolves the paths in include statements.

/// The path of the working copy on a node.
pub const WORKING_COPY: &str = "/opt/msys/ecelerity/etc/conf";

/// Resolves `path` relative to `directory`. Returns `None` if the result is outside the working copy.
pub fn joined(directory: &str, path: &str) -> Option<String> {
    let mut parts: Vec<&str> = directory.split('/').filter(|part| !part.is_empty()).collect();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()?),
            part => parts.push(part),
        }
    }
    Some(parts.join("/"))
}
