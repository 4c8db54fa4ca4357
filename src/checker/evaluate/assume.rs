//! Infers nodes from the top-level directories, because nodes may not have reported yet.
//!
//! By default, the node `mta1` looks for a file in `global/`, `mta1/` and `default/`. So if the main file includes
//! `bindings.conf` and `mta1/bindings.conf` exists, a node `mta1` is *assumed*. The *known* nodes are those that the
//! caller supplies. The *node without a directory* stands for all nodes that have no files of their own.

use std::collections::{BTreeSet, HashSet};

use ecconfigd_momentum::include_path::WORKING_COPY;
use ecconfigd_momentum::{GLOBAL, is_node_name};

use super::build::{Detail, build};
use super::nodes::{DEFAULT, NODE_WITHOUT_DIRECTORY};
use super::search::{Inventory, Linker, in_working_copy, top_directory};
use super::source::narrow;
use super::tree::Tree;
use super::{GapCause, MAIN_FILE, MANAGER_MAIN_FILE, NodeProfile, Nodes};

/// Maximum number of assumed nodes.
const MAX_ASSUMED: usize = 2_000;
/// Maximum number of pairs of an include and a directory that are examined.
const MAX_WORK: usize = 1_000_000;

/// Whether the configuration is also built for a node that has no directory of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeWithoutDirectory {
    /// Assume such a node, unless the includes show that every node needs a directory.
    Assume,
    /// Use only the known nodes and those that are inferred from directories.
    Omit,
}

impl NodeWithoutDirectory {
    /// Assumes the node only if `known` is empty, because a configuration needs at least one node.
    pub fn if_none_known(known: &[NodeProfile]) -> Self {
        if known.is_empty() { Self::Assume } else { Self::Omit }
    }
}

fn assumed(name: &str) -> NodeProfile {
    NodeProfile { is_assumed: true, ..NodeProfile::new(name, None, None) }
}

/// The top-level directories that could belong to a node that is not known.
pub(super) fn candidates<'i>(
    inventory: &'i Inventory,
    known: &[NodeProfile],
    is_searched: &dyn Fn(&str) -> bool,
) -> BTreeSet<&'i str> {
    let searched = known.iter().flat_map(|node| &node.search_path);
    let searched: HashSet<_> =
        searched.filter_map(|directory| in_working_copy(directory)).collect();
    let is_candidate = |top: &&str| {
        ![GLOBAL, DEFAULT].contains(top)
            && !searched.contains(top)
            && is_node_name(top)
            && is_searched(top)
    };
    inventory.tops.iter().map(String::as_str).filter(is_candidate).collect()
}

/// The directories that the known nodes search, and those that assumed nodes could search.
pub(super) fn directories(known: &[NodeProfile], candidates: &BTreeSet<&str>) -> Vec<String> {
    let known = known.iter().flat_map(|node| &node.search_path).cloned();
    let own = candidates.iter().map(|top| format!("{WORKING_COPY}/{top}"));
    known.chain(own).chain(assumed(NODE_WITHOUT_DIRECTORY).search_path).collect()
}

/// Lists the nodes of the program that starts by reading `main_file`.
///
/// These are the `known` nodes, an assumed node for each of the `candidates` (top-level directories) that has a file
/// that the program looks for, and possibly the node without a directory.
pub(super) fn known_and_assumed_nodes(
    linker: &mut Linker<'_>,
    known: &[NodeProfile],
    node_without_directory: NodeWithoutDirectory,
    mut candidates: BTreeSet<&str>,
    main_file: &str,
) -> Nodes {
    let inventory = linker.inventory;
    let has_file = |top: &str, name: &str| inventory.file(&format!("{top}/{name}")).is_some();
    if main_file == MAIN_FILE {
        // A directory with only the manager's main file belongs to a machine without a mail server.
        candidates.retain(|top| !has_file(top, MANAGER_MAIN_FILE) || has_file(top, MAIN_FILE));
    }

    let evidence = examine_includes(linker, &candidates, main_file);
    let mut assumed_names = evidence.node_directories;
    // If every node needs a directory, a node without one would only cause false reports of missing files.
    if node_without_directory == NodeWithoutDirectory::Assume && !evidence.is_directory_required {
        assumed_names.insert(NODE_WITHOUT_DIRECTORY);
    }

    let mut assumed_names = assumed_names.into_iter();
    let within_limit = assumed_names.by_ref().take(MAX_ASSUMED).map(assumed);
    let mut nodes = Nodes::new(known.iter().cloned().chain(within_limit).collect());
    // The first name beyond the limit is kept so that validation can report it.
    nodes.first_omitted = assumed_names.next().map(str::to_owned);
    nodes
}

/// What the includes of a node without a directory show about the other nodes.
#[derive(Default)]
struct Evidence<'n> {
    /// The candidate directories that have the main file or an included file.
    node_directories: BTreeSet<&'n str>,
    /// Whether one of those files is missing on a node without a directory.
    is_directory_required: bool,
}

/// Follows the includes as a node without a directory would, and finds the `candidates` that have a file that it
/// looks for.
fn examine_includes<'n>(
    linker: &mut Linker<'_>,
    candidates: &BTreeSet<&'n str>,
    main_file: &str,
) -> Evidence<'n> {
    if candidates.is_empty() {
        return Evidence::default();
    }
    let nodes = Nodes::new(vec![assumed(NODE_WITHOUT_DIRECTORY)]);
    let tree = build(linker, &nodes, Some(main_file), Detail::Includes);

    let mut node_directories = BTreeSet::new();
    let mut work = 0;
    let includes_and_main_file = (0..narrow(tree.includes.len())).map(Some).chain([None]);
    for include in includes_and_main_file {
        let directories = directories_with_file(linker, &tree, include);
        node_directories.extend(directories.filter_map(|top| candidates.get(top).copied()));
        work += linker.resolved.get(link_of(&tree, include)).along_search_paths.len();
        if work > MAX_WORK {
            // Any directory could have a file for the remaining includes.
            node_directories.extend(candidates);
            break;
        }
    }

    let is_directory_required = tree.gaps.iter().any(|gap| {
        matches!(gap.cause, GapCause::Missing | GapCause::NoMainFile)
            && directories_with_file(linker, &tree, gap.include).any(|top| candidates.contains(top))
    });
    Evidence { node_directories, is_directory_required }
}

/// The link of an include, or with `None` that of the main file, in a tree for one node.
fn link_of(tree: &Tree, include: Option<u32>) -> u32 {
    match include {
        Some(include) => tree.includes[include as usize].link,
        None => tree.walks[0].main_link, // One node has only one walk.
    }
}

/// The directories that have the file of an include, or with `None` the main file.
fn directories_with_file<'l>(
    linker: &'l Linker<'_>,
    tree: &Tree,
    include: Option<u32>,
) -> impl Iterator<Item = &'l str> {
    // A shared directory is not a node's merely because its files include each other.
    let including_directory = include.and_then(|include| {
        let instance = tree.includes[include as usize].instance;
        top_directory(linker.inventory.path(tree.instances[instance as usize].file))
    });
    let along = &linker.resolved.get(link_of(tree, include)).along_search_paths;
    let directories = along.iter().map(|found| &linker.directories[found.directory as usize]);
    directories
        .filter_map(|directory| in_working_copy(directory))
        .filter(move |&top| Some(top) != including_directory)
}
