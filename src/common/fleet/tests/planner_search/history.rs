//! The committed changes, what they do to a mail server, and the repositories as the planner reads them.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use ecconfigd_api::{NumberedCommit, Release, ReleaseId};
use ecconfigd_fleet::rollout::{
    ChangeLog, ChangeOptions, ChangePart, CommittedChange, PendingChange, pending_changes,
};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;

use crate::site::{NAMES, NodeId};

/// A set of files, with one bit for each. The files of a release are its *tree*.
pub type Files = u8;

/// The pending changes, by the stable release and the later one.
type PendingChanges = HashMap<(ReleaseId, ReleaseId), Arc<[PendingChange]>>;

/// Adds a file, or removes it again.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Change {
    pub place: Place,
    /// The index of the change that first added the file.
    pub file: usize,
    pub effect: Effect,
    /// Whether the first node of each subcluster does not read the file.
    pub is_overridden: bool,
    pub is_urgent: bool,
    pub retries: bool,
    /// The index of the change of which this is the recorded undo.
    pub undoes: Option<usize>,
}

/// The repositories that a change commits to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Place {
    West,
    Global,
    WestAndGlobal,
}

/// What a change, or a tree, does to a mail server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Effect {
    Good,
    /// Fails to load on every node.
    Fatal,
    /// Loads, and crashes every mail server afterward.
    Late,
    /// Fails to load on the first node of each subcluster.
    Picky,
    /// Repairs the faulty change.
    Fix,
    /// An undo to files that no longer load, for example because a certificate has expired.
    Expired,
}

/// The changes, oldest first.
#[derive(Default)]
pub struct History {
    pub changes: Vec<Change>,
    /// The results of [`ChangeLog::pending`], for which every planning step asks several times.
    pending: RefCell<PendingChanges>,
}

impl Change {
    /// A change without options.
    pub fn new(place: Place, file: usize, effect: Effect) -> Self {
        Self {
            place,
            file,
            effect,
            is_overridden: false,
            is_urgent: false,
            retries: false,
            undoes: None,
        }
    }

    pub fn files(self) -> Files {
        1 << self.file
    }

    pub fn reaches(self, subcluster: usize) -> bool {
        subcluster == 0 || self.place != Place::West
    }

    fn repositories(self) -> &'static [&'static str] {
        match self.place {
            Place::West => &[NAMES[0]],
            Place::Global => &[GLOBAL],
            Place::WestAndGlobal => &[NAMES[0], GLOBAL],
        }
    }

    fn is_in(self, repository: &str) -> bool {
        self.repositories().contains(&repository)
    }
}

/// The ID of a commit holds the first letter of its repository, and how many changes there were with it.
fn commit(repository: &str, count: usize) -> Id {
    let mut bytes = [0; 20];
    bytes[0] = repository.as_bytes()[0];
    bytes[1] = count.try_into().unwrap();
    Id::from_bytes(bytes)
}

fn count_at(commit: Id) -> usize {
    commit.as_bytes()[1].into()
}

impl Hash for History {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.changes.hash(state);
    }
}

impl History {
    pub fn with(&self, change: Change) -> Self {
        Self { changes: [&self.changes[..], &[change]].concat(), ..Self::default() }
    }

    pub fn len(&self) -> usize {
        self.changes.len()
    }

    /// The newest revision of a repository after the first `count` changes.
    fn head(&self, repository: &str, count: usize) -> NumberedCommit {
        let mut head = NumberedCommit { commit: commit(repository, 0), revision: 1 };
        for index in (0..count).filter(|index| self.changes[*index].is_in(repository)) {
            head.commit = commit(repository, index + 1);
            head.revision += 1;
        }
        head
    }

    pub fn heads(&self, subclusters: usize) -> BTreeMap<String, NumberedCommit> {
        let repositories = NAMES[..subclusters].iter().chain([&GLOBAL]);
        repositories.map(|name| ((*name).to_owned(), self.head(name, self.len()))).collect()
    }

    /// The newest release of a subcluster after the first `count` changes.
    pub fn release(&self, subcluster: usize, count: usize) -> Release {
        Release { own: self.head(NAMES[subcluster], count), global: self.head(GLOBAL, count) }
    }

    /// How many changes there were when this release was committed.
    pub fn count_at(release: Release) -> usize {
        count_at(release.own.commit).max(count_at(release.global.commit))
    }

    /// The tree of a subcluster after the first `count` changes.
    pub fn tree_after(&self, subcluster: usize, count: usize) -> Files {
        let changes = self.changes[..count].iter().filter(|change| change.reaches(subcluster));
        changes.fold(0, |tree, change| tree ^ change.files())
    }

    pub fn tree(&self, subcluster: usize, release: Release) -> Files {
        self.tree_after(subcluster, Self::count_at(release))
    }

    pub fn latest_tree(&self, subcluster: usize) -> Files {
        self.tree_after(subcluster, self.len())
    }

    /// The changes that first added these files.
    fn origins(&self, files: Files) -> impl Iterator<Item = &Change> {
        self.changes
            .iter()
            .enumerate()
            .filter_map(move |(index, change)| (files & (1 << index) != 0).then_some(change))
    }

    /// Those of the files that a node reads.
    pub fn read_by(&self, node: NodeId, files: Files) -> Files {
        let read = self.origins(files).filter(|change| node.index > 0 || !change.is_overridden);
        read.fold(0, |files, change| files | change.files())
    }

    /// What a tree really does to a node's mail server: `Good`, `Fatal` or `Late`.
    pub fn effect(&self, node: NodeId, tree: Files) -> Effect {
        let has_expired = self.changes.iter().any(|change| {
            change.effect == Effect::Expired
                && change.reaches(node.subcluster)
                && tree & change.files() == 0
        });
        let read = self.read_by(node, tree);
        let has = |effect| self.origins(read).any(|change| change.effect == effect);
        if has_expired {
            Effect::Fatal
        } else if has(Effect::Fix) {
            Effect::Good
        } else if has(Effect::Fatal) || has(Effect::Picky) && node.index == 0 {
            Effect::Fatal
        } else if has(Effect::Late) {
            Effect::Late
        } else {
            Effect::Good
        }
    }

    /// The files that differ between two commits of a repository.
    fn difference(&self, repository: &str, from: Id, to: Id) -> Files {
        let mut counts = [count_at(from), count_at(to)];
        counts.sort_unstable();
        let changes = self.changes[counts[0]..counts[1]].iter();
        changes
            .filter(|change| change.is_in(repository))
            .fold(0, |files, change| files ^ change.files())
    }

    fn record(&self, index: usize) -> CommittedChange {
        let change = self.changes[index];
        let part = |repository: &&str| ChangePart {
            subcluster: (*repository).to_owned(),
            parent: self.head(repository, index).commit,
            commit: commit(repository, index + 1),
        };
        let reverts = change.undoes.iter().flat_map(|undone| {
            change.repositories().iter().map(move |repository| commit(repository, undone + 1))
        });
        CommittedChange {
            number: index as u64 + 1,
            parts: change.repositories().iter().map(part).collect(),
            options: ChangeOptions {
                now: change.is_urgent,
                retry: change.retries,
                reverts: reverts.collect(),
                ..ChangeOptions::default()
            },
        }
    }
}

impl ChangeLog for History {
    fn changes(&self, subcluster: &str, base: Id, head: Id) -> Vec<CommittedChange> {
        let indexes = count_at(base)..count_at(head);
        let own = indexes.filter(|index| self.changes[*index].is_in(subcluster));
        own.map(|index| self.record(index)).collect()
    }

    fn revision(&self, subcluster: &str, commit: Id) -> Option<u64> {
        let head = self.head(subcluster, count_at(commit));
        (head.commit == commit).then_some(head.revision)
    }

    fn changed_files(&self, subcluster: &str, from: Id, to: Id) -> Option<BTreeSet<String>> {
        let changes = self.origins(self.difference(subcluster, from, to));
        Some(changes.map(|change| format!("{}.conf", change.file)).collect())
    }

    fn unaffected_nodes(
        &self,
        subcluster: &str,
        from: ReleaseId,
        to: ReleaseId,
    ) -> Arc<BTreeSet<String>> {
        let canary = NodeId::canary(NAMES.iter().position(|name| *name == subcluster).unwrap());
        let changed = self.difference(subcluster, from.own, to.own)
            | self.difference(GLOBAL, from.global, to.global);
        let unaffected = (self.read_by(canary, changed) == 0).then(|| canary.name().to_owned());
        Arc::new(unaffected.into_iter().collect())
    }

    fn pending(
        &self,
        subcluster: &str,
        stable: ReleaseId,
        release: ReleaseId,
    ) -> Arc<[PendingChange]> {
        let compute = || pending_changes(self, subcluster, stable, release).into();
        self.pending.borrow_mut().entry((stable, release)).or_insert_with(compute).clone()
    }
}
