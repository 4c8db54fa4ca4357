//! Revisions among the files of a command line, as git and Subversion have them: `eccfg diff 3 5 FILE`, and
//! `3:FILE` or `FILE@3` for one file.

use std::path::{Path, PathBuf};

use crate::history::is_revision;
use crate::path_argument::resolve;
use crate::working_copy::WorkingCopy;

/// Takes what can only be revisions out of `files`, and returns them as a range. What is the name of a file is
/// none.
pub fn take_revisions(working_copy: &WorkingCopy, files: &mut Vec<PathBuf>) -> Option<String> {
    let is_revision = |file: &mut PathBuf| {
        file.to_str().is_some_and(is_revision)
            && !resolve(working_copy, file).is_ok_and(|path| working_copy.exists(&path))
    };
    let revisions: Vec<String> =
        files.extract_if(.., is_revision).map(|file| file.to_string_lossy().into_owned()).collect();
    (!revisions.is_empty()).then(|| revisions.join(":"))
}

/// Splits `3:FILE` and `FILE@3` into the revision and the file.
pub fn split_revision(file: &Path) -> Option<(&str, &Path)> {
    let text = file.to_str()?;
    let before = text.split_once(':');
    let behind = text.rsplit_once('@').map(|(path, revision)| (revision, path));
    let mut found = before.into_iter().chain(behind);
    let (revision, path) = found.find(|(revision, _)| is_revision(revision))?;
    Some((revision, Path::new(path)))
}
