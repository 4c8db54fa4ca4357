//! Files that were changed locally and upstream, so that a person has to decide.

use git2::{Index, IndexConflict, IndexEntry};

use super::super::tree_files::FileVersion;
use super::sides::MergeSides;

/// A file in conflict, with its path and version on each side. Renames give it several paths.
#[derive(Clone, Debug)]
pub struct MergeConflict {
    /// The common ancestor.
    pub base: Option<(Vec<u8>, FileVersion)>,
    /// The local side.
    pub local: Option<(Vec<u8>, FileVersion)>,
    /// The new revision.
    pub upstream: Option<(Vec<u8>, FileVersion)>,
    /// Whether one side has a directory at this path.
    pub is_directory_on_one_side: bool,
}

impl MergeConflict {
    /// The conflict of the file at `path`.
    pub(super) fn at(path: &[u8], sides: MergeSides) -> Self {
        let [base, local, upstream] =
            sides.versions.map(|version| version.map(|version| (path.to_vec(), version)));
        Self { base, local, upstream, is_directory_on_one_side: false }
    }

    /// The path to name to people.
    pub fn path(&self) -> &[u8] {
        let sides = [&self.local, &self.upstream, &self.base];
        sides.into_iter().flatten().next().map_or(b"", |(path, _)| path)
    }

    /// What happened on both sides.
    pub fn reason(&self) -> &'static str {
        match (&self.base, &self.local, &self.upstream) {
            _ if self.is_directory_on_one_side => "a file on one side, a directory on the other",
            (None, Some(_), Some(_)) => "added here and upstream",
            (_, Some(_), Some(_)) => "changed here and upstream",
            (_, Some(_), None) => "changed here, deleted or renamed upstream",
            (_, None, Some(_)) => "deleted or renamed here, changed upstream",
            (_, None, None) => "renamed here and upstream",
        }
    }

    /// The paths of the file on all sides.
    pub fn paths(&self) -> impl Iterator<Item = &[u8]> {
        let sides = [&self.base, &self.local, &self.upstream];
        sides.into_iter().flatten().map(|(path, _)| &path[..])
    }

    /// The same conflict with `prefix` before each path.
    pub fn with_prefix(mut self, prefix: &[u8]) -> Self {
        let sides = [&mut self.base, &mut self.local, &mut self.upstream];
        for (path, _) in sides.into_iter().flatten() {
            *path = [prefix, path].concat();
        }
        self
    }
}

/// The conflicts that a git index records.
pub fn index_conflicts(index: &Index) -> Result<Vec<MergeConflict>, git2::Error> {
    let side = |entry: Option<IndexEntry>| {
        entry.map(|entry| (entry.path, FileVersion { id: entry.id, mode: entry.mode }))
    };
    let conflict = |entries: IndexConflict| MergeConflict {
        base: side(entries.ancestor),
        local: side(entries.our),
        upstream: side(entries.their),
        is_directory_on_one_side: false,
    };
    index.conflicts()?.map(|entries| entries.map(conflict)).collect()
}
