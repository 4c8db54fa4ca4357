//! `eccfg mv` and `eccfg cp`: rename or copy files, and schedule the result for the next commit.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use ecconfigd_api::output::FilesResult;
use ecconfigd_base::message::Message;
use ecconfigd_base::print::printable;
use ecconfigd_worktree::{FileStatus, GLOBAL, WorkingCopy};

use crate::Error;
use crate::cli::paths::{is_within, resolve};
use crate::output::changes::print_file;
use crate::session::Session;

/// A validated move or copy. The paths are relative to the root of the working copy.
struct Transfer {
    from: Vec<u8>,
    /// The destination, which does not exist yet.
    to: Vec<u8>,
    /// The tracked files in the source.
    tracked: Vec<Vec<u8>>,
}

impl Transfer {
    /// As with `mv`, a destination that is an existing directory receives the source under its own name.
    fn check(working_copy: &WorkingCopy, source: &Path, destination: &Path) -> Result<Self, Error> {
        let from = resolve(working_copy, source)?;
        let mut to = resolve(working_copy, destination)?;
        let on_disk = |path: &[u8]| working_copy.paths.tree.join(OsStr::from_bytes(path));
        if on_disk(&to).is_dir() && !on_disk(&to).is_symlink() {
            let name = from.rsplit(|&byte| byte == b'/').next().unwrap_or_default();
            to = if to.is_empty() { name.to_vec() } else { [&to[..], b"/", name].concat() };
        }

        let refuse = |path: &[u8], reason: &str, hint: Option<&str>| {
            Err(Error::Refused(Message::new(format!("{} {reason}", printable(path))).hints(hint)))
        };
        if !working_copy.exists(&from) {
            return refuse(
                &from,
                "does not exist",
                Some("to restore a deleted file, run `eccfg restore FILE`"),
            );
        }
        if working_copy.secrets().is_plaintext(&from)? {
            return refuse(
                &from,
                "is the plaintext of a secret",
                Some("specify its .age file instead"),
            );
        }
        if from == GLOBAL.as_bytes() && working_copy.checkouts.len() > 1 {
            return refuse(
                &from,
                "is a separate repository and cannot be moved or copied",
                Some("specify the files in it instead"),
            );
        }
        if from.is_empty() || is_within(&to, &from) {
            return refuse(&from, "cannot be moved or copied into itself", None);
        }
        if has_link_above(working_copy, &to) {
            return refuse(
                &to,
                "is in a directory that is a symbolic link",
                Some("specify the real directory instead"),
            );
        }
        if working_copy.exists(&to) {
            return refuse(&to, "already exists", None);
        }

        let mut tracked = working_copy.tracked_files()?;
        let added =
            working_copy.changes()?.into_iter().filter(|change| change.status == FileStatus::Added);
        tracked.extend(added.map(|change| working_copy.path_of(&change)));
        // A file that is about to become a secret is still in the commit, but the file on disk is the plaintext.
        let mut files = Vec::new();
        for file in tracked.into_iter().filter(|file| is_within(file, &from)) {
            if !working_copy.secrets().is_plaintext(&file)? {
                files.push(file);
            }
        }
        Ok(Self { from, to, tracked: files })
    }
}

/// Whether a parent directory is a symbolic link. Files behind a link are never committed.
fn has_link_above(working_copy: &WorkingCopy, path: &[u8]) -> bool {
    let above = Path::new(OsStr::from_bytes(path)).ancestors().skip(1);
    above.into_iter().any(|directory| working_copy.paths.tree.join(directory).is_symlink())
}

pub fn mv(
    session: &Session,
    source: &Path,
    destination: &Path,
    result: &mut FilesResult,
) -> Result<(), Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    let Transfer { from, to, tracked } = Transfer::check(&working_copy, source, destination)?;
    let on_disk = |path: &[u8]| working_copy.paths.tree.join(OsStr::from_bytes(path));
    let target = on_disk(&to);
    let parent = target.parent().unwrap_or(&target);
    fs::create_dir_all(parent).map_err(Error::file(parent))?;
    fs::rename(on_disk(&from), &target).map_err(Error::file(&target))?;
    result.changed.mark();
    working_copy.editor(&lock).delete(&tracked)?;
    for path in &tracked {
        print_file(session.output, FileStatus::Deleted, path, result);
    }
    // Untracked files move too, but remain untracked.
    let moved = |file: &Vec<u8>| [&to[..], &file[from.len()..]].concat();
    let moved: BTreeSet<Vec<u8>> = tracked.iter().map(moved).collect();
    for change in working_copy.changes()?.into_iter().chain(working_copy.ignored_files()?) {
        let path = working_copy.path_of(&change);
        let is_new = matches!(change.status, FileStatus::Unknown | FileStatus::Ignored);
        if is_new && moved.contains(&path) {
            working_copy.editor(&lock).add(&change)?;
            print_file(session.output, FileStatus::Added, &path, result);
        }
    }
    Ok(())
}

pub fn cp(
    session: &Session,
    source: &Path,
    destination: &Path,
    result: &mut FilesResult,
) -> Result<(), Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    let Transfer { from, to, tracked } = Transfer::check(&working_copy, source, destination)?;
    if tracked.is_empty() {
        return Err(Error::refused(
            format!("{} is not under version control", printable(&from)),
            ["to copy an untracked file, use cp"],
        ));
    }
    for file in tracked {
        let copy = [&to[..], &file[from.len()..]].concat();
        if working_copy.editor(&lock).copy(&file, &copy)? {
            print_file(session.output, FileStatus::Added, &copy, result);
        }
    }
    Ok(())
}
