//! Finds the options whose effective values may differ, in one pass over both trees.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::sides::{Sides, ValueId};
use crate::options::OptionScope::{Binding, Pathway, PathwayGroup, Peer};
use crate::{MergedOption, MergedStanza, NodeId, NodeSet, Setting};

/// Where an option may have changed.
#[derive(Default)]
pub(super) struct Suspect<'c> {
    pub nodes: NodeSet,
    /// The regular expressions of the stanzas that are involved.
    pub patterns: BTreeSet<&'c str>,
}

/// The suspects by their names in lower case.
pub(super) type Suspects<'c> = BTreeMap<String, Suspect<'c>>;

pub(super) fn find<'c>(sides: &Sides<'c>) -> Suspects<'c> {
    let [before, after] = sides.configurations;
    let mut suspects = Suspects::new();
    for new in after.options() {
        let old = before.option(new.key());
        if !old.is_some_and(|old| is_plainly_same(sides, old, new)) {
            add(&mut suspects, new, &differing(sides, [old, Some(new)]));
        }
    }
    for old in before.options().filter(|old| after.option(old.key()).is_none()) {
        add(&mut suspects, old, &differing(sides, [Some(old), None]));
    }
    for parent in after.stanzas() {
        add_reordered(sides, parent, &mut suspects);
    }
    let selects = suspects.get("pathway").map(|it| it.nodes.clone()).unwrap_or_default();
    for (side, configuration) in sides.configurations.iter().enumerate() {
        for stanza in configuration.stanzas() {
            // A group's options reach the members that it gains, and a pathway's reach the listeners that select it.
            let mut nodes = NodeSet::default();
            let scope = stanza.scope();
            if matches!(scope, Some(Pathway | PathwayGroup)) {
                nodes |= &selects;
            }
            if stanza.parent().is_some() {
                // A peer hides the options of those with shorter prefixes.
                let is_relevant =
                    |it: &MergedStanza<'_>| is_member(*it) || it.scope() == Some(Peer);
                for member in stanza.children().filter(is_relevant) {
                    nodes |= &sides.only_on(side, member);
                }
            }
            if !nodes.is_empty() {
                let inner = stanza.children().filter(|it| !is_member(*it)).chain([stanza]);
                inner.flat_map(MergedStanza::options).for_each(|it| add(&mut suspects, it, &nodes));
            }
        }
    }
    suspects
}

/// Whether a stanza is identified by its name alone, whichever group it is in.
pub(super) fn is_member(stanza: MergedStanza<'_>) -> bool {
    matches!(stanza.scope(), Some(Binding | Pathway)) && stanza.argument().is_some()
}

fn add<'c>(suspects: &mut Suspects<'c>, option: MergedOption<'c>, nodes: &NodeSet) {
    if !nodes.is_empty() {
        let suspect = suspects.entry(option.name().to_ascii_lowercase()).or_default();
        suspect.nodes |= nodes;
        suspect.patterns.extend(option.stanza().pattern());
    }
}

/// A quick test that holds for most options: the same nodes read the same texts, and none overrides another.
fn is_plainly_same(sides: &Sides<'_>, old: MergedOption<'_>, new: MergedOption<'_>) -> bool {
    let count = new.settings().len();
    let mut seen = NodeSet::default();
    let is_same = |(old, new): (Setting<'_>, Setting<'_>)| {
        let one = old.value();
        let other = new.value();
        let overrides = seen.intersects(new.readers());
        if count > 1 {
            seen |= new.readers();
        }
        let is_same_place = std::ptr::eq(one.source, other.source) && one.item == other.item;
        !overrides
            && (is_same_place || one.text().is_some() && one.text() == other.text())
            && sides.is_same(old.readers(), new.readers())
    };
    old.settings().len() == count && old.settings().zip(new.settings()).all(is_same)
}

/// The nodes on which an option has different values in its own stanza.
fn differing(sides: &Sides<'_>, options: [Option<MergedOption<'_>>; 2]) -> NodeSet {
    let mut by_value: HashMap<ValueId, [NodeSet; 2]> = HashMap::new();
    for (side, option) in options.into_iter().enumerate() {
        for (setting, nodes) in option.into_iter().flat_map(MergedOption::winners) {
            by_value.entry(sides.value(setting)).or_default()[side] |= &sides.common(side, &nodes);
        }
    }
    let mut nodes = NodeSet::default();
    for [before, after] in by_value.values() {
        nodes |= &(&(before | after) - &(before & after));
    }
    nodes
}

/// Adds the options of the regular expressions that change places within a stanza.
fn add_reordered<'c>(sides: &Sides<'c>, parent: MergedStanza<'c>, suspects: &mut Suspects<'c>) {
    let patterns = parent.children().filter(|it| it.pattern().is_some());
    let both: Vec<_> = patterns
        .filter_map(|new| Some([sides.configurations[0].stanza(new.key())?, new]))
        .collect();
    if both.len() < 2 {
        return;
    }
    let mut nodes = sides.common(1, parent.nodes());
    let groups = match [0, 1].map(|side| has_one_order(both.iter().map(|it| it[side]))) {
        [true, true] => {
            (0..2).for_each(|side| nodes = &nodes & &sides.common(side, both[0][side].nodes()));
            vec![nodes]
        }
        _ => nodes.iter().map(|node| NodeSet::from_iter([node])).collect(),
    };
    for nodes in groups.iter().take_while(|_| sides.spend(2 * both.len())) {
        let positions = |node: NodeId, pair: &[MergedStanza<'_>; 2]| {
            Some([pair[0].position(sides.node(0, node))?, pair[1].position(sides.node(1, node))?])
        };
        let read = both.iter().filter_map(|pair| Some((positions(nodes.first()?, pair)?, pair[1])));
        let mut before: Vec<_> = read.collect();
        before.sort_by_key(|(positions, _)| positions[0]);
        let mut after = before.clone();
        after.sort_by_key(|(positions, _)| positions[1]);
        for (_, (_, moved)) in before.iter().zip(after).filter(|(old, new)| old.1 != new.1) {
            moved.options().for_each(|option| add(suspects, option, nodes));
        }
    }
}

/// Whether all of these stanzas are in one file, so that the nodes that have one have all, in the same order.
pub(super) fn has_one_order<'c>(stanzas: impl Iterator<Item = MergedStanza<'c>>) -> bool {
    let mut files =
        stanzas.flat_map(MergedStanza::openings).map(|it| (it.location.file, it.readers));
    files.next().is_none_or(|first| files.all(|other| other == first))
}
