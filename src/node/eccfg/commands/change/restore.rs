//! `eccfg restore`: restores deleted files and earlier versions as local changes.

use ecconfigd_agent::{expire_scan, fetch_commit, fetch_newest};
use ecconfigd_api::output::FilesResult;
use ecconfigd_base::message::Message;
use ecconfigd_base::print::{printable, shell_quoted};
use ecconfigd_git::merge::revision::tree_of;
use ecconfigd_git::merge::{MergeStrategy, MergeTrees, merge};
use ecconfigd_worktree::{FileStatus, WorkingCopy, WorkingCopyLock, write_tree};
use git2::Oid;

use crate::Error;
use crate::cli::args::RestoreOptions;
use crate::cli::paths::{is_within, resolve_unambiguous, versioned_path};
use crate::cli::selection::take_revisions;
use crate::commands::proposals;
use crate::history::{History, Revision, plain_number};
use crate::login::LoginAs;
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
        return match &options.revision {
            Some(name) if plain_number(name).is_none() => {
                restore_change(session, &lock, &working_copy, name, result)
            }
            _ => Err(Error::usage(
                "no file specified",
                ["to restore a file, run `eccfg restore -r REVISION FILE`"],
            )),
        };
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

/// Merges a proposal or a scheduled change into the files, even if it was rejected or cancelled.
fn restore_change(
    session: &Session,
    lock: &WorkingCopyLock,
    working_copy: &WorkingCopy,
    name: &str,
    result: &mut FilesResult,
) -> Result<(), Error> {
    working_copy.ensure_no_conflicts()?;
    let mut remote = session.connect(working_copy, working_copy.own_checkout(), LoginAs::Caller)?;
    let status = proposals::find(session, &mut remote, name)?;
    if !working_copy.subclusters().contains(&status.subcluster.as_str()) {
        let other = printable(status.subcluster.as_bytes());
        let hint = format!("run `eccfg checkout {other}`, and restore it there");
        return Err(Error::refused(format!("change {name} is for subcluster {other}"), [&hint]));
    }
    let newest = fetch_newest(session.agent(), &mut remote, working_copy)?;

    let mut edits = Vec::new();
    for (index, checkout) in working_copy.checkouts.iter().enumerate() {
        let Some(commit) = status.commit_in(&checkout.subcluster).map(Oid::from) else { continue };
        fetch_commit(session.agent(), &mut remote, checkout, commit)?;
        let repository = &checkout.repository;
        let current = working_copy.current_files(index)?;
        let trees = MergeTrees {
            base: tree_of(repository, repository.merge_base(commit, newest[index])?.into())?,
            local: write_tree(repository, &current)?,
            upstream: tree_of(repository, commit.into())?,
        };
        let merged = merge(repository, trees, MergeStrategy::Abort)?;
        let is_untracked = |path: &&Vec<u8>| {
            !current.contains_key(*path) && working_copy.exists(&checkout.tree_path(path))
        };
        let conflict = merged.conflicts.first().map(|conflict| conflict.path());
        if let Some(path) = conflict.or(merged.files.keys().find(is_untracked).map(Vec::as_slice)) {
            let path = checkout.tree_path(path);
            return Err(Error::refused(
                Message::new(format!(
                    "change {name} conflicts with newer revisions or local changes in {}",
                    printable(&path)
                ))
                .note("nothing was changed"),
                [&format!("to see its diff, run `eccfg changes {name}`")],
            ));
        }
        edits.push((index, checkout, current, merged.files));
    }

    let editor = working_copy.editor(lock);
    for (index, checkout, current, files) in edits {
        for path in current.keys().filter(|path| !files.contains_key(*path)) {
            let path = checkout.tree_path(path);
            editor.delete(std::slice::from_ref(&path))?;
            print_file(session.output, FileStatus::Deleted, &path, result);
        }
        for (path, version) in files.iter().filter(|(path, new)| current.get(*path) != Some(new)) {
            editor.write_version(index, path, *version)?;
            let status =
                if current.contains_key(path) { FileStatus::Modified } else { FileStatus::Added };
            print_file(session.output, status, &checkout.tree_path(path), result);
        }
    }
    expire_scan(working_copy);
    // Any administrator can push to a proposal, and could approve their part once another has committed it as their own.
    let token = remote.tokens().own().ok();
    let own = token.as_ref().map(|token| token.account.as_str()).or(remote.account());
    if status.proposed_by.iter().any(|account| Some(account.as_str()) != own) {
        let authors = printable(status.proposed_by.join(", ").as_bytes()).to_string();
        session.output.warn(
            Message::new(format!(
                "change {name} has commits that are not yours; it was pushed by {authors}"
            ))
            .note("if you commit it, their edits count as yours, and they can approve them")
            .hint("to review it first, run `eccfg diff`"),
        );
    }
    session.output.info(if result.files.is_empty() {
        "Nothing to restore: the working copy already has these changes".to_owned()
    } else {
        format!(
            "Restored change {name} as local changes. To submit them again, run `eccfg commit`."
        )
    });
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
