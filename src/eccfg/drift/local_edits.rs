//! Local changes that are not committed, for the reports to the server: others see then that this node is not as its
//! revision says.

use std::fs;
use std::time::Duration;

use git2::Oid;
use serde::{Deserialize, Serialize};

use crate::Error;
use crate::logging::timed;
use crate::printable::printable_beginning;
use crate::working_copy::WorkingCopy;

/// The tree is looked through so often. A node that waits for changes reports less often than that; one that pulls by
/// timer does every minute.
const LOOK_INTERVAL: Duration = Duration::from_secs(300);

/// How many paths are named.
const LISTED: usize = 3;

/// What was found when the tree was looked through last, as it is on disk, in JSON. Versions of eccfg read each
/// other's: names must not change.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
struct LastLook {
    /// The commits that were checked out, one for each checkout.
    commits: Vec<String>,
    /// The first changed paths, and how many more there are; none if nothing was changed.
    edits: Option<String>,
}

/// The first changed paths, and how many more there are. New files that nobody has added are none of them. A change is
/// noticed within five minutes, and its end with the next report.
///
/// # Errors
/// If the tree or a repository cannot be read.
pub fn local_edits(working_copy: &WorkingCopy) -> Result<Option<String>, Error> {
    let heads = working_copy.heads()?;
    let commits: Vec<String> = heads.into_iter().flatten().map(|id: Oid| id.to_string()).collect();
    let file = working_copy.paths.last_look();
    let last = fs::read(&file).ok().and_then(|text| serde_json::from_slice(&text).ok());
    let is_recent = || {
        let modified = fs::metadata(&file).and_then(|metadata| metadata.modified()).ok();
        // A time in the future says nothing.
        modified.and_then(|time| time.elapsed().ok()).is_some_and(|age| age < LOOK_INTERVAL)
    };
    if last == Some(LastLook { commits: commits.clone(), edits: None }) && is_recent() {
        return Ok(None);
    }
    let edits = timed("look for local changes", || find(working_copy))?;
    let look = LastLook { commits, edits };
    let text = serde_json::to_vec(&look).expect("texts can be written as JSON");
    if let Err(error) = fs::write(&file, text) {
        tracing::debug!("{}: {error}", file.display());
    }
    Ok(look.edits)
}

fn find(working_copy: &WorkingCopy) -> Result<Option<String>, Error> {
    let changes = working_copy.tracked_changes()?;
    let paths: Vec<Vec<u8>> = changes.iter().map(|change| working_copy.path_of(change)).collect();
    Ok((!paths.is_empty()).then(|| printable_beginning(&paths, LISTED)))
}
