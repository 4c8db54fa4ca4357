//! File history and blame.

use std::time::{Duration, Instant};

use git2::{DiffOptions, Patch};

use super::files::{content, object_at};
use crate::{Error, Subcluster};

/// A search that exceeds this limit returns partial results.
pub const TIME_LIMIT: Duration = Duration::from_secs(1);

/// Returns up to `count` revisions that changed a path, searching backward from `newest`. Also returns the revision to
/// continue from, or 0 if the search is complete. Blocks.
///
/// # Errors
/// [`Error::NotFound`] if the revision does not exist.
pub fn history(
    subcluster: &Subcluster,
    newest: u64,
    path: &str,
    count: usize,
) -> Result<(Vec<u64>, u64), Error> {
    let started = Instant::now();
    subcluster.read(|repository| {
        let (mut found, mut revision) = (Vec::new(), newest);
        let mut object = object_at(subcluster, repository, revision, path)?;
        while revision > 0 && found.len() < count && started.elapsed() < TIME_LIMIT {
            let before = object_at(subcluster, repository, revision - 1, path)?;
            found.extend((before != object || path.is_empty()).then_some(revision));
            (object, revision) = (before, revision - 1);
        }
        Ok((found, revision))
    })
}

/// The revision that last changed each line of a file, or `None` if the time limit was reached first. Blocks.
///
/// # Errors
/// [`Error::NotFound`] if the revision does not exist.
pub fn blame(subcluster: &Subcluster, newest: u64, path: &str) -> Result<Vec<Option<u64>>, Error> {
    let (started, mut next) = (Instant::now(), newest);
    let mut file = content(subcluster, newest, path)?;
    let mut blamed = vec![None; file.text().lines().count()];
    // Maps each line of the current version to its line in the newest version.
    let mut lines: Vec<Option<usize>> = (0..blamed.len()).map(Some).collect();
    while blamed.contains(&None) && started.elapsed() < TIME_LIMIT {
        let Some(revision) = history(subcluster, next, path, 1)?.0.pop() else { break };
        let before = content(subcluster, revision - 1, path)?;
        lines = undo(before.text(), file.text(), &lines, |line| blamed[line] = Some(revision))?;
        (file, next) = (before, revision - 1);
    }
    Ok(blamed)
}

/// Translates the line mapping from `new` to `old`, and calls `added` for each line that `new` added.
fn undo(
    old: &str,
    new: &str,
    lines: &[Option<usize>],
    mut added: impl FnMut(usize),
) -> Result<Vec<Option<usize>>, Error> {
    let mut options = DiffOptions::new();
    let patch = Patch::from_buffers(
        old.as_bytes(),
        None,
        new.as_bytes(),
        None,
        Some(options.context_lines(0).force_text(true)),
    )?;
    let (mut before, mut done) = (Vec::new(), 0);
    for number in 0..patch.num_hunks() {
        let (hunk, _) = patch.hunk(number)?;
        let count = hunk.new_lines() as usize;
        // In a hunk that only deletes, the start is the preceding line.
        let start = hunk.new_start() as usize - count.min(1);
        before.extend(&lines[done..start]);
        before.extend((0..hunk.old_lines()).map(|_| None));
        lines[start..start + count].iter().flatten().for_each(|line| added(*line));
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
            let (lines, mut added) = (Vec::from_iter((0..new_lines.len()).map(Some)), 0);
            let before = undo(&old, &new, &lines, |_| added += 1).unwrap();
            assert_eq!(before.len(), old.lines().count());
            assert_eq!(before.iter().flatten().count() + added, new_lines.len());
            assert!(old.lines().zip(before).all(|(text, line)| line.is_none_or(|line| new_lines[line] == text)));
        }
    }
}
