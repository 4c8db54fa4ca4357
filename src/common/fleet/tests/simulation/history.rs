//! The commits of all repositories, and what their changes do to mail servers.

use std::collections::BTreeSet;

use ecconfigd_api::{NumberedCommit, Release, ReleaseId};
use ecconfigd_fleet::rollout::RepositoryHead;
use ecconfigd_git::protocol::Id;
use ecconfigd_settings::SETTINGS_NAME;

use super::scenario::{Edit, GLOBAL, Impact, LINES, Policy, REPOSITORIES};

/// A set of changes, one bit for each. A change is one version of one line, so the set also identifies a tree.
pub type ChangeSet = u128;
/// The newest commit of each repository.
pub type Heads = [Id; REPOSITORIES.len()];

#[derive(Clone)]
pub struct Commit {
    parent: Option<Id>,
    revision: u64,
    /// For a node's placeholder: the commit that it pushed.
    stands_for: Option<Id>,
    /// The change that each line has, followed by that of the key.
    tree: [usize; LINES + 1],
    /// `None` if the settings file is invalid. Only that of `global` applies.
    pub policy: Option<Policy>,
}

struct Change {
    effect: Impact,
    every: usize,
}

/// It keeps the commits that a restore has lost, because nodes still have them.
#[derive(Default)]
pub struct CommitGraph {
    commits: Vec<Commit>,
    changes: Vec<Change>,
}

fn id_of(number: u128) -> Id {
    let mut bytes = [1; 20];
    bytes[..16].copy_from_slice(&number.to_le_bytes());
    Id::from_bytes(bytes)
}

impl CommitGraph {
    /// Creates the first revision of each repository.
    pub fn new(policy: Policy) -> (Self, Heads) {
        let mut history = Self::default();
        let heads = REPOSITORIES.map(|_| {
            let tree = [(); LINES + 1].map(|()| history.add_change(Impact::Good, 1));
            let policy = Some(policy);
            history.add(Commit { parent: None, revision: 1, stands_for: None, tree, policy })
        });
        (history, heads)
    }

    pub fn edit(&mut self, parent: Id, edit: Edit) -> Id {
        let mut commit = self.child(parent);
        match edit {
            Edit::File { file, effect, every } => {
                commit.tree[file] = self.add_change(effect, every)
            }
            Edit::RotateKey => commit.tree[LINES] = self.add_change(Impact::Good, 1),
            Edit::Revert(_) => unreachable!("a revert needs the records of the changes"),
            Edit::Undo(count) => {
                let mut trees: Vec<_> = self.log(parent).map(|(_, commit)| commit.tree).collect();
                trees.dedup();
                commit.tree = trees[count.min(trees.len() - 1)];
            }
        }
        self.add(commit)
    }

    /// Undoes the changes from `before` to `after` on top of `parent`. `None` if their lines have changed since.
    pub fn revert(&mut self, parent: Id, before: Id, after: Id) -> Option<Id> {
        let mut commit = self.child(parent);
        let before = self.get(before).tree;
        let after = self.get(after).tree;
        for line in (0..=LINES).filter(|line| before[*line] != after[*line]) {
            if std::mem::replace(&mut commit.tree[line], before[line]) != after[line] {
                return None;
            }
        }
        Some(self.add(commit))
    }

    /// Replaces every file with one that works.
    pub fn repair(&mut self, parent: Id) -> Id {
        let tree = [(); LINES + 1].map(|()| self.add_change(Impact::Good, 1));
        self.add(Commit { tree, ..self.child(parent) })
    }

    pub fn set_policy(&mut self, parent: Id, policy: Option<Policy>) -> Id {
        self.add(Commit { policy, ..self.child(parent) })
    }

    /// What a node that had `base` checked out has after it pushed `pushed`. It does not get the changes of others,
    /// so if there are any, it creates a placeholder. `None` if others have changed the same files.
    pub fn record_on_node(&mut self, base: Id, pushed: Id) -> Option<Id> {
        let parent = self.get(pushed).parent?;
        let others = self.changed_files(base, parent);
        if self.get(base).tree[LINES] != self.get(pushed).tree[LINES] {
            return None;
        }
        if others.is_empty() {
            return Some(pushed);
        }
        if !others.is_disjoint(&self.changed_files(parent, pushed)) {
            return None;
        }
        let before = self.get(parent).tree;
        let after = self.get(pushed).tree;
        let mut placeholder = Commit { stands_for: Some(pushed), ..self.child(base) };
        for file in (0..LINES).filter(|file| before[*file] != after[*file]) {
            placeholder.tree[file] = after[file];
        }
        Some(self.add(placeholder))
    }

    /// The newest valid settings.
    pub fn policy(&self, global: Id) -> Policy {
        self.log(global).find_map(|(_, commit)| commit.policy).unwrap()
    }

    pub fn get(&self, id: Id) -> &Commit {
        &self.commits[usize::from(id.as_bytes()[0])]
    }

    /// A commit and its ancestors, newest first.
    pub fn log(&self, id: Id) -> impl Iterator<Item = (Id, &Commit)> {
        std::iter::successors(Some(id), |id| self.get(*id).parent).map(|id| (id, self.get(id)))
    }

    pub fn contains(&self, id: Id, ancestor: Id) -> bool {
        self.log(id).any(|(id, _)| id == ancestor)
    }

    /// Like [`Self::contains`], but a placeholder counts too.
    pub fn includes(&self, id: Id, pushed: Id) -> bool {
        self.log(id).any(|(id, commit)| id == pushed || commit.stands_for == Some(pushed))
    }

    /// See [`ecconfigd_fleet::agent::NodeFiles::is_newer`].
    pub fn is_newer(&self, release: ReleaseId, other: ReleaseId) -> bool {
        let is_newer = |id, other| id != other && self.contains(id, other);
        is_newer(release.own, other.own) || is_newer(release.global, other.global)
    }

    pub fn tree(&self, id: Id) -> ChangeSet {
        self.get(id).tree.iter().fold(0, |changes, change| changes | 1 << change)
    }

    /// The changes that are only a new key.
    pub fn keys(&self) -> ChangeSet {
        self.commits.iter().fold(0, |keys, commit| keys | 1 << commit.tree[LINES])
    }

    pub fn files(&self, release: ReleaseId) -> ChangeSet {
        self.tree(release.own) | self.tree(release.global)
    }

    /// The changes of a release whose effect on a node satisfies `filter`.
    pub fn select(
        &self,
        release: ReleaseId,
        node: usize,
        filter: impl Fn(Impact) -> bool,
    ) -> ChangeSet {
        let selected = self.effects(release, node).filter(|(_, effect)| filter(*effect));
        selected.fold(0, |changes, (change, _)| changes | 1 << change)
    }

    pub fn effects(
        &self,
        release: ReleaseId,
        node: usize,
    ) -> impl Iterator<Item = (usize, Impact)> {
        let changes = self.get(release.own).tree.into_iter().chain(self.get(release.global).tree);
        let changes =
            changes.filter(move |change| node.is_multiple_of(self.changes[*change].every));
        changes.map(|change| (change, self.changes[change].effect))
    }

    pub fn has(&self, release: ReleaseId, node: usize, effect: Impact) -> bool {
        self.effects(release, node).any(|(_, other)| other == effect)
    }

    /// Secrets compare by plaintext.
    pub fn changed_files(&self, from: Id, to: Id) -> BTreeSet<String> {
        let from = self.get(from);
        let to = self.get(to);
        let files = (0..LINES).filter(|file| from.tree[*file] != to.tree[*file]);
        let settings = (from.policy != to.policy).then(|| SETTINGS_NAME.to_owned());
        files.map(|line| format!("{}.conf", line / 2)).chain(settings).collect()
    }

    pub fn head(&self, commit: Id) -> RepositoryHead {
        RepositoryHead {
            commit,
            revision: self.get(commit).revision,
            content: id_of(self.tree(commit)),
        }
    }

    pub fn newest(&self, heads: &Heads, subcluster: usize) -> Release {
        self.numbered(ReleaseId { own: heads[subcluster], global: heads[GLOBAL] })
    }

    pub fn numbered(&self, release: ReleaseId) -> Release {
        let part = |commit| NumberedCommit { commit, revision: self.get(commit).revision };
        Release { own: part(release.own), global: part(release.global) }
    }

    fn child(&self, parent: Id) -> Commit {
        let commit = self.get(parent);
        Commit {
            parent: Some(parent),
            revision: commit.revision + 1,
            stands_for: None,
            ..commit.clone()
        }
    }

    fn add(&mut self, commit: Commit) -> Id {
        let number = u8::try_from(self.commits.len()).unwrap();
        self.commits.push(commit);
        id_of(number.into())
    }

    fn add_change(&mut self, effect: Impact, every: usize) -> usize {
        self.changes.push(Change { effect, every });
        assert!(self.changes.len() <= ChangeSet::BITS as usize);
        self.changes.len() - 1
    }
}
