//! What differs between two commits, as git prints it.

use git2::{DiffFormat, DiffOptions, Oid, Repository};

use crate::Error;

/// Maximum number of bytes of a patch, and of a file whose lines are compared.
const MAX_PATCH: usize = 1 << 20;

/// The patch from `base`, which may be zero, to a commit, and whether nothing is left out of it.
pub(crate) fn patch(
    repository: &Repository,
    base: Oid,
    commit: Oid,
) -> Result<(String, bool), Error> {
    let tree = |commit: Oid| repository.find_commit(commit)?.tree();
    let before = (!base.is_zero()).then(|| tree(base)).transpose()?;
    let after = tree(commit)?;
    let mut options = DiffOptions::new();
    options.max_size(MAX_PATCH as i64);
    let diff = repository.diff_tree_to_tree(before.as_ref(), Some(&after), Some(&mut options))?;
    let (mut patch, mut is_whole) = (String::new(), true);
    let printed = diff.print(DiffFormat::Patch, |_, _, line| {
        patch.extend(Some(line.origin()).filter(|sign| "+- ".contains(*sign)));
        patch.push_str(&String::from_utf8_lossy(line.content()));
        is_whole &= line.origin() != 'B';
        patch.len() <= MAX_PATCH
    });
    match patch.len() > MAX_PATCH {
        true => Ok((patch, false)),
        false => Ok(printed.map(|()| (patch, is_whole))?),
    }
}
