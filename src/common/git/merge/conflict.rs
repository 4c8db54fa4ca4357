//! Merge conflicts and their markers.

use git2::{Index, IndexConflict, IndexEntry};

use super::MergeSides;
use super::content::MARKER_SIZE;
use crate::tree_files::FileVersion;

/// A file in conflict, with its path and version on each side. The paths differ if it was renamed.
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
    /// Whether a version is too large to be merged by line.
    pub is_too_large: bool,
}

impl MergeConflict {
    pub(super) fn at(path: &[u8], sides: MergeSides) -> Self {
        let [base, local, upstream] =
            sides.versions.map(|version| version.map(|version| (path.to_vec(), version)));
        Self { base, local, upstream, is_directory_on_one_side: false, is_too_large: false }
    }

    /// The path to show to the user.
    pub fn path(&self) -> &[u8] {
        let sides = [&self.local, &self.upstream, &self.base];
        sides.into_iter().flatten().next().map_or(b"", |(path, _)| path)
    }

    /// Describes what each side did.
    pub fn reason(&self) -> &'static str {
        match (&self.base, &self.local, &self.upstream) {
            _ if self.is_directory_on_one_side => "a file on one side, a directory on the other",
            (None, Some(_), Some(_)) => "added both locally and upstream",
            (_, Some(_), Some(_)) if self.is_too_large => {
                "changed both locally and upstream, and too large to merge"
            }
            (_, Some(_), Some(_)) => "changed both locally and upstream",
            (_, Some(_), None) => "changed locally, deleted or renamed upstream",
            (_, None, Some(_)) => "deleted or renamed locally, changed upstream",
            (_, None, None) => "renamed both locally and upstream",
        }
    }

    /// The file's path on each side.
    pub fn paths(&self) -> impl Iterator<Item = &[u8]> {
        let sides = [&self.base, &self.local, &self.upstream];
        sides.into_iter().flatten().map(|(path, _)| &path[..])
    }

    /// Prepends `prefix` to each path.
    pub fn with_prefix(mut self, prefix: &[u8]) -> Self {
        let sides = [&mut self.base, &mut self.local, &mut self.upstream];
        for (path, _) in sides.into_iter().flatten() {
            *path = [prefix, path].concat();
        }
        self
    }
}

/// The conflicts that an index records.
pub fn index_conflicts(index: &Index) -> Result<Vec<MergeConflict>, git2::Error> {
    let side = |entry: Option<IndexEntry>| {
        entry.map(|entry| (entry.path, FileVersion { id: entry.id, mode: entry.mode }))
    };
    let conflict = |entries: IndexConflict| MergeConflict {
        base: side(entries.ancestor),
        local: side(entries.our),
        upstream: side(entries.their),
        is_directory_on_one_side: false,
        is_too_large: false,
    };
    index.conflicts()?.map(|entries| entries.map(conflict)).collect()
}

/// One side of a conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConflictSide {
    /// The local changes.
    Local,
    /// The new revision.
    Upstream,
}

/// The section that a marker line starts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    /// Lines outside of conflicts.
    Common,
    Base,
    Side(ConflictSide),
}

/// Keeps one side of each conflict and removes the markers. Returns `None` if there are no markers.
pub fn take_side(text: &[u8], side: ConflictSide) -> Option<Vec<u8>> {
    // A renamed file may have been merged twice, leaving nested conflicts with longer markers.
    let inner = take_marked(text, side, MARKER_SIZE + 1);
    let outer = take_marked(inner.as_deref().unwrap_or(text), side, MARKER_SIZE);
    outer.or(inner)
}

fn take_marked(text: &[u8], side: ConflictSide, marker_size: u16) -> Option<Vec<u8>> {
    let mut part = Part::Common;
    let mut has_markers = false;
    let mut taken = Vec::new();
    for line in text.split_inclusive(|&byte| byte == b'\n') {
        if let Some(next) = part_after(line, part, marker_size.into()) {
            part = next;
            has_markers = true;
        } else if part == Part::Common || part == Part::Side(side) {
            taken.extend_from_slice(line);
        }
    }
    has_markers.then_some(taken)
}

/// The section that starts after this line, if it is a marker.
fn part_after(line: &[u8], part: Part, marker_size: usize) -> Option<Part> {
    let line = line.trim_ascii_end();
    let (marker, label) = line.split_at_checked(marker_size)?;
    let is_marker = |sign: u8| marker.iter().all(|byte| *byte == sign);
    match label {
        b" local" if is_marker(b'<') => Some(Part::Side(ConflictSide::Local)),
        _ if part == Part::Common => None,
        b" base" if is_marker(b'|') => Some(Part::Base),
        b"" if is_marker(b'=') => Some(Part::Side(ConflictSide::Upstream)),
        b" upstream" if is_marker(b'>') => Some(Part::Common),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn takes_one_side_and_keeps_the_surrounding_lines() {
        let text = b"=======\n1\n<<<<<<< local\n2 here\n||||||| base\n2\n=======\n2 there\n\
                     >>>>>>> upstream\n3\n<<<<<<< local\r\n=======\r\n4\r\n>>>>>>> upstream\r\n";
        let take = |side| String::from_utf8(take_side(text, side).unwrap()).unwrap();
        assert_eq!(take(ConflictSide::Local), "=======\n1\n2 here\n3\n");
        assert_eq!(take(ConflictSide::Upstream), "=======\n1\n2 there\n3\n4\r\n");
        assert_eq!(take_side(b"no markers\n=======\n", ConflictSide::Local), None);
    }

    #[test]
    fn resolves_nested_conflicts() {
        let text =
            b"<<<<<<< local\n<<<<<<<< local\na\n========\nb\n>>>>>>>> upstream\n=======\nc\n\
                     >>>>>>> upstream\n";
        assert_eq!(take_side(text, ConflictSide::Local).unwrap(), b"a\n");
        assert_eq!(take_side(text, ConflictSide::Upstream).unwrap(), b"c\n");
    }
}
