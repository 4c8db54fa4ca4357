//! Formats the differences between two trees as git does.

use std::collections::BTreeSet;

use ecconfigd_api::output::AffectedFile;
use ecconfigd_base::print::{self, for_terminal, printable};
use ecconfigd_git::lines::read_comparable;
use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_worktree::{Checkout, FileStatus, TreeFiles, write_tree};
use git2::{
    Delta, DiffDelta, DiffFindOptions, DiffOptions, DiffStatsFormat, Patch, Repository, Tree,
};

use super::color::{Highlight, PaintedText};
use crate::Error;

/// The width of a diffstat, in columns.
const SUMMARY_WIDTH: usize = 80;
/// The memory of a patch after which further files are only named, in bytes.
const MAX_PATCH: usize = 16 << 20;

/// How much detail a patch shows for each file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum PatchFormat {
    /// The changed lines.
    Lines,
    /// The number of changed lines.
    Counts,
    /// Only the name and status.
    Names,
}

impl PatchFormat {
    /// The patch between two sets of files. This writes both trees to the repository: see
    /// [`Checkout::keep_new_objects_in_memory`].
    pub fn between_files(
        self,
        checkout: &Checkout,
        before: &TreeFiles,
        after: &TreeFiles,
    ) -> Result<PaintedText, Error> {
        let repository = &checkout.repository;
        let tree_of_differences = |files: &TreeFiles, others: &TreeFiles| {
            let changed = files.iter().filter(|(path, version)| others.get(*path) != Some(version));
            let changed = changed.map(|(path, version)| (path.clone(), *version)).collect();
            repository.find_tree(write_tree(repository, &changed)?)
        };
        let old = tree_of_differences(before, after)?;
        let new = tree_of_differences(after, before)?;
        self.between_trees(checkout, Some(&old), Some(&new), b"")
    }

    /// The patch between two trees, limited to `path` unless it is empty.
    pub fn between_trees(
        self,
        checkout: &Checkout,
        before: Option<&Tree<'_>>,
        after: Option<&Tree<'_>>,
        path: &[u8],
    ) -> Result<PaintedText, Error> {
        let mut options = DiffOptions::new();
        let prefix = checkout.prefix;
        options.old_prefix(format!("a/{prefix}"))?.new_prefix(format!("b/{prefix}"))?;
        if !path.is_empty() {
            options.pathspec(path)?.disable_pathspec_match(true);
        }
        let repository = &checkout.repository;
        let compare = |options: &mut DiffOptions| {
            let mut diff = repository.diff_tree_to_tree(before, after, Some(options))?;
            if self != Self::Names {
                diff.find_similar(Some(DiffFindOptions::new().renames(true)))?;
            }
            Ok::<_, git2::Error>(diff)
        };

        let mut diff = compare(&mut options)?;
        match self {
            Self::Names => Ok(changed_names(checkout, &diff)),
            Self::Lines => changed_lines(checkout, &diff),
            Self::Counts => {
                if let Some(size) = smallest_excessive_size(repository, &diff)? {
                    // libgit2 shows the sizes of larger files in place of their lines.
                    diff = compare(options.max_size(size as i64 - 1))?;
                }
                changed_line_counts(&diff)
            }
        }
    }
}

fn changed_names(checkout: &Checkout, diff: &git2::Diff<'_>) -> PaintedText {
    let mut patch = PaintedText::default();
    for delta in diff.deltas() {
        let status = match delta.status() {
            Delta::Added => FileStatus::Added,
            Delta::Deleted => FileStatus::Deleted,
            _ => FileStatus::Modified,
        };
        let path = delta.new_file().path_bytes().unwrap_or_default();
        let path = checkout.tree_path(path);
        patch.push(format!("{status}    {}\n", printable(&path)));
    }
    patch
}

fn changed_line_counts(diff: &git2::Diff<'_>) -> Result<PaintedText, Error> {
    let mut patch = PaintedText::default();
    if diff.deltas().len() > 0 {
        patch.push(&*diff.stats()?.to_buf(DiffStatsFormat::FULL, SUMMARY_WIDTH)?);
    }
    Ok(patch)
}

fn smallest_excessive_size(
    repository: &Repository,
    diff: &git2::Diff<'_>,
) -> Result<Option<usize>, Error> {
    let mut sizes = Vec::new();
    for delta in diff.deltas() {
        sizes.extend(excessive_size(repository, &delta)?);
    }
    Ok(sizes.into_iter().min())
}

/// The size of a version of this file that is too large to compare, if there is one.
fn excessive_size(repository: &Repository, delta: &DiffDelta<'_>) -> Result<Option<usize>, Error> {
    for id in [delta.old_file().id(), delta.new_file().id()] {
        if !id.is_zero() && read_comparable(repository, id)?.is_none() {
            return Ok(Some(repository.odb()?.header(id)?.0));
        }
    }
    Ok(None)
}

/// What git would print, as input for patch(1). Nothing is masked.
fn changed_lines(checkout: &Checkout, diff: &git2::Diff<'_>) -> Result<PaintedText, Error> {
    let mut text = PaintedText::default();
    let mut omitted = 0;
    for (index, delta) in diff.deltas().enumerate() {
        let reason = if text.size() > MAX_PATCH {
            "is not shown, because the diff is too long"
        } else if excessive_size(&checkout.repository, &delta)?.is_some() {
            "is too large to show"
        } else {
            if let Some(patch) = Patch::from_diff(diff, index)? {
                paint_file(patch, &mut text)?;
            }
            continue;
        };
        let path = checkout.tree_path(delta.new_file().path_bytes().unwrap_or_default());
        text.paint(Highlight::FileHeader, format!("File {} {reason}\n", printable(&path)));
        omitted += 1;
    }
    // patch(1) would ignore those lines.
    if omitted > 0 {
        print::warning(format_args!("the diff is incomplete (files not shown: {omitted})"));
    }
    Ok(text)
}

fn paint_file(mut patch: Patch<'_>, text: &mut PaintedText) -> Result<(), git2::Error> {
    patch.print(&mut |_, _, line| {
        let content = line.content();
        match line.origin() {
            // libgit2's codes for a file header and for "Binary files differ".
            'F' | 'B' => text.paint(Highlight::FileHeader, content),
            'H' => text.paint(Highlight::HunkHeader, content),
            '-' => text.paint(Highlight::Removed, [b"-", content].concat()),
            '+' => text.paint(Highlight::Added, [b"+", content].concat()),
            ' ' => text.push([b" ", content].concat()),
            _ => text.push(content),
        }
        true
    })
}

/// The `files` of `eccfg diff --format json`. `prefix` is their directory in the working copy.
pub fn changed_files(prefix: &str, before: &TreeFiles, after: &TreeFiles) -> Vec<AffectedFile> {
    let paths: BTreeSet<&Vec<u8>> = before.keys().chain(after.keys()).collect();
    let describe = |path: &Vec<u8>| {
        let status = match (before.get(path), after.get(path)) {
            (before, after) if before == after => return None,
            (None, _) => FileStatus::Added,
            (_, None) => FileStatus::Deleted,
            _ => FileStatus::Modified,
        };
        Some(AffectedFile::new(status.word(), &[prefix.as_bytes(), path].concat()))
    };
    paths.into_iter().filter_map(describe).collect()
}

/// Highlights a patch received from another machine, and escapes its control characters even for a pipe.
pub fn remote_patch(patch: &str) -> PaintedText {
    let mut shown = PaintedText::default();
    for line in patch.lines() {
        let text = for_terminal(line.as_bytes()) + "\n";
        match line.bytes().next() {
            Some(b'+') => shown.paint(Highlight::Added, text),
            Some(b'-') => shown.paint(Highlight::Removed, text),
            Some(b'@') => shown.paint(Highlight::HunkHeader, text),
            _ => shown.push(text),
        }
    }
    shown
}
