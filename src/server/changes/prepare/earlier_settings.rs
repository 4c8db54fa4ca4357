//! Puts an earlier version of the settings file back.

use ecconfigd_base::message::Message;
use ecconfigd_git::protocol::Id;
use ecconfigd_settings::{SETTINGS_FILE, SETTINGS_NAME};
use git2::{Oid, Repository, Tree};

use super::Error;
use crate::settings::settings_at;

/// The tree `base` with the settings file of this commit, or without one if the commit has none.
pub(super) fn tree_with_settings_of(
    repository: &Repository,
    base: &Tree<'_>,
    commit: Id,
) -> Result<Oid, Error> {
    // With an invalid file, the last valid version applies, which is the one that is to be replaced.
    if settings_at(repository, commit)?.problem.is_some() {
        let message = Message::new(format!("{SETTINGS_FILE} is invalid in that revision"));
        return Err(Error::Inapplicable(message.note("nothing was changed")));
    }
    let earlier = repository.find_commit(commit.into())?.tree()?;
    let mut tree = repository.treebuilder(Some(base))?;
    tree.filter(|entry| entry.name_bytes() != SETTINGS_NAME.as_bytes())?;
    if let Some(file) = earlier.get_name(SETTINGS_NAME) {
        tree.insert(SETTINGS_NAME, file.id(), file.filemode())?;
    }
    Ok(tree.write()?)
}
