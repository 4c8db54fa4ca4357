//! Rules for tree entries, which ensure that nodes can check them out. libgit2's indexer checks none of this. For git's
//! own rules, see `fsck_tree` in fsck.c.

use std::collections::HashSet;

use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::name_obstacle;
use ecconfigd_repository::Error;
use git2::{ObjectType, Odb, Oid, Repository, Tree, TreeEntry};

const DIRECTORY: i32 = 0o040000;
const FILE: i32 = 0o100644;
const EXECUTABLE: i32 = 0o100755;
const SUBMODULE: i32 = 0o160000;
pub(super) const LINK: i32 = 0o120000;

/// Checks each new tree.
pub(super) struct TreeRules<'a> {
    odb: Odb<'a>,
    empty_tree: Oid,
}

impl<'a> TreeRules<'a> {
    pub(super) fn new(repository: &'a Repository) -> Result<Self, Error> {
        Ok(Self { odb: repository.odb()?, empty_tree: Oid::hash_object(ObjectType::Tree, &[])? })
    }

    /// Rejects zero-padded modes (`zeroPaddedFilemode` in git fsck), which give the same directory a different ID.
    /// libgit2 strips the zeros, so only the size of the tree reveals them.
    fn check_no_padding(&self, tree: &Tree<'_>, path: &[u8]) -> Result<(), Error> {
        let sizes = tree.iter().map(|entry| {
            let mode = format!("{:o} ", entry.filemode_raw());
            mode.len() + entry.name_bytes().len() + b"\0".len() + Id::ZERO.as_bytes().len()
        });
        if self.odb.header(tree.id())?.0 == sizes.sum::<usize>() {
            Ok(())
        } else {
            Err(reject_path(path, "contains zero-padded file modes"))
        }
    }

    /// Checks the directory `path`, which is empty for the root.
    pub(super) fn check(&self, tree: &Tree<'_>, path: &[u8]) -> Result<(), Error> {
        let mut last = Vec::new();
        // A file and a directory with the same name need not be adjacent.
        let mut names = HashSet::new();
        for entry in tree.iter() {
            let name = entry.name_bytes();
            let path = join(path, entry.name_bytes());
            if let Some(reason) = name_obstacle(name, &path) {
                return Err(reject_path(&path, reason));
            }
            check_mode(&entry, &path)?;
            // Rules and quotas go by files, so a directory without any would evade them. Git never creates one.
            if entry.id() == self.empty_tree {
                return Err(reject_path(&path, "is an empty directory"));
            }
            let key = sort_key(&entry);
            if last >= key || !names.insert(name.to_owned()) {
                return Err(reject_path(&path, "is a duplicate or unsorted tree entry"));
            }
            last = key;
        }
        self.check_no_padding(tree, path)
    }
}

fn join(dir: &[u8], name: &[u8]) -> Vec<u8> {
    match dir {
        [] => name.to_owned(),
        _ => [dir, b"/", name].concat(),
    }
}

/// Git sorts a directory as if its name ended in a slash.
fn sort_key(entry: &TreeEntry<'_>) -> Vec<u8> {
    let mut key = entry.name_bytes().to_owned();
    if entry.filemode_raw() == DIRECTORY {
        key.push(b'/');
    }
    key
}

fn check_mode(entry: &TreeEntry<'_>, path: &[u8]) -> Result<(), Error> {
    match entry.filemode_raw() {
        DIRECTORY | FILE | EXECUTABLE | LINK => Ok(()),
        SUBMODULE => Err(reject_path(path, "is a submodule, which is not supported")),
        mode => Err(reject_path(path, &format!("has invalid file mode {mode:o}"))),
    }
}

/// `reason` is a phrase that follows the quoted path.
pub(super) fn reject_path(path: &[u8], reason: &str) -> Error {
    const MAX_SHOWN: usize = 120;
    let shown = &path[..path.len().min(MAX_SHOWN)];
    Error::BadPack(format!("\"{}\" {reason}", shown.escape_ascii()))
}
