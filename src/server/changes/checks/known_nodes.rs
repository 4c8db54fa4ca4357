//! The nodes that have reported to any member, with their search paths. Anyone who has a node's credentials can forge a
//! report, so validation uses only those that were sent with a node's key, and summaries use none.

use std::collections::{BTreeMap, HashSet};

use ecconfigd_api::NodeReport;
use ecconfigd_evaluate::NodeProfile;
use ecconfigd_momentum::GLOBAL;

/// Maximum number of known nodes in a subcluster.
pub(super) const MAX_KNOWN_NODES: usize = 2_000;
/// Maximum number of distinct search paths, main files and services in a subcluster, without the node's directory.
const MAX_CUSTOM_PROFILES: usize = 32;

/// The nodes of a subcluster, ordered by name. `reports` has the most trustworthy first, because later ones are ignored
/// if they repeat a name or exceed a limit.
pub fn known_nodes<'r>(
    reports: impl Iterator<Item = &'r NodeReport>,
    subcluster: &str,
) -> Vec<NodeProfile> {
    let mut selection = NodeSelection::default();
    for report in reports {
        if report.subcluster == subcluster && subcluster != GLOBAL {
            selection.add(report);
        }
    }
    selection.nodes.into_values().collect()
}

#[derive(Default)]
struct NodeSelection {
    nodes: BTreeMap<String, NodeProfile>,
    /// The custom profiles so far, without the nodes' names.
    custom: HashSet<(Vec<String>, String, Vec<String>)>,
}

impl NodeSelection {
    fn add(&mut self, report: &NodeReport) {
        let NodeReport { node, search_path, main_file, .. } = report;
        if self.nodes.len() == MAX_KNOWN_NODES || self.nodes.contains_key(node) {
            return;
        }
        let mut profile = NodeProfile::new(node, search_path.as_deref(), main_file.as_deref());
        profile.installed_names.clone_from(&report.installed_names);
        if is_custom(&profile) {
            let shared = profile.search_path.iter().map(|dir| match dir.rsplit_once('/') {
                Some((parent, name)) if name.eq_ignore_ascii_case(node) => format!("{parent}/"),
                _ => dir.clone(),
            });
            let names = profile.installed_names.clone();
            let shared = (shared.collect(), profile.main_file.clone(), names);
            if self.custom.len() == MAX_CUSTOM_PROFILES && !self.custom.contains(&shared) {
                return;
            }
            self.custom.insert(shared);
        }
        self.nodes.insert(node.clone(), profile);
    }
}

fn is_custom(node: &NodeProfile) -> bool {
    *node != NodeProfile::new(&node.name, None, None)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(node: &str, subcluster: &str, search_path: Option<String>) -> NodeReport {
        NodeReport {
            node: node.into(),
            subcluster: subcluster.into(),
            search_path,
            ..NodeReport::default()
        }
    }

    #[test]
    fn forged_reports_are_bounded_and_do_not_displace_earlier_ones() {
        let peers =
            (0..50).map(|n| report(&format!("mta{n}"), "west", Some(format!("mta{n}:peer"))));
        let custom = (0..99).map(|n| report(&format!("custom{n}"), "west", Some(format!("d{n}"))));
        let plain = (0..3000).map(|n| report(&format!("plain{n}"), "west", None));
        let others = [report("mta1", "west", None), report("mta1", "missing", None)];
        let reports: Vec<_> = peers.chain(others).chain(custom).chain(plain).collect();
        let nodes = known_nodes(reports.iter(), "west");
        let count = |prefix| nodes.iter().filter(|node| node.name.starts_with(prefix)).count();
        assert_eq!((count("mta"), count("custom")), (50, MAX_CUSTOM_PROFILES - 1));
        assert_eq!(nodes.len(), MAX_KNOWN_NODES);
        assert!(nodes.contains(&NodeProfile::new("mta1", Some("mta1:peer"), None)));
        assert!(known_nodes(reports.iter(), GLOBAL).is_empty());
    }
}
