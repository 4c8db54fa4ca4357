//! The values of one option in each place, on each node.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Index;

use super::by_side::Side;
use super::compare::Occurrences;
use super::describe::Subject;
use super::sides::{CommonNode, CommonNodes, ITEM_COST, Sides, TESTS_PER_STEP, ValueId};
use super::suspects::{has_one_order, is_member};
use super::targets::Targets;
use super::units::{Fallbacks, Family, Place};
use crate::options::OptionScope::Peer;
use crate::options::{ValueType, specs};
use crate::{MergedOption, MergedStanza, NodeId, Setting, network};

/// The cost of adding a peer to a place, in steps.
const PEER_COST: usize = 2 * ITEM_COST;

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

/// An index into [`Layers`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct LayerId(usize);

/// The values in one place, as some nodes have them.
pub(super) struct Layer<'c> {
    /// By argument, each with its rank. The lowest rank wins, even if it is a peer without a value.
    hits: HashMap<usize, (usize, Option<Hit<'c>>)>,
    /// Equal for layers that give the same values.
    pub content: usize,
    /// Whether the value applies to every target.
    is_plain: bool,
}

/// The layers of one place.
pub(super) enum PlaceLayers {
    /// All nodes in question have this one.
    Shared(LayerId),
    ByNode(HashMap<CommonNode, LayerId>),
}

#[derive(Default)]
pub(super) struct Layers<'c> {
    all: Vec<Layer<'c>>,
    /// By side and place.
    places: HashMap<(Side, Place), PlaceLayers>,
    /// The places that give every node the same values on both sides.
    pub unchanged: HashSet<Place>,
    contents: HashMap<Vec<Content>, usize>,
}

/// What a layer gives for one argument, wherever that is written.
#[derive(PartialEq, Eq, Hash)]
struct Content {
    argument: usize,
    value: Option<ValueId>,
    bucket: Option<ValueId>,
}

/// A setting that takes effect in its stanza on some nodes.
struct Candidate<'c> {
    argument: usize,
    stanza: MergedStanza<'c>,
    hit: Option<Hit<'c>>,
    nodes: CommonNodes,
}

impl Candidate<'_> {
    /// Longer prefixes come first, and names come before regular expressions, which go by their position. For one
    /// argument, a setting comes before the peer's candidate without a value.
    fn precedence(&self, node: NodeId) -> impl Ord + use<> {
        let stanza = self.stanza;
        let position = if stanza.pattern().is_some() { stanza.position(node) } else { None };
        let network = if stanza.is("peer") { stanza.argument().and_then(network) } else { None };
        let prefix = network.map(|network| Reverse(network.prefix_len()));
        (position, prefix, self.argument, self.hit.is_none())
    }

    fn content(&self) -> Content {
        Content {
            argument: self.argument,
            value: self.hit.map(|hit| hit.value),
            bucket: self.hit.and_then(|hit| hit.bucket),
        }
    }
}

impl PlaceLayers {
    fn on(&self, node: CommonNode) -> Option<LayerId> {
        match self {
            Self::Shared(layer) => Some(*layer),
            Self::ByNode(layers) => layers.get(&node).copied(),
        }
    }
}

impl<'c> Layer<'c> {
    /// The value for a target that these arguments match.
    pub(super) fn get(&self, arguments: &[usize]) -> Option<Hit<'c>> {
        let hits = arguments.iter().chain(&[PLAIN]).filter_map(|argument| self.hits.get(argument));
        hits.min_by_key(|(rank, _)| *rank).and_then(|(_, hit)| *hit)
    }

    pub(super) fn arguments(&self) -> impl Iterator<Item = usize> {
        self.hits.keys().copied().filter(|&argument| argument != PLAIN)
    }
}

impl<'c> Index<LayerId> for Layers<'c> {
    type Output = Layer<'c>;

    fn index(&self, LayerId(layer): LayerId) -> &Layer<'c> {
        &self.all[layer]
    }
}

impl<'c> Layers<'c> {
    pub(super) fn new(
        sides: &Sides<'c>,
        subject: &Subject<'_>,
        targets: &Targets,
        options: &Occurrences<'c>,
        nodes: &CommonNodes,
    ) -> Self {
        let mut layers = Self::default();
        for side in Side::BOTH {
            let places = candidates_by_place(sides, side, subject, targets, &options[side], nodes);
            for (place, mut candidates) in places {
                // Only the peer with the longest prefix counts, whether or not it sets the option.
                if subject.family == Family::Peers
                    && let Place::Selectors(parent) = place
                    && let Some(parent) = sides.configurations[side].stanza(parent)
                {
                    for stanza in parent.children_in(Peer).take_while(|_| sides.spend(PEER_COST)) {
                        let Some(argument) = targets.argument_of(stanza) else { continue };
                        let nodes = &sides.common(side, stanza.nodes()) & nodes;
                        candidates.push(Candidate { argument, stanza, hit: None, nodes });
                    }
                }
                let found = layers.add_place(sides, side, &candidates, nodes);
                layers.places.insert((side, place), found);
            }
        }

        for &(side, place) in layers.places.keys() {
            if side == Side::Before && layers.is_unchanged(place) {
                layers.unchanged.insert(place);
            }
        }
        layers
    }

    pub(super) fn at(&self, side: Side, place: Place) -> Option<&PlaceLayers> {
        self.places.get(&(side, place))
    }

    /// The places that have the option, up to the first that has a value for all targets on all nodes. Without the
    /// others, more units have equal places and are compared together.
    pub(super) fn reachable(&self, side: Side, places: Fallbacks<Place>) -> Fallbacks<Place> {
        let mut is_hidden = false;
        places.filter_map(|place| {
            if is_hidden {
                return None;
            }
            let layers = self.at(side, place)?;
            is_hidden = matches!(layers, PlaceLayers::Shared(layer) if self[*layer].is_plain);
            Some(place)
        })
    }

    /// The layers of one node, up to the first that has a value for all targets and so hides the rest.
    pub(super) fn chain_on(
        &self,
        node: CommonNode,
        places: Fallbacks<&PlaceLayers>,
    ) -> Fallbacks<LayerId> {
        let mut is_hidden = false;
        places.filter_map(|place| {
            if is_hidden {
                return None;
            }
            let layer = place.on(node)?;
            is_hidden = self[layer].is_plain;
            Some(layer)
        })
    }

    fn is_unchanged(&self, place: Place) -> bool {
        let is_same = |old: LayerId, new: LayerId| self[old].content == self[new].content;
        match (self.at(Side::Before, place), self.at(Side::After, place)) {
            (Some(PlaceLayers::Shared(old)), Some(PlaceLayers::Shared(new))) => is_same(*old, *new),
            (Some(PlaceLayers::ByNode(old)), Some(PlaceLayers::ByNode(new))) => {
                old.len() == new.len()
                    && old
                        .iter()
                        .all(|(node, &old)| new.get(node).is_some_and(|&new| is_same(old, new)))
            }
            _ => false,
        }
    }

    /// Adds the layers of one place, as few as the differences between the nodes allow.
    fn add_place(
        &mut self,
        sides: &Sides<'c>,
        side: Side,
        candidates: &[Candidate<'c>],
        nodes: &CommonNodes,
    ) -> PlaceLayers {
        let stanzas = candidates.iter().map(|candidate| candidate.stanza);
        let patterns = stanzas.filter(|stanza| stanza.pattern().is_some());
        let has_one_order = has_one_order(patterns.clone());
        if let Some(node) = nodes.first()
            && has_one_order
            && candidates.iter().all(|candidate| candidate.nodes == *nodes)
        {
            return PlaceLayers::Shared(self.add(candidates, node, sides.node(side, node)));
        }

        // Each node has one value for all targets, so thousands of nodes with values of their own need no comparison.
        if candidates.iter().all(|candidate| candidate.argument == PLAIN) {
            let mut by_node = HashMap::new();
            for candidate in candidates {
                let Some(first) = candidate.nodes.first() else { continue };
                sides.spend(ITEM_COST + candidate.nodes.len());
                let layer =
                    self.add(std::slice::from_ref(candidate), first, sides.node(side, first));
                by_node.extend(candidate.nodes.iter().map(|node| (node, layer)));
            }
            return PlaceLayers::ByNode(by_node);
        }

        let varying = if has_one_order { Vec::new() } else { patterns.collect() };
        self.add_by_node(sides, side, candidates, &varying, nodes)
    }

    /// Adds one layer for each group of nodes that have the same candidates and read `patterns` in the same order.
    fn add_by_node(
        &mut self,
        sides: &Sides<'c>,
        side: Side,
        candidates: &[Candidate<'c>],
        patterns: &[MergedStanza<'c>],
        nodes: &CommonNodes,
    ) -> PlaceLayers {
        let sets: HashSet<_> = candidates.iter().map(|candidate| &candidate.nodes).collect();
        let sets = Vec::from_iter(sets);
        let readers = sets.iter().fold(CommonNodes::default(), |readers, set| &readers | set);
        let node_cost = 1 + sets.len() / TESTS_PER_STEP + 2 * patterns.len();

        let mut known = BTreeMap::new();
        let mut by_node = HashMap::new();
        for node in readers.iter().take_while(|_| sides.spend(node_cost)) {
            let own = sides.node(side, node);
            let mut order: Vec<_> = (0..patterns.len()).collect();
            order.sort_by_cached_key(|&index| patterns[index].position(own));
            let members: Vec<_> = sets.iter().map(|set| set.contains(node)).collect();
            let layer = known.entry((members, order)).or_insert_with(|| {
                sides.spend(ITEM_COST * candidates.len());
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
    fn add(&mut self, candidates: &[Candidate<'c>], node: CommonNode, own: NodeId) -> LayerId {
        let mut read: Vec<_> =
            candidates.iter().filter(|candidate| candidate.nodes.contains(node)).collect();
        read.sort_by_cached_key(|candidate| candidate.precedence(own));
        read.dedup_by_key(|candidate| candidate.argument);

        let content = read.iter().map(|candidate| candidate.content()).collect();
        let next = self.contents.len();
        let content = *self.contents.entry(content).or_insert(next);
        let hits = read
            .iter()
            .enumerate()
            .map(|(rank, candidate)| (candidate.argument, (rank, candidate.hit)));
        let is_plain = read.iter().any(|candidate| candidate.argument == PLAIN);
        self.all.push(Layer { hits: hits.collect(), content, is_plain });
        LayerId(self.all.len() - 1)
    }
}

/// The settings that take effect in their stanzas on any of `nodes`.
fn candidates_by_place<'c>(
    sides: &Sides<'c>,
    side: Side,
    subject: &Subject<'_>,
    targets: &Targets,
    options: &[MergedOption<'c>],
    nodes: &CommonNodes,
) -> HashMap<Place, Vec<Candidate<'c>>> {
    let is_throttle = specs(subject.name).iter().any(|spec| spec.value_type == ValueType::Rate);
    let mut places = HashMap::<_, Vec<_>>::new();
    for option in options {
        if !sides.spend(ITEM_COST * option.settings().len()) {
            break;
        }
        let stanza = option.stanza();
        let (place, argument) = match (stanza.parent(), targets.argument_of(stanza)) {
            (Some(parent), Some(argument)) if subject.family.selects_by(stanza) => {
                (Place::Selectors(parent.key()), argument)
            }
            _ => (Place::Stanza(stanza.key()), PLAIN),
        };
        for (setting, winning) in option.winners() {
            // A rate of zero is no limit, so it has no counter to share.
            let is_limit = is_throttle && setting.normalized() != "0";
            let bucket = is_limit.then(|| sides.intern(bucket_name(stanza)));
            let hit = Hit { value: sides.value(setting), bucket, setting: Some(setting) };
            let nodes = &sides.common(side, &winning) & nodes;
            if !nodes.is_empty() {
                let candidate = Candidate { argument, stanza, hit: Some(hit), nodes };
                places.entry(place).or_default().push(candidate);
            }
        }
    }
    places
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
