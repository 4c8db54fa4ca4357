//! The files of a git tree as one flat list, with the version of each.

use std::collections::BTreeMap;

use git2::{Index, IndexEntry, IndexTime, ObjectType, Oid, Repository};

/// One version of a file: its content and its mode, as git records them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileVersion {
    /// The blob with the content.
    pub id: Oid,
    /// [`FILE`], [`EXECUTABLE`] or [`LINK`].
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

/// Files by their paths below the root of a repository: bytes, with slashes between the names.
pub type TreeFiles = BTreeMap<Vec<u8>, FileVersion>;

/// A file that cannot exist beside one at `path`, because one of the two would have to be a
/// directory.
pub fn blocking_file<'f>(files: &'f TreeFiles, path: &[u8]) -> Option<&'f [u8]> {
    let inside = [path, b"/"].concat();
    let first = files.range(inside.clone()..).next().map(|(other, _)| &other[..]);
    let below = first.filter(|other| other.starts_with(&inside));
    below.or_else(|| {
        let above = parent_directories(path).find_map(|directory| files.get_key_value(directory));
        above.map(|(other, _)| &other[..])
    })
}

/// Whether a path belongs to a git repository that somebody has created within the tree. Git tracks
/// nothing of it, in any spelling that a file system may take for `.git`.
pub fn is_git_internal(path: &[u8]) -> bool {
    path.split(|&byte| byte == b'/').any(|name| name.eq_ignore_ascii_case(b".git"))
}

/// The directories that a path lies in, the outermost first.
pub fn parent_directories(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    path.iter().enumerate().filter(|&(_, &byte)| byte == b'/').map(|(end, _)| &path[..end])
}

/// The directory of a path, which is empty at the root, and the name in it.
pub fn split_name(path: &[u8]) -> (&[u8], &[u8]) {
    match path.iter().rposition(|&byte| byte == b'/') {
        Some(slash) => (&path[..slash], &path[slash + 1..]),
        None => (&[], path),
    }
}

/// Reads the files of a tree; there are none without a tree.
pub fn read_tree(repository: &Repository, tree: Option<Oid>) -> Result<TreeFiles, git2::Error> {
    tree.map_or(Ok(TreeFiles::new()), |tree| read_directory(repository, tree, b""))
}

/// Reads the files of a tree, and puts `prefix` before their paths.
pub fn read_directory(
    repository: &Repository,
    tree: Oid,
    prefix: &[u8],
) -> Result<TreeFiles, git2::Error> {
    // They come sorted, so the map is made of the list without a search for each.
    let mut files = Vec::new();
    add_files(&mut files, repository, tree, prefix)?;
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
///
/// # Errors
/// If the repository cannot be written.
pub fn write_tree(repository: &Repository, files: &TreeFiles) -> Result<Oid, git2::Error> {
    let mut index = Index::new()?;
    for (path, &version) in files {
        index.add(&index_entry(path.clone(), version, 0))?;
    }
    index.write_tree_to(repository)
}

/// An index entry that records nothing about the file on disk, so that git reads the file. `stage`
/// is 0, or in a conflict 1 for the ancestor, 2 for the local side and 3 for upstream.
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
