//! The configuration of all nodes, and queries about its files.
//!
//! Nodes with the same search path and main file form a *group*, and its *walk* records what they read. The *link* of
//! an include has its *targets*: the files or directories that it can resolve to. A *gap* is included text that is
//! unknown.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use ecconfigd_base::secret_path::SUFFIX;
use ecconfigd_momentum::config::Span;

use super::assume::{NodeWithoutDirectory, candidates, directories, known_and_assumed_nodes};
use super::build::{Detail, build};
use super::installed::{InstalledFile, installed_files};
use super::search::{Inventory, Linker, Links};
use super::source::{Source, narrow, option_key};
use super::tree::{GapData, ROOT, Tree, Walk};
use super::{
    FileLookup, MAIN_FILE, MANAGER_MAIN_FILE, MergedOption, MergedStanza, NodeId, NodeProfile,
    NodeSet, Nodes, Setting, StatementScope, TreeKey,
};

/// The merged configuration of one program on all nodes.
#[derive(Debug)]
pub struct Configuration {
    pub(super) inventory: Arc<Inventory>,
    pub(super) links: Arc<Links>,
    pub(super) tree: Tree,
    nodes: Nodes,
}

/// A place in a file. `Display` formats it as `FILE:LINE`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Location<'c> {
    /// The path in the working copy.
    pub file: &'c str,
    /// The 1-based line number.
    pub line: u32,
    /// The byte range.
    pub span: Span,
}

impl<'c> Location<'c> {
    pub(super) fn of(file: &'c str, source: &Source, item: u32) -> Self {
        Self { file, line: source.item(item).line, span: source.span(item) }
    }
}

impl fmt::Display for Location<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.line)
    }
}

/// Why a part of the configuration is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum GapCause {
    /// The main file is not found.
    NoMainFile,
    /// An included file is not found. It may exist only on the nodes.
    Missing,
    /// The path is, or may be, outside the repository.
    Outside,
    /// The file is a secret.
    Secret,
    /// The file has syntax errors.
    SyntaxErrors,
    /// The file is too large, is a symbolic link, or has another format.
    NotAnalyzed,
    /// The file is already being read.
    Cycle,
    /// The includes are too many or too deeply nested.
    Limit,
}

/// Text that some nodes read but that is unknown. It can set anything in its stanza, at any depth. `Display` formats
/// the path and the cause as a clause without line numbers.
#[derive(Clone, Copy)]
pub struct Gap<'c> {
    /// Why the text is unknown.
    pub cause: GapCause,
    /// The stanza around the include.
    pub stanza: MergedStanza<'c>,
    /// The path in the include statement, or `None` for a main file.
    pub include: Option<Location<'c>>,
    /// The file if it was found, or else the path as written.
    pub path: &'c str,
    /// The nodes that have this gap.
    pub nodes: &'c NodeSet,
    index: u32,
}

impl Gap<'_> {
    /// Whether the node meets this gap after the setting, so that the unknown text could override it.
    pub fn follows(self, setting: Setting<'_>, node: NodeId) -> bool {
        let walk = self.stanza.configuration.walk(node);
        let rank = setting.rank(node).map_or(0, |position| position.rank);
        walk.gap_ranks.get(&self.index).is_some_and(|&own| own > rank)
    }
}

impl fmt::Display for Gap<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cause = match self.cause {
            GapCause::NoMainFile | GapCause::Missing => "is not found",
            GapCause::Outside => "is outside the repository",
            GapCause::Secret => "is a secret",
            GapCause::SyntaxErrors => "has syntax errors",
            GapCause::NotAnalyzed => "cannot be read as configuration",
            GapCause::Cycle => "includes itself",
            GapCause::Limit => "exceeds the limits on includes",
        };
        write!(f, "{} {cause}", self.path)
    }
}

/// One reading of a file by a node.
#[derive(Clone, Copy)]
pub struct FileRead<'c> {
    /// The path in the working copy.
    pub path: &'c str,
    /// The include or `Local_Changes_File` that names the file, or `None` for the main file.
    pub include: Option<Location<'c>>,
    /// The number of files that are open around it: zero for the main file and for `Local_Changes_File`.
    pub depth: usize,
    /// The stanza into which the file is read.
    pub stanza: MergedStanza<'c>,
    /// Why the file's statements are unknown.
    pub unreadable: Option<GapCause>,
}

/// A file or directory that some nodes would read if they did not find another one first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HiddenFile<'c> {
    /// The hidden file or directory. Other nodes, or other includes, may still read it.
    pub path: &'c str,
    /// The file or directory that is read instead.
    pub by: &'c str,
    /// The first include for which this happens, or `None` for a main file.
    pub include: Option<Location<'c>>,
    /// The nodes on which it is hidden.
    pub nodes: NodeSet,
}

/// The configurations of both programs that read a site's files.
#[derive(Debug)]
pub struct Configurations {
    /// The mail server's configuration on all nodes.
    pub mail_server: Configuration,
    /// The cluster manager's configuration, as if every node ran one. It numbers its nodes independently.
    pub manager: Configuration,
    /// The files of the services on the mail server's nodes, by path. A secret has the name of its plaintext.
    pub installed: BTreeMap<String, InstalledFile>,
}

impl Configurations {
    /// Builds both configurations from the files at `paths`, for the `known` nodes and those that are inferred from the
    /// top-level directories.
    ///
    /// `is_searched` selects the directories that could belong to a node. `load` parses a file, and is called at most
    /// once for each.
    pub fn read(
        paths: Vec<String>,
        known: &[NodeProfile],
        node_without_directory: NodeWithoutDirectory,
        is_searched: &dyn Fn(&str) -> bool,
        load: &mut dyn FnMut(&str) -> Option<Arc<Source>>,
    ) -> Self {
        let inventory = Arc::new(Inventory::new(paths));
        let candidates = candidates(&inventory, known, is_searched);
        let mut linker = Linker::new(&inventory, load, directories(known, &candidates));
        // With `None`, each node reads the main file in its profile, which is that of the mail server.
        let mut read_program = |main_file: Option<&str>| {
            let assumed_main_file = main_file.unwrap_or(MAIN_FILE);
            let nodes = known_and_assumed_nodes(
                &mut linker,
                known,
                node_without_directory,
                candidates.clone(),
                assumed_main_file,
            );
            (build(&mut linker, &nodes, main_file, Detail::Everything), nodes)
        };
        let (server_tree, server_nodes) = read_program(None);
        let (manager_tree, manager_nodes) = read_program(Some(MANAGER_MAIN_FILE));

        let installed = installed_files(&inventory, &server_nodes);

        let links = Arc::new(linker.resolved);
        let mail_server = Configuration {
            inventory: Arc::clone(&inventory),
            links: Arc::clone(&links),
            tree: server_tree,
            nodes: server_nodes,
        };
        let manager = Configuration { inventory, links, tree: manager_tree, nodes: manager_nodes };
        Self { mail_server, manager, installed }
    }

    /// Whether [`Self::read`] loaded this file. That includes files that it only needed to infer the nodes.
    pub fn depends_on(&self, path: &str) -> bool {
        let inventory = &self.mail_server.inventory;
        inventory.file(path).is_some_and(|file| inventory.is_loaded(file))
    }

    /// Whether the mail server or the cluster manager reads this file as configuration on any node.
    pub fn is_read(&self, path: &str) -> bool {
        !self.mail_server.readers(path).is_empty() || !self.manager.readers(path).is_empty()
    }

    /// The mail server's nodes that read this file as configuration, or install it for a service.
    pub fn users(&self, path: &str) -> NodeSet {
        let mut users = self.mail_server.readers(path).clone();
        let installed = self.installed.get(path.strip_suffix(SUFFIX).unwrap_or(path));
        users |= installed.map_or(NodeSet::EMPTY, |file| &file.users);
        users
    }

    /// Whether the file has [`Self::users`], or the cluster manager reads it.
    pub fn is_used(&self, path: &str) -> bool {
        self.is_read(path) || !self.users(path).is_empty()
    }
}

impl Configuration {
    /// The scope of each stanza into which any node reads a file, with the file's path.
    pub fn file_scopes(&self) -> impl Iterator<Item = (&str, StatementScope)> {
        let read = self.tree.instances.iter().filter(|instance| !instance.readers.is_empty());
        read.map(|instance| {
            (self.inventory.path(instance.file), self.tree.stanzas[instance.stanza as usize].scope)
        })
    }

    /// The known and the assumed nodes.
    pub fn nodes(&self) -> &Nodes {
        &self.nodes
    }

    /// The nodes, grouped by search path and main file. Any member of a group can stand for it.
    pub fn groups(&self) -> &[NodeSet] {
        &self.tree.groups
    }

    /// The top level.
    pub fn root(&self) -> MergedStanza<'_> {
        MergedStanza { configuration: self, index: ROOT }
    }

    /// All stanzas including the top level, each after its parent.
    pub fn stanzas(&self) -> impl Iterator<Item = MergedStanza<'_>> {
        (0..narrow(self.tree.stanzas.len()))
            .map(|index| MergedStanza { configuration: self, index })
    }

    /// The options of all stanzas.
    pub fn options(&self) -> impl Iterator<Item = MergedOption<'_>> {
        (0..narrow(self.tree.options.len()))
            .map(|index| MergedOption { configuration: self, index })
    }

    /// The options with this name, ignoring case, in the order of [`Self::options`].
    pub fn options_named(&self, name: &str) -> impl Iterator<Item = MergedOption<'_>> + use<'_> {
        let key = option_key(name);
        self.options().filter(move |option| option.name_key() == key)
    }

    /// The stanza with this key, which may come from another revision.
    pub fn stanza(&self, key: TreeKey) -> Option<MergedStanza<'_>> {
        Some(MergedStanza { configuration: self, index: *self.tree.stanza_keys.get(&key.0)? })
    }

    /// The option with this key, which may come from another revision.
    pub fn option(&self, key: TreeKey) -> Option<MergedOption<'_>> {
        Some(MergedOption { configuration: self, index: *self.tree.option_keys.get(&key.0)? })
    }

    /// All gaps, including missing files and cycles.
    pub fn gaps(&self) -> impl Iterator<Item = Gap<'_>> {
        (0..narrow(self.tree.gaps.len())).map(|index| self.gap(index))
    }

    /// Every file of the working copy in alphabetical order, with the nodes that read it as configuration. A secret
    /// appears under the name of its plaintext.
    pub fn files(&self) -> impl Iterator<Item = (&str, &NodeSet)> {
        self.inventory.paths.iter().map(String::as_str).zip(&self.tree.readers)
    }

    /// The nodes that read this file as configuration. A secret can be given by either name.
    pub fn readers(&self, path: &str) -> &NodeSet {
        self.file(path).map_or(NodeSet::EMPTY, |file| &self.tree.readers[file as usize])
    }

    /// Whether this is either name of a secret.
    pub fn is_secret(&self, path: &str) -> bool {
        self.file(path)
            .is_some_and(|file| self.inventory.source(file).unreadable == Some(GapCause::Secret))
    }

    /// The files that a node reads, in order. A file that is included repeatedly appears repeatedly.
    pub fn reads(&self, node: NodeId) -> impl Iterator<Item = FileRead<'_>> {
        self.walk(node).reads.iter().cloned().flatten().map(|read| {
            let read = self.tree.reads[read as usize];
            let instance = &self.tree.instances[read.instance as usize];
            FileRead {
                path: self.inventory.path(instance.file),
                include: read.include.map(|include| self.include(include)),
                depth: read.depth.into(),
                stanza: MergedStanza { configuration: self, index: instance.stanza },
                unreadable: self.inventory.source(instance.file).unreadable,
            }
        })
    }

    /// The node's main file, if it is in the repository.
    pub fn main_file(&self, node: NodeId) -> Option<&str> {
        let walk = self.walk(node);
        let target = self.links.get(walk.main_link).resolve(&walk.path).ok()?;
        Some(&self.links.targets[target as usize].path)
    }

    /// The files of the directories and patterns that includes name. A file can appear repeatedly, or not be read.
    pub fn listed_files(&self) -> impl Iterator<Item = &str> {
        self.links.targets.iter().flat_map(|target| {
            let paths = target.files.iter().map(|&file| self.inventory.path(file));
            // A target that is a single file has the path of that file.
            paths.filter(move |&path| path != target.path)
        })
    }

    /// The files and directories that nodes skip because they find another one first, ordered by path. For example,
    /// `mta1/ecelerity.conf` hides `default/ecelerity.conf` on `mta1`.
    pub fn hidden_files(&self) -> Vec<HiddenFile<'_>> {
        let tree = &self.tree;
        let mut hidden = BTreeMap::new();
        let mut record_hidden = |link: u32, walk: usize, include: Option<u32>| {
            let targets = self.links.get(link).targets(&tree.walks[walk].path);
            let mut paths = targets.map(|target| self.links.targets[target as usize].path.as_str());
            let Some(by) = paths.next() else { return };
            // A file can be found twice, such as next to the including file and on the search path.
            for path in paths.filter(|&path| path != by) {
                let file = hidden.entry((path, by)).or_insert_with(|| {
                    let include = include.map(|include| self.include(include));
                    HiddenFile { path, by, include, nodes: NodeSet::default() }
                });
                file.nodes |= &tree.groups[walk];
            }
        };

        for (index, walk) in tree.walks.iter().enumerate() {
            record_hidden(walk.main_link, index, None);
        }
        // One node stands for each walk.
        let first_nodes: NodeSet = tree.groups.iter().filter_map(NodeSet::first).collect();
        for (index, include) in (0..).zip(&tree.includes) {
            if self.links.get(include.link).can_hide() {
                let readers = &tree.instances[include.instance as usize].readers;
                for NodeId(node) in (readers & &first_nodes).iter() {
                    record_hidden(include.link, tree.node_walks[node], Some(index));
                }
            }
        }
        hidden.into_values().collect()
    }

    /// Looks up an absolute path, or a relative one along the node's search path.
    pub fn lookup(&self, node: NodeId, path: &str) -> FileLookup<'_> {
        self.inventory.lookup(&self.nodes[node], path)
    }

    /// Partitions the nodes by the result of [`Self::lookup`].
    pub fn lookup_all(&self, nodes: &NodeSet, path: &str) -> Vec<(FileLookup<'_>, NodeSet)> {
        let mut results: Vec<(FileLookup<'_>, NodeSet)> = Vec::new();
        // All nodes find the same at an absolute path, so one lookup is enough. Key files are named that way.
        let groups =
            if path.starts_with('/') { std::slice::from_ref(nodes) } else { self.groups() };
        for group in groups.iter().map(|group| group & nodes) {
            let Some(node) = group.first() else { continue };
            let found = self.lookup(node, path);
            match results.iter_mut().find(|(other, _)| *other == found) {
                Some((_, same)) => *same |= &group,
                None => results.push((found, group)),
            }
        }
        results
    }

    pub(super) fn walk(&self, NodeId(node): NodeId) -> &Walk {
        &self.tree.walks[self.tree.node_walks[node]]
    }

    pub(super) fn gap(&self, index: u32) -> Gap<'_> {
        let GapData { cause, stanza, include, ref path, ref nodes } =
            self.tree.gaps[index as usize];
        let stanza = MergedStanza { configuration: self, index: stanza };
        Gap {
            cause,
            stanza,
            include: include.map(|include| self.include(include)),
            path,
            nodes,
            index,
        }
    }

    fn file(&self, path: &str) -> Option<u32> {
        self.inventory.file(path).or_else(|| self.inventory.file(path.strip_suffix(SUFFIX)?))
    }

    fn include(&self, include: u32) -> Location<'_> {
        let include = self.tree.includes[include as usize];
        let file = self.tree.instances[include.instance as usize].file;
        Location::of(self.inventory.path(file), self.inventory.source(file), include.item)
    }
}
