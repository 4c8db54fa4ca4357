//! Files with their content and mode, in memory, on disk and in git.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use git2::{Oid, Repository, TreeWalkMode, TreeWalkResult};

pub type Tree = BTreeMap<String, File>;

#[derive(Clone, PartialEq, Eq)]
pub struct File {
    pub mode: u32,
    pub content: Vec<u8>,
}

pub const PLAIN: u32 = 0o100644;
pub const EXECUTABLE: u32 = 0o100755;
pub const LINK: u32 = 0o120000;

impl std::fmt::Debug for File {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let id = Oid::hash_object(git2::ObjectType::Blob, &self.content).unwrap().to_string();
        let text = self.content.escape_ascii().to_string();
        let middle = text.len().saturating_sub(60);
        match middle {
            0 => write!(f, "{:o} {} {text}", self.mode, &id[..8]),
            _ => write!(f, "{:o} {} {}...", self.mode, &id[..8], &text[..60]),
        }
    }
}

/// Inserts a file, and removes any that cannot coexist with it.
pub fn insert_file(tree: &mut Tree, path: &str, file: File) {
    tree.retain(|other, _| !is_above(other, path) && !is_above(path, other));
    tree.insert(path.to_owned(), file);
}

/// Whether `path` is inside `directory`.
pub fn is_above(directory: &str, path: &str) -> bool {
    path.strip_prefix(directory).is_some_and(|rest| rest.starts_with('/'))
}

/// Whether the tree has a file that cannot coexist with one at `path`.
pub fn obstructs(tree: &Tree, path: &str) -> bool {
    tree.keys().any(|other| is_above(other, path) || is_above(path, other))
}

/// The files of a git tree.
pub fn of_git(repository: &Repository, id: &str) -> Tree {
    let mut files = Tree::new();
    let tree = repository.find_tree(Oid::from_str(id).unwrap()).unwrap();
    tree.walk(TreeWalkMode::PreOrder, |directory, entry| {
        if let Ok(blob) = repository.find_blob(entry.id()) {
            let path = format!("{directory}{}", entry.name().unwrap());
            let mode = entry.filemode() as u32;
            let content = blob.content().to_owned();
            files.insert(path, File { mode, content });
        }
        TreeWalkResult::Ok
    })
    .unwrap();
    files
}

/// The files on disk, without git's own.
pub fn on_disk(top: &Path) -> Tree {
    let mut files = Tree::new();
    add(&mut files, top, "");
    files
}

fn add(files: &mut Tree, directory: &Path, prefix: &str) {
    for entry in fs::read_dir(directory).unwrap() {
        let entry = entry.unwrap();
        let path = format!("{prefix}{}", entry.file_name().into_string().unwrap());
        let metadata = entry.metadata().unwrap();
        if metadata.is_dir() && path != "global" {
            add(files, &entry.path(), &format!("{path}/"));
        } else if !metadata.is_dir() && path != ".git" {
            let executes = metadata.permissions().mode() & 0o100 != 0;
            let (mode, content) = if metadata.is_symlink() {
                let target = fs::read_link(entry.path()).unwrap();
                (LINK, target.as_os_str().as_bytes().to_owned())
            } else {
                let mode = if executes { EXECUTABLE } else { PLAIN };
                (mode, fs::read(entry.path()).unwrap())
            };
            files.insert(path, File { mode, content });
        }
    }
}

/// Edits the files on disk from `before` to `after`, as a user would.
pub fn edit(top: &Path, before: &Tree, after: &Tree) {
    for path in before.keys().filter(|path| !after.contains_key(*path)) {
        fs::remove_file(top.join(path)).unwrap();
        let above = Path::new(path).ancestors().skip(1).filter(|path| *path != Path::new(""));
        above.take_while(|directory| fs::remove_dir(top.join(directory)).is_ok()).for_each(drop);
    }
    for (path, file) in after {
        let existing = before.get(path);
        if existing != Some(file) {
            write(&top.join(path), existing.map(|file| file.mode), file);
        }
    }
}

fn write(path: &Path, existing: Option<u32>, file: &File) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    if existing == Some(LINK) || existing.is_some() && file.mode == LINK {
        fs::remove_file(path).unwrap();
    }
    if file.mode == LINK {
        return symlink(OsStr::from_bytes(&file.content), path).unwrap();
    }
    fs::write(path, &file.content).unwrap();
    let mode = file.mode & 0o777;
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}
