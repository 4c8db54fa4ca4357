//! Reports what the comparison cannot see, so that an empty result is not misleading.

use std::collections::{BTreeMap, HashSet};

use ecconfigd_api::DiffNote;
use ecconfigd_base::secret_path::SUFFIX;

use super::by_side::{BySide, Side};
use super::describe::{listed, shown};
use super::sides::{CommonNode, CommonNodes, Sides};
use super::units::Family;
use super::{ChangedFile, ChangedFileKind, describe};
use crate::options::OptionScope;
use crate::{Configurations, GapCause, Nodes};

/// Maximum number of notes.
const MAX_NOTES: usize = 50;
/// Maximum number of gaps that are examined on each side. Many gaps can result in one note.
const MAX_GAPS: usize = MAX_NOTES * MAX_NOTES;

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
    for (side, when) in [(Side::Before, "before"), (Side::After, "after")] {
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
    add_gaps(sides, notes);
}

/// Adds notes on gaps, which are included text that is unknown. A gap on only one side makes its settings look added or
/// removed, so it gets a more important note than one on both sides.
fn add_gaps(sides: &Sides<'_>, notes: &mut Vec<DiffNote>) {
    let mut gaps: BTreeMap<_, BySide<CommonNodes>> = BTreeMap::new();
    for side in Side::BOTH {
        for gap in sides.configurations[side].gaps().take(MAX_GAPS) {
            // Unknown text means something else in another stanza.
            let key = (gap.to_string(), gap.stanza.to_string().to_ascii_lowercase(), gap.cause);
            gaps.entry(key).or_default()[side] |= &sides.common(side, gap.nodes);
        }
    }
    for ((gap, _, cause), BySide { before, after }) in &gaps {
        let code_on_both_sides =
            if *cause == GapCause::Limit { LIMIT } else { DiffNote::UNCHANGED };
        let cases = [
            (UNREADABLE, after - before, "after the change, ", "its settings count as not set"),
            (UNREADABLE, before - after, "before the change, ", "its settings count as not set"),
            (code_on_both_sides, before & after, "", "its settings were not compared"),
        ];
        for (code, nodes, when, consequence) in cases {
            if nodes.is_empty() {
                continue;
            }
            let nodes = describe::nodes(sides, &nodes).text;
            notes.push(note(code, format!("{when}{} (on {nodes}), so {consequence}", shown(gap))));
        }
    }
}

/// Adds the scriptlets whose scripts change places, which changes no value but can change the policy.
pub(super) fn add_reordered_scripts(sides: &Sides<'_>, notes: &mut Vec<DiffNote>) {
    for scriptlet in sides.configurations.after.root().children_in(OptionScope::Scriptlet) {
        let scripts: Vec<_> =
            scriptlet.children().filter_map(|script| sides.with_earlier(script)).collect();
        let is_reordered = |&node: &CommonNode| {
            let mut positions: Vec<_> =
                scripts.iter().filter_map(|&script| sides.positions(script, node)).collect();
            positions.sort_unstable_by_key(|position| position.before);
            !positions.is_sorted_by_key(|position| position.after)
        };
        let all = sides.all();
        let within_budget = all.iter().take_while(|_| sides.spend(1 + 2 * scripts.len()));
        let reordered: CommonNodes = within_budget.filter(is_reordered).collect();
        if !reordered.is_empty() {
            let name = shown(&scriptlet.to_string());
            let nodes = describe::nodes(sides, &reordered).text;
            let text = format!("the order of the scripts in {name} changes on {nodes}");
            notes.push(note(UNCERTAIN, text));
        }
    }
}

/// Adds the changed files whose statements were not compared.
pub(super) fn add_files(
    notes: &mut Vec<DiffNote>,
    sites: BySide<&Configurations>,
    changed: &[ChangedFile<'_>],
    node: Option<&str>,
) {
    let configurations = sites.iter().flat_map(|site| [&site.mail_server, &site.manager]);
    let gaps = configurations.flat_map(|configuration| configuration.gaps());
    let unreadable: HashSet<_> = gaps.map(|gap| gap.path).collect();

    let mut paths_by_heading: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for &ChangedFile { path, kind } in changed {
        if node.is_some_and(|node| is_of_other_node(sites.after.mail_server.nodes(), node, path)) {
            continue;
        }
        let is_read = sites.iter().any(|site| site.is_read(path));
        let heading = if path.ends_with(SUFFIX) {
            "changed secrets, which were not compared"
        } else if !is_read && sites.iter().any(|site| site.is_used(path)) {
            "changed files of services, which were not compared"
        } else if !is_read {
            match kind {
                ChangedFileKind::Script => "changed scripts, which were not compared",
                ChangedFileKind::Configuration => "changed files that no node is known to include",
                ChangedFileKind::Other => "other changed files, which were not compared",
            }
        } else if unreadable.contains(path) {
            "changed files that cannot be read"
        } else {
            continue;
        };
        paths_by_heading.entry(heading).or_default().push(path.to_owned());
    }
    for (heading, paths) in &paths_by_heading {
        notes.push(note(FILE, format!("{heading}: {}", listed(paths))));
    }
}

/// Whether a file is in the directory of another node, and that is not on the search path of this one.
fn is_of_other_node(nodes: &Nodes, node: &str, path: &str) -> bool {
    let Some((top, _)) = path.split_once('/') else { return false };
    let Some(own) = nodes.find(node) else { return false };
    let Some(owner) = nodes.find(top) else { return false };
    let mut searched = nodes[own].search_path.iter().flat_map(|directory| directory.split('/'));
    own != owner && !searched.any(|name| name == top)
}

/// Sorts the notes by importance, and limits their number.
pub(super) fn finish(notes: &mut Vec<DiffNote>) {
    let mut seen = HashSet::new();
    notes.retain(|note| seen.insert(note.text.clone()));
    notes.sort_by_key(|note| ORDER.iter().position(|code| *code == note.code));
    if let Some(first_omitted) = notes.get(MAX_NOTES) {
        let last = note(&first_omitted.code, format!("further notes: {}", notes.len() - MAX_NOTES));
        notes.truncate(MAX_NOTES);
        notes.push(last);
    }
}
