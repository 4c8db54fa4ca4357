//! The files in which two git trees differ. Unlike libgit2's diff, this reads no directory that is the same in both.

use std::collections::BTreeMap;

use git2::{Error, ObjectType, Oid, Repository, TreeEntry};

use super::tree_files::FileVersion;

/// By path, the version of a file before and after; `None` where there is no file.
pub type Difference = BTreeMap<Vec<u8>, [Option<FileVersion>; 2]>;

/// Compares two trees.
///
/// # Errors
/// If a tree cannot be read.
pub fn difference(repository: &Repository, trees: [Oid; 2]) -> Result<Difference, Error> {
    let mut found = Difference::new();
    compare(&mut found, repository, trees.map(Some), b"")?;
    Ok(found)
}

fn compare(
    found: &mut Difference,
    repository: &Repository,
    trees: [Option<Oid>; 2],
    prefix: &[u8],
) -> Result<(), Error> {
    let [before, after] = trees.map(|id| id.map(|id| repository.find_tree(id)).transpose());
    let trees = [before?, after?];
    let [mut before, mut after] = trees.each_ref().map(|tree| tree.iter().flatten().peekable());
    loop {
        // Entries are sorted, and a file never equals a directory of the same name.
        let pair = match (before.peek(), after.peek()) {
            (Some(old), Some(new)) if old < new => [before.next(), None],
            (Some(old), Some(new)) if old > new => [None, after.next()],
            _ => [before.next(), after.next()],
        };
        let Some(entry) = pair.iter().flatten().next() else { return Ok(()) };
        let of_kind = |kind| pair.each_ref().map(|entry| version(entry.as_ref()?, kind));
        let (files, directories) = (of_kind(ObjectType::Blob), of_kind(ObjectType::Tree));
        if files[0] != files[1] {
            let sides = found.entry([prefix, entry.name_bytes()].concat()).or_default();
            // In a tree that is badly sorted, the two sides of a file are met one after the other.
            *sides = [files[0].or(sides[0]), files[1].or(sides[1])];
        }
        if directories[0] != directories[1] {
            let trees = directories.map(|directory| Some(directory?.id));
            compare(found, repository, trees, &[prefix, entry.name_bytes(), b"/"].concat())?;
        }
    }
}

fn version(entry: &TreeEntry<'_>, kind: ObjectType) -> Option<FileVersion> {
    (entry.kind() == Some(kind))
        .then(|| FileVersion { id: entry.id(), mode: entry.filemode() as u32 })
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::proptest;

    use super::super::tree_files::{EXECUTABLE, FILE, read_tree, write_tree};
    use super::*;

    #[test]
    fn it_is_what_the_lists_of_all_files_differ_in() {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::init_bare(dir.path()).unwrap();
        let odb = repository.odb().unwrap();
        odb.add_new_mempack_backend(i32::MAX).unwrap();
        let versions = [(b"1", FILE), (b"2", FILE), (b"1", EXECUTABLE)]
            .map(|(content, mode)| FileVersion { id: repository.blob(content).unwrap(), mode });
        let tree = |files: Vec<(String, usize)>| {
            let files = files.into_iter().map(|(path, number)| (path.into(), versions[number]));
            write_tree(&repository, &files.collect()).unwrap()
        };
        let files = || vec(("a[-0]?(/a[-0]?){0,2}", 0..versions.len()), 0..12);
        proptest!(|(before in files(), after in files())| {
            let trees = [before, after].map(tree);
            let [old, new] = trees.map(|id| read_tree(&repository, Some(id)).unwrap());
            let sides = |path: &Vec<u8>| (path.clone(), [&old, &new].map(|it| it.get(path).copied()));
            let expected = old.keys().chain(new.keys()).map(sides).filter(|(_, [a, b])| a != b);
            assert_eq!(difference(&repository, trees).unwrap(), expected.collect());
        });
    }
}
