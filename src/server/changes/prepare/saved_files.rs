//! Commits the files that nodes save to the `running` branch, batching many into one commit.

use std::path::Path;
use std::sync::Arc;

use ecconfigd_git::protocol::Id;
use ecconfigd_repository::{Author, RUNNING, RefUpdate, Subcluster, new_objects, signature};
use git2::build::TreeUpdateBuilder;
use git2::{FileMode, ObjectType, Oid, Repository, Tree, TreeEntry};

use super::Error;
use crate::PreparedChange;

/// A file uploaded by a node.
pub struct SavedFile {
    /// The name of the node.
    pub node: String,
    /// The path on the branch, starting with the node's directory.
    pub path: String,
    /// The content.
    pub content: Vec<u8>,
    /// Why the file was saved, for the commit message. Usually empty.
    pub reason: String,
}

/// A commit of saved files.
pub struct PreparedSave {
    /// The update of the `running` branch.
    pub change: PreparedChange,
    /// The new commit.
    pub commit: Id,
    /// The indexes of the files that the commit changes. Nodes also send unchanged ones.
    pub changed: Vec<usize>,
}

/// Prepares a commit that adds these files to the `running` branch. Returns `None` if they are unchanged. A large pack
/// is spooled to `spool_dir`.
///
/// # Errors
/// [`InConflict`](ecconfigd_repository::Error::InConflict) if the subcluster is in CONFLICT, [`Error::Inapplicable`] if
/// a file would replace a directory, or another error if an object cannot be read or written.
pub fn saved_files(
    subcluster: &Subcluster,
    files: &[Arc<SavedFile>],
    author: &Author,
    spool_dir: &Path,
) -> Result<Option<PreparedSave>, Error> {
    subcluster.check_not_in_conflict()?;
    let parent = subcluster.snapshot().branch("running").map(|branch| Oid::from(branch.target));
    let repository = new_objects::in_memory(Repository::open_bare(subcluster.path())?)?;
    let Some((commit, changed)) = write_commit(&repository, parent, files, author)? else {
        return Ok(None);
    };
    let quarantine = new_objects::quarantine(subcluster, &repository, commit, parent, spool_dir)?;
    let old = parent.map_or(Id::ZERO, Id::from);
    let running = RefUpdate { name: RUNNING.into(), old, new: commit.into() };
    let change = PreparedChange::new(vec![running], quarantine);
    Ok(Some(PreparedSave { change, commit: commit.into(), changed }))
}

/// Returns the commit and [`PreparedSave::changed`].
fn write_commit(
    repository: &Repository,
    parent: Option<Oid>,
    files: &[Arc<SavedFile>],
    author: &Author,
) -> Result<Option<(Oid, Vec<usize>)>, Error> {
    let parent = parent.map(|id| repository.find_commit(id)).transpose()?;
    let before = match &parent {
        Some(parent) => parent.tree()?,
        None => repository.find_tree(repository.treebuilder(None)?.write()?)?,
    };
    let mut update = TreeUpdateBuilder::new();
    let mut changed = Vec::new();
    for (index, file) in files.iter().enumerate() {
        let blob = repository.blob(&file.content)?;
        update.upsert(&*file.path, blob, FileMode::Blob)?;
        let is_same =
            |old: TreeEntry<'_>| old.id() == blob && old.filemode() == i32::from(FileMode::Blob);
        if !before.get_path(Path::new(&file.path)).is_ok_and(is_same) {
            changed.push(index);
        }
    }
    let base = without_node_files(repository, &before, files)?;
    let tree = update.create_updated(repository, &base).map_err(|error| {
        Error::Inapplicable(
            format!("cannot replace a directory with a file: {}", error.message()).into(),
        )
    })?;
    if tree == before.id() {
        return Ok(None);
    }
    let who = signature(author)?;
    let tree = repository.find_tree(tree)?;
    let parents = Vec::from_iter(&parent);
    let commit = repository.commit(None, &who, &who, &message(files), &tree, &parents)?;
    Ok(Some((commit, changed)))
}

/// Removes files that conflict with these nodes' directories. An imported history may store a running configuration in
/// the file `NODE`.
fn without_node_files<'r>(
    repository: &'r Repository,
    tree: &Tree<'r>,
    files: &[Arc<SavedFile>],
) -> Result<Tree<'r>, Error> {
    let is_file = |name: &str| {
        tree.get_name(name).is_some_and(|entry| entry.kind() == Some(ObjectType::Blob))
    };
    if !files.iter().any(|file| is_file(&file.node)) {
        return Ok(tree.clone());
    }
    let mut builder = repository.treebuilder(Some(tree))?;
    builder.filter(|entry| {
        let mut nodes = files.iter().map(|file| &file.node);
        !nodes.any(|node| node.as_bytes() == entry.name_bytes() && is_file(node))
    })?;
    Ok(repository.find_tree(builder.write()?)?)
}

fn message(files: &[Arc<SavedFile>]) -> String {
    match files {
        [file] if file.reason.is_empty() => format!("Running configuration of {}\n", file.node),
        [file] => format!("{}\n", file.reason),
        files => {
            let line = |file: &Arc<SavedFile>| {
                format!("{} {}", file.node, file.reason).trim_end().to_owned()
            };
            let nodes = Vec::from_iter(files.iter().map(line)).join("\n");
            format!("Running configurations of {} nodes\n\n{nodes}\n", files.len())
        }
    }
}
