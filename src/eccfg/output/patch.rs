//! Formats the differences between two trees as git does.

use ecconfigd_base::print::printable;
use ecconfigd_worktree::{Checkout, FileStatus, TreeFiles, write_tree};
use git2::{Delta, DiffFindOptions, DiffFormat, DiffOptions, DiffStatsFormat, Tree};

use super::color::{Colors, Highlight};
use crate::Error;

/// The width of a diffstat, in columns.
const SUMMARY_WIDTH: usize = 80;

#[derive(Clone, Copy)]
pub struct PatchStyle {
    pub colors: Colors,
    pub format: PatchFormat,
}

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

impl PatchStyle {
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
    ) -> Result<Vec<u8>, Error> {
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
    ) -> Result<Vec<u8>, Error> {
        let mut options = DiffOptions::new();
        let prefix = checkout.prefix;
        options.old_prefix(format!("a/{prefix}")).new_prefix(format!("b/{prefix}"));
        if !path.is_empty() {
            options.pathspec(path).disable_pathspec_match(true);
        }
        let repository = &checkout.repository;
        let mut diff = repository.diff_tree_to_tree(before, after, Some(&mut options))?;
        if self.format != PatchFormat::Names {
            diff.find_similar(Some(DiffFindOptions::new().renames(true)))?;
        }
        let mut patch = Vec::new();
        if self.format == PatchFormat::Names {
            for delta in diff.deltas() {
                let status = match delta.status() {
                    Delta::Added => FileStatus::Added,
                    Delta::Deleted => FileStatus::Deleted,
                    _ => FileStatus::Modified,
                };
                let path = delta.new_file().path_bytes().unwrap_or_default();
                let path = checkout.tree_path(path);
                patch.extend(format!("{status}    {}\n", printable(&path)).bytes());
            }
            return Ok(patch);
        }
        if self.format == PatchFormat::Counts {
            if diff.deltas().len() == 0 {
                return Ok(patch);
            }
            let summary = diff.stats()?.to_buf(DiffStatsFormat::FULL, SUMMARY_WIDTH)?;
            patch.extend_from_slice(&summary);
            return Ok(patch);
        }
        diff.print(DiffFormat::Patch, |_, _, line| {
            let (highlight, sign) = match line.origin() {
                '+' => (Some(Highlight::Added), "+"),
                '-' => (Some(Highlight::Removed), "-"),
                ' ' => (None, " "),
                'F' => (Some(Highlight::FileHeader), ""),
                'H' => (Some(Highlight::HunkHeader), ""),
                _ => (None, ""),
            };
            let text = [sign.as_bytes(), line.content()].concat();
            match highlight {
                Some(highlight) => self.colors.paint(highlight, &text, &mut patch),
                None => patch.extend(text),
            }
            true
        })?;
        Ok(patch)
    }
}

/// Colors a patch received from another machine, and replaces its control characters.
pub fn remote_patch(patch: &str, colors: Colors) -> Vec<u8> {
    let mut shown = Vec::new();
    for line in patch.lines() {
        let parts: Vec<String> =
            line.split('\t').map(|part| printable(part.as_bytes()).to_string()).collect();
        let text = format!("{}\n", parts.join("\t")).into_bytes();
        match text[0] {
            b'+' => colors.paint(Highlight::Added, &text, &mut shown),
            b'-' => colors.paint(Highlight::Removed, &text, &mut shown),
            b'@' => colors.paint(Highlight::HunkHeader, &text, &mut shown),
            _ => shown.extend(text),
        }
    }
    shown
}
