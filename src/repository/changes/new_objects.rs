//! The new objects of a commit that this server makes itself: they are in memory until a pack is made of them.

use std::collections::HashSet;
use std::path::Path;

use ecconfigd_git::protocol::Filter;
use git2::{Oid, Repository};

use crate::fetch::answer;
use crate::fetch::selection::{Selection, Wants};
use crate::{Error, Snapshot, Spool};

/// The priority of the object database in memory: new objects are written there and not to the
/// disk.
pub(crate) const MEMORY_PRIORITY: i32 = 1000;

/// A pack of the objects that the commit has and its parent has not.
pub(crate) fn pack_of(
    repository: &Repository,
    commit: Oid,
    parent: Option<Oid>,
    spool_dir: &Path,
) -> Result<Spool, Error> {
    let selection = Selection {
        wants: &Wants::sort(repository, [commit].into_iter())?,
        common: &Vec::from_iter(parent),
        cut: None,
        client_shallow: &HashSet::new(),
        filter: Filter::ALL,
        include_tag: false,
    };
    let mut builder = repository.packbuilder()?;
    selection.visit(repository, &Snapshot::default(), &mut |id, name| {
        Ok(builder.insert_object(id, name)?)
    })?;
    answer::spool(&mut builder, spool_dir, &|| true)
}
