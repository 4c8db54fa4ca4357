//! Selects the objects for a pack.

use std::collections::HashSet;

use ecconfigd_git::object_header::ObjectHeader;
use git2::{ObjectType, Odb, Oid, Repository, Tree, TreeEntry};

use super::shallow::{self, ShallowBoundary};
use crate::objects::tree_walk::{self, TreeVisitor};
use crate::{Error, Snapshot};

/// A client's wants, grouped by type.
#[derive(Default)]
pub(crate) struct Wants {
    /// Commits, including those that wanted tags point to.
    pub(crate) commits: Vec<Oid>,
    /// Wanted tags, and the tags that they point to.
    pub(crate) tags: Vec<Oid>,
    trees: Vec<Oid>,
    blobs: Vec<Oid>,
}

impl Wants {
    pub(crate) fn commits(commits: Vec<Oid>) -> Self {
        Self { commits, ..Self::default() }
    }

    /// Whether only commits and tags are wanted.
    pub(super) fn has_only_commits(&self) -> bool {
        self.trees.is_empty() && self.blobs.is_empty()
    }

    /// Reads the type of each wanted object.
    pub(crate) fn classify(
        repository: &Repository,
        ids: impl Iterator<Item = Oid>,
    ) -> Result<Self, Error> {
        let mut wants = Self::default();
        let odb = repository.odb()?;
        let mut seen = HashSet::new();
        for id in ids {
            // Iterate, because a long chain of tags could overflow the stack.
            let mut next = Some(id);
            while let Some(id) = next.take_if(|id| seen.insert(*id)) {
                next = wants.add(repository, &odb, id)?;
            }
        }
        Ok(wants)
    }

    /// Adds one object. If it is a tag, returns the object that it points to.
    fn add(
        &mut self,
        repository: &Repository,
        odb: &Odb<'_>,
        id: Oid,
    ) -> Result<Option<Oid>, Error> {
        // git clients match this text exactly.
        let unknown = |_| Error::NotFound(format!("upload-pack: not our ref {id}").into());
        let (_, kind) = odb.header(id).map_err(unknown)?;
        match kind {
            ObjectType::Commit => self.commits.push(id),
            ObjectType::Tree => self.trees.push(id),
            ObjectType::Tag => {
                self.tags.push(id);
                return Ok(Some(repository.find_tag(id)?.target_id()));
            }
            _ => self.blobs.push(id),
        }
        Ok(None)
    }
}

/// The next step for a commit in a walk that visits parents first.
enum Step {
    ParentsFirst(Oid),
    Visit(Oid),
}

/// The commits to send, and the parents that the client will have.
struct Commits {
    /// Parents come before their children, as [`tree_walk::walk_new`] requires.
    send: Vec<Oid>,
    /// In a shallow fetch, the commits that the client has or will receive. `None` if it has every parent.
    available: Option<HashSet<Oid>>,
}

impl Commits {
    fn with_full_history(
        repository: &Repository,
        wants: &[Oid],
        common: &[Oid],
    ) -> Result<Self, Error> {
        let mut walk = repository.revwalk()?;
        walk.set_sorting(tree_walk::PARENTS_FIRST)?;
        wants.iter().try_for_each(|&id| walk.push(id))?;
        for &id in common {
            // This fails harmlessly if the common object is a tag or a blob.
            let _ = walk.hide(id);
        }
        Ok(Self { send: walk.collect::<Result<_, _>>()?, available: None })
    }

    fn with_shallow_history(
        repository: &Repository,
        wants: &[Oid],
        common: &[Oid],
        boundary: &ShallowBoundary,
        client_shallow: &HashSet<Oid>,
    ) -> Result<Self, Error> {
        let odb = repository.odb()?;
        let is_commit = |&id: &Oid| matches!(odb.header(id), Ok((_, ObjectType::Commit)));
        let common: Vec<Oid> = common.iter().copied().filter(is_commit).collect();
        let mut available = shallow::ancestors(repository, &common, client_shallow)?;
        let mut send = Vec::new();
        let starts = wants.iter().chain(&boundary.unshallowed_parents);
        let mut stack: Vec<Step> = starts.map(|&id| Step::ParentsFirst(id)).collect();
        while let Some(step) = stack.pop() {
            match step {
                Step::Visit(id) => send.push(id),
                Step::ParentsFirst(id) if available.insert(id) => {
                    stack.push(Step::Visit(id));
                    if !boundary.ends.contains(&id) {
                        stack.extend(
                            repository.find_commit(id)?.parent_ids().map(Step::ParentsFirst),
                        );
                    }
                }
                Step::ParentsFirst(_) => {}
            }
        }
        Ok(Self { send, available: Some(available) })
    }

    fn is_available(&self, parent: Oid) -> bool {
        self.available.as_ref().is_none_or(|available| available.contains(&parent))
    }
}

/// Everything that determines the content of a pack.
pub(crate) struct Selection<'a> {
    pub(crate) wants: &'a Wants,
    pub(crate) common: &'a [Oid],
    pub(crate) boundary: Option<&'a ShallowBoundary>,
    pub(crate) client_shallow: &'a HashSet<Oid>,
    pub(crate) include_tag: bool,
}

impl Selection<'_> {
    /// Calls `add` for each object with its file name, and returns the selected commits. Objects that a commit shares
    /// with its parents are skipped, so the cost depends on the size of the pack. An object may be added twice.
    pub(crate) fn visit(
        &self,
        repository: &Repository,
        snapshot: &Snapshot,
        add: &mut Add<'_>,
    ) -> Result<Vec<Oid>, Error> {
        let wants = &self.wants.commits;
        let common = self.common;
        let commits = match self.boundary {
            None => Commits::with_full_history(repository, wants, common)?,
            Some(boundary) => Commits::with_shallow_history(
                repository,
                wants,
                common,
                boundary,
                self.client_shallow,
            )?,
        };

        let tags = if self.include_tag { annotated_tags(repository, snapshot) } else { Vec::new() };
        let tagged: HashSet<Oid> = tags.iter().map(|tag| tag.peeled).collect();
        let mut sent = HashSet::new();
        let mut add_and_track = |id, name: Option<&str>| {
            if tagged.contains(&id) {
                sent.insert(id);
            }
            add(id, name)
        };
        self.visit_objects(repository, &commits, &mut add_and_track)?;
        for tag in tags.iter().filter(|tag| sent.contains(&tag.peeled)) {
            add(tag.id, None)?;
        }
        Ok(commits.send)
    }

    /// Like [`Self::visit`] without `include_tag`, for a caller that knows the only commit to select.
    pub(crate) fn visit_commit(
        &self,
        repository: &Repository,
        commit: Oid,
        add: &mut Add<'_>,
    ) -> Result<(), Error> {
        self.visit_objects(repository, &Commits { send: vec![commit], available: None }, add)
    }

    fn visit_objects(
        &self,
        repository: &Repository,
        commits: &Commits,
        add: &mut Add<'_>,
    ) -> Result<(), Error> {
        for &id in self.wants.tags.iter().chain(&self.wants.blobs) {
            add(id, None)?;
        }
        for &id in &commits.send {
            add(id, None)?;
        }
        let mut visitor = ObjectVisitor { add };
        let mut seen = tree_walk::Seen::new();
        for &tree in &self.wants.trees {
            tree_walk::walk_new(repository, tree, &[], &mut seen, &mut visitor)?;
        }
        for &id in &commits.send {
            let commit = repository.find_commit(id)?;
            let available = commit.parent_ids().filter(|&parent| commits.is_available(parent));
            let bases = available
                .map(|parent| Ok(repository.find_commit(parent)?.tree_id()))
                .collect::<Result<Vec<_>, Error>>()?;
            tree_walk::walk_new(repository, commit.tree_id(), &bases, &mut seen, &mut visitor)?;
        }
        Ok(())
    }
}

pub(crate) struct AnnotatedTag {
    pub(crate) id: Oid,
    /// The object at the end of the chain of tags.
    pub(crate) peeled: Oid,
}

/// All annotated tags with their peeled targets, including nested tags.
pub(super) fn annotated_tags(repository: &Repository, snapshot: &Snapshot) -> Vec<AnnotatedTag> {
    let mut tags = Vec::new();
    let references = snapshot.refs().iter();
    for reference in references.filter(|reference| reference.name.starts_with("refs/tags/")) {
        let Some(peeled) = reference.peeled else { continue };
        let mut next = Some(Oid::from(reference.target));
        while let Some(tag) = next.and_then(|id| repository.find_tag(id).ok()) {
            tags.push(AnnotatedTag { id: tag.id(), peeled: peeled.into() });
            next = Some(tag.target_id());
        }
    }
    tags
}

/// Adds an object to a pack, with its file name if it has one.
pub(crate) type Add<'a> = dyn FnMut(Oid, Option<&str>) -> Result<(), Error> + 'a;

struct ObjectVisitor<'a, 'f> {
    add: &'a mut Add<'f>,
}

impl TreeVisitor for ObjectVisitor<'_, '_> {
    fn tree(&mut self, tree: &Tree<'_>, path: &[u8]) -> Result<(), Error> {
        // libgit2 uses the name as a hint for choosing delta bases.
        (self.add)(tree.id(), name(path))
    }

    fn file(&mut self, entry: &TreeEntry<'_>, path: &[u8]) -> Result<(), Error> {
        // The commit of a submodule is not in this repository.
        if entry.kind() != Some(ObjectType::Blob) {
            return Ok(());
        }
        (self.add)(entry.id(), name(path))
    }
}

fn name(path: &[u8]) -> Option<&str> {
    let path = std::str::from_utf8(path).ok()?;
    path.rsplit('/').next()
}
