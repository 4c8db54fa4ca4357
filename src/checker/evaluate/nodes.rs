//! The nodes, their search paths, and sets of nodes.

use std::ops::Index;

use ecconfigd_momentum::include_path::{WORKING_COPY, joined};
use ecconfigd_momentum::{GLOBAL, is_same_node};

use crate::id_set::{IdSet, set_member};

/// The first file that the mail server reads, unless `CONFFILE` names another.
pub const MAIN_FILE: &str = "ecelerity.conf";
/// The first file that the cluster manager reads.
pub const MANAGER_MAIN_FILE: &str = "eccluster.conf";
/// The main file of a node that has only other services, and so reads nothing as Momentum's configuration.
pub const NO_MAIN_FILE: &str = "/dev/null";
/// The first directory of the default search path, which contains the working copy.
pub(super) const ETC: &str = "/opt/msys/ecelerity/etc";
/// The last directory of the default search path.
pub(super) const DEFAULT: &str = "default";
/// The name of the assumed node that stands for every node without a directory of its own.
pub(super) const NODE_WITHOUT_DIRECTORY: &str = "";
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
    /// The top-level names that the node installs for its services, such as `postfix`.
    pub installed_names: Vec<String>,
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
            search_path: directories
                .filter_map(|directory| absolute(WORKING_COPY, directory))
                .collect(),
            main_file: main_file.filter(|file| !file.is_empty()).unwrap_or(MAIN_FILE).to_owned(),
            installed_names: Vec::new(),
            is_assumed: false,
        }
    }

    /// The name to show to users.
    pub fn label(&self) -> &str {
        if self.name == NODE_WITHOUT_DIRECTORY {
            "any node without a directory"
        } else {
            &self.name
        }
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
set_member!(NodeId);

/// A set of nodes of one [`super::Configuration`], ordered by name.
pub type NodeSet = IdSet<NodeId>;

/// The nodes of a configuration, ordered by name. Indexing with a [`NodeId`] gives the node's profile.
#[derive(Debug)]
pub struct Nodes {
    profiles: Vec<NodeProfile>,
    all: NodeSet,
    pub(super) first_omitted: Option<String>,
}

impl Nodes {
    pub(super) fn new(mut profiles: Vec<NodeProfile>) -> Self {
        profiles.sort_by(|left, right| left.name.cmp(&right.name));
        profiles.dedup_by(|left, right| left.name == right.name);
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
        let is_same = |profile: &NodeProfile| {
            is_same_node(&profile.name.to_ascii_lowercase(), &name.to_ascii_lowercase())
        };
        exact.ok().or_else(|| self.profiles.iter().position(is_same)).map(NodeId)
    }

    /// The labels of these nodes.
    pub fn names(&self, nodes: &NodeSet) -> Vec<&str> {
        nodes.iter().map(|node| self[node].label()).collect()
    }

    /// A short phrase such as `all nodes`, `mta1 and mta2` or `mta1, mta2, mta3 and 4 more`.
    pub fn describe(&self, nodes: &NodeSet) -> String {
        if nodes.is_empty() {
            "no node".to_owned()
        } else if *nodes == self.all {
            "all nodes".to_owned()
        } else {
            listed(&self.names(nodes), MAX_LISTED)
        }
    }
}

/// A phrase such as `a, b and c` or `a, b, c and 7 more`, with at most `max` names before the `and`.
pub(super) fn listed(names: &[&str], max: usize) -> String {
    match names {
        [] => String::new(),
        [only] => (*only).to_owned(),
        [first @ .., last] if first.len() <= max => format!("{} and {last}", first.join(", ")),
        _ => format!("{} and {} more", names[..max].join(", "), names.len() - max),
    }
}

impl Index<NodeId> for Nodes {
    type Output = NodeProfile;

    fn index(&self, NodeId(node): NodeId) -> &NodeProfile {
        &self.profiles[node]
    }
}
