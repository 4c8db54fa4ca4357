//! Infers nodes from the top-level directories, because nodes may not have reported yet.

use std::collections::{BTreeSet, HashSet};

use ecconfigd_momentum::include_path::WORKING_COPY;
use ecconfigd_momentum::{GLOBAL, is_node_name};

use super::build::{Detail, build};
use super::nodes::DEFAULT;
use super::search::{Inventory, Linker, inside};
use super::source::narrow;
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
        candidates.retain(|top| !has(top, MANAGER_MAIN_FILE) || has(top, MAIN_FILE));
    }
    let mut names = BTreeSet::<&str>::new();
    let mut needs_directory = false;
    if !candidates.is_empty() {
        let tree = build(linker, &Nodes::new(vec![assumed("")]), Some(main_file), Detail::Includes);
        let links = &linker.resolved;
        let directories = &linker.directories;
        let link = |include: Option<u32>| {
            include.map_or(tree.walks[0].main, |it| tree.includes[it as usize].link)
        };
        // A shared directory is not a node's merely because its files include each other.
        let holders = |include: Option<u32>| {
            let along = &links.get(link(include)).along;
            let include = include.map(|include| tree.includes[include as usize]);
            let file = include.map(|it| inventory.path(tree.instances[it.instance as usize].file));
            let own = file.and_then(|file| Some(file.split_once('/')?.0));
            let tops = along.iter().filter_map(|&(it, _)| inside(&directories[it as usize]));
            tops.filter_map(|top| candidates.get(top).copied()).filter(move |&top| Some(top) != own)
        };
        let includes = (0..narrow(tree.includes.len())).map(Some).chain([None]);
        let mut work = 0;
        for include in includes {
            names.extend(holders(include));
            work += links.get(link(include)).along.len();
            if work > MAX_WORK {
                // Any directory could have a file for the remaining includes.
                names.extend(&candidates);
                break;
            }
        }
        needs_directory = tree.gaps.iter().any(|gap| {
            matches!(gap.cause, GapCause::Missing | GapCause::NoMainFile)
                && holders(gap.include).next().is_some()
        });
    }
    if has_others && !needs_directory {
        names.insert("");
    }
    let mut names = names.into_iter();
    let inferred = names.by_ref().take(MAX_ASSUMED).map(assumed);
    let mut nodes = Nodes::new(known.iter().cloned().chain(inferred).collect());
    nodes.first_omitted = names.next().map(str::to_owned);
    nodes
}
