//! Recognises a commit that the server has rebased, when its answer was lost.

use git2::{Commit, FileMode, Oid, Repository};

use super::Error;
use super::history::revisions;

/// The commit and the number of a revision up to `newest` with the author, time, message and changes of `sent`.
pub fn find_rebased(
    repository: &Repository,
    sent: Oid,
    newest: Oid,
) -> Result<Option<(Oid, u64)>, Error> {
    let (sent, all) = (repository.find_commit(sent)?, revisions(repository, newest)?);
    for (index, &id) in
        all.iter().enumerate().take_while(|(_, id)| sent.parent_ids().next() != Some(**id))
    {
        let other = repository.find_commit(id)?;
        if other.author() == sent.author()
            && other.message_bytes() == sent.message_bytes()
            && changes(repository, &other)? == changes(repository, &sent)?
        {
            return Ok(Some((id, (all.len() - index) as u64)));
        }
    }
    Ok(None)
}

fn changes(
    repository: &Repository,
    commit: &Commit<'_>,
) -> Result<Vec<(Vec<u8>, Oid, FileMode)>, Error> {
    let before = commit.parents().next().map(|parent| parent.tree()).transpose()?;
    let diff = repository.diff_tree_to_tree(before.as_ref(), Some(&commit.tree()?), None)?;
    let files = diff.deltas().map(|delta| delta.new_file());
    Ok(files
        .map(|file| (file.path_bytes().unwrap_or_default().to_vec(), file.id(), file.mode()))
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_change_counts_whatever_came_before_and_after() {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::init_bare(&dir).unwrap();
        let who = git2::Signature::now("admin", "admin@localhost").unwrap();
        let add = |parent: Option<Oid>, name: &str| {
            let parent = parent.map(|id| repository.find_commit(id).unwrap());
            let mut tree = repository
                .treebuilder(parent.as_ref().map(|it| it.tree().unwrap()).as_ref())
                .unwrap();
            tree.insert(name, repository.blob(b"").unwrap(), 0o100644).unwrap();
            let tree = repository.find_tree(tree.write().unwrap()).unwrap();
            repository.commit(None, &who, &who, "Same", &tree, &Vec::from_iter(&parent)).unwrap()
        };
        let first = Some(add(None, "a"));
        let (sent, other) = (add(first, "mine"), add(first, "b"));
        assert_eq!(find_rebased(&repository, sent, other).unwrap(), None);
        let rebased = add(Some(other), "mine");
        assert_eq!(
            find_rebased(&repository, sent, add(Some(rebased), "c")).unwrap(),
            Some((rebased, 3))
        );
    }
}
