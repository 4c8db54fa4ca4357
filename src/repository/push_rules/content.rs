//! What the new commits of a push bring: their headers, directories and files.
//!
//! A new check for files that no node could check out belongs into
//! [`NewObjects::check_file`], which is called once for each new file with its path. One for what the mail
//! server would not understand belongs into [`ecconfigd_validation`].

use std::collections::HashSet;

use ecconfigd_git::protocol::RefCommand;
use ecconfigd_momentum::{GLOBAL, checkout_obstacle, is_subversion_metadata};
use git2::{ObjectType, Odb, Oid, Repository, Tag, Tree, TreeEntry};

use super::tree_rules::{LINK, TreeRules, refuse_path};
use super::{attributes, headers};
use crate::objects::tree_walk::{self, TreeVisitor};
use crate::{Error, Snapshot};

/// Maximum size of a commit or a tag, in bytes: each request for a revision reads its commit.
const MAX_HEADER: usize = 1 << 20;

/// Maximum size of a symbolic link or a `.gitattributes`, in bytes: they are read as a whole.
pub(super) const MAX_CHECKED_FILE: usize = 1 << 20;

/// A push whose content is checked. Its repository sees the objects in quarantine too.
pub(super) struct PushedContent<'a> {
    pub(super) repository: &'a Repository,
    pub(super) snapshot: &'a Snapshot,
    /// The name of the subcluster that is pushed to.
    pub(super) subcluster: &'a str,
    /// Whether the client still waits for the answer.
    pub(super) should_continue: &'a dyn Fn() -> bool,
}

impl PushedContent<'_> {
    /// Checks every commit that `tip` reaches and no reference does yet. The parents, directories
    /// and files of each must be there, and every node must be able to check them out.
    ///
    /// # Errors
    /// [`Error::BadPack`] with the reason, in words for the client.
    pub(super) fn check(&self, tip: Oid) -> Result<(), Error> {
        self.check_all(&[tip])
    }

    /// The same for several commits, whose common history is checked once.
    pub(super) fn check_all(&self, tips: &[Oid]) -> Result<(), Error> {
        let mut seen = tree_walk::Seen::new();
        let mut objects = NewObjects {
            odb: self.repository.odb()?,
            rules: TreeRules::new(self.repository)?,
            should_continue: self.should_continue,
        };
        for commit in self.new_commits(tips)? {
            self.check_header(commit, headers::check_commit)?;
            let commit = self.repository.find_commit(commit)?;
            let parents = commit.parents().map(|parent| parent.tree_id()).collect::<Vec<_>>();
            if parents.len() != commit.parent_count() {
                return Err(Error::BadPack("the push is incomplete: a parent is missing".into()));
            }
            tree_walk::walk_new(
                self.repository,
                commit.tree_id(),
                &parents,
                &mut seen,
                &mut objects,
            )?;
            objects.rules.check_extent(commit.tree_id())?;
        }
        Ok(())
    }

    /// Checks what several commands bring in one walk, and returns their commits. If anything is wrong, it returns
    /// none: each is then checked by itself, which tells whose fault it is.
    pub(super) fn check_together(&self, commands: &[RefCommand]) -> HashSet<Oid> {
        if commands.len() < 2 {
            return HashSet::new();
        }
        let tip = |command: &RefCommand| {
            self.repository.find_object(command.new.into(), None)?.peel_to_commit()
        };
        let tips: Vec<Oid> = commands
            .iter()
            .filter(|it| !it.new.is_zero())
            .flat_map(tip)
            .map(|it| it.id())
            .collect();
        self.check_all(&tips).map(|()| tips.into_iter().collect()).unwrap_or_default()
    }

    /// Checks that nodes can check `tip` out beside the files of `global`, although its files may have
    /// come with another branch before, and that it adds or changes nothing in a `.svn`. One that an
    /// earlier revision has can stay or be deleted.
    ///
    /// # Errors
    /// Like [`PushedContent::check`].
    pub(super) fn check_live(&self, tip: Oid, changed: &[String]) -> Result<(), Error> {
        let tree = self.repository.find_commit(tip)?.tree()?;
        let mut metadata = changed.iter().filter(|path| is_subversion_metadata(path.as_bytes()));
        if let Some(path) = metadata.find(|path| tree.get_path(path.as_ref()).is_ok()) {
            let what = "is Subversion metadata (remove .svn from the commit)";
            return Err(refuse_path(path.as_bytes(), what));
        }
        for entry in tree.iter() {
            let name = entry.name_bytes();
            if let Some(what) = checkout_obstacle(self.subcluster, name, None) {
                return Err(refuse_path(name, what));
            }
        }
        Ok(())
    }

    /// Checks a tag and the tags that it points to.
    ///
    /// # Errors
    /// Like [`PushedContent::check`].
    pub(super) fn check_tags(&self, mut next: Option<Tag<'_>>) -> Result<(), Error> {
        while let Some(tag) = next {
            self.check_header(tag.id(), headers::check_tag)?;
            next = tag.target()?.into_tag().ok();
        }
        Ok(())
    }

    /// The commits that no reference reaches yet, parents first.
    fn new_commits(&self, tips: &[Oid]) -> Result<Vec<Oid>, Error> {
        let is_kept = |id: Oid| self.snapshot.commits().any(|kept| kept == id);
        // Most pushes bring one commit, and no history has to be walked.
        if let [tip] = *tips
            && let commit = self.repository.find_commit(tip)?
            && !is_kept(tip)
            && commit.parent_count() > 0
            && commit.parent_ids().all(is_kept)
        {
            return Ok(vec![tip]);
        }
        let mut walk = self.repository.revwalk()?;
        walk.set_sorting(tree_walk::PARENTS_FIRST)?;
        tips.iter().try_for_each(|tip| walk.push(*tip))?;
        for commit in self.snapshot.commits() {
            // Hiding fails for a tag that leads to something other than a commit.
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
        let (length, kind) = odb.read_header(id)?;
        if length > MAX_HEADER {
            return Err(Error::BadPack(format!(
                "{kind} {id} is too large: it has {length} bytes, the limit is {MAX_HEADER}"
            )));
        }
        let object = odb.read(id)?;
        check(object.data())
            .map_err(|what| Error::BadPack(format!("{} {id} {what}", object.kind())))
    }
}

/// Checks each new directory and file once.
struct NewObjects<'a> {
    odb: Odb<'a>,
    rules: TreeRules<'a>,
    should_continue: &'a dyn Fn() -> bool,
}

impl NewObjects<'_> {
    /// Checks a file that the push brings, or a symbolic link. Its content is the object
    /// `file.id()`.
    fn check_file(&self, file: &TreeEntry<'_>, path: &[u8]) -> Result<(), Error> {
        let length = match self.odb.read_header(file.id()) {
            Ok((length, ObjectType::Blob)) => length,
            Ok(_) => return Err(refuse_path(path, "is called a file but is none")),
            Err(_) => return Err(refuse_path(path, "is missing from the push")),
        };
        let is_link = file.filemode_raw() == LINK;
        if !self.is_special(file) {
            return Ok(());
        }
        if length > MAX_CHECKED_FILE {
            return Err(refuse_path(path, "has more than 1 MiB, which no such file needs"));
        }
        let object = self.odb.read(file.id())?;
        if !is_link {
            return attributes::check(object.data()).map_err(|what| refuse_path(path, &what));
        }
        // Where it stands matters on the live branch alone: see `check_live`.
        match checkout_obstacle(GLOBAL, path, Some(object.data())) {
            Some(what) => Err(refuse_path(path, what)),
            None => Ok(()),
        }
    }
}

impl TreeVisitor for NewObjects<'_> {
    fn tree(&mut self, tree: &Tree<'_>, path: &[u8]) -> Result<(), Error> {
        match (self.should_continue)() {
            true => self.rules.check(tree, path),
            false => Err(Error::Cancelled),
        }
    }

    fn is_special(&self, file: &TreeEntry<'_>) -> bool {
        file.filemode_raw() == LINK || file.name_bytes() == b".gitattributes"
    }

    fn tree_again(&mut self) {
        self.rules.note_shared_tree();
    }

    fn file(&mut self, file: &TreeEntry<'_>, path: &[u8]) -> Result<(), Error> {
        self.check_file(file, path)
    }
}
