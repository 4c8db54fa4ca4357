//! The first revision of a new subcluster, which holds the packaged templates.

use git2::{Buf, Commit, Oid, Repository};

use crate::momentum::GLOBAL;
use crate::protocol::Id;
use crate::repository::{
    Author, BOOT, Error, PreparedChange, Quarantine, RefUpdate, Store, SubclusterName,
};

macro_rules! template {
    ($file:literal) => {
        ($file, include_bytes!(concat!("../../../compat/sample-configs/default/", $file)))
    };
}

/// The templates of the subcluster `global`.
const GLOBAL_FILES: &[(&str, &[u8])] = &[template!("msgc_server.conf")];

/// The templates of any other subcluster, in its directory `default`.
const DEFAULT_FILES: &[(&str, &[u8])] = &[
    template!("common.conf"),
    template!("eccluster.conf"),
    template!("ecelerity-cluster.conf"),
    template!("ecelerity.conf"),
];

/// The end of the message of such a revision.
const FROM_TEMPLATES: &str = ", from the templates\n";

/// Whether this is a first revision that a server has made.
pub fn is_from_templates(commit: &Commit<'_>) -> bool {
    commit.parent_count() == 0 && commit.message_bytes().ends_with(FROM_TEMPLATES.as_bytes())
}

impl Store {
    /// Prepares a new subcluster whose revision 1 holds the packaged templates.
    ///
    /// # Errors
    /// If the objects cannot be written.
    pub fn from_templates(
        &self,
        name: &SubclusterName,
        author: &Author,
    ) -> Result<PreparedChange, Error> {
        let repository = Repository::from_odb(git2::Odb::new()?)?;
        let odb = repository.odb()?;
        let objects = odb.add_new_mempack_backend(1)?;
        let commit = first_revision(&repository, name, author)?;
        let mut pack = Buf::new();
        objects.dump(&repository, &mut pack)?;
        let quarantine = Quarantine::receive_standalone(self.dir(), &*pack)?;
        let boot = RefUpdate { name: BOOT.into(), old: Id::ZERO, new: commit.into() };
        Ok(PreparedChange::new(vec![boot], quarantine))
    }
}

fn first_revision(
    repository: &Repository,
    name: &SubclusterName,
    author: &Author,
) -> Result<Oid, Error> {
    let is_global = name.as_str() == GLOBAL;
    let files = if is_global { GLOBAL_FILES } else { DEFAULT_FILES };
    let mut tree = repository.treebuilder(None)?;
    for (file, content) in files {
        tree.insert(file, repository.blob(content)?, 0o100644)?;
    }
    let mut root = tree.write()?;
    if !is_global {
        let mut tree = repository.treebuilder(None)?;
        tree.insert("default", root, 0o040000)?;
        root = tree.write()?;
    }
    let who = author.signature()?;
    let message = format!("The first configuration of subcluster {name}{FROM_TEMPLATES}");
    let tree = repository.find_tree(root)?;
    Ok(repository.commit(None, &who, &who, &message, &tree, &[])?)
}
