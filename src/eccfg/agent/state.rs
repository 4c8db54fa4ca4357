//! Notes about the commits that a working copy has: a file with their ids, which says nothing of any others.

use std::fs;
use std::path::Path;

use ecconfigd_worktree::WorkingCopy;

use crate::Error;

/// Notes the commits that are checked out.
///
/// # Errors
/// [`Error::File`] if the note cannot be written.
pub fn note(working_copy: &WorkingCopy, file: &Path) -> Result<(), Error> {
    fs::write(file, ids(working_copy)?).map_err(Error::file(file))
}

/// Whether the note is about the commits that are checked out.
///
/// # Errors
/// As [`WorkingCopy::heads`].
pub fn is_noted(working_copy: &WorkingCopy, file: &Path) -> Result<bool, Error> {
    let noted = fs::read_to_string(file).unwrap_or_default();
    Ok(!noted.is_empty() && noted == ids(working_copy)?)
}

/// The commits that are checked out, as a note has them.
///
/// # Errors
/// As [`WorkingCopy::heads`].
pub fn ids(working_copy: &WorkingCopy) -> Result<String, Error> {
    let heads = working_copy.heads()?.into_iter().flatten();
    Ok(heads.map(|id| format!("{id}\n")).collect())
}
