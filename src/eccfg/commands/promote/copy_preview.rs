//! Shows what `eccfg subcluster copy` would change.

use ecconfigd_client::{Remote, SubclusterHead};
use ecconfigd_git::merge::revision::secret_name;
use ecconfigd_worktree::{TreeFiles, blocking_file};

use super::{FileChanges, ScratchRepository, common_secrets, same_secrets};
use crate::Error;
use crate::session::Session;

/// Prints the changes that copying the files of `source` over those of `destination` makes, at the revisions in
/// `heads`. Returns whether there are any.
pub fn print(
    session: &Session,
    remote: &mut Remote,
    heads: &[SubclusterHead],
    [source, destination]: [&str; 2],
) -> Result<bool, Error> {
    let mut scratch = ScratchRepository::new()?;
    let from = scratch.fetch(session, remote, heads, (source, "HEAD"))?;
    let (mut copied, mut before) = (scratch.files(from)?, TreeFiles::new());
    let mut replaced = Vec::new();
    if heads.iter().any(|head| head.name == destination && head.commit.is_some()) {
        let onto = scratch.fetch(session, remote, heads, (destination, "HEAD"))?;
        before = scratch.files(onto)?;
        if !common_secrets(&copied, &before).is_empty() {
            let same = same_secrets(remote, [(source, from.commit), (destination, onto.commit)])?;
            copied.retain(|path, _| secret_name(path).is_none_or(|name| !same.contains(name)));
            replaced.extend(copied.keys().filter(|path| secret_name(path).is_some()).cloned());
        }
    }
    // An identical ciphertext changes too if the destination cannot decrypt it.
    for path in replaced {
        if let Some(version) = copied.get_mut(&path) {
            version.id = scratch.repository().blob(b"")?;
        }
    }
    let mut after = before.clone();
    after.retain(|path, _| blocking_file(&copied, path).is_none());
    after.extend(copied);
    if after != before {
        let changes = FileChanges { checkout: &scratch.checkout, before: &before, after: &after };
        changes.preview(session, destination, false)?;
    }
    Ok(after != before)
}

/// Fails if one of these subclusters has changed since `heads`, while the user was reading the preview.
pub fn ensure_unchanged(
    remote: &mut Remote,
    heads: &[SubclusterHead],
    names: [&str; 2],
) -> Result<(), Error> {
    let has_moved = |now: &SubclusterHead| {
        heads.iter().any(|shown| shown.name == now.name && shown.commit != now.commit)
    };
    match remote.subclusters(&names)?.into_iter().find(has_moved) {
        None => Ok(()),
        Some(SubclusterHead { name, .. }) => Err(Error::refused(
            format!(
                "cannot copy: {name} has just received a new revision\nnote: nothing was changed"
            ),
            ["run the command again to see what it would change now"],
        )),
    }
}
