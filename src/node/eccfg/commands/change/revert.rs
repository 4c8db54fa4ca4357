//! `eccfg revert`: discards local changes.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use ecconfigd_agent::record_write;
use ecconfigd_api::output::FilesResult;
use ecconfigd_base::message::Message;
use ecconfigd_base::print::printable;
use ecconfigd_worktree::{FileStatus, WorkingCopy};

use crate::Error;
use crate::cli::paths::{is_within, resolve, resolve_unambiguous, versioned_path};
use crate::cli::selection::selected_changes;
use crate::history::is_revision;
use crate::output::changes::print_reverted;
use crate::session::Session;

pub fn run(session: &Session, files: &[PathBuf], result: &mut FilesResult) -> Result<(), Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    // A secret may be named by its plaintext, but only its encrypted file is under version control.
    let mut files = files.to_vec();
    let mut has_secret = false;
    let edited = working_copy.secrets().edited()?;
    for file in &mut files {
        let path = resolve_unambiguous(&working_copy, file)?;
        has_secret |= edited.iter().any(|secret| is_within(&secret.path, &path));
        let versioned = versioned_path(&working_copy, path.clone())?;
        if versioned != path {
            *file = working_copy.paths.tree.join(OsStr::from_bytes(&versioned));
            has_secret = true;
        }
    }
    let files = &files[..];
    let changes = selected_changes(&working_copy, files);
    let mut changes = changes.map_err(|error| with_revision_hint(error, files))?;
    ensure_tracked(&working_copy, files)?;
    // Untracked files in a directory have no earlier version to revert to.
    changes.retain(|change| change.status != FileStatus::Unknown);

    let plaintexts =
        if has_secret { working_copy.editor(&lock).sync_secrets()? } else { Vec::new() };
    for path in &plaintexts {
        print_reverted(session.output, path, result);
    }
    if changes.is_empty() && plaintexts.is_empty() {
        session.output.info("Nothing to revert");
        return Ok(());
    }
    record_write(&working_copy.paths, &lock);
    for change in changes {
        working_copy.editor(&lock).revert(&change)?;
        let path = working_copy.path_of(&change);
        print_reverted(session.output, &path, result);
    }
    // Scripts that were written for the original expect no further output.
    if session.user.is_none() && session.output.can_prompt() {
        session.output.note(
            Message::new("the mail server was not reloaded")
                .hint("to have it load the files without the edits now, run `eccfg pull`"),
        );
    }
    Ok(())
}

/// `git revert` takes a revision, so point a user who passes one to `eccfg undo`.
fn with_revision_hint(error: Error, files: &[PathBuf]) -> Error {
    let mut names = files.iter().filter_map(|file| file.to_str());
    match (error, names.find(|name| is_revision(name))) {
        (Error::NoSuchPath { path, .. }, revision) => {
            Error::NoSuchPath { path, revision: revision.map(str::to_owned) }
        }
        (error, _) => error,
    }
}

/// Fails if an untracked file is named explicitly, because the user expects something to happen to it.
fn ensure_tracked(working_copy: &WorkingCopy, files: &[PathBuf]) -> Result<(), Error> {
    let mut untracked = working_copy.changes()?;
    untracked.retain(|change| change.status == FileStatus::Unknown);
    untracked.extend(working_copy.ignored_files()?);
    for file in files {
        let path = resolve(working_copy, file)?;
        if untracked.iter().any(|change| working_copy.path_of(change) == path) {
            return Err(Error::refused(
                Message::new(format!(
                    "cannot revert {}: it is not under version control",
                    printable(&path)
                ))
                .note("nothing was reverted"),
                ["to delete it, use rm"],
            ));
        }
    }
    Ok(())
}
