//! Checks whether a user other than root can redirect a path.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use nix::errno::Errno;
use nix::libc::{S_ISVTX, S_IWGRP, S_IWOTH};

use super::mounts::MAX_LINKS;

/// Whether only root can change what this absolute path refers to, considering every directory, every symbolic link
/// and the final file, which need not exist. If this is false, root must not write to the path, because another user
/// could redirect it at any moment.
pub fn is_controlled_by_root(path: &Path) -> io::Result<bool> {
    let mut links_left = MAX_LINKS;
    is_controlled_from(PathBuf::from("/"), path, &mut links_left)
}

/// When running as root, returns the outermost ancestor of `path` that another user owns. That user could point the
/// path anywhere, so root must read it with that user's privileges.
pub fn first_non_root_ancestor(path: &Path) -> Option<&Path> {
    let is_non_root =
        |part: &&Path| fs::symlink_metadata(part).is_ok_and(|metadata| metadata.uid() != 0);
    let outermost = path.ancestors().filter(is_non_root).last()?;
    nix::unistd::geteuid().is_root().then_some(outermost)
}

/// Like [`is_controlled_by_root`], for a path relative to the directory `here`, which root
/// controls.
fn is_controlled_from(mut here: PathBuf, path: &Path, links_left: &mut usize) -> io::Result<bool> {
    let mut is_shared = false;
    let mut parts = path.components();
    while let Some(part) = parts.next() {
        let name = match part {
            Component::Normal(name) => name,
            Component::CurDir => continue,
            Component::ParentDir => {
                here.pop();
                continue;
            }
            Component::RootDir | Component::Prefix(_) => {
                here = PathBuf::from("/");
                continue;
            }
        };
        here.push(name);
        let found = match fs::symlink_metadata(&here) {
            // An account that may write to the directory could create the file.
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(!is_shared),
            found => found?,
        };
        if found.uid() != 0 {
            return Ok(false);
        }
        if found.is_symlink() {
            *links_left = links_left.checked_sub(1).ok_or(io::Error::from(Errno::ELOOP))?;
            let target = fs::read_link(&here)?.join(parts.as_path());
            here.pop();
            return is_controlled_from(here, &target, links_left);
        }
        is_shared = found.mode() & (S_IWGRP | S_IWOTH) != 0;
        // In a sticky directory, other users cannot replace root's files.
        if is_shared && found.mode() & S_ISVTX == 0 {
            return Ok(false);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::{PermissionsExt, chown, symlink};

    use nix::unistd::geteuid;

    use super::*;

    const OTHER_USER: Option<u32> = Some(54_321);

    #[test]
    fn root_controls_a_path_unless_another_user_owns_or_can_write_a_component() {
        if !geteuid().is_root() {
            return crate::skip::skip_test("only root can change file owners");
        }
        let dir = tempfile::tempdir().unwrap();
        let at = |path: &str| dir.path().join(path);
        fs::create_dir_all(at("own/deep")).unwrap();
        symlink(at("own"), at("link")).unwrap();
        for path in ["own/deep", "own/missing/more", "link/deep", "own/../link/deep/./x"] {
            assert!(is_controlled_by_root(&at(path)).unwrap(), "{path}");
        }

        fs::create_dir_all(at("theirs")).unwrap();
        symlink(at("own"), at("theirs/link")).unwrap();
        chown(at("theirs"), OTHER_USER, OTHER_USER).unwrap();
        symlink(at("theirs"), at("to-theirs")).unwrap();
        symlink(at("loop"), at("loop")).unwrap();
        for path in ["theirs", "theirs/missing", "theirs/link/deep", "to-theirs/link"] {
            assert!(!is_controlled_by_root(&at(path)).unwrap(), "{path}");
        }
        assert!(is_controlled_by_root(&at("loop")).is_err());

        fs::set_permissions(at("own"), Permissions::from_mode(0o1777)).unwrap();
        assert!(is_controlled_by_root(&at("own/deep")).unwrap());
        assert!(!is_controlled_by_root(&at("own/missing")).unwrap());
        fs::set_permissions(at("own"), Permissions::from_mode(0o775)).unwrap();
        assert!(!is_controlled_by_root(&at("own/deep")).unwrap());
    }
}
