//! The fsck and connectivity checks for the commits, trees and blobs of a push.
//!
//! Checks for files that nodes cannot check out belong in [`NewObjects::check_file`], which is called once per new
//! file. Checks of the mail server's configuration belong in [`ecconfigd_validation`].

use std::cell::RefCell;
use std::collections::HashSet;

use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_git::protocol::RefCommand;
use ecconfigd_momentum::{GLOBAL, checkout_obstacle, is_subversion_metadata};
use ecconfigd_repository::tree_walk::TreeVisitor;
use ecconfigd_repository::{Error, Quarantine, RUNNING, Snapshot, Subcluster, tree_walk};
use git2::{ObjectType, Odb, OdbLookupFlags, Oid, Repository, Tag, Tree, TreeEntry};

use super::tree_rules::{LINK, TreeRules, reject_path};
use super::tree_size::TreeSizeCache;
use super::{attributes, headers};

/// Maximum size of a commit or tag, in bytes. Every request for a revision reads its commit.
const MAX_HEADER: usize = 1 << 20;

/// Maximum number of parents of a commit. Every fetch and repack of it reads them all.
const MAX_PARENTS: usize = 32;

/// Maximum size of a symlink or `.gitattributes`, in bytes. Both are read into memory.
pub(super) const MAX_CHECKED_FILE: usize = 1 << 20;

type BlobCheck<'a> = dyn Fn((&[u8], Oid), &[Oid]) -> Result<(), Error> + 'a;

/// The push to check. `repository` includes the quarantined objects.
pub(super) struct PushedContent<'a> {
    pub(super) repository: &'a Repository,
    pub(super) snapshot: &'a Snapshot,
    pub(super) subcluster: &'a str,
    pub(super) tree_sizes: &'a TreeSizeCache,
    /// Returns false once the client has disconnected.
    pub(super) should_continue: &'a dyn Fn() -> bool,
    /// Checks the content of a new file, given its path, its blob and the trees of the commit's parents.
    pub(super) check_blob: Box<BlobCheck<'a>>,
    /// The commits and trees that have passed the checks so far.
    pub(super) passed: RefCell<HashSet<Oid>>,
}

impl PushedContent<'_> {
    /// Checks every commit that is reachable from `tip` but not from an existing ref. Its parents, trees and blobs
    /// must exist, and nodes must be able to check it out.
    ///
    /// # Errors
    /// [`Error::BadPack`] with a reason for the client.
    pub(super) fn check(&self, reference: &str, tip: Oid) -> Result<(), Error> {
        // If the size limits applied to all of `running`, some nodes could keep the others from saving their files.
        let mut exempt = None;
        if reference == RUNNING
            && let Some(running) = self.snapshot.get(RUNNING)
        {
            exempt = Some(self.repository.find_commit(running.target.into())?.tree()?);
        }
        self.check_commits(&[tip], exempt.as_ref())
    }

    /// Like [`Self::check`] for several tips. Shared history is checked once.
    pub(super) fn check_all(&self, tips: &[Oid]) -> Result<(), Error> {
        self.check_commits(tips, None)
    }

    fn check_commits(&self, tips: &[Oid], exempt: Option<&Tree<'_>>) -> Result<(), Error> {
        let mut seen = tree_walk::Seen::new();
        let commits = self.new_commits(tips)?;
        for &commit in &commits {
            self.check_header(commit, headers::check_commit)?;
            let commit = self.repository.find_commit(commit)?;
            if commit.parent_count() > MAX_PARENTS {
                return Err(Error::BadPack(format!(
                    "commit {} has more than {MAX_PARENTS} parents",
                    commit.id()
                )));
            }
            let parents = commit.parents().map(|parent| parent.tree_id()).collect::<Vec<_>>();
            // `parents` ends silently at a commit that it cannot read.
            if parents.len() != commit.parent_count() {
                return Err(Error::BadPack("missing parent commit".into()));
            }
            self.check_tree(commit.tree_id(), &parents, exempt, &mut seen)?;
        }

        // Only now, because `seen` also has the tree at which a walk has failed, and
        // `check_rest_of_pack` must not skip that.
        let mut passed = self.passed.borrow_mut();
        passed.extend(commits);
        passed.extend(seen.into_trees());
        Ok(())
    }

    fn check_tree(
        &self,
        tree: Oid,
        bases: &[Oid],
        exempt: Option<&Tree<'_>>,
        seen: &mut tree_walk::Seen,
    ) -> Result<(), Error> {
        // This comes first, because the walk would load trees of any size.
        self.tree_sizes.check(self.repository, tree, exempt)?;
        let mut objects = NewObjects {
            odb: self.repository.odb()?,
            rules: TreeRules::new(self.repository)?,
            should_continue: self.should_continue,
            check_blob: &*self.check_blob,
            bases,
        };
        tree_walk::walk_new(self.repository, tree, bases, seen, &mut objects)
    }

    /// Checks the new objects that no other check has reached: those of rejected refs, and any that the client has
    /// merely added. A pack is stored whole, and fetches, repacks and searches rely on the limits for all of it.
    pub(super) fn check_rest_of_pack(
        &self,
        subcluster: &Subcluster,
        quarantine: &Quarantine,
    ) -> Result<(), Error> {
        let mut rest = quarantine.pushed_objects()?;
        let odb = self.repository.odb()?;
        let is_blob = |id| matches!(odb.header(id), Ok((_, ObjectType::Blob)));
        rest.retain(|id| !self.passed.borrow().contains(id) && !is_blob(*id));
        if rest.is_empty() {
            return Ok(());
        }

        // git also sends objects that the server has, for example after a revert.
        let new = subcluster.read(|stored| -> Result<Vec<Oid>, Error> {
            let odb = stored.odb()?;
            // By default, each miss would list the packs again.
            odb.refresh()?;
            let is_new = |id: &Oid| !odb.exists_ext(*id, OdbLookupFlags::NO_REFRESH);
            Ok(rest.iter().copied().filter(is_new).collect())
        })?;

        let mut commits = Vec::new();
        let mut trees = Vec::new();
        for id in new {
            match odb.header(id)? {
                (_, ObjectType::Commit) => commits.push(id),
                (_, ObjectType::Tree) => trees.push(id),
                (_, ObjectType::Tag) => {
                    self.check_header(id, headers::check_tag)?;
                    // The target must exist. If it is new, it gets its own turn.
                    odb.header(self.repository.find_tag(id)?.target_id())?;
                }
                _ => {}
            }
        }

        // Commits first, so that only the trees that none of them has are checked as roots.
        if !commits.is_empty() {
            self.check_all(&commits)?;
        }
        trees.retain(|id| !self.passed.borrow().contains(id));
        let mut seen = tree_walk::Seen::new();
        trees.into_iter().try_for_each(|tree| self.check_tree(tree, &[], None, &mut seen))
    }

    /// Checks all commands in one walk and returns their tips. On failure it returns no tips, so that each command is
    /// checked separately and the error names the offending ref.
    pub(super) fn check_batch(&self, commands: &[RefCommand]) -> HashSet<Oid> {
        if commands.len() < 2 {
            return HashSet::new();
        }
        let tip = |command: &RefCommand| {
            self.repository.find_object(command.new.into(), None)?.peel_to_commit()
        };
        let tips: Vec<Oid> = commands
            .iter()
            .filter(|command| !command.new.is_zero())
            .flat_map(tip)
            .map(|commit| commit.id())
            .collect();
        match self.check_all(&tips) {
            Ok(()) => tips.into_iter().collect(),
            Err(_) => HashSet::new(),
        }
    }

    /// Checks that nodes can check out `tip` next to `global`, even if its objects were first pushed to another branch,
    /// and that it adds or modifies nothing in `.svn`. Existing `.svn` entries may stay or be deleted.
    pub(super) fn check_live(&self, tip: Oid, changed: &[String]) -> Result<(), Error> {
        let tree = self.repository.find_commit(tip)?.tree()?;
        self.tree_sizes.check(self.repository, tree.id(), None)?;
        let mut metadata = changed.iter().filter(|path| is_subversion_metadata(path.as_bytes()));
        if let Some(path) = metadata.find(|path| tree.get_path(path.as_ref()).is_ok()) {
            let reason = "is Subversion metadata; remove .svn from the commit";
            return Err(reject_path(path.as_bytes(), reason));
        }

        for entry in tree.iter() {
            let name = entry.name_bytes();
            if let Some(reason) = checkout_obstacle(self.subcluster, name, None) {
                return Err(reject_path(name, reason));
            }
        }
        Ok(())
    }

    /// Checks a tag and the tags that it points to.
    pub(super) fn check_tags(&self, mut next: Option<Tag<'_>>) -> Result<(), Error> {
        while let Some(tag) = next {
            self.check_header(tag.id(), headers::check_tag)?;
            next = tag.target()?.into_tag().ok();
        }
        Ok(())
    }

    /// The commits that are not yet reachable from any ref, parents first.
    fn new_commits(&self, tips: &[Oid]) -> Result<Vec<Oid>, Error> {
        let is_ref_tip = |id: Oid| self.snapshot.commits().any(|existing| existing == id);
        // Most pushes contain a single commit, which needs no history walk.
        if let [tip] = *tips
            && let commit = self.repository.find_commit(tip)?
            && !is_ref_tip(tip)
            && commit.parent_count() > 0
            && commit.parent_ids().all(is_ref_tip)
        {
            return Ok(vec![tip]);
        }
        let mut walk = self.repository.revwalk()?;
        // `walk_new` needs this order, or a commit that reverts another could hide new objects.
        walk.set_sorting(tree_walk::PARENTS_FIRST)?;
        tips.iter().try_for_each(|tip| walk.push(*tip))?;
        for commit in self.snapshot.commits() {
            // This fails for a tag that does not peel to a commit.
            let _ = walk.hide(commit);
        }
        Ok(walk.collect::<Result<_, _>>()?)
    }

    fn check_header(
        &self,
        id: Oid,
        check: fn(&[u8]) -> Result<(), &'static str>,
    ) -> Result<(), Error> {
        if !(self.should_continue)() {
            return Err(Error::Cancelled);
        }
        let odb = self.repository.odb()?;
        let (length, kind) = odb.header(id)?;
        if length > MAX_HEADER {
            return Err(Error::BadPack(format!(
                "{kind} {id} is too large ({length} bytes, limit {MAX_HEADER})"
            )));
        }
        let object = odb.read(id)?;
        check(object.data())
            .map_err(|reason| Error::BadPack(format!("{} {id} {reason}", object.kind())))
    }
}

/// Checks each new tree and blob once.
struct NewObjects<'a> {
    odb: Odb<'a>,
    rules: TreeRules<'a>,
    should_continue: &'a dyn Fn() -> bool,
    check_blob: &'a BlobCheck<'a>,
    /// The trees of the commit's parents.
    bases: &'a [Oid],
}

impl NewObjects<'_> {
    /// Checks a new file or symlink.
    fn check_file(&self, file: &TreeEntry<'_>, path: &[u8]) -> Result<(), Error> {
        let length = match self.odb.header(file.id()) {
            Ok((length, ObjectType::Blob)) => length,
            Ok(_) => return Err(reject_path(path, "has a file mode but is not a blob")),
            Err(_) => return Err(reject_path(path, "is missing from the push")),
        };
        (self.check_blob)((path, file.id()), self.bases)?;
        if !self.is_special(file) {
            return Ok(());
        }
        if length > MAX_CHECKED_FILE {
            return Err(reject_path(
                path,
                "is larger than 1 MiB, the limit for symlinks and .gitattributes",
            ));
        }
        let object = self.odb.read(file.id())?;
        if file.filemode_raw() != LINK {
            return attributes::check(object.data()).map_err(|reason| reject_path(path, &reason));
        }
        // The location matters only on the live branch: see `check_live`.
        match checkout_obstacle(GLOBAL, path, Some(object.data())) {
            Some(reason) => Err(reject_path(path, reason)),
            None => Ok(()),
        }
    }
}

impl TreeVisitor for NewObjects<'_> {
    fn tree(&mut self, tree: &Tree<'_>, path: &[u8]) -> Result<(), Error> {
        if (self.should_continue)() { self.rules.check(tree, path) } else { Err(Error::Cancelled) }
    }

    fn is_special(&self, file: &TreeEntry<'_>) -> bool {
        file.filemode_raw() == LINK || file.name_bytes() == b".gitattributes"
    }

    fn file(&mut self, file: &TreeEntry<'_>, path: &[u8]) -> Result<(), Error> {
        self.check_file(file, path)
    }
}
