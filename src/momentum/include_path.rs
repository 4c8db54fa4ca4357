//! The paths that includes name.

/// Where the working copy lies on a node.
pub const WORKING_COPY: &str = "/opt/msys/ecelerity/etc/conf";

/// The path from a directory. `None` if it leads out of the working copy.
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
