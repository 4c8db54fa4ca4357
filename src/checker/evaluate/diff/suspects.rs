//! Finds the options whose effective values may differ, in one pass over both trees.
//!
//! These *suspects* are the only options that are compared. One too many only costs time, but a missing one hides a
//! change. A *member* is a binding or pathway.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::by_side::{BySide, Side};
use super::sides::{CommonNodes, Sides, ValueId};
use crate::options::OptionScope::{Binding, Pathway, PathwayGroup, Peer};
use crate::{MergedOption, MergedStanza, NodeSet};

/// Where an option may have changed.
#[derive(Default)]
pub(super) struct Suspect<'c> {
    pub nodes: CommonNodes,
    /// The regular expressions of the stanzas that are involved.
    pub patterns: BTreeSet<&'c str>,
}

/// The suspects by their names in lower case.
pub(super) type Suspects<'c> = BTreeMap<String, Suspect<'c>>;

/// Finds the options that were edited, added or removed, and those that changes to the stanzas may affect.
pub(super) fn find<'c>(sides: &Sides<'c>) -> Suspects<'c> {
    let BySide { before, after } = sides.configurations;
    let mut suspects = Suspects::new();
    for new in after.options() {
        let old = before.option(new.key());
        if !old.is_some_and(|old| is_plainly_same(sides, old, new)) {
            mark_suspect(
                &mut suspects,
                new,
                &nodes_with_changed_value(sides, BySide { before: old, after: Some(new) }),
            );
        }
    }
    for old in before.options().filter(|old| after.option(old.key()).is_none()) {
        mark_suspect(
            &mut suspects,
            old,
            &nodes_with_changed_value(sides, BySide { before: Some(old), after: None }),
        );
    }
    for parent in after.stanzas() {
        add_reordered(sides, parent, &mut suspects);
    }
    // This comes last, because it needs to know where the option `pathway` has changed.
    add_inherited(sides, &mut suspects);
    suspects
}

/// Adds the options that may be inherited differently even if nobody edited them: those in and directly below a stanza
/// that gains or loses a member or peer, and those of pathways if the option `pathway` changes.
fn add_inherited<'c>(sides: &Sides<'c>, suspects: &mut Suspects<'c>) {
    let nodes_with_other_pathway =
        suspects.get("pathway").map(|suspect| suspect.nodes.clone()).unwrap_or_default();
    for side in Side::BOTH {
        for stanza in sides.configurations[side].stanzas() {
            // A group's options reach the members that it gains, and a pathway's reach the listeners that select it.
            let mut nodes = CommonNodes::default();
            let scope = stanza.scope();
            if matches!(scope, Some(Pathway | PathwayGroup)) {
                nodes |= &nodes_with_other_pathway;
            }
            // The top level is skipped, because a member inherits from it in whichever group it is.
            if stanza.parent().is_some() {
                // A peer hides the options of those with shorter prefixes.
                let is_relevant =
                    |child: &MergedStanza<'_>| is_member(*child) || child.scope() == Some(Peer);
                for child in stanza.children().filter(is_relevant) {
                    nodes |= &sides.only_on(side, child);
                }
            }
            if !nodes.is_empty() {
                let inner = stanza.children().filter(|child| !is_member(*child)).chain([stanza]);
                for option in inner.flat_map(MergedStanza::options) {
                    mark_suspect(suspects, option, &nodes);
                }
            }
        }
    }
}

/// Whether a stanza is identified by its name alone, whichever group it is in.
pub(super) fn is_member(stanza: MergedStanza<'_>) -> bool {
    matches!(stanza.scope(), Some(Binding | Pathway)) && stanza.argument().is_some()
}

fn mark_suspect<'c>(suspects: &mut Suspects<'c>, option: MergedOption<'c>, nodes: &CommonNodes) {
    if !nodes.is_empty() {
        let suspect = suspects.entry(option.name().to_ascii_lowercase()).or_default();
        suspect.nodes |= nodes;
        suspect.patterns.extend(option.stanza().pattern());
    }
}

/// A quick test that holds for most options: the same nodes read the same texts, and none overrides another.
fn is_plainly_same(sides: &Sides<'_>, old: MergedOption<'_>, new: MergedOption<'_>) -> bool {
    let count = new.settings().len();
    if old.settings().len() != count {
        return false;
    }
    let mut seen = NodeSet::default();
    for (old_setting, new_setting) in old.settings().zip(new.settings()) {
        let before = old_setting.value();
        let after = new_setting.value();
        // Both sides can share a parsed file. That also identifies equal lists, which have no single text.
        let is_same_place = std::ptr::eq(before.source, after.source) && before.item == after.item;
        let is_same_text =
            is_same_place || (before.text().is_some() && before.text() == after.text());
        let overrides = seen.intersects(new_setting.readers());
        if overrides
            || !is_same_text
            || !sides.is_same(old_setting.readers(), new_setting.readers())
        {
            return false;
        }
        // A single setting overrides nothing, so the usual case needs no copy of the set.
        if count > 1 {
            seen |= new_setting.readers();
        }
    }
    true
}

/// The nodes on which an option has different values in its own stanza.
fn nodes_with_changed_value(
    sides: &Sides<'_>,
    options: BySide<Option<MergedOption<'_>>>,
) -> CommonNodes {
    let mut by_value: HashMap<ValueId, BySide<CommonNodes>> = HashMap::new();
    for side in Side::BOTH {
        let Some(option) = options[side] else { continue };
        for (setting, nodes) in option.winners() {
            by_value.entry(sides.value(setting)).or_default()[side] |= &sides.common(side, &nodes);
        }
    }
    let mut nodes = CommonNodes::default();
    for BySide { before, after } in by_value.values() {
        nodes |= &(before - after);
        nodes |= &(after - before);
    }
    nodes
}

/// Adds the options of the regular expressions that change places within a stanza, because the first match wins.
fn add_reordered<'c>(sides: &Sides<'c>, parent: MergedStanza<'c>, suspects: &mut Suspects<'c>) {
    let patterns = parent.children().filter(|child| child.pattern().is_some());
    let patterns: Vec<_> = patterns.filter_map(|pattern| sides.with_earlier(pattern)).collect();
    if patterns.len() < 2 {
        return;
    }

    // If all nodes read the patterns in the same order, one node can stand for them.
    let mut nodes = sides.common(Side::After, parent.nodes());
    let is_uniform = |side| has_one_order(patterns.iter().map(|pattern| pattern[side]));
    let groups = if is_uniform(Side::Before) && is_uniform(Side::After) {
        for side in Side::BOTH {
            // All patterns have the same nodes here, so the first stands for them.
            nodes = &nodes & &sides.common(side, patterns[0][side].nodes());
        }
        vec![nodes]
    } else {
        nodes.iter().map(|node| CommonNodes::from_iter([node])).collect()
    };

    for group in groups.iter().take_while(|_| sides.spend(2 * patterns.len())) {
        let Some(node) = group.first() else { continue };
        let mut old_order: Vec<_> = patterns
            .iter()
            .filter_map(|&pattern| Some((sides.positions(pattern, node)?, pattern.after)))
            .collect();
        old_order.sort_by_key(|(position, _)| position.before);
        let mut new_order = old_order.clone();
        new_order.sort_by_key(|(position, _)| position.after);
        for ((_, old), (_, new)) in old_order.into_iter().zip(new_order) {
            if old != new {
                new.options().for_each(|option| mark_suspect(suspects, option, group));
            }
        }
    }
}

/// Whether all of these stanzas are in one file, so that the nodes that have one have all, in the same order.
pub(super) fn has_one_order<'c>(stanzas: impl Iterator<Item = MergedStanza<'c>>) -> bool {
    let mut files = stanzas
        .flat_map(MergedStanza::openings)
        .map(|opening| (opening.location.file, opening.readers));
    files.next().is_none_or(|first| files.all(|other| other == first))
}
