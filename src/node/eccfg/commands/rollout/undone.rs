//! Determines whether later revisions have undone a revision. Revision numbers cannot tell, so this reads the commits.

use ecconfigd_agent::fetch_commit;
use ecconfigd_api::NumberedCommit;
use ecconfigd_client::Remote;
use ecconfigd_git::merge::revision;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::SETTINGS_NAME;
use ecconfigd_worktree::{WorkingCopy, read_tree, revisions};
use git2::{Oid, Repository};

use crate::Error;
use crate::session::Session;

/// Whether `later`, a revision of `subcluster`, has nothing left of the change in `revision`.
pub fn is_undone(
    session: &Session,
    remote: &mut Remote,
    subcluster: &str,
    revision: u64,
    later: NumberedCommit,
) -> Result<bool, Error> {
    let Some(distance @ 1..) = later.revision.checked_sub(revision) else { return Ok(false) };
    let newest = Oid::from(later.commit);
    let check = |repository: &Repository| -> Result<bool, Error> {
        let Some(&commit) = revisions(repository, newest)?.get(distance as usize) else {
            return Ok(false);
        };
        Ok(has_no_effect(repository, commit, newest, subcluster == GLOBAL)?)
    };
    let working_copy = WorkingCopy::open(&session.paths()?)?;
    let mut checkouts = working_copy.iter().flat_map(|working_copy| &working_copy.checkouts);
    if let Some(checkout) = checkouts.find(|checkout| checkout.subcluster == subcluster)
        && fetch_commit(session.agent(), remote, checkout, newest).is_ok()
    {
        return check(&checkout.repository);
    }
    // The working copy belongs to another subcluster, or this user cannot write to it.
    let directory = tempfile::tempdir().map_err(Error::file(&std::env::temp_dir()))?;
    let repository = Repository::init_bare(&directory)?;
    remote.fetch(subcluster, &repository, newest, &[], &mut |_| {})?;
    check(&repository)
}

/// Whether `commit` changed files, and reverting it on top of `newest` would change none. The settings do not count:
/// they are not rolled out, and the commit that ends a freeze undoes the one that started it.
fn has_no_effect(
    repository: &Repository,
    commit: Oid,
    newest: Oid,
    is_global: bool,
) -> Result<bool, git2::Error> {
    let Some(parent) = repository.find_commit(commit)?.parent_ids().next() else {
        return Ok(false);
    };
    let change = [parent, commit].map(Id::from);
    let kept = is_global.then_some(SETTINGS_NAME);
    let is_contained_in = |later: Oid| -> Result<bool, git2::Error> {
        let undone = revision::undo(repository, later.into(), [change], kept, &[])?;
        let files = read_tree(repository, Some(repository.find_commit(later)?.tree_id()))?;
        Ok(!undone.conflicts.is_empty() || undone.files != files)
    };
    Ok(is_contained_in(commit)? && !is_contained_in(newest)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn change_is_undone_only_if_nothing_of_it_is_left() {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::init_bare(&dir).unwrap();
        let author = git2::Signature::now("admin", "admin@localhost").unwrap();
        // Each letter becomes a line of the file.
        let is_undone = |file: &str, versions: [&str; 3]| {
            let mut commits: Vec<Oid> = Vec::new();
            for letters in versions {
                let content: String = letters.chars().flat_map(|letter| [letter, '\n']).collect();
                let mut tree = repository.treebuilder(None).unwrap();
                tree.insert(file, repository.blob(content.as_bytes()).unwrap(), 0o100644).unwrap();
                let tree = repository.find_tree(tree.write().unwrap()).unwrap();
                let parent = commits.last().map(|id| repository.find_commit(*id).unwrap());
                commits.push(
                    repository
                        .commit(None, &author, &author, "", &tree, &Vec::from_iter(&parent))
                        .unwrap(),
                );
            }
            has_no_effect(&repository, commits[1], commits[2], true).unwrap()
        };
        assert!(is_undone("a.conf", ["abcde", "Xbcde", "abcde"]));
        assert!(
            is_undone("a.conf", ["abcde", "Xbcde", "abcdY"]),
            "another change does not hide it"
        );
        assert!(!is_undone("a.conf", ["abcde", "Xbcde", "XbcdY"]));
        assert!(!is_undone("a.conf", ["abcde", "Xbcde", "Ybcde"]), "a fix is not an undo");
        assert!(!is_undone("a.conf", ["abcde", "abcde", "abcdY"]));
        assert!(!is_undone(SETTINGS_NAME, ["abcde", "Xbcde", "abcde"]));
    }
}
