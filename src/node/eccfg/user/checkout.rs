//! Finds a working copy that `eccfg checkout` has created, and verifies that it belongs to the caller.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{env, fs};

use ecconfigd_base::files;
use ecconfigd_momentum::Address;
use ecconfigd_worktree::WorkingCopyPaths;
use nix::unistd::geteuid;

use super::server_address;
use crate::Error;

/// Holds the server's address. It lives in the repository, so that a later bootstrap in the same place removes it.
fn marker(paths: &WorkingCopyPaths) -> PathBuf {
    paths.state.join("subcluster.git/eccfg-checkout")
}

pub fn mark(paths: &WorkingCopyPaths, server: &Address) -> Result<(), Error> {
    let path = marker(paths);
    files::replace(&path, &format!("{server}\n"), 0o644, None).map_err(Error::file(&path))
}

/// The checkout that contains `directory`. It may belong to another user: see [`ensure_own`].
pub fn containing(directory: &Path) -> Option<WorkingCopyPaths> {
    let directory = directory.canonicalize().or_else(|_| std::path::absolute(directory)).ok()?;
    let mut candidates = directory.ancestors().filter_map(|tree| WorkingCopyPaths::of(tree).ok());
    candidates.find(|paths| paths.is_eccfg_checkout() && marker(paths).is_file())
}

/// The checkout that contains the current directory. After an update has deleted that, only the shell knows its path.
pub fn current() -> Option<WorkingCopyPaths> {
    containing(&env::current_dir().ok().or_else(|| env::var_os("PWD").map(PathBuf::from))?)
}

/// The server of a checkout that has passed [`ensure_own`].
pub fn server_of(paths: &WorkingCopyPaths) -> Result<Address, Error> {
    let path = marker(paths);
    server_address(fs::read_to_string(&path).map_err(Error::file(&path))?.trim())
}

/// Fails if another user has prepared any part of the checkout, which need not exist yet. Root does not drop its
/// privileges in a checkout, so on a node, nobody else may be able to replace a part later either.
pub fn ensure_own(paths: &WorkingCopyPaths, is_node: bool) -> Result<(), Error> {
    let user = geteuid();
    let states = paths.parent().join(".eccfg");
    let parts = [&paths.tree, &states, &paths.state, &paths.other_tree, &marker(paths)];
    let is_foreign = |part: &&&PathBuf| {
        part.symlink_metadata().is_ok_and(|metadata| metadata.uid() != user.as_raw())
    };
    let is_exposed = |part: &&PathBuf| !files::is_controlled_by_root(part).unwrap_or(false);
    let problem = match parts.iter().find(is_foreign) {
        Some(part) => format!("{} belongs to another user", part.display()),
        None if is_node && user.is_root() && parts.iter().any(is_exposed) => {
            "other users can write to it or to a directory above it".to_owned()
        }
        None => return Ok(()),
    };
    Err(Error::refused(
        format!("refusing to use {} as a checkout\n{problem}", paths.tree.display()),
        ["to create your own in your home directory, run `eccfg checkout SUBCLUSTER DIR`"],
    ))
}
