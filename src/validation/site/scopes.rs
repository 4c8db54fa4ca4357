//! Computes the scopes in which each file is included.

use std::collections::BTreeSet;

use super::Site;
use crate::configuration::StatementScope;
use crate::options::OptionScope;

/// The files that the mail server and the cluster manager read first.
const ROOTS: [&str; 3] = ["ecelerity.conf", "eccluster.conf", "ecelerity-cluster.conf"];

/// The scopes in which each file of the tree is included. [`StatementScope::TopLevel`] marks a file that nothing
/// includes, which could be meant for any scope.
pub(super) fn file_scopes(site: &Site) -> Vec<BTreeSet<StatementScope>> {
    let paths = site.tree.paths();
    let mut scopes = vec![BTreeSet::new(); paths.len()];
    let mut is_included = vec![false; paths.len()];
    for &file in site.includes.iter().flat_map(|include| include.target.files()) {
        is_included[file] = true;
    }
    let searched = paths.iter().zip(is_included).enumerate();
    let searched = searched.filter(|&(file, _)| site.tree.is_searched(file));
    let first = searched.filter_map(|(file, (path, included))| {
        let name = path.rsplit('/').next().unwrap_or(path);
        match ROOTS.contains(&name) {
            true => Some((file, StatementScope::Stanza(OptionScope::Global))),
            false => (!included).then_some((file, StatementScope::TopLevel)),
        }
    });
    let mut rest: Vec<_> = first.collect();
    while let Some((file, scope)) = rest.pop() {
        if !scopes[file].insert(scope) {
            continue;
        }
        for inclusion in site.includes_of(file) {
            let Some(include) = site.include(inclusion) else { continue };
            let inner =
                if include.context == StatementScope::TopLevel { scope } else { include.context };
            rest.extend(inclusion.target.files().iter().map(|&file| (file, inner)));
        }
    }
    scopes
}
