//! The two configurations, their common nodes, and the work budget.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, HashMap};

use super::by_side::{BySide, Side};
use crate::id_set::{IdSet, set_member};
use crate::nodes::NODE_WITHOUT_DIRECTORY;
use crate::source::Source;
use crate::{Configuration, MergedStanza, NodeId, NodeSet, ReadPosition, Setting, TreeKey};

/// The budget of one comparison, in steps of about one lookup in a hash table.
const MAX_WORK: usize = 30_000_000;
/// The cost of processing one setting, node, target or row, in steps.
pub(super) const ITEM_COST: usize = 10;
/// How many tests of a bit or of a network count as one step.
pub(super) const TESTS_PER_STEP: usize = 4;

/// Equal for values that mean the same.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct ValueId(usize);

/// A node that both sides have, as an index into [`Sides::pairs`]. Each side has its own [`NodeId`] for it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct CommonNode(usize);
set_member!(CommonNode);

pub(super) type CommonNodes = IdSet<CommonNode>;

pub(super) struct NodePair<'c> {
    pub label: &'c str,
    pub ids: BySide<NodeId>,
}

/// The configurations before and after the change.
pub(super) struct Sides<'c> {
    pub configurations: BySide<&'c Configuration>,
    /// The nodes that are compared.
    pub pairs: Vec<NodePair<'c>>,
    /// The nodes that only one side has, with that side.
    pub unpaired: Vec<(&'c str, Side)>,
    /// Whether the user has selected one node.
    pub is_filtered: bool,
    /// Whether both sides number their nodes like `pairs`, so that sets need no conversion.
    is_aligned: bool,
    converted: RefCell<HashMap<(Side, NodeSet), CommonNodes>>,
    /// By file and item, so that a value in a file that both sides share is normalized once.
    by_statement: RefCell<HashMap<(*const Source, u32), ValueId>>,
    by_text: RefCell<HashMap<String, ValueId>>,
    work: Cell<usize>,
}

impl<'c> Sides<'c> {
    /// Pairs the nodes of the two configurations by name. `only` restricts the comparison to the node with that name.
    pub(super) fn new(configurations: BySide<&'c Configuration>, only: Option<&str>) -> Self {
        let nodes_by_side = configurations.map(Configuration::nodes);
        let mut names_and_labels = BTreeSet::new();
        for &nodes in nodes_by_side.iter() {
            let selected = match only {
                Some(name) => nodes.find(name).into_iter().collect(),
                None => nodes.all().clone(),
            };
            names_and_labels.extend(
                selected.iter().map(|node| (nodes[node].name.as_str(), nodes[node].label())),
            );
        }
        let mut pairs = Vec::new();
        let mut unpaired = Vec::new();
        for (name, label) in names_and_labels {
            // A side does not know a node whose directory has nothing to read. It behaves like one without a directory.
            let found = nodes_by_side
                .map(|nodes| nodes.find(name).or_else(|| nodes.find(NODE_WITHOUT_DIRECTORY)));
            match (found.before, found.after) {
                (Some(before), Some(after)) => {
                    pairs.push(NodePair { label, ids: BySide { before, after } })
                }
                (Some(_), None) => unpaired.push((label, Side::Before)),
                (None, _) => unpaired.push((label, Side::After)),
            }
        }
        Self { unpaired, is_filtered: only.is_some(), ..Self::of_pairs(configurations, pairs) }
    }

    /// Prepares a comparison of nodes that are already paired, with empty caches and a full budget.
    pub(super) fn of_pairs(
        configurations: BySide<&'c Configuration>,
        pairs: Vec<NodePair<'c>>,
    ) -> Self {
        let nodes_by_side = configurations.map(Configuration::nodes);
        let is_aligned = nodes_by_side.iter().all(|nodes| nodes.all().len() == pairs.len())
            && pairs
                .iter()
                .enumerate()
                .all(|(index, pair)| pair.ids == BySide::same(NodeId(index)));
        Self {
            configurations,
            pairs,
            unpaired: Vec::new(),
            is_filtered: false,
            is_aligned,
            converted: RefCell::default(),
            by_statement: RefCell::default(),
            by_text: RefCell::default(),
            work: Cell::new(0),
        }
    }

    pub(super) fn all(&self) -> CommonNodes {
        (0..self.pairs.len()).map(CommonNode).collect()
    }

    pub(super) fn label(&self, CommonNode(pair): CommonNode) -> &'c str {
        self.pairs[pair].label
    }

    /// The number that one side has for a common node.
    pub(super) fn node(&self, side: Side, CommonNode(pair): CommonNode) -> NodeId {
        self.pairs[pair].ids[side]
    }

    /// Pairs a stanza with its version from before the change, unless it is new.
    pub(super) fn with_earlier(&self, after: MergedStanza<'c>) -> Option<BySide<MergedStanza<'c>>> {
        let before = self.configurations.before.stanza(after.key())?;
        Some(BySide { before, after })
    }

    /// When a node first reads a stanza, if it does so on both sides.
    pub(super) fn positions(
        &self,
        stanza: BySide<MergedStanza<'_>>,
        node: CommonNode,
    ) -> Option<BySide<ReadPosition>> {
        let position = |side| stanza[side].position(self.node(side, node));
        Some(BySide { before: position(Side::Before)?, after: position(Side::After)? })
    }

    /// Converts a set from the node IDs of one side to those that both sides share. Unpaired nodes are dropped.
    pub(super) fn common(&self, side: Side, nodes: &NodeSet) -> CommonNodes {
        if self.is_aligned {
            return nodes.cast();
        }
        let convert = || {
            let all = (0..self.pairs.len()).map(CommonNode);
            all.filter(|&pair| nodes.contains(self.node(side, pair))).collect()
        };
        self.converted.borrow_mut().entry((side, nodes.clone())).or_insert_with(convert).clone()
    }

    /// Whether these sets of the two sides have the same common nodes.
    pub(super) fn is_same(&self, before: &NodeSet, after: &NodeSet) -> bool {
        if self.is_aligned {
            before == after
        } else {
            self.common(Side::Before, before) == self.common(Side::After, after)
        }
    }

    /// The nodes that have this stanza on one side.
    pub(super) fn nodes_of(&self, side: Side, stanza: TreeKey) -> CommonNodes {
        let stanza = self.configurations[side].stanza(stanza);
        stanza.map(|stanza| self.common(side, stanza.nodes())).unwrap_or_default()
    }

    /// The nodes that have a stanza of this side, but not on the other side.
    pub(super) fn only_on(&self, side: Side, stanza: MergedStanza<'_>) -> CommonNodes {
        &self.common(side, stanza.nodes()) - &self.nodes_of(side.opposite(), stanza.key())
    }

    /// The ID of a setting's normalized value.
    pub(super) fn value(&self, setting: Setting<'_>) -> ValueId {
        let value = setting.value();
        let statement = (std::ptr::from_ref(value.source), value.item);
        *self
            .by_statement
            .borrow_mut()
            .entry(statement)
            .or_insert_with(|| self.intern(setting.normalized()))
    }

    /// The ID of a normalized value. The empty text stands for an option that is not set.
    pub(super) fn intern(&self, normalized: String) -> ValueId {
        let mut known = self.by_text.borrow_mut();
        let next = ValueId(known.len());
        *known.entry(normalized).or_insert(next)
    }

    /// Records work, and returns whether it is within the budget.
    pub(super) fn spend(&self, steps: usize) -> bool {
        self.work.set(self.work.get().saturating_add(steps));
        !self.is_exhausted()
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.work.get() > MAX_WORK
    }

    #[cfg(test)]
    pub(super) fn work(&self) -> usize {
        self.work.get()
    }
}
