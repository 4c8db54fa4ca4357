//! Quickly tests whether a change might need a mail server restart. Most changes do not, so a full check is skipped.

use std::collections::HashSet;

use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_validation::{self as validation, FileAnalysis, Format, analyze, analyze_oversized};
use ecconfigd_worktree::{FileVersion, WorkingCopy, difference};
use git2::{Oid, Repository};

use crate::Error;

/// Maximum size of a file that is parsed although it is not named like configuration. Larger ones are taken for data.
const MAX_UNNAMED: usize = 256 << 10;

/// Whether any include or any option that needs a restart differs between two commits of each checkout, or a file that
/// could hide another one is added or removed. Reads only the changed files.
pub fn may_need_restart(
    working_copy: &WorkingCopy,
    before: &[Oid],
    after: &[Oid],
) -> Result<bool, Error> {
    let mut added_or_removed = HashSet::new();
    for (checkout_index, ((checkout, &before), &after)) in
        working_copy.checkouts.iter().zip(before).zip(after).enumerate()
    {
        if before == after {
            continue;
        }
        let repository = &checkout.repository;
        let tree = |commit| repository.find_commit(commit).map(|commit| commit.tree_id());
        for (path, file) in difference(repository, [tree(before)?, tree(after)?])? {
            let format = Format::of(&String::from_utf8_lossy(&path));
            if !matches!(format, None | Some(Format::Configuration | Format::MsgcServer)) {
                continue;
            }
            if validation::is_read_only_at_start(&String::from_utf8_lossy(&path)) {
                return Ok(true);
            }
            if file.before.is_none() || file.after.is_none() {
                added_or_removed.insert((checkout_index, path));
            }
            let old = analysis(repository, file.before, format)?;
            let new = analysis(repository, file.after, format)?;
            if validation::may_need_restart(&old, &new) {
                return Ok(true);
            }
        }
    }
    if added_or_removed.is_empty() {
        return Ok(false);
    }

    let mut kept = Vec::new();
    for (checkout_index, (checkout, &after)) in working_copy.checkouts.iter().zip(after).enumerate()
    {
        let files = checkout.files(Some(after))?.into_keys().map(|path| (checkout_index, path));
        kept.extend(files.filter(|file| !added_or_removed.contains(file)));
    }
    Ok(may_hide(&added_or_removed, &kept))
}

/// A checkout's index, and a path in it.
type CheckoutPath = (usize, Vec<u8>);

/// Whether adding or removing these files may change what an include finds on the search path, as `mta1/a.conf`
/// hides `default/a.conf`. That is so if a kept file has the same name, or if a whole directory appears or
/// disappears.
fn may_hide(added_or_removed: &HashSet<CheckoutPath>, kept: &[CheckoutPath]) -> bool {
    /// The directory with its checkout's index, and the file name.
    fn split(file: &CheckoutPath) -> ((usize, &[u8]), &[u8]) {
        let (checkout, path) = file;
        let name_start = path.iter().rposition(|&byte| byte == b'/').map_or(0, |slash| slash + 1);
        let (directory, name) = path.split_at(name_start);
        ((*checkout, directory), name)
    }

    let (directories, names): (HashSet<_>, HashSet<_>) = kept.iter().map(split).unzip();
    added_or_removed
        .iter()
        .map(split)
        .any(|(directory, name)| names.contains(name) || !directories.contains(&directory))
}

/// Parses one side of a changed file. A missing file or a symbolic link has no options.
fn analysis(
    repository: &Repository,
    file: Option<FileVersion>,
    format: Option<Format>,
) -> Result<FileAnalysis, git2::Error> {
    let Some(file) = file.filter(|file| !file.is_link()) else {
        return Ok(FileAnalysis::default());
    };
    let (size, _) = repository.odb()?.header(file.id)?;
    if format.is_none() && size > MAX_UNNAMED {
        return Ok(FileAnalysis::default());
    }
    let format = format.unwrap_or(Format::Configuration);
    match analyze_oversized(format, size) {
        Some(analysis) => Ok(analysis),
        None => Ok(analyze(format, repository.find_blob(file.id)?.content())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_file_can_hide_only_one_with_its_name_or_a_directory() {
        let kept = ["default/ecelerity.conf", "default/d/a.conf", "mta1/node.conf"]
            .map(|path| (0, path.into()));
        let hides = |checkout, path: &str| may_hide(&[(checkout, path.into())].into(), &kept);
        assert!(!hides(0, "default/d/b.conf") && !hides(0, "mta1/other.conf"));
        assert!(
            hides(0, "mta1/ecelerity.conf") && hides(1, "node.conf") && hides(0, "mta1/d/b.conf")
        );
    }
}
