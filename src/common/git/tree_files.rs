//! Reads git trees as flat file lists, writes them, and compares them.

use std::collections::BTreeMap;

use git2::{Error, Index, IndexEntry, IndexTime, ObjectType, Oid, Repository, TreeEntry};

/// One version of a file: its content and its mode, as git records them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileVersion {
    /// The blob with the content.
    pub id: Oid,
    /// [`FILE`], `EXECUTABLE` or [`LINK`].
    pub mode: u32,
}

impl FileVersion {
    /// Whether this is a symbolic link.
    pub fn is_link(self) -> bool {
        self.mode == LINK
    }
}

/// The git mode of a regular file.
pub const FILE: u32 = 0o100644;
/// The git mode of a regular file that its owner may execute.
pub const EXECUTABLE: u32 = 0o100755;
/// The git mode of a symbolic link.
pub const LINK: u32 = 0o120000;
/// The git mode of a directory.
pub const DIRECTORY: u32 = 0o040000;

/// Files by slash-separated path, relative to the repository root.
pub type TreeFiles = BTreeMap<Vec<u8>, FileVersion>;

/// A file that cannot coexist with one at `path`, because one of them would have to be a directory.
pub fn blocking_file<'f>(files: &'f TreeFiles, path: &[u8]) -> Option<&'f [u8]> {
    let inside = [path, b"/"].concat();
    let first = files.range(inside.clone()..).next().map(|(other, _)| &other[..]);
    let below = first.filter(|other| other.starts_with(&inside));
    below.or_else(|| {
        let above = parent_directories(path).find_map(|directory| files.get_key_value(directory));
        above.map(|(other, _)| &other[..])
    })
}

/// Whether a path is inside a nested `.git`, which git never tracks. Ignores case, as some file systems do.
pub fn is_git_internal(path: &[u8]) -> bool {
    path.split(|&byte| byte == b'/').any(|name| name.eq_ignore_ascii_case(b".git"))
}

/// A path's parent directories, outermost first.
pub fn parent_directories(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    path.iter().enumerate().filter(|&(_, &byte)| byte == b'/').map(|(end, _)| &path[..end])
}

/// Splits a path into its directory (empty at the root) and file name.
pub fn split_name(path: &[u8]) -> (&[u8], &[u8]) {
    match path.iter().rposition(|&byte| byte == b'/') {
        Some(slash) => (&path[..slash], &path[slash + 1..]),
        None => (&[], path),
    }
}

/// Reads the files in a tree. The result is empty if `tree` is `None`.
pub fn read_tree(repository: &Repository, tree: Option<Oid>) -> Result<TreeFiles, git2::Error> {
    let Some(tree) = tree else { return Ok(TreeFiles::new()) };
    // The entries are sorted, so collecting them is faster than inserting each one.
    let mut files = Vec::new();
    add_files(&mut files, repository, tree, b"")?;
    Ok(files.into_iter().collect())
}

fn add_files(
    files: &mut Vec<(Vec<u8>, FileVersion)>,
    repository: &Repository,
    tree: Oid,
    prefix: &[u8],
) -> Result<(), git2::Error> {
    for entry in repository.find_tree(tree)?.iter() {
        let path = [prefix, entry.name_bytes()].concat();
        match entry.kind() {
            Some(ObjectType::Tree) => {
                add_files(files, repository, entry.id(), &[&path[..], b"/"].concat())?;
            }
            Some(ObjectType::Blob) => {
                files.push((path, FileVersion { id: entry.id(), mode: entry.filemode() as u32 }));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Writes a tree with these files into the repository.
pub fn write_tree(repository: &Repository, files: &TreeFiles) -> Result<Oid, git2::Error> {
    let mut index = Index::new()?;
    for (path, &version) in files {
        index.add(&index_entry(path.clone(), version, 0))?;
    }
    index.write_tree_to(repository)
}

/// An index entry without stat data, which forces git to read the file. `stage` is 0, or in a conflict 1 for the
/// ancestor, 2 for the local side and 3 for upstream.
pub fn index_entry(path: Vec<u8>, version: FileVersion, stage: u16) -> IndexEntry {
    const STAGE_SHIFT: u16 = 12;
    let never = IndexTime::new(0, 0);
    IndexEntry {
        ctime: never,
        mtime: never,
        dev: 0,
        ino: 0,
        mode: version.mode,
        uid: 0,
        gid: 0,
        file_size: 0,
        id: version.id,
        flags: stage << STAGE_SHIFT,
        flags_extended: 0,
        path,
    }
}

/// How a file differs between two trees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FileDifference {
    /// `None` if the file was added.
    pub before: Option<FileVersion>,
    /// `None` if the file was deleted.
    pub after: Option<FileVersion>,
}

/// The changed files by path.
pub type Difference = BTreeMap<Vec<u8>, FileDifference>;

/// Compares two trees. Unlike libgit2's diff, this skips subtrees that are identical.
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
        let [old_file, new_file] = of_kind(ObjectType::Blob);
        if old_file != new_file {
            let file = found.entry([prefix, entry.name_bytes()].concat()).or_default();
            // In an incorrectly sorted tree, the two sides of a file are visited separately.
            file.before = old_file.or(file.before);
            file.after = new_file.or(file.after);
        }

        let [old_directory, new_directory] = of_kind(ObjectType::Tree);
        if old_directory != new_directory {
            let trees = [old_directory, new_directory].map(|directory| Some(directory?.id));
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

    use super::*;
    use super::{EXECUTABLE, FILE, read_tree, write_tree};

    #[test]
    fn difference_matches_a_comparison_of_full_listings() {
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
            let sides = |path: &Vec<u8>| {
                let file = FileDifference { before: old.get(path).copied(), after: new.get(path).copied() };
                (path.clone(), file)
            };
            let expected = old.keys().chain(new.keys()).map(sides).filter(|(_, file)| file.before != file.after);
            assert_eq!(difference(&repository, trees).unwrap(), expected.collect());
        });
    }
}
