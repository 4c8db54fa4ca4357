//! `eccfg restore`: restores deleted files and earlier versions as local changes.

use ecconfigd_api::output::FilesResult;
use ecconfigd_base::message::Message;
use ecconfigd_base::print::printable;
use ecconfigd_worktree::{FileStatus, WorkingCopy, WorkingCopyLock};

use crate::Error;
use crate::cli::args::RestoreOptions;
use crate::cli::paths::{is_within, resolve_unambiguous, shell_quoted, versioned_path};
use crate::cli::selection::take_revisions;
use crate::history::{History, Revision};
use crate::output::changes::{print_file, print_reverted};
use crate::session::Session;

pub fn run(
    session: &Session,
    options: &RestoreOptions,
    result: &mut FilesResult,
) -> Result<(), Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    let mut files = options.files.clone();
    let revision = options.revision.clone().or_else(|| take_revisions(&working_copy, &mut files));
    if files.is_empty() {
        return Err(Error::usage(
            "no file specified",
            ["to restore a file, run `eccfg restore -r REVISION FILE`"],
        ));
    }
    for file in &files {
        let path = versioned_path(&working_copy, resolve_unambiguous(&working_copy, file)?)?;
        let is_reverted =
            revision.is_none() && revert_changes(session, &lock, &working_copy, &path, result)?;
        if !is_reverted {
            restore_version(session, &lock, &working_copy, &path, revision.as_deref(), result)?;
        }
    }
    Ok(())
}

/// Restores uncommitted deletions at or below `path`, and reverts `path` itself if it is a modified file. Returns
/// whether anything changed.
fn revert_changes(
    session: &Session,
    lock: &WorkingCopyLock,
    working_copy: &WorkingCopy,
    path: &[u8],
    result: &mut FilesResult,
) -> Result<bool, Error> {
    let mut changes = working_copy.changes()?;
    changes.retain(|change| {
        let changed = working_copy.path_of(change);
        match change.status {
            FileStatus::Unknown => false,
            FileStatus::Missing | FileStatus::Deleted => is_within(&changed, path),
            _ => changed == path,
        }
    });
    for change in &changes {
        working_copy.editor(lock).revert(change)?;
        print_reverted(session.output, &working_copy.path_of(change), result);
    }
    Ok(!changes.is_empty())
}

/// Writes the files at or below a path from the given revision, or from the last revision that contains them.
fn restore_version(
    session: &Session,
    lock: &WorkingCopyLock,
    working_copy: &WorkingCopy,
    tree_path: &[u8],
    revision: Option<&str>,
    result: &mut FilesResult,
) -> Result<(), Error> {
    let (index, path) = working_copy.locate_index(tree_path);
    let checkout = &working_copy.checkouts[index];
    let history =
        History::for_argument(session, working_copy, checkout, revision.unwrap_or("HEAD"))?;
    let last = history.last_with(path, history.newest())?.ok_or_else(|| {
        Error::refused(
            format!(
                "{} not found in any revision known to this working copy",
                printable(tree_path)
            ),
            [],
        )
    })?;
    let last_number = last.number;
    let revision = match revision {
        Some(revision) => history.find(revision)?,
        None => last,
    };
    let found = revision.number;
    let mut files = checkout.files(Some(revision.commit.id()))?;
    files.retain(|file, _| is_within(file, path));
    if files.is_empty() {
        let number = history.last_with(path, found)?.map_or(last_number, |earlier| earlier.number);
        let name = printable(tree_path);
        let argument = shell_quoted(tree_path);
        return Err(Error::refused(
            format!("{name} not found in revision {found}"),
            [&format!(
                "to restore it from revision {number}, run `eccfg restore -r {number} {argument}`"
            )],
        ));
    }

    ensure_no_unsaved_changes(working_copy, &history, tree_path)?;
    let current = working_copy.current_files(index)?;
    files.retain(|file, version| current.get(file) != Some(version));
    for (file, version) in &files {
        working_copy.editor(lock).write_version(index, file, *version)?;
        let status =
            if current.contains_key(file) { FileStatus::Modified } else { FileStatus::Added };
        let path = checkout.tree_path(file);
        print_file(session.output, status, &path, result);
    }

    session.output.info(if files.is_empty() {
        format!("{} already matches revision {found}.", printable(tree_path))
    } else {
        format!("Restored from revision {found}. To deploy it, run `eccfg commit`.")
    });
    if let Some(Revision { number, .. }) = history.deleted_before(path, &revision)? {
        session.output.note(
            Message::new(format!(
                "an earlier file named {} was deleted after revision {number}",
                printable(tree_path)
            ))
            .hint(format!(
                "to restore that file instead, run `eccfg restore -r {number} {}`",
                shell_quoted(tree_path)
            )),
        );
    }
    Ok(())
}

/// Fails if restoring would overwrite contents that are not in any revision.
fn ensure_no_unsaved_changes(
    working_copy: &WorkingCopy,
    history: &History<'_>,
    path: &[u8],
) -> Result<(), Error> {
    for change in working_copy.changes()?.into_iter().chain(working_copy.ignored_files()?) {
        let changed = working_copy.path_of(&change);
        if is_within(&changed, path)
            && let Some(version) = working_copy.store(&change)?
            && !history.has_version(&change.path, version.id)?
        {
            return Err(Error::refused(
                format!("{} has uncommitted changes", printable(&changed)),
                ["commit or revert them first"],
            ));
        }
    }
    Ok(())
}
