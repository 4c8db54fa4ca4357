//! Infers nodes from the top-level directories, because nodes may not have reported yet.

use std::collections::{BTreeSet, HashSet};

use ecconfigd_momentum::include_path::WORKING_COPY;
use ecconfigd_momentum::{GLOBAL, is_node_name};

use super::build::{Detail, build};
use super::nodes::DEFAULT;
use super::search::{Inventory, Linker, inside, top_directory};
use super::source::narrow;
use super::tree::Tree;
use super::{GapCause, MAIN_FILE, MANAGER_MAIN_FILE, NodeProfile, Nodes};

/// Maximum number of assumed nodes.
const MAX_ASSUMED: usize = 2_000;
/// Maximum number of pairs of an include and a directory that are examined.
const MAX_WORK: usize = 1_000_000;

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
    let searched: HashSet<_> = searched.filter_map(|directory| inside(directory)).collect();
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
    known.chain(own).chain(assumed("").search_path).collect()
}

/// The known nodes and the assumed ones.
///
/// A directory that no known node searches is assumed to be a node's if it has the main file, or a file that a node
/// without a directory would look for. With `has_others`, there is also a node without a directory, unless it would
/// lack a file that such a directory has.
pub(super) fn with_assumed(
    linker: &mut Linker<'_>,
    known: &[NodeProfile],
    has_others: bool,
    mut candidates: BTreeSet<&str>,
    main_file: &str,
) -> Nodes {
    let inventory = linker.inventory;
    let has = |top: &str, name: &str| inventory.file(&format!("{top}/{name}")).is_some();
    if main_file == MAIN_FILE {
        // A directory with only the manager's main file belongs to a machine without a mail server.
        candidates.retain(|top| !has(top, MANAGER_MAIN_FILE) || has(top, MAIN_FILE));
    }
    let Evidence { mut names, needs_directory } = if candidates.is_empty() {
        Evidence::default()
    } else {
        examine_includes(linker, &candidates, main_file)
    };
    if has_others && !needs_directory {
        names.insert("");
    }

    let mut names = names.into_iter();
    let inferred = names.by_ref().take(MAX_ASSUMED).map(assumed);
    let mut nodes = Nodes::new(known.iter().cloned().chain(inferred).collect());
    nodes.first_omitted = names.next().map(str::to_owned);
    nodes
}

/// What the includes of a node without a directory show about the other nodes.
#[derive(Default)]
struct Evidence<'n> {
    /// The directories that have a file that it looks for.
    names: BTreeSet<&'n str>,
    /// Whether it lacks a file that one of them has.
    needs_directory: bool,
}

fn examine_includes<'n>(
    linker: &mut Linker<'_>,
    candidates: &BTreeSet<&'n str>,
    main_file: &str,
) -> Evidence<'n> {
    let tree = build(linker, &Nodes::new(vec![assumed("")]), Some(main_file), Detail::Includes);
    let mut names = BTreeSet::new();
    let mut work = 0;
    let includes_and_main_file = (0..narrow(tree.includes.len())).map(Some).chain([None]);
    for include in includes_and_main_file {
        names
            .extend(holders(linker, &tree, include).filter_map(|top| candidates.get(top).copied()));
        work += linker.resolved.get(link_of(&tree, include)).along.len();
        if work > MAX_WORK {
            // Any directory could have a file for the remaining includes.
            names.extend(candidates);
            break;
        }
    }

    let needs_directory = tree.gaps.iter().any(|gap| {
        matches!(gap.cause, GapCause::Missing | GapCause::NoMainFile)
            && holders(linker, &tree, gap.include).any(|top| candidates.contains(top))
    });
    Evidence { names, needs_directory }
}

/// The link of an include, or with `None` that of the main file, in a tree for one node.
fn link_of(tree: &Tree, include: Option<u32>) -> u32 {
    match include {
        Some(include) => tree.includes[include as usize].link,
        None => tree.walks[0].main,
    }
}

/// The directories that have the file of an include, or with `None` the main file.
fn holders<'l>(
    linker: &'l Linker<'_>,
    tree: &Tree,
    include: Option<u32>,
) -> impl Iterator<Item = &'l str> {
    // A shared directory is not a node's merely because its files include each other.
    let own = include.and_then(|include| {
        let instance = tree.includes[include as usize].instance;
        top_directory(linker.inventory.path(tree.instances[instance as usize].file))
    });
    let along = &linker.resolved.get(link_of(tree, include)).along;
    let directories = along.iter().map(|found| &linker.directories[found.directory as usize]);
    directories.filter_map(|directory| inside(directory)).filter(move |&top| Some(top) != own)
}
