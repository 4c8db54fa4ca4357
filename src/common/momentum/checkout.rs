//! The files that a working copy can contain. The server uses these rules to reject a push, and `eccfg` applies them
//! again before it writes a file, because it does not trust the server.

/// The subcluster that every node checks out, into a directory of the same name.
pub const GLOBAL: &str = "global";

/// The directory next to a working copy in which `eccfg` keeps its state.
pub const STATE_DIRECTORY: &str = ".eccfg";

/// Maximum number of names in a path.
pub const MAX_DEPTH: usize = 64;
/// Maximum length of a path within a repository, in bytes.
pub const MAX_PATH: usize = 1024;
/// Maximum length of a name, in bytes: Linux's NAME_MAX.
const MAX_NAME: usize = 255;
/// Maximum length of a symbolic link's target, in bytes: Linux's PATH_MAX without the terminating NUL.
const MAX_TARGET: usize = 4095;

/// Names under which git or `eccfg` would take committed files for its own state. `git~1` is the short name of `.git`
/// on NTFS.
const RESERVED_NAMES: [&str; 3] = [".git", "git~1", STATE_DIRECTORY];

/// Why a working copy of this subcluster cannot contain a file at `path`, worded to follow the path in a message.
/// `link` is the target if the file is a symbolic link.
pub fn checkout_obstacle(
    subcluster: &str,
    path: &[u8],
    link: Option<&[u8]>,
) -> Option<&'static str> {
    if let Some(reason) = path_obstacle(path) {
        return Some(reason);
    }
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

/// Why no subcluster can contain this slash-separated path, worded to follow the path in a message. A path without an
/// obstacle is relative, and does not leave its directory.
pub fn path_obstacle(path: &[u8]) -> Option<&'static str> {
    let mut names = path.split(|&byte| byte == b'/');
    if names.clone().count() > MAX_DEPTH {
        return Some("is nested too deeply");
    }
    names.find_map(|name| name_obstacle(name, path))
}

/// Like [`path_obstacle`], for one entry of a git tree, whose name may contain a slash. `path` is its whole path.
pub fn name_obstacle(name: &[u8], path: &[u8]) -> Option<&'static str> {
    let Ok(text) = std::str::from_utf8(name) else {
        return Some("is not valid UTF-8");
    };
    if matches!(text, "" | "." | "..") || is_reserved(text) {
        return Some("has an empty or reserved name");
    }
    // With a few files beside it, git takes the directory for a repository (`is_git_directory` in setup.c), and runs
    // the commands in its `config`.
    if text == "HEAD" {
        return Some("has a name that git reserves for repositories");
    }
    if text.eq_ignore_ascii_case(".gitmodules") {
        return Some("defines submodules, which are not supported");
    }
    if text.contains('/') || text.chars().any(char::is_control) {
        return Some("has a slash or a control character in its name");
    }
    if name.len() > MAX_NAME || path.len() > MAX_PATH {
        return Some("has a name that is too long");
    }
    None
}

/// Whether any file system treats the name as one of [`RESERVED_NAMES`]. git applies the same rules to `.git` on every
/// platform (`is_hfs_dotgit` in utf8.c, `is_ntfs_dotgit` in path.c).
fn is_reserved(name: &str) -> bool {
    let visible: String = name.chars().filter(|&letter| !is_ignored_by_hfs(letter)).collect();
    visible.split('\\').any(|part| {
        let part = part.split(':').next().unwrap_or_default().trim_end_matches(['.', ' ']);
        RESERVED_NAMES.iter().any(|reserved| part.eq_ignore_ascii_case(reserved))
    })
}

fn is_ignored_by_hfs(letter: char) -> bool {
    matches!(letter, '\u{200c}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{206a}'..='\u{206f}' | '\u{feff}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_in_a_path_is_validated() {
        let invalid =
            ["", "/etc/x", "../x", "a/../../x", "a//b", "a/", "./a", "a/.git/config", "a\nb/c"];
        let state = [".eccfg/global/lock", "a/.ECCFG/x", "a/.eccfg. ", "default/HEAD"];
        for path in invalid.into_iter().chain(state) {
            assert!(checkout_obstacle("west", path.as_bytes(), None).is_some(), "{path:?}");
        }
        for path in ["..a", "a/.gitignore", ".eccfg.conf", "eccfg/é b", "head/HEADERS"] {
            assert_eq!(checkout_obstacle("west", path.as_bytes(), None), None, "{path:?}");
        }
    }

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
