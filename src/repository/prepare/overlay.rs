//! Copies the files of one subcluster into another.

use std::collections::HashMap;
use std::path::Path;

use ecconfigd_git::protocol::Id;
use git2::{ObjectType, Oid, Repository};

use super::new_objects;
use crate::changes::signature;
use crate::incoming::quarantine::add_objects;
use crate::push_rules::MAX_DEPTH;
use crate::{Author, BOOT, Error, Head, PreparedChange, RefUpdate, Subcluster};

/// Prepares a commit that copies the newest files of `source` into `subcluster`, keeping files that `source` lacks.
/// Returns `None` if nothing would change. A large pack is spooled to `spool_dir`.
///
/// # Errors
/// If `source` has no revision, either subcluster is in CONFLICT, or an object cannot be read or written.
pub fn overlay(
    subcluster: &Subcluster,
    source: &Subcluster,
    author: &Author,
    spool_dir: &Path,
) -> Result<Option<PreparedChange>, Error> {
    source.check_not_in_conflict()?;
    subcluster.check_not_in_conflict()?;
    let (from, onto) = (source.head()?, subcluster.snapshot().head);
    let repository = new_objects::in_memory(Repository::open_bare(subcluster.path())?)?;
    add_objects(&repository.odb()?, &source.objects())?;

    let parent = onto.map(|head| Oid::from(head.commit));
    let message = message(source, from, subcluster);
    let Some(commit) = write_commit(&repository, from.commit.into(), parent, author, &message)?
    else {
        return Ok(None);
    };
    let quarantine = new_objects::quarantine(subcluster, &repository, commit, parent, spool_dir)?;
    let old = onto.map_or(Id::ZERO, |head| head.commit);
    let boot = RefUpdate { name: BOOT.into(), old, new: commit.into() };
    Ok(Some(PreparedChange::new(vec![boot], quarantine)))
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
    let upper = repository.find_commit(upper)?.tree_id();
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
