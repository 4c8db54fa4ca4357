//! The nodes, their search paths, and sets of nodes.

use std::ops::{BitAnd, BitOr, BitOrAssign, Index, Sub};

use ecconfigd_momentum::include_path::{WORKING_COPY, joined};
use ecconfigd_momentum::{GLOBAL, is_same_node};
use smallvec::SmallVec;

/// The first file that the mail server reads, unless `CONFFILE` names another.
pub const MAIN_FILE: &str = "ecelerity.conf";
/// The first file that the cluster manager reads.
pub const MANAGER_MAIN_FILE: &str = "eccluster.conf";
/// The first directory of the default search path, which contains the working copy.
pub(super) const ETC: &str = "/opt/msys/ecelerity/etc";
/// The last directory of the default search path.
pub(super) const DEFAULT: &str = "default";
/// Maximum number of directories on a search path. Nodes report them, so they are untrusted.
const MAX_DIRECTORIES: usize = 32;
/// Maximum number of names that [`Nodes::describe`] lists.
const MAX_LISTED: usize = 3;

/// What determines the files that a node reads.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeProfile {
    /// The node's name. It is empty for the assumed node that has no directory.
    pub name: String,
    /// Absolute directories, with the working copy at its standard location.
    pub search_path: Vec<String>,
    /// The mail server's main file: an absolute path, or one that is looked up along the search path.
    pub main_file: String,
    /// Whether the node is only inferred from the files, and so may not exist.
    pub is_assumed: bool,
}

impl NodeProfile {
    /// A node with these values of `EC_CONF_SEARCH_PATH` and `CONFFILE`. An unset or empty value means the default.
    /// Relative directories are relative to the working copy.
    pub fn new(name: &str, search_path: Option<&str>, main_file: Option<&str>) -> Self {
        let directories = match search_path.filter(|path| !path.is_empty()) {
            Some(path) => path.split(':').take(MAX_DIRECTORIES).collect(),
            None => vec![ETC, GLOBAL, name, DEFAULT],
        };
        let directories = directories.into_iter().filter(|directory| !directory.is_empty());
        Self {
            name: name.to_owned(),
            search_path: directories.filter_map(|it| absolute(WORKING_COPY, it)).collect(),
            main_file: main_file.filter(|it| !it.is_empty()).unwrap_or(MAIN_FILE).to_owned(),
            is_assumed: false,
        }
    }

    /// The name to show to users.
    pub fn label(&self) -> &str {
        if self.name.is_empty() { "any node without a directory" } else { &self.name }
    }
}

/// Resolves `path` relative to an absolute directory.
pub(super) fn absolute(directory: &str, path: &str) -> Option<String> {
    let mut path = joined(if path.starts_with('/') { "" } else { directory }, path)?;
    path.insert(0, '/');
    Some(path)
}

/// A node of one [`super::Configuration`]. To compare two configurations, match their nodes by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub(super) usize);

/// A set of nodes of one [`super::Configuration`]. References support `&`, `|`, `-` and `|=`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeSet {
    /// The last word is never zero, so that equal sets have equal words.
    words: Words,
}

/// The checks combine sets for every stanza, and up to 256 nodes need no allocation for that.
type Words = SmallVec<[u64; 4]>;

impl NodeSet {
    /// The set without nodes.
    pub const EMPTY: &'static Self = &Self { words: Words::new_const() };

    /// Adds a node.
    pub fn insert(&mut self, NodeId(node): NodeId) {
        if self.words.len() <= node / 64 {
            self.words.resize(node / 64 + 1, 0);
        }
        self.words[node / 64] |= 1 << (node % 64);
    }

    /// Whether the node is in the set.
    pub fn contains(&self, NodeId(node): NodeId) -> bool {
        self.word(node / 64) >> (node % 64) & 1 == 1
    }

    /// Whether the set has no nodes.
    pub fn is_empty(&self) -> bool {
        self.words.is_empty()
    }

    /// The number of nodes.
    pub fn len(&self) -> usize {
        self.words.iter().map(|word| word.count_ones() as usize).sum()
    }

    /// Whether any node is in both sets.
    pub fn intersects(&self, other: &Self) -> bool {
        self.words.iter().zip(&other.words).any(|(one, other)| one & other != 0)
    }

    /// Whether all of these nodes are in `other`.
    pub fn is_subset(&self, other: &Self) -> bool {
        self.words.iter().enumerate().all(|(index, word)| word & !other.word(index) == 0)
    }

    /// The first node by name.
    pub fn first(&self) -> Option<NodeId> {
        self.iter().next()
    }

    /// The nodes, ordered by name.
    pub fn iter(&self) -> impl Iterator<Item = NodeId> {
        self.words.iter().enumerate().flat_map(|(index, &word)| {
            let nonzero = |word: u64| (word != 0).then_some(word);
            let rests =
                std::iter::successors(nonzero(word), move |rest| nonzero(rest & (rest - 1)));
            rests.map(move |rest| NodeId(index * 64 + rest.trailing_zeros() as usize))
        })
    }

    fn word(&self, index: usize) -> u64 {
        self.words.get(index).copied().unwrap_or(0)
    }

    fn combined(&self, other: &Self, combine: impl Fn(u64, u64) -> u64) -> Self {
        let mut words = Words::from_elem(0, self.words.len().max(other.words.len()));
        for (index, word) in words.iter_mut().enumerate() {
            *word = combine(self.word(index), other.word(index));
        }
        words.truncate(words.iter().rposition(|&word| word != 0).map_or(0, |last| last + 1));
        Self { words }
    }
}

impl FromIterator<NodeId> for NodeSet {
    fn from_iter<I: IntoIterator<Item = NodeId>>(nodes: I) -> Self {
        let mut set = Self::default();
        nodes.into_iter().for_each(|node| set.insert(node));
        set
    }
}

impl BitAnd for &NodeSet {
    type Output = NodeSet;

    fn bitand(self, other: Self) -> NodeSet {
        self.combined(other, |one, other| one & other)
    }
}

impl BitOr for &NodeSet {
    type Output = NodeSet;

    fn bitor(self, other: Self) -> NodeSet {
        self.combined(other, |one, other| one | other)
    }
}

impl Sub for &NodeSet {
    type Output = NodeSet;

    fn sub(self, other: Self) -> NodeSet {
        self.combined(other, |one, other| one & !other)
    }
}

impl BitOrAssign<&Self> for NodeSet {
    fn bitor_assign(&mut self, other: &Self) {
        if self.words.len() < other.words.len() {
            self.words.resize(other.words.len(), 0);
        }
        self.words.iter_mut().zip(&other.words).for_each(|(word, other)| *word |= other);
    }
}

/// The nodes of a configuration, ordered by name. Indexing with a [`NodeId`] gives the node's profile.
#[derive(Debug)]
pub struct Nodes {
    profiles: Vec<NodeProfile>,
    all: NodeSet,
    pub(super) first_omitted: Option<String>,
}

impl Nodes {
    pub(super) fn new(mut profiles: Vec<NodeProfile>) -> Self {
        profiles.sort_by(|one, other| one.name.cmp(&other.name));
        profiles.dedup_by(|one, other| one.name == other.name);
        Self { all: (0..profiles.len()).map(NodeId).collect(), profiles, first_omitted: None }
    }

    /// The first directory that is not assumed to be a node's only because there are too many.
    pub fn first_omitted(&self) -> Option<&str> {
        self.first_omitted.as_deref()
    }

    /// All nodes. There is at least one.
    pub fn all(&self) -> &NodeSet {
        &self.all
    }

    /// The nodes that the caller supplied, as opposed to the assumed ones.
    pub fn known(&self) -> NodeSet {
        self.all.iter().filter(|&node| !self[node].is_assumed).collect()
    }

    /// The node with this name, or else the one whose name differs only in case or by a domain.
    pub fn find(&self, name: &str) -> Option<NodeId> {
        let exact = self.profiles.binary_search_by(|profile| profile.name.as_str().cmp(name));
        let is_same = |it: &NodeProfile| {
            is_same_node(&it.name.to_ascii_lowercase(), &name.to_ascii_lowercase())
        };
        exact.ok().or_else(|| self.profiles.iter().position(is_same)).map(NodeId)
    }

    /// The labels of these nodes.
    pub fn names(&self, nodes: &NodeSet) -> Vec<&str> {
        nodes.iter().map(|node| self[node].label()).collect()
    }

    /// A short phrase such as `all nodes`, `mta1 and mta2` or `mta1, mta2, mta3 and 4 more`.
    pub fn describe(&self, nodes: &NodeSet) -> String {
        let names = self.names(nodes);
        match &names[..] {
            [] => "no node".to_owned(),
            _ if *nodes == self.all => "all nodes".to_owned(),
            [only] => (*only).to_owned(),
            [first @ .., last] if first.len() <= MAX_LISTED => {
                format!("{} and {last}", first.join(", "))
            }
            _ => {
                format!("{} and {} more", names[..MAX_LISTED].join(", "), names.len() - MAX_LISTED)
            }
        }
    }
}

impl Index<NodeId> for Nodes {
    type Output = NodeProfile;

    fn index(&self, NodeId(node): NodeId) -> &NodeProfile {
        &self.profiles[node]
    }
}
