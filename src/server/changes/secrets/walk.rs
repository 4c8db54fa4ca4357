//! Visits the files that differ between commits, within a budget.

use ecconfigd_base::secret_path;
use ecconfigd_git::protocol::RefCommand;
use ecconfigd_momentum::MAX_DEPTH;
use ecconfigd_repository::tree_walk::differing_entries;
use ecconfigd_repository::{BOOT, Error as RepositoryError, Subcluster};
use git2::{FileMode, ObjectType, Oid, Repository, Tree, TreeEntry};

use super::Error;
use crate::proposals::base_of;
use crate::targets_live_config;

/// Maximum number of changed files and directories that are examined in all revisions of one push.
const MAX_ENTRIES: usize = 5_000_000;

/// Which commits of a push to `boot` are compared.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StepScope {
    NetChange,
    /// Also the intermediate revisions, because [`read`](super::read) decrypts the secrets of any revision.
    EachRevision,
}

/// Two commits to compare.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct PushedStep {
    /// Zero for the empty tree.
    pub(super) old: Oid,
    pub(super) new: Oid,
}

/// Visits the files that a push changes on `boot` or in a proposal.
pub(super) fn visit_pushed(
    subcluster: &Subcluster,
    repository: &Repository,
    commands: &[RefCommand],
    scope: StepScope,
    visit: &mut Visitor<'_>,
) -> Result<(), Error> {
    let mut walk = ChangeWalker::new(repository);
    let steps = pushed_steps(subcluster, repository, commands, scope)?;
    steps.into_iter().try_for_each(|step| walk.between(step.old, step.new, visit))
}

/// What [`visit_pushed`] compares.
pub(super) fn pushed_steps(
    subcluster: &Subcluster,
    repository: &Repository,
    commands: &[RefCommand],
    scope: StepScope,
) -> Result<Vec<PushedStep>, Error> {
    let mut steps = Vec::new();
    for command in commands.iter().filter(|command| targets_live_config(command)) {
        let old = Oid::from(command.old);
        let tip = Oid::from(command.new);
        if command.name != BOOT {
            let base = base_of(subcluster, repository, &subcluster.snapshot(), tip)?;
            steps.push(PushedStep { old: base, new: tip });
            continue;
        }
        // A merge can bring back the files of an older revision, so the net change is checked too.
        let net_change = PushedStep { old, new: tip };
        steps.push(net_change);
        if scope == StepScope::NetChange {
            continue;
        }

        let mut next = Some(tip);
        let is_new = |id: &Oid| *id != old && subcluster.revision_number(*id).is_none();
        while let Some(commit) = next.filter(is_new) {
            next = repository.find_commit(commit)?.parent_ids().next();
            let step = PushedStep { old: next.unwrap_or(Oid::ZERO_SHA1), new: commit };
            if step != net_change {
                steps.push(step);
            }
        }
    }
    Ok(steps)
}

/// A file or directory that is new or has changed.
pub(super) struct VisitedFile<'a> {
    pub(super) path: &'a str,
    pub(super) entry: &'a TreeEntry<'a>,
    /// The tree of its commit.
    pub(super) root: &'a Tree<'a>,
    /// The directory that contains it.
    pub(super) siblings: &'a Tree<'a>,
    /// What the other commit has at this path. Looking it up from the root would read its directory again for each file
    /// whenever other requests fill libgit2's shared cache.
    pub(super) counterpart: Option<&'a TreeEntry<'a>>,
}

impl VisitedFile<'_> {
    /// Whether no file had this path before.
    pub(super) fn is_added(&self) -> bool {
        self.counterpart.is_none_or(is_tree)
    }

    pub(super) fn is_secret(&self) -> bool {
        !is_tree(self.entry) && secret_path::decrypted(self.entry.name_bytes()).is_some()
    }
}

pub(super) fn is_tree(entry: &TreeEntry<'_>) -> bool {
    entry.kind() == Some(ObjectType::Tree)
}

pub(super) fn is_link(entry: &TreeEntry<'_>) -> bool {
    entry.filemode() == i32::from(FileMode::Link)
}

type Visitor<'v> = dyn FnMut(&VisitedFile<'_>) -> Result<(), Error> + 'v;

/// Visits changed entries. Unlike `tree_walk`, it visits an object at each of its paths, because the name matters.
pub(super) struct ChangeWalker<'r> {
    repository: &'r Repository,
    visited: usize,
}

impl<'r> ChangeWalker<'r> {
    pub(super) fn new(repository: &'r Repository) -> Self {
        Self { repository, visited: 0 }
    }

    /// Compares two commits. A zero `old` means the empty tree.
    pub(super) fn between(
        &mut self,
        old: Oid,
        new: Oid,
        visit: &mut Visitor<'_>,
    ) -> Result<(), Error> {
        let tree = |id: Oid| self.repository.find_commit(id).map(|commit| commit.tree_id());
        let old = if old.is_zero() { None } else { Some(tree(old)?) };
        let new = tree(new)?;
        self.trees(&self.repository.find_tree(new)?, old, new, "", visit)
    }

    fn trees(
        &mut self,
        root: &Tree<'_>,
        old: Option<Oid>,
        new: Oid,
        dir: &str,
        visit: &mut Visitor<'_>,
    ) -> Result<(), Error> {
        let old = old.map(|id| self.repository.find_tree(id)).transpose()?;
        let siblings = self.repository.find_tree(new)?;
        for entry in differing_entries(&siblings, old.as_ref()) {
            let before = old.as_ref().and_then(|old| old.get_name_bytes(entry.name_bytes()));
            let id_and_mode = |entry: &TreeEntry<'_>| (entry.id(), entry.filemode());
            if before.as_ref().map(id_and_mode) == Some(id_and_mode(&entry)) {
                continue;
            }
            self.visited += 1;
            if self.visited > MAX_ENTRIES || dir.matches('/').count() > MAX_DEPTH {
                let reason = "too many changed files to check the secrets; push fewer commits";
                return Err(RepositoryError::BadPack(reason.into()).into());
            }
            let path = format!("{dir}{}", String::from_utf8_lossy(entry.name_bytes()));
            visit(&VisitedFile {
                path: &path,
                entry: &entry,
                root,
                siblings: &siblings,
                counterpart: before.as_ref(),
            })?;
            if is_tree(&entry) {
                let before = before.filter(is_tree).map(|before| before.id());
                self.trees(root, before, entry.id(), &format!("{path}/"), visit)?;
            }
        }
        Ok(())
    }
}
