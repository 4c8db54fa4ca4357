//! The changed values as data, for the checks of a change.

use std::collections::BTreeSet;

use super::by_side::{BySide, Side};
use super::describe::shown;
use super::sides::{NodePair, Sides};
use super::units::UnitId;
use super::{compare_suspects, suspects};
use crate::{Configuration, NodeId, NodeSet, Resolved};

/// How many nodes of a row are converted in one step of the budget.
const NODES_PER_STEP: usize = 16;

/// An effective value that changes for some of the bindings, endpoints or pathways that both revisions have.
#[derive(Clone, Debug)]
pub struct ChangedValue<'c> {
    /// The name in lower case.
    pub option: String,
    /// Where the value came from. If that differs between the affected scopes, it is one of the places.
    pub before: Resolved<'c>,
    /// Where the value comes from now.
    pub after: Resolved<'c>,
    /// The name of one affected binding, endpoint, pathway or other stanza. It is empty for the top level.
    pub example: String,
    /// The affected nodes, as the later revision numbers them.
    pub nodes: NodeSet,
}

/// The result of [`changed_values`].
#[derive(Debug)]
pub struct ChangedValues<'c> {
    /// One entry for each change of value and each stanza that causes it.
    pub values: Vec<ChangedValue<'c>>,
    /// The names in lower case of all options whose effective values may differ, whether or not they were compared.
    pub edited: BTreeSet<String>,
    /// False if the comparison exceeded its budget, so that changes are missing.
    pub is_complete: bool,
}

/// Finds the effective values that differ between two configurations.
///
/// `nodes` are the nodes to compare, each with its ID in both configurations. `is_wanted` selects options by their
/// names in lower case.
pub fn changed_values<'c>(
    before: &'c Configuration,
    after: &'c Configuration,
    nodes: impl Iterator<Item = BySide<NodeId>>,
    is_wanted: &dyn Fn(&str) -> bool,
) -> ChangedValues<'c> {
    let pairs = nodes.map(|ids| NodePair { label: after.nodes()[ids.after].label(), ids });
    let sides = Sides::of_pairs(BySide { before, after }, pairs.collect());
    let mut suspects = suspects::find(&sides);
    let edited = suspects.keys().cloned().collect();
    suspects.retain(|name, _| is_wanted(name));
    let mut values = Vec::new();
    compare_suspects(&sides, &suspects, &mut |subject, _, rows| {
        let unset = if subject.default.is_empty() {
            Resolved::Unset
        } else {
            Resolved::Default(subject.default)
        };
        // Two kinds of rows are left out: those for names that match two regular expressions, because no such name may
        // exist, and those for throttles that keep their value and are only shared differently.
        let certain = rows
            .iter()
            .filter(|row| !row.transition.is_overlap && row.transition.replaced_counter.is_none());
        for row in certain.take_while(|row| sides.spend(row.nodes.len() / NODES_PER_STEP)) {
            let BySide { before, after } =
                row.hits.map(|hit| hit.setting.map_or(unset, Resolved::Set));
            let example = row.units.first().map(|UnitId(unit)| shown(&subject.units[unit].name));
            values.push(ChangedValue {
                option: subject.name.to_owned(),
                before,
                after,
                example: example.unwrap_or_default(),
                nodes: row.nodes.iter().map(|node| sides.node(Side::After, node)).collect(),
            });
        }
    });
    ChangedValues { values, edited, is_complete: !sides.is_exhausted() }
}
