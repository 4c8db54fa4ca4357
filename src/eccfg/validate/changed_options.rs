//! Quickly tests whether a change might need a mail server restart. Most changes do not, so a full check is skipped.

use ecconfigd_validation::{self as validation, FileAnalysis, Format, analyze, analyze_oversized};
use ecconfigd_worktree::{FileVersion, WorkingCopy, difference};
use git2::{Oid, Repository};

use crate::Error;

/// Whether any include or any option that needs a restart differs between two commits of each checkout. Reads only the
/// changed files that are named like configuration files.
///
/// # Errors
/// [`Error::Worktree`] if a commit cannot be read.
pub fn may_need_restart(
    working_copy: &WorkingCopy,
    before: &[Oid],
    after: &[Oid],
) -> Result<bool, Error> {
    for (checkout, (&before, &after)) in working_copy.checkouts.iter().zip(before.iter().zip(after))
    {
        if before != after && has_changed_options(&checkout.repository, before, after)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn has_changed_options(
    repository: &Repository,
    before: Oid,
    after: Oid,
) -> Result<bool, git2::Error> {
    let tree = |commit| repository.find_commit(commit).map(|commit| commit.tree_id());
    for (path, [old, new]) in difference(repository, [tree(before)?, tree(after)?])? {
        let format = Format::of(&String::from_utf8_lossy(&path));
        let Some(format @ (Format::Configuration | Format::MsgcServer)) = format else { continue };
        let (old, new) = (analysis(repository, old, format)?, analysis(repository, new, format)?);
        if validation::may_need_restart(&old, &new) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Parses one side of a changed file. A missing file or a symbolic link has no options.
fn analysis(
    repository: &Repository,
    file: Option<FileVersion>,
    format: Format,
) -> Result<FileAnalysis, git2::Error> {
    let Some(file) = file.filter(|file| !file.is_link()) else {
        return Ok(FileAnalysis::default());
    };
    let (size, _) = repository.odb()?.read_header(file.id)?;
    match analyze_oversized(format, size) {
        Some(analysis) => Ok(analysis),
        None => Ok(analyze(format, repository.find_blob(file.id)?.content())),
    }
}
