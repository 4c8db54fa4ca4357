//! The first revision of a new subcluster, which holds the packaged templates.

use ecconfigd_git::first_revision::{FROM_TEMPLATES, WITHOUT_FILES};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::samples::{DEFAULT_FILES, GLOBAL_FILE, SampleFile};
use ecconfigd_repository::{
    Author, BOOT, Error, Quarantine, RefUpdate, Store, SubclusterName, signature,
};
use git2::{Buf, Oid, Repository};

use crate::PreparedChange;

/// The templates of the subcluster `global`.
const GLOBAL_FILES: &[SampleFile] =
    &[("ecconfigd.conf.example", ecconfigd_settings::EXAMPLE_FILE.as_bytes()), GLOBAL_FILE];

/// Prepares a new subcluster whose revision 1 holds the packaged templates.
pub fn from_templates(
    store: &Store,
    name: &SubclusterName,
    author: &Author,
) -> Result<PreparedChange, Error> {
    with_files(store, name, author, templates(name))
}

/// Writes the tree that [`from_templates`] gives a subcluster.
pub(crate) fn template_tree(repository: &Repository, name: &SubclusterName) -> Result<Oid, Error> {
    write_tree(repository, name, templates(name))
}

fn templates(name: &SubclusterName) -> &'static [SampleFile] {
    if name.as_str() == GLOBAL { GLOBAL_FILES } else { DEFAULT_FILES }
}

/// Prepares a new subcluster whose revision 1 is empty. A migrated site gets an empty `global`, because nodes would
/// otherwise read the sample file in it instead of their own.
pub fn without_files(
    store: &Store,
    name: &SubclusterName,
    author: &Author,
) -> Result<PreparedChange, Error> {
    with_files(store, name, author, &[])
}

/// Prepares a new subcluster that has no revision, so that its first push can bring any history.
pub fn without_history(store: &Store) -> Result<PreparedChange, Error> {
    let repository = Repository::from_odb(git2::Odb::new()?)?;
    let mut pack = Buf::new();
    repository.packbuilder()?.write_buf(&mut pack)?;
    Ok(PreparedChange::new(Vec::new(), Quarantine::receive_standalone(store.dir(), &*pack)?))
}

fn with_files(
    store: &Store,
    name: &SubclusterName,
    author: &Author,
    files: &[(&str, &[u8])],
) -> Result<PreparedChange, Error> {
    let repository = Repository::from_odb(git2::Odb::new()?)?;
    let odb = repository.odb()?;
    let objects = odb.add_new_mempack_backend(1)?;
    let commit = first_revision(&repository, name, author, files)?;
    let mut pack = Buf::new();
    objects.dump(&repository, &mut pack)?;
    let quarantine = Quarantine::receive_standalone(store.dir(), &*pack)?;
    let boot = RefUpdate { name: BOOT.into(), old: Id::ZERO, new: commit.into() };
    Ok(PreparedChange::new(vec![boot], quarantine))
}

fn write_tree(
    repository: &Repository,
    name: &SubclusterName,
    files: &[(&str, &[u8])],
) -> Result<Oid, Error> {
    let mut tree = repository.treebuilder(None)?;
    for (file, content) in files {
        tree.insert(file, repository.blob(content)?, git2::FileMode::Blob.into())?;
    }
    let mut root = tree.write()?;
    if name.as_str() != GLOBAL && !files.is_empty() {
        let mut tree = repository.treebuilder(None)?;
        tree.insert("default", root, git2::FileMode::Tree.into())?;
        root = tree.write()?;
    }
    Ok(root)
}

fn first_revision(
    repository: &Repository,
    name: &SubclusterName,
    author: &Author,
    files: &[(&str, &[u8])],
) -> Result<Oid, Error> {
    let who = signature(author)?;
    let suffix = if files.is_empty() { WITHOUT_FILES } else { FROM_TEMPLATES };
    let message = format!("Initial configuration of subcluster {name}{suffix}");
    let tree = repository.find_tree(write_tree(repository, name, files)?)?;
    Ok(repository.commit(None, &who, &who, &message, &tree, &[])?)
}
