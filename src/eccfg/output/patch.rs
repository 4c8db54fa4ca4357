//! Formats the differences between two trees as git does.

use ecconfigd_base::json;
use ecconfigd_base::print::{for_terminal, printable};
use ecconfigd_git::diff::{Diff, PatchPart};
use ecconfigd_worktree::{Checkout, FileStatus, TreeFiles, write_tree};
use git2::{Delta, DiffFindOptions, DiffOptions, DiffStatsFormat, Tree};
use serde_json::Value;

use super::changes::file_json;
use super::color::{Highlight, PaintedText};
use crate::Error;
use crate::history::reversal;

/// The width of a diffstat, in columns.
const SUMMARY_WIDTH: usize = 80;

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
    ///
    /// # Errors
    /// [`Error::Worktree`] if a file cannot be read.
    pub fn between_files(
        self,
        checkout: &Checkout,
        before: &TreeFiles,
        after: &TreeFiles,
    ) -> Result<PaintedText, Error> {
        let repository = &checkout.repository;
        let tree = |files: &TreeFiles, others: &TreeFiles| {
            let changed = files.iter().filter(|(path, version)| others.get(*path) != Some(version));
            let changed = changed.map(|(path, version)| (path.clone(), *version)).collect();
            repository.find_tree(write_tree(repository, &changed)?)
        };
        let (old, new) = (tree(before, after)?, tree(after, before)?);
        self.between_trees(checkout, Some(&old), Some(&new), b"")
    }

    /// The patch between two trees, limited to `path` unless it is empty.
    ///
    /// # Errors
    /// [`Error::Worktree`] if a file cannot be read.
    pub fn between_trees(
        self,
        checkout: &Checkout,
        before: Option<&Tree<'_>>,
        after: Option<&Tree<'_>>,
        path: &[u8],
    ) -> Result<PaintedText, Error> {
        let mut options = DiffOptions::new();
        let prefix = checkout.prefix;
        options.old_prefix(format!("a/{prefix}")).new_prefix(format!("b/{prefix}"));
        if !path.is_empty() {
            options.pathspec(path).disable_pathspec_match(true);
        }
        let repository = &checkout.repository;
        let mut diff = repository.diff_tree_to_tree(before, after, Some(&mut options))?;
        if self != Self::Names {
            diff.find_similar(Some(DiffFindOptions::new().renames(true)))?;
        }
        let mut patch = PaintedText::default();
        if self == Self::Names {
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
            return Ok(patch);
        }
        if self == Self::Counts {
            if diff.deltas().len() == 0 {
                return Ok(patch);
            }
            let summary = diff.stats()?.to_buf(DiffStatsFormat::FULL, SUMMARY_WIDTH)?;
            patch.push(&*summary);
            return Ok(patch);
        }
        Ok(painted(&Diff::exact(&diff)?))
    }
}

/// Highlights the headers and the changed lines.
pub fn painted(diff: &Diff) -> PaintedText {
    let mut patch = PaintedText::default();
    diff.print(|part, text| match part {
        PatchPart::FileHeader => patch.paint(Highlight::FileHeader, text),
        PatchPart::HunkHeader => patch.paint(Highlight::HunkHeader, text),
        PatchPart::Removed => patch.paint(Highlight::Removed, text),
        PatchPart::Added => patch.paint(Highlight::Added, text),
        PatchPart::Context => patch.push(text),
    });
    patch
}

/// The `files` of `eccfg diff --format json`. `prefix` is their directory in the working copy.
pub fn changed_files(prefix: &str, before: &TreeFiles, after: &TreeFiles) -> Vec<Value> {
    let changed = reversal::changed_files(before, after).into_iter();
    changed
        .map(|(status, path)| file_json(status.word(), &[prefix.as_bytes(), path].concat()))
        .collect()
}

/// Prints the document of `eccfg diff` if JSON was requested, and returns the text that is left to print.
pub fn patch_or_json(patch: PaintedText, files: &[Value]) -> PaintedText {
    if !json::is_requested() {
        return patch;
    }
    json::print(&serde_json::json!({ "files": files, "patch": String::from_utf8_lossy(&patch) }));
    PaintedText::default()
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
