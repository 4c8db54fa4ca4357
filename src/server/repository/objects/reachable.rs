//! Walks all objects that are reachable from a set of tips.

use std::collections::HashSet;

use ecconfigd_git::object_header::ObjectHeader;
use git2::{ErrorCode, ObjectType, Oid, Repository};

use super::large::LargeObjectGuard;
use crate::Error;

/// Calls `found` once for each object that is reachable from `tips`. Each is read and verified against its ID.
///
/// # Errors
/// [`Error::Corrupt`] at the first object that is missing or corrupt.
pub(crate) fn walk(
    repository: &Repository,
    tips: impl IntoIterator<Item = Oid>,
    mut found: impl FnMut(Oid) -> Result<(), Error>,
) -> Result<(), Error> {
    let odb = repository.odb()?;
    let mut seen = HashSet::new();
    let mut todo: Vec<(Oid, Option<ObjectType>)> = tips.into_iter().map(|id| (id, None)).collect();
    while let Some((id, kind)) = todo.pop() {
        if !seen.insert(id) {
            continue;
        }
        found(id)?;
        let missing = |error| missing(error, id);
        let kind = match kind {
            Some(kind) => kind,
            None => odb.header(id).map_err(missing)?.1,
        };
        match kind {
            ObjectType::Commit => {
                let commit = repository.find_commit(id).map_err(missing)?;
                todo.push((commit.tree_id(), Some(ObjectType::Tree)));
                todo.extend(commit.parent_ids().map(|id| (id, Some(ObjectType::Commit))));
            }
            ObjectType::Tree => {
                let tree = repository.find_tree(id).map_err(missing)?;
                // A commit in a tree is a submodule, whose objects are in another repository.
                let local = tree.iter().filter(|entry| entry.kind() != Some(ObjectType::Commit));
                todo.extend(local.map(|entry| (entry.id(), entry.kind())));
            }
            ObjectType::Tag => {
                let tag = repository.find_tag(id).map_err(missing)?;
                todo.push((tag.target_id(), tag.target_type()));
            }
            _ => {
                let mut large = LargeObjectGuard::default();
                large.admit(repository, id).map_err(missing)?;
                odb.read(id).map_err(missing)?;
            }
        }
    }
    Ok(())
}

fn missing(error: git2::Error, id: Oid) -> Error {
    match error.code() {
        ErrorCode::NotFound => Error::Corrupt(format!("object {id} is missing")),
        _ => Error::Corrupt(format!("cannot read object {id}: {}", error.message())),
    }
}
