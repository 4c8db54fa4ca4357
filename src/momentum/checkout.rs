//! Files that cannot be checked out on a node. The server uses this to reject a push, and a node uses it again before
//! it changes its working copy.

/// The subcluster that every node checks out, into a directory of the same name.
pub const GLOBAL: &str = "global";

/// Maximum length of a symbolic link's target, in bytes: Linux's PATH_MAX without the terminating NUL.
const MAX_TARGET: usize = 4095;

/// Why nodes of this subcluster cannot check out a file at `path`, worded to follow the path in a message. `link` is
/// the target if the file is a symbolic link.
pub fn checkout_obstacle(
    subcluster: &str,
    path: &[u8],
    link: Option<&[u8]>,
) -> Option<&'static str> {
    let is_in_global = path.split(|&byte| byte == b'/').next() == Some(GLOBAL.as_bytes());
    if is_in_global && subcluster != GLOBAL {
        return Some(
            "uses a path that is reserved for subcluster \"global\" (commit it there instead)",
        );
    }
    match link? {
        [] => Some("is a symbolic link with an empty target"),
        target if target.len() > MAX_TARGET || target.contains(&0) => {
            Some("is a symbolic link whose target is not a valid path")
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn global_directory_is_reserved_in_other_subclusters() {
        for path in ["global", "global/a.conf"] {
            assert!(checkout_obstacle("west", path.as_bytes(), None).is_some(), "{path}");
            assert_eq!(checkout_obstacle("global", path.as_bytes(), None), None, "{path}");
        }
        for path in ["globals", "default/global", "global.conf"] {
            assert_eq!(checkout_obstacle("west", path.as_bytes(), None), None, "{path}");
        }
    }

    #[test]
    fn link_targets_must_be_valid_paths() {
        let long = [b'a'; MAX_TARGET + 1];
        for target in [&b""[..], b"a\0b", &long] {
            assert!(checkout_obstacle("west", b"link", Some(target)).is_some());
        }
        for target in [&b"../a b"[..], &long[1..]] {
            assert_eq!(checkout_obstacle("west", b"link", Some(target)), None);
        }
    }
}
