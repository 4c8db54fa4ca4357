//! Lists the files that differ between two trees.

use ecconfigd_git::diff::PatchEntry;
use git2::{ObjectType, Oid, Repository, Tree, TreeEntry};

use crate::Error;
use crate::objects::tree_walk::differing_entries;

/// The memory that a list of changed paths may take, in bytes. It fits any two commits within the limits of a push, but
/// the branch `running` can be much larger.
const MAX_LIST_BYTES: usize = 16 << 20;

/// Bounds the memory of a list of changed paths.
#[derive(Default)]
pub struct PathBudget {
    spent: usize,
}

impl PathBudget {
    /// Call this before keeping a path.
    ///
    /// # Errors
    /// [`Error::BadPack`] once the list is too large.
    pub fn charge(&mut self, path: &[u8]) -> Result<(), Error> {
        self.spent += size_of::<PatchEntry>() + path.len();
        if self.spent > MAX_LIST_BYTES {
            return Err(Error::BadPack("too many files are changed at once".into()));
        }
        Ok(())
    }
}

/// The paths of all files that differ between two trees, sorted. `None` is an empty tree.
///
/// libgit2's diff reads every subtree. This skips identical subtrees, so its cost depends on the size of the change
/// instead of the size of the repository.
///
/// # Errors
/// If an object cannot be read, or the paths exceed a [`PathBudget`].
pub fn changed_paths(
    repository: &Repository,
    old: Option<Oid>,
    new: Option<Oid>,
) -> Result<Vec<String>, Error> {
    changed_entries(repository, old, new).map(paths_of)
}

/// Like [`changed_paths`], with the exact paths, blobs and modes.
///
/// # Errors
/// If an object cannot be read, or the paths exceed a [`PathBudget`].
pub fn changed_entries(
    repository: &Repository,
    old: Option<Oid>,
    new: Option<Oid>,
) -> Result<Vec<PatchEntry>, Error> {
    let mut comparison =
        Comparison { repository, changed: Vec::new(), budget: PathBudget::default() };
    comparison.trees(old, new, b"")?;
    comparison.changed.sort_unstable();
    Ok(comparison.changed)
}

/// Like [`changed_paths`], for two commits. A zero `old` means the empty tree.
///
/// # Errors
/// If an object cannot be read, or the paths exceed a [`PathBudget`].
pub fn changed_between(repository: &Repository, old: Oid, new: Oid) -> Result<Vec<String>, Error> {
    entries_between(repository, old, new).map(paths_of)
}

/// Like [`changed_between`], with the exact paths, blobs and modes.
///
/// # Errors
/// If an object cannot be read, or the paths exceed a [`PathBudget`].
pub fn entries_between(
    repository: &Repository,
    old: Oid,
    new: Oid,
) -> Result<Vec<PatchEntry>, Error> {
    let tree = |id: Oid| repository.find_commit(id).map(|commit| commit.tree_id());
    let old_tree = if old.is_zero() { None } else { Some(tree(old)?) };
    changed_entries(repository, old_tree, Some(tree(new)?))
}

fn paths_of(entries: Vec<PatchEntry>) -> Vec<String> {
    let mut paths: Vec<String> =
        entries.iter().map(|entry| String::from_utf8_lossy(&entry.path).into_owned()).collect();
    paths.sort_unstable();
    paths
}

struct Comparison<'r> {
    repository: &'r Repository,
    changed: Vec<PatchEntry>,
    budget: PathBudget,
}

impl Comparison<'_> {
    fn trees(&mut self, old: Option<Oid>, new: Option<Oid>, dir: &[u8]) -> Result<(), Error> {
        if old == new {
            return Ok(());
        }
        let read = |id: Option<Oid>| id.map(|id| self.repository.find_tree(id)).transpose();
        let old = read(old)?;
        let new = read(new)?;
        for entry in new.iter().flat_map(|new| differing_entries(new, old.as_ref())) {
            let before = old.as_ref().and_then(|old| old.get_name_bytes(entry.name_bytes()));
            self.entries(before.as_ref(), Some(&entry), dir)?;
        }
        for entry in old.iter().flat_map(|old| differing_entries(old, new.as_ref())) {
            let still_exists = |new: &Tree<'_>| new.get_name_bytes(entry.name_bytes()).is_some();
            if !new.as_ref().is_some_and(still_exists) {
                self.entries(Some(&entry), None, dir)?;
            }
        }
        Ok(())
    }

    /// Compares two entries that have the same name in the directory `dir`.
    fn entries(
        &mut self,
        old: Option<&TreeEntry<'_>>,
        new: Option<&TreeEntry<'_>>,
        dir: &[u8],
    ) -> Result<(), Error> {
        let id_and_mode = |entry: &TreeEntry<'_>| (entry.id(), entry.filemode());
        if old.map(id_and_mode) == new.map(id_and_mode) {
            return Ok(());
        }
        let Some(either) = new.or(old) else { return Ok(()) };
        let path = [dir, either.name_bytes()].concat();
        self.budget.charge(&path)?;

        // A name can be a directory on one side and a file on the other, so both kinds are compared.
        let is_tree = |entry: &&TreeEntry<'_>| entry.kind() == Some(ObjectType::Tree);
        let tree = |entry: Option<&TreeEntry<'_>>| entry.filter(is_tree).map(TreeEntry::id);
        self.trees(tree(old), tree(new), &[&path[..], b"/"].concat())?;
        let [old, new] = [old, new].map(|entry| {
            let file = entry.filter(|entry| !is_tree(entry));
            file.map(|file| (file.id().into(), file.filemode() as u32))
        });
        if old.is_some() || new.is_some() {
            self.changed.push(PatchEntry { path, old, new });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use git2::FileMode;
    use git2::build::TreeUpdateBuilder;

    use super::*;

    #[test]
    fn shared_trees_cannot_expand_without_bound() {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::init_bare(dir.path()).unwrap();
        let mut builder = repository.treebuilder(None).unwrap();
        builder.insert("file", repository.blob(b"").unwrap(), FileMode::Blob.into()).unwrap();
        let mut tree = builder.write().unwrap();
        for _ in 0..15 {
            for letter in ["a", "b"] {
                builder.insert(letter.repeat(60), tree, FileMode::Tree.into()).unwrap();
            }
            tree = builder.write().unwrap();
        }
        assert!(matches!(changed_paths(&repository, Some(tree), None), Err(Error::BadPack(_))));
    }

    #[test]
    fn changed_paths_match_the_libgit2_diff() {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::init_bare(dir.path()).unwrap();
        let blob = |content: &str| repository.blob(content.as_bytes()).unwrap();
        let one = blob("one");
        let two = blob("two");
        let tree = |files: &[(&str, Oid, FileMode)]| {
            let empty =
                repository.find_tree(repository.treebuilder(None).unwrap().write().unwrap());
            let mut update = TreeUpdateBuilder::new();
            for (path, id, mode) in files {
                update.upsert(*path, *id, *mode).unwrap();
            }
            update.create_updated(&repository, &empty.unwrap()).unwrap()
        };
        let file = FileMode::Blob;
        let program = FileMode::BlobExecutable;
        let trees = [
            tree(&[]),
            tree(&[("a", one, file), ("d/b", one, file), ("same/x", one, file)]),
            tree(&[("a", one, program), ("d/b", two, file), ("same/x", one, file)]),
            tree(&[("a.b", one, file), ("a/c", one, file), ("d", one, file), ("e/f/g", two, file)]),
        ];
        for (old, new) in trees.iter().flat_map(|old| trees.iter().map(move |new| (*old, *new))) {
            let of = |id| repository.find_tree(id).unwrap();
            let diff = repository.diff_tree_to_tree(Some(&of(old)), Some(&of(new)), None).unwrap();
            let paths = diff.deltas().map(|d| d.new_file().path().unwrap().to_owned());
            let mut expected: Vec<_> = paths.map(|p| p.to_str().unwrap().to_owned()).collect();
            expected.sort();
            assert_eq!(changed_paths(&repository, Some(old), Some(new)).unwrap(), expected);
        }
        assert_eq!(changed_paths(&repository, None, Some(trees[3])).unwrap().len(), 4);
    }
}
