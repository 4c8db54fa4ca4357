//! Reports what the comparison cannot see, so that an empty result is not misleading.

use std::collections::{BTreeMap, HashSet};

use ecconfigd_api::DiffNote;
use ecconfigd_base::secret_path::SUFFIX;

use super::describe::{listed, shown};
use super::sides::Sides;
use super::units::Family;
use super::{ChangedFile, ChangedFileKind, describe};
use crate::options::OptionScope;
use crate::{Configurations, GapCause, NodeId, NodeSet};

/// Maximum number of notes.
const MAX_NOTES: usize = 50;

const LIMIT: &str = "limit";
const UNREADABLE: &str = "unreadable";
const NODE: &str = "node";
const FILE: &str = "file";
const UNCERTAIN: &str = "uncertain";
/// The codes, most important first.
const ORDER: [&str; 6] = [LIMIT, UNREADABLE, NODE, FILE, UNCERTAIN, DiffNote::UNCHANGED];

fn note(code: &str, text: String) -> DiffNote {
    DiffNote { code: code.to_owned(), text }
}

pub(super) fn uncertain(option: &str, doubt: &str) -> DiffNote {
    note(UNCERTAIN, format!("the changes of {} are uncertain: {doubt}", shown(option)))
}

pub(super) fn order_doubt(family: Family) -> &'static str {
    match family {
        Family::Peers => {
            "the manuals do not say whether a listener's Peer overrides a Listen stanza"
        }
        _ => "the manuals disagree on whether a group's Domain overrides a binding",
    }
}

/// Notes on nodes, and on text that stays unknown, would only repeat those for the mail server.
pub(super) fn applies_to_manager(note: &DiffNote) -> bool {
    ![NODE, DiffNote::UNCHANGED].contains(&note.code.as_str())
}

/// Adds the gaps, the nodes that only one side has, and an exhausted budget.
pub(super) fn add_unknown(sides: &Sides<'_>, notes: &mut Vec<DiffNote>) {
    if sides.is_exhausted() {
        let text = "the change is too large to compare completely, so this list is incomplete";
        notes.push(note(LIMIT, text.to_owned()));
    }
    for (side, when) in ["before", "after"].into_iter().enumerate() {
        let names = sides.unpaired.iter().filter(|(_, only)| *only == side);
        let names: Vec<_> = names.map(|(name, _)| (*name).to_owned()).collect();
        if !names.is_empty() {
            let text = format!(
                "not compared: {} (has a configuration only {when} the change)",
                listed(&names)
            );
            notes.push(note(NODE, text));
        }
    }
    let mut gaps: BTreeMap<_, [NodeSet; 2]> = BTreeMap::new();
    for (side, configuration) in sides.configurations.iter().enumerate() {
        for gap in configuration.gaps().take(MAX_NOTES * MAX_NOTES) {
            // Unknown text means something else in another stanza.
            let key = (gap.to_string(), gap.stanza.to_string().to_ascii_lowercase(), gap.cause);
            gaps.entry(key).or_default()[side] |= &sides.common(side, gap.nodes);
        }
    }
    for ((gap, _, cause), [before, after]) in &gaps {
        let code = if *cause == GapCause::Limit { LIMIT } else { DiffNote::UNCHANGED };
        let cases = [
            (UNREADABLE, after - before, "after the change, ", "its settings count as not set"),
            (UNREADABLE, before - after, "before the change, ", "its settings count as not set"),
            (code, before & after, "", "its settings were not compared"),
        ];
        for (code, nodes, when, consequence) in cases.into_iter().filter(|it| !it.1.is_empty()) {
            let nodes = describe::nodes(sides, &nodes).text;
            notes.push(note(code, format!("{when}{} (on {nodes}), so {consequence}", shown(gap))));
        }
    }
}

/// Adds the scriptlets whose scripts change places, which changes no value but can change the policy.
pub(super) fn add_reordered_scripts(sides: &Sides<'_>, notes: &mut Vec<DiffNote>) {
    let [before, after] = sides.configurations;
    for scriptlet in after.root().children_in(OptionScope::Scriptlet) {
        let both = scriptlet.children().filter_map(|new| Some([before.stanza(new.key())?, new]));
        let both: Vec<_> = both.collect();
        let is_reordered = |&node: &NodeId| {
            let positions = both.iter().filter_map(|[old, new]| {
                old.position(sides.node(0, node)).zip(new.position(sides.node(1, node)))
            });
            let mut positions: Vec<_> = positions.collect();
            positions.sort_unstable();
            !positions.is_sorted_by_key(|&(_, new)| new)
        };
        let all = sides.all();
        let nodes = all.iter().take_while(|_| sides.spend(1 + 2 * both.len()));
        let nodes: NodeSet = nodes.filter(is_reordered).collect();
        if !nodes.is_empty() {
            let name = shown(&scriptlet.to_string());
            let nodes = describe::nodes(sides, &nodes).text;
            let text = format!("the order of the scripts in {name} changes on {nodes}");
            notes.push(note(UNCERTAIN, text));
        }
    }
}

/// Adds the changed files whose statements were not compared.
pub(super) fn add_files(
    notes: &mut Vec<DiffNote>,
    sites: [&Configurations; 2],
    changed: &[ChangedFile<'_>],
    node: Option<&str>,
) {
    let configurations = sites.map(|site| &site.mail_server);
    let managers = sites.map(|site| &site.manager);
    let gaps = configurations.iter().chain(&managers).flat_map(|it| it.gaps());
    let unreadable: HashSet<_> = gaps.map(|gap| gap.path).collect();
    // A node does not use the directory of another one, unless its search path says so.
    let is_of_other_node = |path: &str| {
        let nodes = configurations[1].nodes();
        let top = path.split_once('/')?.0;
        let own = nodes.find(node?)?;
        let other = nodes.find(top)?;
        let is_searched = nodes[own].search_path.iter().any(|it| it.split('/').any(|it| it == top));
        Some(own != other && !is_searched)
    };
    let mut kinds: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for &ChangedFile { path, kind } in
        changed.iter().filter(|file| is_of_other_node(file.path) != Some(true))
    {
        let is_read = sites.iter().any(|site| site.is_read(path));
        let kind = match kind {
            _ if path.ends_with(SUFFIX) => "changed secrets, which were not compared",
            _ if is_read && unreadable.contains(path) => "changed files that cannot be read",
            _ if is_read => continue,
            ChangedFileKind::Script => "changed scripts, which were not compared",
            ChangedFileKind::Configuration => "changed files that no node is known to include",
            ChangedFileKind::Other => "other changed files, which were not compared",
        };
        kinds.entry(kind).or_default().push(path.to_owned());
    }
    notes
        .extend(kinds.iter().map(|(kind, paths)| note(FILE, format!("{kind}: {}", listed(paths)))));
}

/// Sorts the notes by importance, and limits their number.
pub(super) fn finish(notes: &mut Vec<DiffNote>) {
    let mut seen = HashSet::new();
    notes.retain(|note| seen.insert(note.text.clone()));
    notes.sort_by_key(|note| ORDER.iter().position(|code| *code == note.code));
    if let Some(first) = notes.get(MAX_NOTES) {
        let last = note(&first.code, format!("further notes: {}", notes.len() - MAX_NOTES));
        notes.truncate(MAX_NOTES);
        notes.push(last);
    }
}
