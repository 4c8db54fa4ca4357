//! The objects of a segment.

use std::collections::HashSet;
use std::path::Path;

use git2::{Oid, Repository};

use super::assemble::{PackPart, join};
use super::table::Table;
use crate::fetch::response;
use crate::fetch::selection::{Selection, Wants};
use crate::objects::large::LargeObjectGuard;
use crate::objects::pack_reuse::StoredEntries;
use crate::{Error, Snapshot, Spool, SpoolWriter};

/// The objects reachable from some commits but not from others, with name hints for libgit2's delta search.
#[derive(Default)]
pub(super) struct Objects {
    /// Parents come before their children.
    pub(super) commits: Vec<Oid>,
    list: Vec<(Oid, Option<String>)>,
    ids: HashSet<Oid>,
}

impl Objects {
    /// Finds the objects by comparing each commit's tree with its parents' trees.
    pub(super) fn between(
        repository: &Repository,
        bases: &[Oid],
        tips: &[Oid],
    ) -> Result<Self, Error> {
        let wants = Wants::commits(tips.to_vec());
        let selection = Selection {
            wants: &wants,
            common: bases,
            boundary: None,
            client_shallow: &HashSet::new(),
            include_tag: false,
        };
        let mut objects = Self::default();
        objects.commits = selection.visit(repository, &Snapshot::default(), &mut |id, name| {
            objects.add(id, name);
            Ok(())
        })?;
        Ok(objects)
    }

    fn add(&mut self, id: Oid, name: Option<&str>) {
        if self.ids.insert(id) {
            self.list.push((id, name.map(str::to_owned)));
        }
    }

    /// Creates a set from object IDs, without name hints.
    pub(super) fn of(ids: Vec<Oid>) -> Self {
        let mut objects = Self::default();
        ids.into_iter().for_each(|id| objects.add(id, None));
        objects
    }

    pub(super) fn len(&self) -> usize {
        self.list.len()
    }

    pub(super) fn contains(&self, id: &Oid) -> bool {
        self.ids.contains(id)
    }

    /// The parent commits that are outside this set, sorted.
    pub(super) fn boundary(&self, repository: &Repository) -> Result<Vec<Oid>, Error> {
        let mut parents = Vec::new();
        for &id in &self.commits {
            let commit = repository.find_commit(id)?;
            parents.extend(commit.parent_ids().filter(|parent| !self.ids.contains(parent)));
        }
        Ok(sorted(parents))
    }

    /// Builds a pack with a full delta search.
    ///
    /// # Errors
    /// [`Error::InProgress`] if it has to wait for other work on a large object.
    pub(super) fn build(&self, repository: &Repository, spool_dir: &Path) -> Result<Spool, Error> {
        let mut large = LargeObjectGuard::default();
        let mut builder = repository.packbuilder()?;
        for (id, name) in &self.list {
            large.try_admit(repository, *id)?;
            builder.insert_object(*id, name.as_deref())?;
        }
        response::spool(&mut builder, spool_dir, &|| true)
    }

    /// Builds a pack that reuses the stored deltas. This is faster, but the pack may be larger.
    pub(super) fn copy(&self, repository: &Repository, spool_dir: &Path) -> Result<Spool, Error> {
        match self.try_copy(repository, spool_dir) {
            Some(pack) => Ok(pack),
            // `git gc` may have replaced a pack. Any other error will recur in `build`, which reports it.
            None => self.build(repository, spool_dir),
        }
    }

    fn try_copy(&self, repository: &Repository, spool_dir: &Path) -> Option<Spool> {
        let stored = StoredEntries::find(&repository.path().join("objects"), &self.ids).ok()?;
        let list = self.list.iter().filter(|(id, _)| !stored.contains(id)).cloned().collect();
        let others = Self { list, ..Self::default() }.build(repository, spool_dir).ok()?;
        let mut out = SpoolWriter::new(spool_dir);
        join(&[PackPart::Built(&others), PackPart::Stored(&stored)], self.len(), &mut out).ok()?;
        out.finish().ok()
    }

    /// Builds the table for a segment that contains these objects.
    pub(super) fn table(&self, bases: Vec<Oid>, tips: Vec<Oid>) -> Table {
        let mut ids: Vec<Oid> = self.ids.iter().copied().collect();
        ids.sort();
        let mut inner = Vec::new();
        if !bases.is_empty() {
            inner = self.commits.clone();
            inner.retain(|commit| !tips.contains(commit));
        }
        Table { bases: sorted(bases), tips: sorted(tips), inner, ids, joined: 0 }
    }
}

pub(super) fn sorted(mut ids: Vec<Oid>) -> Vec<Oid> {
    ids.sort();
    ids.dedup();
    ids
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn build_does_not_occupy_its_thread_while_another_has_a_large_object() {
        let dir = tempfile::tempdir().unwrap();
        let repository = Repository::init_bare(&dir).unwrap();
        let large = repository.blob(&vec![0; 9 << 20]).unwrap();
        let mut repack = LargeObjectGuard::default();
        repack.admit(&repository, large).unwrap();
        let built = Objects::of(vec![large]).build(&repository, dir.path());
        assert!(matches!(built, Err(Error::InProgress(_))));
    }
}
