//! The two configurations, their common nodes, and the work budget.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, HashMap};

use crate::source::Source;
use crate::{Configuration, MergedStanza, NodeId, NodeSet, Setting, TreeKey};

/// The budget of one comparison, in steps of about one lookup in a hash table.
const MAX_WORK: usize = 30_000_000;

/// Equal for values that mean the same.
pub(super) type ValueId = usize;

/// Side 0 is the configuration before the change, and side 1 the one after it. Each numbers its nodes differently, so
/// the sets of nodes in this module are indexes into `pairs`.
pub(super) struct Sides<'c> {
    pub configurations: [&'c Configuration; 2],
    /// The nodes that are compared, with their labels.
    pub pairs: Vec<(&'c str, [NodeId; 2])>,
    /// The nodes that only one side has, with that side.
    pub unpaired: Vec<(&'c str, usize)>,
    /// Whether the user has selected one node.
    pub is_filtered: bool,
    is_aligned: bool,
    converted: RefCell<HashMap<(usize, NodeSet), NodeSet>>,
    by_place: RefCell<HashMap<(*const Source, u32), ValueId>>,
    by_text: RefCell<HashMap<String, ValueId>>,
    work: Cell<usize>,
}

impl<'c> Sides<'c> {
    pub(super) fn new(configurations: [&'c Configuration; 2], only: Option<&str>) -> Self {
        let nodes = configurations.map(Configuration::nodes);
        let mut profiles = BTreeSet::new();
        for nodes in nodes {
            let selected = match only {
                Some(name) => nodes.find(name).into_iter().collect(),
                None => nodes.all().clone(),
            };
            profiles.extend(selected.iter().map(|it| (nodes[it].name.as_str(), nodes[it].label())));
        }
        let mut pairs = Vec::new();
        let mut unpaired = Vec::new();
        for (name, label) in profiles {
            // A node whose directory has nothing to read is like one without a directory.
            match nodes.map(|nodes| nodes.find(name).or_else(|| nodes.find(""))) {
                [Some(before), Some(after)] => pairs.push((label, [before, after])),
                [before, _] => unpaired.push((label, usize::from(before.is_none()))),
            }
        }
        Self { unpaired, is_filtered: only.is_some(), ..Self::of_pairs(configurations, pairs) }
    }

    pub(super) fn of_pairs(
        configurations: [&'c Configuration; 2],
        pairs: Vec<(&'c str, [NodeId; 2])>,
    ) -> Self {
        let nodes = configurations.map(Configuration::nodes);
        let is_aligned = nodes.iter().all(|nodes| nodes.all().len() == pairs.len())
            && pairs.iter().enumerate().all(|(index, (_, pair))| *pair == [NodeId(index); 2]);
        let (converted, by_place, by_text, work) = Default::default();
        Self {
            configurations,
            pairs,
            unpaired: Vec::new(),
            is_filtered: false,
            is_aligned,
            converted,
            by_place,
            by_text,
            work,
        }
    }

    pub(super) fn all(&self) -> NodeSet {
        (0..self.pairs.len()).map(NodeId).collect()
    }

    /// The number that one side has for a common node.
    pub(super) fn node(&self, side: usize, NodeId(pair): NodeId) -> NodeId {
        self.pairs[pair].1[side]
    }

    /// Converts a set of one side's nodes.
    pub(super) fn common(&self, side: usize, nodes: &NodeSet) -> NodeSet {
        if self.is_aligned {
            return nodes.clone();
        }
        let convert = || {
            let all = (0..self.pairs.len()).map(NodeId);
            all.filter(|&pair| nodes.contains(self.node(side, pair))).collect()
        };
        self.converted.borrow_mut().entry((side, nodes.clone())).or_insert_with(convert).clone()
    }

    /// Whether these sets of side 0 and of side 1 have the same common nodes.
    pub(super) fn is_same(&self, before: &NodeSet, after: &NodeSet) -> bool {
        if self.is_aligned {
            before == after
        } else {
            self.common(0, before) == self.common(1, after)
        }
    }

    /// The nodes that have this stanza on one side.
    pub(super) fn nodes_of(&self, side: usize, stanza: TreeKey) -> NodeSet {
        let stanza = self.configurations[side].stanza(stanza);
        stanza.map(|it| self.common(side, it.nodes())).unwrap_or_default()
    }

    /// The nodes that have a stanza of this side, but not on the other side.
    pub(super) fn only_on(&self, side: usize, stanza: MergedStanza<'_>) -> NodeSet {
        &self.common(side, stanza.nodes()) - &self.nodes_of(1 - side, stanza.key())
    }

    pub(super) fn value(&self, setting: Setting<'_>) -> ValueId {
        let value = setting.value();
        let place = (std::ptr::from_ref(value.source), value.item);
        *self.by_place.borrow_mut().entry(place).or_insert_with(|| self.text(setting.normalized()))
    }

    /// The ID of a normalized value. The empty text stands for an option that is not set.
    pub(super) fn text(&self, normalized: String) -> ValueId {
        let mut known = self.by_text.borrow_mut();
        let next = known.len();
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
