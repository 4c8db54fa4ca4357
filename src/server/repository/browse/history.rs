//! File history and blame.

use std::time::{Duration, Instant};

use ecconfigd_git::lines::undo;

use super::files::{BrowsedPath, content, object_at};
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
        let mut found = Vec::new();
        let mut revision = newest;
        let mut object = object_at(subcluster, repository, revision, path)?;
        while revision > 0 && found.len() < count && started.elapsed() < TIME_LIMIT {
            let before = object_at(subcluster, repository, revision - 1, path)?;
            if before != object || path.is_empty() {
                found.push(revision);
            }
            object = before;
            revision -= 1;
        }
        Ok((found, revision))
    })
}

/// The revision that last changed each line of a file, or `None` if the time limit or a version that cannot be
/// compared was reached first. Blocks.
///
/// # Errors
/// [`Error::NotFound`] if the revision does not exist.
pub fn blame(subcluster: &Subcluster, newest: u64, path: &str) -> Result<Vec<Option<u64>>, Error> {
    let started = Instant::now();
    let mut next = newest;
    let mut file = content(subcluster, newest, path)?;
    let mut blamed = vec![None; file.text().lines().count()];
    // Maps each line of the current version to its line in the newest version.
    let mut lines: Vec<Option<usize>> = (0..blamed.len()).map(Some).collect();
    while blamed.contains(&None) && started.elapsed() < TIME_LIMIT {
        let (changes, _) = history(subcluster, next, path, 1)?;
        let Some(&revision) = changes.first() else { break };
        let before = content(subcluster, revision - 1, path)?;
        if matches!(before, BrowsedPath::Opaque(..)) {
            break;
        }
        lines = undo(before.text().as_bytes(), file.text().as_bytes(), &lines, |line| {
            blamed[line] = Some(revision)
        })?;
        file = before;
        next = revision - 1;
    }
    Ok(blamed)
}
