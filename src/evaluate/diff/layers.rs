//! The values of one option in each place, on each node.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::sides::{Sides, ValueId};
use super::suspects::{has_one_order, is_member};
use super::targets::Targets;
use super::units::{Family, Place};
use crate::options::OptionScope::Peer;
use crate::{MergedOption, MergedStanza, NodeId, NodeSet, Setting, network};

/// The argument of a value that applies to every target.
const PLAIN: usize = usize::MAX;

/// A value in one stanza.
#[derive(Clone, Copy)]
pub(super) struct Hit<'c> {
    pub value: ValueId,
    /// For a throttle, identifies the counter, which all who inherit the value share.
    pub bucket: Option<ValueId>,
    /// `None` for the default.
    pub setting: Option<Setting<'c>>,
}

/// The values in one place, as some nodes have them.
pub(super) struct Layer<'c> {
    /// By argument, each with its rank. The lowest rank wins, even if it is a peer without a value.
    hits: HashMap<usize, (usize, Option<Hit<'c>>)>,
    /// Equal for layers that give the same values.
    pub content: usize,
    /// Whether the value applies to every target.
    pub is_plain: bool,
}

/// The layers of one place.
pub(super) enum PlaceLayers {
    /// All nodes in question have this one.
    Shared(usize),
    ByNode(HashMap<NodeId, usize>),
}

#[derive(Default)]
pub(super) struct Layers<'c> {
    pub all: Vec<Layer<'c>>,
    /// By side and place.
    pub places: HashMap<(usize, Place), PlaceLayers>,
    /// The places that give every node the same values on both sides.
    pub unchanged: HashSet<Place>,
    contents: HashMap<Vec<Content>, usize>,
}

/// An argument with its value and bucket.
type Content = (usize, Option<(ValueId, Option<ValueId>)>);

/// A setting that takes effect in its stanza on some nodes.
struct Candidate<'c> {
    argument: usize,
    stanza: MergedStanza<'c>,
    hit: Option<Hit<'c>>,
    nodes: NodeSet,
}

impl PlaceLayers {
    pub(super) fn on(&self, node: NodeId) -> Option<usize> {
        match self {
            Self::Shared(layer) => Some(*layer),
            Self::ByNode(layers) => layers.get(&node).copied(),
        }
    }
}

impl<'c> Layer<'c> {
    /// The value for a target that these arguments match.
    pub(super) fn get(&self, arguments: &[usize]) -> Option<Hit<'c>> {
        let hits = arguments.iter().chain(&[PLAIN]).filter_map(|it| self.hits.get(it));
        hits.min_by_key(|(rank, _)| *rank).and_then(|(_, hit)| *hit)
    }

    pub(super) fn arguments(&self) -> impl Iterator<Item = usize> {
        self.hits.keys().copied().filter(|&argument| argument != PLAIN)
    }
}

impl<'c> Layers<'c> {
    pub(super) fn new(
        sides: &Sides<'c>,
        (family, targets): (Family, &Targets),
        options: &[Vec<MergedOption<'c>>; 2],
        nodes: &NodeSet,
        is_throttle: bool,
    ) -> Self {
        let mut layers = Self::default();
        for (side, options) in options.iter().enumerate() {
            let mut places: HashMap<Place, Vec<Candidate<'c>>> = HashMap::new();
            for option in options.iter().take_while(|it| sides.spend(10 * it.settings().len())) {
                let stanza = option.stanza();
                let is_selected =
                    family.selector().is_some() && stanza.scope() == family.selector();
                let (place, argument) = match (stanza.parent(), targets.index(stanza)) {
                    (Some(parent), Some(argument)) if is_selected => {
                        ((parent.key(), true), argument)
                    }
                    _ => ((stanza.key(), false), PLAIN),
                };
                for (setting, winning) in option.winners() {
                    let is_limit = is_throttle && setting.normalized() != "0";
                    let bucket = is_limit.then(|| sides.text(bucket_name(stanza)));
                    let hit = Hit { value: sides.value(setting), bucket, setting: Some(setting) };
                    let nodes = &sides.common(side, &winning) & nodes;
                    if !nodes.is_empty() {
                        let candidate = Candidate { argument, stanza, hit: Some(hit), nodes };
                        places.entry(place).or_default().push(candidate);
                    }
                }
            }
            for (place @ (parent, is_selection), mut candidates) in places {
                // Only the peer with the longest prefix counts, whether or not it sets the option.
                let parent = sides.configurations[side].stanza(parent).filter(|_| is_selection);
                let peers = parent.into_iter().flat_map(|parent| parent.children_in(Peer));
                for stanza in peers.take_while(|_| family == Family::Peers && sides.spend(20)) {
                    let nodes = &sides.common(side, stanza.nodes()) & nodes;
                    let blank = |argument| Candidate { argument, stanza, hit: None, nodes };
                    candidates.extend(targets.index(stanza).map(blank));
                }
                let found = layers.add_place(sides, side, &candidates, nodes);
                layers.places.insert((side, place), found);
            }
        }
        let places = layers.places.keys().filter(|(side, _)| *side == 0).map(|(_, place)| *place);
        layers.unchanged = places.filter(|&place| layers.is_unchanged(place)).collect();
        layers
    }

    fn is_unchanged(&self, place: Place) -> bool {
        let is_same = |old: usize, new: usize| self.all[old].content == self.all[new].content;
        match [0, 1].map(|side| self.places.get(&(side, place))) {
            [Some(PlaceLayers::Shared(old)), Some(PlaceLayers::Shared(new))] => is_same(*old, *new),
            [Some(PlaceLayers::ByNode(old)), Some(PlaceLayers::ByNode(new))] => {
                old.len() == new.len()
                    && old
                        .iter()
                        .all(|(node, &old)| new.get(node).is_some_and(|&new| is_same(old, new)))
            }
            _ => false,
        }
    }

    fn add_place(
        &mut self,
        sides: &Sides<'c>,
        side: usize,
        candidates: &[Candidate<'c>],
        nodes: &NodeSet,
    ) -> PlaceLayers {
        let patterns = || candidates.iter().map(|it| it.stanza).filter(|it| it.pattern().is_some());
        let has_one_order = has_one_order(patterns());
        if let Some(node) = nodes.first()
            && has_one_order
            && candidates.iter().all(|it| it.nodes == *nodes)
        {
            return PlaceLayers::Shared(self.add(candidates, node, sides.node(side, node)));
        }
        // Each node has one value for all targets, so thousands of nodes with values of their own need no comparison.
        if candidates.iter().all(|candidate| candidate.argument == PLAIN) {
            let mut by_node = HashMap::new();
            for candidate in candidates {
                let Some(first) = candidate.nodes.first() else { continue };
                sides.spend(10 + candidate.nodes.len());
                let layer =
                    self.add(std::slice::from_ref(candidate), first, sides.node(side, first));
                by_node.extend(candidate.nodes.iter().map(|node| (node, layer)));
            }
            return PlaceLayers::ByNode(by_node);
        }
        // Nodes that are in the same sets, and read the regular expressions in the same order, share a layer.
        let sets = Vec::from_iter(candidates.iter().map(|it| &it.nodes).collect::<HashSet<_>>());
        let any = sets.iter().fold(NodeSet::default(), |any, set| &any | set);
        let mut known = BTreeMap::new();
        let mut by_node = HashMap::new();
        let ordered: Vec<_> = patterns().filter(|_| !has_one_order).collect();
        for node in any.iter().take_while(|_| sides.spend(1 + sets.len() / 4 + 2 * ordered.len())) {
            let own = sides.node(side, node);
            let mut order: Vec<_> = (0..ordered.len()).collect();
            order.sort_by_cached_key(|&index| ordered[index].position(own));
            let members: Vec<_> = sets.iter().map(|set| set.contains(node)).collect();
            let layer = known.entry((members, order)).or_insert_with(|| {
                sides.spend(10 * candidates.len());
                self.add(candidates, node, own)
            });
            by_node.insert(node, *layer);
        }
        // Otherwise every binding that falls back to this place would be compared once for each node.
        if known.len() == 1
            && by_node.len() == nodes.len()
            && let Some(&layer) = known.values().next()
        {
            return PlaceLayers::Shared(layer);
        }
        PlaceLayers::ByNode(by_node)
    }

    /// Adds the layer of a node, which its own side knows as `own`.
    fn add(&mut self, candidates: &[Candidate<'c>], node: NodeId, own: NodeId) -> usize {
        let mut read: Vec<_> = candidates.iter().filter(|it| it.nodes.contains(node)).collect();
        // Longer prefixes come first, and names come before regular expressions, which go by their position.
        read.sort_by_cached_key(|it| {
            let position = it.stanza.pattern().and_then(|_| it.stanza.position(own));
            let network = it.stanza.argument().filter(|_| it.stanza.is("peer")).and_then(network);
            (position, network.map(|it| u8::MAX - it.prefix_len()), it.argument, it.hit.is_none())
        });
        read.dedup_by_key(|it| it.argument);
        let content =
            read.iter().map(|it| (it.argument, it.hit.map(|it| (it.value, it.bucket)))).collect();
        let next = self.contents.len();
        let content = *self.contents.entry(content).or_insert(next);
        let hits = read.iter().enumerate().map(|(rank, it)| (it.argument, (rank, it.hit)));
        let is_plain = read.iter().any(|it| it.argument == PLAIN);
        self.all.push(Layer { hits: hits.collect(), content, is_plain });
        self.all.len() - 1
    }
}

/// Names a throttle's stanza. A binding keeps its own throttles when it moves to another group.
fn bucket_name(stanza: MergedStanza<'_>) -> String {
    let mut name = String::new();
    for stanza in stanza.ancestors() {
        name += &format!("{:?} {:?} ", stanza.scope(), stanza.normalized_argument());
        if is_member(stanza) {
            break;
        }
    }
    name
}
