//! Which files are compared line by line, for diffs, merges and blame.

use git2::{Blob, DiffOptions, Error, Oid, Patch, Repository};

use crate::object_header::ObjectHeader;

/// Maximum size of such a file, in bytes.
pub const MAX_TEXT: usize = 4 << 20;
/// Maximum number of lines in such a file. A comparison takes about 150 bytes for each, even an empty one.
pub const MAX_LINES: usize = 200_000;

/// The lines, with their line feeds.
pub fn lines_of(content: &[u8]) -> impl Iterator<Item = &[u8]> {
    content.split_inclusive(|byte| *byte == b'\n')
}

/// Whether a file is within the limits.
pub fn is_comparable(content: &[u8]) -> bool {
    content.len() <= MAX_TEXT && lines_of(content).nth(MAX_LINES).is_none()
}

/// Reads a file if it is within the limits.
pub fn read_comparable(repository: &Repository, id: Oid) -> Result<Option<Blob<'_>>, Error> {
    let (size, _) = repository.odb()?.header(id)?;
    if size > MAX_TEXT {
        return Ok(None);
    }
    let blob = repository.find_blob(id)?;
    Ok(is_comparable(blob.content()).then_some(blob))
}

/// One step of blame. `lines` maps each line of `new` to its line in the blamed version. Returns that mapping for `old`,
/// and calls `added` for each line that `new` added. Both must be [comparable](is_comparable).
pub fn undo(
    old: &[u8],
    new: &[u8],
    lines: &[Option<usize>],
    mut added: impl FnMut(usize),
) -> Result<Vec<Option<usize>>, Error> {
    let mut options = DiffOptions::new();
    let patch =
        Patch::from_buffers(old, None, new, None, Some(options.context_lines(0).force_text(true)))?;
    let mut before = Vec::new();
    let mut done = 0;
    for number in 0..patch.num_hunks() {
        let (hunk, _) = patch.hunk(number)?;
        let count = hunk.new_lines() as usize;
        // In a hunk that only deletes, the start is the preceding line.
        let start = hunk.new_start() as usize - count.min(1);
        before.extend(&lines[done..start]);
        before.extend((0..hunk.old_lines()).map(|_| None));
        for &line in lines[start..start + count].iter().flatten() {
            added(line);
        }
        done = start + count;
    }
    before.extend(&lines[done..]);
    Ok(before)
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn every_line_is_either_added_or_mapped(old in "[ab\n]{0,30}", new in "[ab\n]{0,30}") {
            let new_lines: Vec<&str> = new.lines().collect();
            let lines = Vec::from_iter((0..new_lines.len()).map(Some));
            let mut added = 0;
            let before = undo(old.as_bytes(), new.as_bytes(), &lines, |_| added += 1).unwrap();
            assert_eq!(before.len(), old.lines().count());
            assert_eq!(before.iter().flatten().count() + added, new_lines.len());
            assert!(old.lines().zip(before).all(|(text, line)| line.is_none_or(|line| new_lines[line] == text)));
        }
    }
}
