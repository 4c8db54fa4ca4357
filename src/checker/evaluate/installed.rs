//! The files that nodes install for their services, such as Postfix. None of them is parsed.

use std::collections::BTreeMap;

use ecconfigd_base::service_files::{SHARED, sources};

use super::search::Inventory;
use super::{NodeSet, Nodes};

/// A file that nodes install, or would install if they had no version of their own.
#[derive(Debug, Default)]
pub struct InstalledFile {
    /// The nodes that install it, by itself or as a part of a longer file.
    pub users: NodeSet,
    /// The nodes that replace it with their own file.
    pub replaced_on: NodeSet,
    /// The file of one of those.
    pub replaced_by: Option<String>,
}

pub(super) fn installed_files(
    inventory: &Inventory,
    nodes: &Nodes,
) -> BTreeMap<String, InstalledFile> {
    // Nodes without a directory share their result, so that forged reports cannot multiply the work.
    let mut groups = BTreeMap::<_, NodeSet>::new();
    for node in nodes.all().iter().filter(|&node| !nodes[node].installed_names.is_empty()) {
        let own = inventory.tops.iter().find(|top| top.eq_ignore_ascii_case(&nodes[node].name));
        let key = (own.map_or(SHARED, String::as_str), &nodes[node].installed_names);
        groups.entry(key).or_default().insert(node);
    }

    let mut installed = BTreeMap::<_, InstalledFile>::new();
    let paths_in = |top| inventory.paths[inventory.below(top).1].iter().map(String::as_str);
    for ((own, names), group) in groups {
        let shared = sources(paths_in(SHARED), own, names);
        for (name, used) in sources(paths_in(SHARED).chain(paths_in(own)), own, names) {
            for &path in shared.get(name).into_iter().flatten().chain(&used) {
                let file = installed.entry(path.to_owned()).or_default();
                if used.contains(&path) {
                    file.users |= &group;
                } else {
                    file.replaced_on |= &group;
                    file.replaced_by = Some(used[0].to_owned());
                }
            }
        }
    }
    installed
}
