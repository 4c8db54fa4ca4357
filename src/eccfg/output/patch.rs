//! Formats the differences between two trees as git does.

use ecconfigd_base::print::printable;
use ecconfigd_worktree::{Checkout, FileStatus, TreeFiles, write_tree};
use git2::{Delta, DiffFindOptions, DiffFormat, DiffOptions, DiffStatsFormat, Tree};

use super::color::{Colours, Ink};
use crate::Error;

/// The width of a diffstat, in columns.
const SUMMARY_WIDTH: usize = 80;

#[derive(Clone, Copy)]
pub struct PatchStyle {
    pub colours: Colours,
    pub form: PatchForm,
}

/// How much detail a patch shows for each file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum PatchForm {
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
        if self.form != PatchForm::Names {
            diff.find_similar(Some(DiffFindOptions::new().renames(true)))?;
        }
        let mut patch = Vec::new();
        if self.form == PatchForm::Names {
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
        if self.form == PatchForm::Counts {
            if diff.deltas().len() == 0 {
                return Ok(patch);
            }
            let summary = diff.stats()?.to_buf(DiffStatsFormat::FULL, SUMMARY_WIDTH)?;
            patch.extend_from_slice(&summary);
            return Ok(patch);
        }
        diff.print(DiffFormat::Patch, |_, _, line| {
            let (ink, sign) = match line.origin() {
                '+' => (Some(Ink::Added), "+"),
                '-' => (Some(Ink::Removed), "-"),
                ' ' => (None, " "),
                'F' => (Some(Ink::FileHeader), ""),
                'H' => (Some(Ink::Place), ""),
                _ => (None, ""),
            };
            let text = [sign.as_bytes(), line.content()].concat();
            match ink {
                Some(ink) => self.colours.paint(ink, &text, &mut patch),
                None => patch.extend(text),
            }
            true
        })?;
        Ok(patch)
    }
}

/// Colors a patch received from another machine, and replaces its control characters.
pub fn foreign_patch(patch: &str, colours: Colours) -> Vec<u8> {
    let mut shown = Vec::new();
    for line in patch.lines() {
        let parts: Vec<String> =
            line.split('\t').map(|it| printable(it.as_bytes()).to_string()).collect();
        let text = format!("{}\n", parts.join("\t")).into_bytes();
        match text[0] {
            b'+' => colours.paint(Ink::Added, &text, &mut shown),
            b'-' => colours.paint(Ink::Removed, &text, &mut shown),
            b'@' => colours.paint(Ink::Place, &text, &mut shown),
            _ => shown.extend(text),
        }
    }
    shown
}
