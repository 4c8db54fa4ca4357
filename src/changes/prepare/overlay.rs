//! Copies the files of one subcluster into another.

use std::collections::HashMap;
use std::path::Path;

use ecconfigd_base::secret_path;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::MAX_DEPTH;
use ecconfigd_repository::{
    Author, BOOT, Error, Head, RefUpdate, Subcluster, add_objects, new_objects, signature,
};
use git2::build::TreeUpdateBuilder;
use git2::{ObjectType, Oid, Repository};

use crate::PreparedChange;

/// The source's secrets, by their paths without the suffix.
#[derive(Debug, Default)]
pub struct OverlaidSecrets {
    /// Those that the destination already has.
    pub same: Vec<String>,
    /// The others, each with its ciphertext for the destination.
    pub reencrypted: Vec<(String, String)>,
}

/// Prepares a commit on `onto` that copies the files of the revision `from` of `source` into `subcluster`, keeping
/// files that `source` lacks. Returns `None` if nothing would change. A large pack is spooled to `spool_dir`.
///
/// # Errors
/// If an object cannot be read or written.
pub fn overlay(
    (subcluster, onto): (&Subcluster, Option<Head>),
    (source, from): (&Subcluster, Head),
    secrets: &OverlaidSecrets,
    author: &Author,
    spool_dir: &Path,
) -> Result<Option<PreparedChange>, Error> {
    let repository = new_objects::in_memory(Repository::open_bare(subcluster.path())?)?;
    add_objects(&repository.odb()?, &source.objects())?;

    let parent = onto.map(|head| Oid::from(head.commit));
    let message = message(source, from, subcluster);
    let upper = with_secrets(&repository, from.commit.into(), secrets)?;
    let Some(commit) = write_commit(&repository, upper, parent, author, &message)? else {
        return Ok(None);
    };
    let quarantine = new_objects::quarantine(subcluster, &repository, commit, parent, spool_dir)?;
    let old = onto.map_or(Id::ZERO, |head| head.commit);
    let boot = RefUpdate { name: BOOT.into(), old, new: commit.into() };
    Ok(Some(PreparedChange::new(vec![boot], quarantine)))
}

/// The tree of `commit` without the secrets that the destination has, and with the others encrypted for it.
fn with_secrets(
    repository: &Repository,
    commit: Oid,
    OverlaidSecrets { same, reencrypted }: &OverlaidSecrets,
) -> Result<Oid, Error> {
    let (tree, mut update) = (repository.find_commit(commit)?.tree()?, TreeUpdateBuilder::new());
    if same.is_empty() && reencrypted.is_empty() {
        return Ok(tree.id());
    }
    let path = |name: &str| format!("{name}{}", secret_path::SUFFIX);
    same.iter().for_each(|name| _ = update.remove(path(name)));
    for (name, ciphertext) in reencrypted {
        let mode = new_objects::blob_mode(tree.get_path(path(name).as_ref())?.filemode());
        update.upsert(path(name), repository.blob(ciphertext.as_bytes())?, mode);
    }
    Ok(update.create_updated(repository, &tree)?)
}

fn message(source: &Subcluster, from: Head, onto: &Subcluster) -> String {
    let (source, onto, Head { commit, revision }) = (source.name(), onto.name(), from);
    format!(
        "Copy revision {revision} of {source} over {onto}\n\n\
         Files from {source} (commit {commit}) replace files with the same path.\n\
         Files that exist only in {onto} are unchanged.\n"
    )
}

fn write_commit(
    repository: &Repository,
    upper: Oid,
    parent: Option<Oid>,
    author: &Author,
    message: &str,
) -> Result<Option<Oid>, Error> {
    let parent = parent.map(|id| repository.find_commit(id)).transpose()?;
    let lower = parent.as_ref().map(git2::Commit::tree_id);
    let tree = match lower {
        None => upper,
        Some(lower) => {
            TreeOverlay { repository, merged: HashMap::new() }.merge(upper, lower, MAX_DEPTH)?
        }
    };
    if lower == Some(tree) {
        return Ok(None);
    }
    let (who, tree) = (signature(author)?, repository.find_tree(tree)?);
    let parents = Vec::from_iter(&parent);
    Ok(Some(repository.commit(None, &who, &who, message, &tree, &parents)?))
}

/// Merges trees. Each pair is merged once, because a few shared trees can expand to a huge number of files.
struct TreeOverlay<'a> {
    repository: &'a Repository,
    merged: HashMap<(Oid, Oid), Oid>,
}

impl TreeOverlay<'_> {
    fn merge(&mut self, upper: Oid, lower: Oid, depth: usize) -> Result<Oid, Error> {
        if upper == lower {
            return Ok(upper);
        }
        if let Some(&merged) = self.merged.get(&(upper, lower)) {
            return Ok(merged);
        }
        let Some(depth) = depth.checked_sub(1) else {
            return Err(Error::BadRef(format!(
                "directories are nested more than {MAX_DEPTH} levels deep"
            )));
        };
        let base = self.repository.find_tree(lower)?;
        let mut tree = self.repository.treebuilder(Some(&base))?;
        for entry in self.repository.find_tree(upper)?.iter() {
            let name = entry.name_bytes();
            let is_tree = |kind: Option<ObjectType>| kind == Some(ObjectType::Tree);
            let below = base.get_name_bytes(name).filter(|below| is_tree(below.kind()));
            let id = match below {
                Some(below) if is_tree(entry.kind()) => {
                    self.merge(entry.id(), below.id(), depth)?
                }
                _ => entry.id(),
            };
            tree.insert(name, id, entry.filemode())?;
        }
        let merged = tree.write()?;
        self.merged.insert((upper, lower), merged);
        Ok(merged)
    }
}
